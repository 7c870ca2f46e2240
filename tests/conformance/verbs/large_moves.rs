//! A large body stays where it was written, wherever its message moves, and is deleted with its last row.

use pocket_broker::engine::body::Body;
use pocket_broker::engine::error::Error;
use pocket_broker::engine::store::{Key, Mode, Range, StoreName};
use pocket_broker::engine::{
    EnqueueOptions, FailedFilter, Failure, FailureKind, Finally, Recoverability, TimerOptions,
};

use super::super::failures::recoverability::failure;
use super::super::support::shop::{Shop, archived, begin, keyed, named, top_of};
use super::super::support::transact;

fn large(text: &str) -> Body {
    Body { size: 100_000.0, ..Body::small(text.into()) }
}

async fn stored(shop: &Shop) -> Vec<Key> {
    shop.assert_sound().await;
    transact(&*shop.store, &[StoreName::Bodies], Mode::ReadOnly, async |tx| {
        tx.get_keys(StoreName::Bodies, &Range::all(), None).await
    })
    .await
    .expect("it can be read")
}

async fn enqueue(shop: &Shop, options: EnqueueOptions) -> Vec<Key> {
    let messages = ["a", "b", "c"].map(|text| shop.message_of("DEFAULT", large(text)));
    shop.broker.enqueue("kitchen", messages.into(), options).await.expect("they can be enqueued");
    stored(shop).await
}

async fn fail(shop: &Shop, delayed_retries: u64) {
    let transaction = begin(shop);
    let rows = transaction.receive("kitchen", top_of(1)).await.expect("the queue is on");
    let failure = Failure { message_id: rows[0].messages().remove(0).message_id, ..failure(FailureKind::Ordinary) };
    let policy = Recoverability {
        immediate_retries: 0,
        delayed_retries,
        finally: Finally::ErrorQueue,
        ..Recoverability::default()
    };
    transaction
        .recover(failure, policy, Default::default(), false)
        .await
        .expect("it can be stored")
        .expect("it counts");
}

async fn redrive(shop: &Shop) {
    assert_eq!(shop.broker.return_to_source(&FailedFilter::default()).await.expect("it can be done"), 1);
}

async fn start_timer(shop: &Shop, handle: &str) {
    let options = TimerOptions { body: large("a"), ..named("", None) };
    shop.broker.begin_conversation_timer(handle, Some(1_000.0), options).await.expect("it can be begun");
}

#[apply(mount)]
async fn dead_lettering_and_redrive_copy_no_large_body(shop: &Shop) {
    let keys = enqueue(shop, keyed("k")).await;
    shop.receive_top("kitchen", 1).await;
    fail(shop, 0).await;
    shop.receive("kitchen").await;
    for _ in 0..2 {
        assert_eq!(stored(shop).await, keys[1..2], "its neighbours are deleted");
        redrive(shop).await;
        fail(shop, 0).await;
    }
    assert_eq!(shop.receive("error").await, ["0 DEFAULT 0 b"]);
    assert_eq!(stored(shop).await, []);
}

#[apply(mount)]
async fn a_retained_row_and_the_failed_message_share_a_large_body(shop: &Shop) {
    shop.retain("kitchen", true).await;
    let keys = enqueue(shop, keyed("k")).await;
    fail(shop, 0).await;
    assert_eq!(stored(shop).await, keys);
    assert_eq!(shop.receive("error").await, ["0 DEFAULT 0 a"]);
    assert_eq!(shop.rows("kitchen").await[0], "0 DEFAULT 0 a");
}

#[apply(mount)]
async fn a_message_steps_aside_without_a_copy_of_its_large_body(shop: &Shop) {
    let keys = enqueue(shop, EnqueueOptions { ordered: false, ..EnqueueOptions::default() }).await;
    fail(shop, 1).await;
    assert_eq!([shop.receive("kitchen").await, shop.receive("kitchen").await].concat().len(), 2);
    assert_eq!(stored(shop).await, keys[..1]);
    shop.pass(3_600_000.0).await;
    assert_eq!(shop.receive("kitchen").await, ["0 DEFAULT 0 a"]);
}

#[apply(mount)]
async fn the_archive_keeps_large_bodies_without_a_copy_until_it_is_purged(shop: &Shop) {
    let dialog = shop.order("m1").await;
    shop.send_large(&dialog.initiator, "a").await;
    let keys = stored(shop).await;
    shop.broker.end_conversation(&dialog.target, archived()).await.expect("it can be ended");
    assert_eq!(stored(shop).await, keys);
    assert_eq!(shop.broker.purge_archive(8e15).await.expect("it can be purged"), 2);
    assert_eq!(stored(shop).await, []);
}

#[apply(mount)]
async fn a_timer_fires_without_a_copy_of_its_large_body(shop: &Shop) {
    start_timer(shop, &shop.order("m1").await.initiator).await;
    let keys = stored(shop).await;
    shop.pass(1_000.0).await;
    assert_eq!((keys.len(), stored(shop).await), (1, keys));
    assert!(shop.receive("counter").await[0].ends_with(" a"));
}

#[apply(mount)]
async fn a_replaced_or_ended_timer_leaves_no_large_body(shop: &Shop) {
    let dialog = shop.order("m1").await;
    for _ in 0..2 {
        start_timer(shop, &dialog.initiator).await;
        assert_eq!(stored(shop).await.len(), 1);
    }
    shop.end(&dialog.initiator).await;
    assert_eq!(stored(shop).await, []);
}

#[apply(mount)]
async fn a_moved_message_whose_body_is_lost_blocks_no_other(shop: &Shop) {
    let keys = enqueue(shop, keyed("k")).await;
    fail(shop, 0).await;
    redrive(shop).await;
    transact(&*shop.store, &[StoreName::Bodies], Mode::ReadWrite, async |tx| {
        tx.delete(StoreName::Bodies, keys[0].clone());
        Ok::<_, Error>(())
    })
    .await
    .expect("it can be deleted");
    assert_eq!(shop.receive("kitchen").await, ["0 DEFAULT 1 b", "0 DEFAULT 2 c"]);
    assert_eq!(shop.rows("error").await.len(), 1);
}

#[apply(mount)]
async fn the_sweep_leaves_the_body_of_a_moved_message(shop: &Shop) {
    let dialog = shop.order("m1").await;
    shop.receive("kitchen").await;
    shop.send_large(&dialog.initiator, "a").await;
    fail(shop, 0).await;
    let runs = (0..600).map(|_| shop.message_of("Note", Body { size: 60_000.0, ..large("x") }));
    shop.broker.send(vec![dialog.initiator], runs.collect(), Default::default()).await.expect("they can be sent");
    let before = shop.records_in(StoreName::Meta).await;
    shop.clean_up(&dialog.target).await;
    while shop.records_in(StoreName::Meta).await > before {}
    assert_eq!(shop.receive("error").await, ["0 Note 0 a"]);
}
