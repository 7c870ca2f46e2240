//! `pending`, and selecting rows by key.

use pocket_broker::engine::clock::Clock;
use pocket_broker::engine::definitions::Status;
use pocket_broker::engine::error::ErrorCode;
use pocket_broker::engine::{EnqueueOptions, Extent, FailedFilter, PendingFilter, RowFilter};

use super::super::support::shop::{Shop, keyed, refused, show_body};
use super::*;

async fn bodies(shop: &Shop, queue: &str, filter: RowFilter) -> Vec<String> {
    shop.messages(queue, filter).await.iter().map(|message| show_body(&message.body)).collect()
}

async fn bodies_of(shop: &Shop, queue: &str, key: &str, filter: RowFilter) -> Vec<String> {
    let page = shop.broker.select_by_key(queue, key, &filter, None, Extent::All).await.expect("it can be read");
    assert!(page.rows.iter().all(|rows| rows.key.as_deref() == Some(key)));
    page.rows.iter().flat_map(|rows| rows.messages()).map(|message| show_body(&message.body)).collect()
}

#[apply(mount)]
async fn pending_shows_each_message_with_its_state(shop: &Shop) {
    shop.retain(QUEUE, true).await;
    shop.enqueue_key(QUEUE, "a", "done").await;
    drain(&shop.broker).await;
    one_in_each_state(shop, "a").await;
    one_in_each_state(shop, "b").await;
    shop.enqueue_as("counter", "another queue", delayed("a", 1.0)).await;
    let now = shop.clock().now();
    assert_eq!(states(&shop.broker, &key("a")).await, ["a1 failed", "a2 retrying", "a3 ready", "a4 delayed"]);
    let found = list(&shop.broker, &key("a")).await;
    let columns: Vec<_> = found.iter().map(|row| (row.attempts, row.last_error.as_deref(), row.due_at)).collect();
    let error = Some("no bread");
    assert_eq!(
        columns,
        [(1, error, None), (1, error, Some(now + 10_000.0)), (0, None, None), (0, None, Some(now + 60_000.0))]
    );
    assert!(found.iter().all(|message| message.key.as_deref() == Some("a")));
    assert_eq!(list(&shop.broker, &all()).await.len(), 8);
    for message in found {
        let id = PendingFilter { message_id: Some(message.message_id.to_uppercase().into()), ..all() };
        assert_eq!(states(&shop.broker, &id).await, [format!("{} {}", show_body(&message.body), message.state.name())]);
        assert_eq!(states(&shop.broker, &PendingFilter { key: Some("b".into()), ..id }).await, NONE);
    }
}

#[apply(mount)]
async fn pending_lists_dialog_messages_and_those_held_outside_a_queue_that_is_off(shop: &Shop) {
    shop.order("order").await;
    shop.switch(QUEUE, Status::Off).await;
    enqueue_large(shop, &["outside"], keyed("a")).await;
    enqueue_large(shop, &["later"], delayed("a", 1.0)).await;
    assert_eq!(states(&shop.broker, &all()).await, ["order ready", "outside ready", "later delayed"]);
    assert_eq!(states(&shop.broker, &key("a")).await, ["outside ready", "later delayed"]);
}

#[apply(mount)]
async fn pending_pages_cover_each_message_once(shop: &Shop) {
    enqueue_many(shop, 0..300, expiring(1.0, keyed("a"))).await;
    shop.pass(1.0).await;
    enqueue_many(shop, 300..600, keyed("a")).await;
    enqueue_many(shop, 600..900, EnqueueOptions { priority: 9.0, ..keyed("a") }).await;
    enqueue_many(shop, 900..1_200, delayed("a", 1.0)).await;
    for filter in [all(), key("a")] {
        let (mut found, mut position, mut pages) = (Vec::new(), None::<Vec<f64>>, 0);
        while pages == 0 || position.is_some() {
            let page =
                shop.broker.pending(QUEUE, &filter, None, position.as_deref(), Extent::Page).await.expect("a page");
            found.extend(page.rows.iter().map(|message| show_body(&message.body)));
            (position, pages) = (page.next, pages + 1);
        }
        assert!(pages > 2, "{pages} pages");
        assert_eq!(found, (0..1_200).map(|number| number.to_string()).collect::<Vec<_>>());
    }
}

