//! The time to live of a SEND.

use pocket_broker::engine::clock::Clock;
use pocket_broker::engine::definitions::{QueueOptions, Status};
use pocket_broker::engine::error::ErrorCode;
use pocket_broker::engine::store::{Mode, Range, StoreName};
use pocket_broker::engine::{BeginDialog, Destination, EndOptions, OutgoingMessage, SendOptions};

use super::super::custom_store::delivery::settings;
use super::super::support::custom_store::settle;
use super::super::support::remote::{Far, deliver_one};
use super::super::support::shop::{begin, definitions, dialog_of, receive, refused, show_all, to_kitchen, top_of};
use super::super::support::transact;
use super::*;

/// The arguments of a SEND.
struct Note {
    to: Vec<Rc<str>>,
    messages: Vec<OutgoingMessage>,
    options: SendOptions,
}

fn note(shop: &Shop, handle: &Rc<str>, body: &str, ms: f64) -> Note {
    let options = SendOptions { time_to_live: Some(ms), ..SendOptions::default() };
    Note { to: vec![Rc::clone(handle)], messages: vec![shop.message("Note", body)], options }
}

fn delayed_by(ms: f64, mut note: Note) -> Note {
    note.options.delay = Some(Delay::After(ms));
    note
}

/// Sends a note on a broker or a transaction.
macro_rules! send {
    ($on:expr, $note:expr) => {{
        let Note { to, messages, options } = $note;
        $on.send(to, messages, options)
    }};
}

async fn send(shop: &Shop, handle: &Rc<str>, body: &str, ms: f64) {
    send!(shop.broker, note(shop, handle, body, ms)).await.expect("it can be sent");
}

#[apply(mount)]
async fn an_expired_message_leaves_its_number_out_and_can_be_retried(shop: &Shop) {
    let dialog = shop.order("first").await;
    let mut large = note(shop, &dialog.initiator, "old", 1_000.0);
    large.messages[0].body.size = 70_000.0;
    send!(shop.broker, large).await.expect("it can be sent");
    shop.send(&dialog.initiator, "Note", "last").await;
    assert_eq!(list(&shop.broker, &all()).await[1].expires_at(), Some(shop.clock().now() + 1_000.0));
    shop.pass(999.0).await;
    assert_eq!(states(&shop.broker, &all()).await, ["first ready", "old ready", "last ready"]);
    shop.notices();
    shop.pass(1.0).await;
    assert_eq!(states(&shop.broker, &all()).await, ["old failed", "first ready", "last ready"]);
    let failed: Vec<_> = shop.notices().into_iter().flat_map(|notice| notice.failed).collect();
    assert_eq!(Vec::from_iter(failed.iter().map(|one| (&*one.error.name, &*one.queue))), [("Expired", QUEUE)]);
    shop.assert_sound().await;
    assert_eq!(shop.receive(QUEUE).await, ["0 Order 0 first", "0 Note 2 last"]);
    assert_eq!(retry_now(&shop.broker, &all()).await, 1);
    shop.pass(1e9).await;
    assert_eq!(shop.receive_from(QUEUE, &dialog.target).await, ["0 Note 1 old"]);
}

#[apply(mount)]
async fn no_receive_gets_an_expired_reply_and_the_end_still_arrives(shop: &Shop) {
    let dialog = shop.order("order").await;
    for (body, ms) in [("x", 1.0), ("kept", 9.0), ("x", 1.0)] {
        send(shop, &dialog.target, body, ms).await;
    }
    shop.end(&dialog.target).await;
    shop.clock().advance(1.0);
    let transaction = begin(shop);
    assert_eq!(receive(&transaction, "counter").await, ["0 Note 1 kept", "0 EndDialog 3"]);
    transaction.commit().await.expect("it commits");
    assert_eq!(shop.queue("error").await.ready, 2);
}

#[apply(mount)]
async fn a_message_does_not_expire_while_a_handler_has_it(shop: &Shop) {
    // Both are initiators in one group, so one receive takes from both.
    let dialogs = [shop.order("1").await, shop.order("2").await];
    shop.broker
        .move_conversation(&dialogs[1].initiator, Destination::Conversation(Rc::clone(&dialogs[0].initiator)))
        .await
        .expect("it moves");
    for commits in [true, false] {
        for dialog in &dialogs {
            send(shop, &dialog.target, "reply", 10.0).await;
        }
        let transaction = begin(shop);
        assert_eq!(receive(&transaction, "counter").await.len(), 2);
        shop.pass(10.0).await;
        assert_eq!(shop.queue("error").await.ready, 0);
        if commits {
            transaction.commit().await.expect("it commits");
        } else {
            fail_with(&transaction, FailureKind::Ordinary, Then::Hold, Report::default()).await;
        }
    }
    shop.pass(0.0).await;
    assert_eq!(shop.queue("error").await.ready, 2);
}

#[apply(mount)]
async fn a_message_whose_time_ends_during_its_last_attempt_stays_held_and_first(shop: &Shop) {
    let dialog = shop.order("m0").await;
    shop.receive("kitchen").await;
    send(shop, &dialog.initiator, "held", 10.0).await;
    send(shop, &dialog.initiator, "expired", 10.0).await;
    shop.send(&dialog.initiator, "Note", "last").await;
    let (transaction, _) = handle(&shop.broker, 1).await;
    shop.pass(10.0).await;
    fail_with(&transaction, FailureKind::Unrecoverable, Then::Hold, Report::default()).await;
    shop.pass(0.0).await;
    assert_eq!(states(&shop.broker, &all()).await, ["expired failed", "held failed", "last ready"]);
    assert_eq!(drain(&shop.broker).await, NONE);
    assert_eq!(retry_now(&shop.broker, &all()).await, 2);
    assert_eq!(drain(&shop.broker).await, ["held", "expired", "last"]);
}

#[apply(mount)]
async fn the_time_counts_from_the_commit(shop: &Shop) {
    let handle = shop.begin().await.handle;
    let transaction = begin(shop);
    send!(transaction, note(shop, &handle, "m", 100.0)).await.expect("it is accepted");
    shop.clock().advance(500.0);
    transaction.commit().await.expect("it commits");
    for (ms, state) in [(99.0, "m ready"), (1.0, "m failed")] {
        shop.pass(ms).await;
        assert_eq!(states(&shop.broker, &all()).await, [state]);
    }
}

#[apply(mount)]
async fn the_time_counts_from_the_end_of_the_delay_in_either_store(shop: &Shop) {
    for (is_custom, failed) in [(false, 0), (true, 1)] {
        let store = shop.elsewhere();
        let tab = if is_custom { shop.tab_with(settings(), &store).await } else { shop.another_tab().await };
        let handle = shop.begin().await.handle;
        send!(tab, delayed_by(1_000.0, note(shop, &handle, "m", 100.0))).await.expect("it is accepted");
        for (ms, expected) in [(1_099.0, (1, failed)), (1.0, (0, failed + 1))] {
            settle().await;
            shop.clock().advance(ms);
            tab.poll().await.expect("it can poll");
            settle().await;
            assert_eq!((shop.queue(QUEUE).await.ready, shop.queue("error").await.ready), expected);
        }
        tab.close().await;
    }
}

#[apply(mount)]
async fn retention_keeps_the_sent_copy_and_what_was_received(shop: &Shop) {
    shop.retain("counter", true).await;
    shop.retain(QUEUE, true).await;
    let dialog = shop.order("read").await;
    send(shop, &dialog.initiator, "in time", 10.0).await;
    shop.receive(QUEUE).await;
    send(shop, &dialog.initiator, "late", 10.0).await;
    shop.send(&dialog.initiator, "Note", "last").await;
    shop.pass(10.0).await;
    shop.receive(QUEUE).await;
    assert_eq!(shop.rows(QUEUE).await, ["0 Order 0 read", "0 Note 1 in time", "0 Note 3 last"]);
    assert_eq!(shop.rows("counter").await, ["3 Order 0 read", "3 Note 1 in time", "3 Note 2 late", "3 Note 3 last"]);
}

/// Sends "a", "x" and "b" in one commit, so that they share a run, and lets "x" expire.
async fn with_gap(shop: &Shop, handle: &Rc<str>) {
    let transaction = begin(shop);
    for (body, ms) in [("a", f64::INFINITY), ("x", 1.0), ("b", 1e6)] {
        send!(transaction, note(shop, handle, body, ms)).await.expect("it is accepted");
    }
    transaction.commit().await.expect("it commits");
    shop.pass(1.0).await;
}

#[apply(mount)]
async fn the_end_of_the_receiver_does_not_archive_an_expired_message(shop: &Shop) {
    let begun = shop.begin().await;
    with_gap(shop, &begun.handle).await;
    let transaction = begin(shop);
    let ended = transaction.end_conversation(&shop.dialog(&begun).await.target, EndOptions::default()).await;
    assert_eq!(ended.map(|ended| (ended.discarded, ended.archived)).expect("it ends"), (2, 2));
    transaction.commit().await.expect("it commits");
    assert_eq!(shop.lost().await, ["Ended: 1 Note 0 a", "Ended: 1 Note 2 b"]);
    shop.pass(1e6).await;
    assert_eq!(states(&shop.broker, &all()).await, ["x failed"]);
}

#[apply(mount)]
async fn a_message_expires_while_the_queue_is_off_and_is_not_dropped_again(shop: &Shop) {
    shop.switch(QUEUE, Status::Off).await;
    let handle = shop.begin().await.handle;
    with_gap(shop, &handle).await;
    assert_eq!(shop.outside().await, ["Note 0 a", "Note 2 b"]);
    shop.fail(&handle).await;
    assert_eq!(shop.lost().await, ["Ended: 4 Note 0 a", "Ended: 4 Note 2 b"]);
    shop.assert_sound().await;
    shop.pass(1e6).await;
    shop.switch(QUEUE, Status::On).await;
    assert_eq!(states(&shop.broker, &all()).await, ["x failed", "42 ready"]);
}