#[apply(mount)]
async fn a_key_selects_rows_of_all_priorities(shop: &Shop) {
    shop.retain(QUEUE, true).await;
    shop.enqueue_key(QUEUE, "a", "a1").await;
    shop.enqueue_key(QUEUE, "b", "b1").await;
    drain(&shop.broker).await;
    enqueue(shop, "a2", EnqueueOptions { priority: 9.0, ..keyed("a") }).await;
    shop.enqueue_key(QUEUE, "a", "a3").await;
    assert_eq!(bodies_of(shop, QUEUE, "a", RowFilter::default()).await, ["a1", "a2", "a3"]);
    let newest_ready = RowFilter { status: Some(vec![1.0]), reverse: true, ..RowFilter::default() };
    assert_eq!(bodies_of(shop, QUEUE, "a", newest_ready).await, ["a3", "a2"]);
    assert_eq!(bodies_of(shop, "counter", "a", RowFilter::default()).await, NONE);
}

#[apply(mount)]
async fn a_dead_lettered_row_is_found_by_its_key_in_the_error_queue(shop: &Shop) {
    for name in ["a", "b", "c"] {
        shop.enqueue_key(QUEUE, name, name).await;
        make_failed(&shop.broker, Then::ErrorQueue).await;
    }
    assert_eq!(bodies_of(shop, "error", "b", RowFilter::default()).await, ["b"]);
    assert_eq!(bodies_of(shop, QUEUE, "b", RowFilter::default()).await, NONE);
    shop.notices();
    let failed = FailedFilter { message_id: id_of(&shop.broker, "b").await.message_id, ..FailedFilter::default() };
    assert_eq!(shop.broker.discard_failed(&failed).await.expect("it works"), 1);
    assert!(shop.notices().iter().any(|notice| notice.queues.contains(&QUEUE.into())), "its pending messages changed");
    assert_eq!(states(&shop.broker, &all()).await, ["a failed", "c failed"]);
}

#[apply(mount)]
async fn ready_rows_include_those_that_wait_for_a_retry(shop: &Shop) {
    let ready = || RowFilter { status: Some(vec![1.0]), ..RowFilter::default() };
    shop.enqueue_key(QUEUE, "a", "waits").await;
    make_retrying(&shop.broker).await;
    assert_eq!(bodies(shop, QUEUE, ready()).await, ["waits"]);
    shop.retain(QUEUE, true).await;
    enqueue_many(shop, 0..600, keyed("b")).await;
    drain(&shop.broker).await;
    shop.enqueue_key(QUEUE, "b", "last").await;
    assert_eq!(bodies(shop, QUEUE, ready()).await, ["waits", "last"]);
}

#[apply(mount)]
async fn bad_arguments_change_nothing(shop: &Shop) {
    shop.enqueue_key(QUEUE, "a", "a1").await;
    let no_id = PendingFilter { message_id: Some("a1".into()), ..all() };
    for (queue, filter, code) in
        [("nowhere", all(), ErrorCode::QueueNotFound), (QUEUE, no_id, ErrorCode::InvalidArgument)]
    {
        refused(shop.broker.pending(queue, &filter, None, None, Extent::All).await, code);
        refused(shop.broker.cancel_pending(queue, &filter, None, false).await, code);
        refused(shop.broker.retry_now(queue, &filter, None).await, code);
    }
    let replace = replacing(keyed("a"));
    for options in [replacing(EnqueueOptions::default()), expiring(-1.0, replace.clone()), expiring(f64::NAN, replace)]
    {
        refused(try_enqueue(shop, "new", options).await, ErrorCode::InvalidArgument);
    }
    assert_eq!(states(&shop.broker, &all()).await, ["a1 ready"]);
}

#[apply(mount)]
async fn a_row_has_its_dialog_and_its_message_type_also_in_the_error_queue(shop: &Shop) {
    let dialog = shop.order("soup").await;
    let policy = Recoverability { finally: pocket_broker::engine::Finally::ErrorQueue, ..Recoverability::default() };
    let (transaction, _) = handle(&shop.broker, 1).await;
    transaction
        .recover(failure(FailureKind::Unrecoverable), policy, Default::default(), false)
        .await
        .expect("it can be stored");
    shop.send(&dialog.initiator, "Note", "hot").await;
    shop.enqueue_key(QUEUE, "a", "now").await;
    enqueue(shop, "later", delayed("a", 1_000.0)).await;

    let rows = list(&shop.broker, &all()).await;
    let found = Vec::from_iter(rows.iter().map(|row| (row.conversation_handle(), row.message_type_name())));
    let target = Some(&*dialog.target);
    assert_eq!(found, [(target, "Order"), (target, "Note"), (None, "DEFAULT"), (None, "DEFAULT")]);
}