#[apply(mount)]
async fn a_send_ignores_the_default_of_the_queue(shop: &Shop) {
    let limits = QueueOptions { time_to_live: Some(1.0), ..QueueOptions::default() };
    shop.broker.alter_queue(QUEUE, limits).await.expect("it can be set");
    shop.order("m").await;
    shop.pass(1e6).await;
    assert_eq!(states(&shop.broker, &all()).await, ["m ready"]);
}

#[apply(mount)]
async fn a_time_to_live_is_refused_unless_the_peer_is_in_this_broker(shop: &Shop) {
    let far = Far::begins(shop, 1);
    deliver_one(shop, far.message(0, "Order", "from afar")).await;
    let mut handles = vec![far.handle(shop).await];
    let elsewhere = BeginDialog { to_broker: Some(Uuid::from_u128(7).to_string()), ..to_kitchen() };
    for options in [dialog_of("Counter", "Unknown"), elsewhere] {
        handles.push(shop.broker.begin_dialog(options).await.expect("it begins").handle);
    }
    for handle in &handles {
        for send in [note(shop, handle, "x", 1.0), delayed_by(5.0, note(shop, handle, "x", 1.0))] {
            refused(send!(shop.broker, send).await, ErrorCode::InvalidArgument);
        }
        send(shop, handle, "unlimited", f64::INFINITY).await;
    }
    shop.pass(5.0).await;
    assert_eq!(shop.outside().await, ["Note 0 unlimited"; 3]);
}

#[apply(mount)]
async fn a_delayed_send_with_a_time_to_live_fails_if_its_target_service_is_dropped(shop: &Shop) {
    let (alone, mixed) = (shop.begin().await.handle, shop.begin().await.handle);
    for (handle, body, ms) in [(&alone, "x", 100.0), (&mixed, "y", 100.0), (&mixed, "unlimited", f64::INFINITY)] {
        send!(shop.broker, delayed_by(5.0, note(shop, handle, body, ms))).await.expect("it is accepted");
    }
    // By then, this conversation goes through the transmission queue.
    send!(shop.broker, delayed_by(6.0, note(shop, &mixed, "z", 100.0))).await.expect("it is accepted");
    shop.broker.drop_service("Kitchen").await.expect("it can be dropped");
    shop.pass(5.0).await;
    shop.pass(1.0).await;
    assert_eq!(shop.outside().await, ["Note 0 unlimited"]);
    let failed: Vec<_> = shop.notices().into_iter().flat_map(|notice| notice.failed).collect();
    assert_eq!(Vec::from_iter(failed.iter().map(|one| one.error.code.as_deref())), [Some("ServiceNotFound"); 3]);
    assert_eq!(shop.queue("error").await.ready, 3);

    shop.broker.define(definitions()).await.expect("the service is back");
    shop.pass(0.0).await;
    send!(shop.broker, delayed_by(1.0, note(shop, &alone, "later", 100.0))).await.expect("it is accepted");
    shop.pass(1.0).await;
    assert_eq!(states(&shop.broker, &all()).await, ["unlimited ready", "later ready"]);
}

#[apply(mount)]
async fn a_time_to_live_that_is_no_duration_is_refused(shop: &Shop) {
    let handle = shop.begin().await.handle;
    for ms in [-1.0, f64::NAN, shop.clock().now() + 1_000.0] {
        refused(send!(shop.broker, note(shop, &handle, "x", ms)).await, ErrorCode::InvalidArgument);
    }
}

#[apply(mount)]
async fn an_unreadable_run_behind_an_expired_message_blocks_neither_the_dialog_nor_its_end(shop: &Shop) {
    let cases =
        [(1, vec!["0 Note 2 last", "0 EndDialog 3"]), (3, vec!["0 Note 1 next", "0 Note 2 last", "0 EndDialog 3"])];
    for (damaged, expected) in cases {
        let begun = shop.begin().await;
        send(shop, &begun.handle, "x", 1.0).await;
        for body in ["next", "last"] {
            shop.send(&begun.handle, "Note", body).await;
        }
        shop.end(&begun.handle).await;
        let overwritten = transact(&*shop.store, &[StoreName::Messages], Mode::ReadWrite, async |tx| {
            // This dialog's four runs are the last.
            let keys = tx.get_keys(StoreName::Messages, &Range::all(), None).await?;
            tx.put(StoreName::Messages, keys[keys.len() - 4 + damaged].clone(), "damaged".into());
            Ok(())
        });
        overwritten.await.expect("it can be written");
        shop.clock().advance(1.0);
        let tab = shop.another_tab().await;
        let mut received = Vec::new();
        for _ in &expected {
            received.extend(show_all(&tab.receive(QUEUE, top_of(1), None).await.expect("it is repaired")));
        }
        assert_eq!(received, expected);
        assert_eq!(tab.discard_failed(&Default::default()).await.expect("it can be stored"), 2);
        shop.assert_sound().await;
        tab.close().await;
    }
}
