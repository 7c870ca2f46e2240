//! The archive, and compensation.

use std::rc::Rc;

use pocket_broker::engine::body::{Body, Value};
use pocket_broker::engine::clock::Clock;
use pocket_broker::engine::definitions::QueueOptions;
use pocket_broker::engine::error::ErrorCode;
use pocket_broker::engine::{EndOptions, EndResult, Extent, Message, ReceiveOptions, RowFilter, Rows};

use super::super::support::shop::{
    Dialog, Shop, archived, cleanup, dialog_of, named, refused, show_message, top_of, with_error,
};

async fn archive(shop: &Shop, filter: RowFilter) -> Vec<Message> {
    let page = shop.broker.archive(&filter, None, Extent::All).await.expect("the archive can be looked at");
    assert_eq!(page.next, None);
    page.rows.iter().flat_map(Rows::messages).collect()
}

async fn shown(shop: &Shop) -> Vec<String> {
    archive(shop, RowFilter::default()).await.iter().map(show_message).collect()
}

/// m1 received, r1 sent, m2 unread; retained at the target.
async fn a_history(shop: &Shop) -> Dialog {
    shop.retain("kitchen", true).await;
    let dialog = shop.order("m1").await;
    shop.receive("kitchen").await;
    shop.send(&dialog.target, "Confirm", "r1").await;
    shop.send(&dialog.initiator, "Note", "m2").await;
    dialog
}

fn archived_error() -> EndOptions {
    EndOptions { archive: Some(true), ..with_error(7.0, "no soup") }
}

const HISTORY: [&str; 3] = ["0 Order 0 m1", "3 Confirm 0 r1", "1 Note 1 m2"];

#[apply(mount)]
async fn archived_rows_keep_their_order_and_every_column(shop: &Shop) {
    let dialog = a_history(shop).await;
    let before = shop.messages("kitchen", RowFilter::default()).await;
    shop.clock().advance(5_000.0);
    let ended = shop.broker.end_conversation(&dialog.target, archived()).await.expect("it can be ended");
    assert_eq!(ended, EndResult { discarded: 1, archived: 3 });
    assert_eq!(shop.rows("kitchen").await, [""; 0]);
    assert_eq!(shown(shop).await, HISTORY, "in the order in which they were in the queue");
    assert_eq!(archive(shop, RowFilter::default()).await, before, "with every column");
    let page =
        shop.broker.archive(&RowFilter::default(), None, Extent::All).await.expect("the archive can be looked at");
    assert!(page.rows.iter().all(|rows| rows.archived == Some((1_700_000_005_000.0, Rc::from("kitchen")))));
    shop.clean_up(&dialog.initiator).await;
    assert_eq!(shown(shop).await.len(), 3, "it outlives the conversation");
}

#[apply(mount)]
async fn a_plain_end_an_end_with_an_error_and_a_cleanup_can_each_archive(shop: &Shop) {
    for (options, rows) in
        [(archived(), 3), (archived_error(), 4), (EndOptions { archive: Some(true), ..cleanup() }, 3)]
    {
        let dialog = a_history(shop).await;
        let ended = shop.broker.end_conversation(&dialog.target, options).await.expect("it can be ended");
        assert_eq!(ended.archived, rows);
        shop.clean_up(&dialog.initiator).await;
    }
    let begun = shop.begin().await;
    let nothing = shop.broker.end_conversation(&begun.handle, archived()).await.expect("it can be ended");
    assert_eq!(nothing, EndResult::default(), "nothing to archive is no error");
    assert_eq!(shown(shop).await.len(), 10);
}

#[apply(mount)]
async fn the_error_that_an_end_sends_is_the_last_archived_row(shop: &Shop) {
    let dialog = a_history(shop).await;
    let transaction = shop.broker.begin().expect("the broker is open");
    let ended = transaction.end_conversation(&dialog.target, archived_error()).await.expect("it can be ended");
    transaction.commit().await.expect("it commits");
    assert_eq!(ended.archived, 4);
    assert_eq!(shown(shop).await, [&HISTORY[..], &["3 Error 1 7"]].concat());

    let rows = archive(shop, RowFilter::default()).await;
    let sent = rows.last().expect("the archive has rows");
    let arrived = shop.messages("counter", RowFilter::default()).await;
    assert!(arrived.iter().any(|row| row.message_id == sent.message_id), "the peer has the same message");
    assert!(rows.is_sorted_by_key(|row| row.queuing_order));

    shop.broker.end_conversation(&dialog.initiator, archived_error()).await.expect("it can be ended");
    let errors = shown(shop).await.into_iter().filter(|row| row.starts_with("3 Error"));
    assert_eq!(errors.count(), 1, "the side that ends second sends no Error");
}

#[apply(mount)]
async fn an_error_that_awaits_transmission_is_archived_too(shop: &Shop) {
    let begun = shop.broker.begin_dialog(dialog_of("Counter", "Elsewhere")).await.expect("it begins");
    shop.send(&begun.handle, "Order", "m1").await;
    shop.broker.end_conversation(&begun.handle, archived_error()).await.expect("it can be ended");
    assert_eq!(shown(shop).await, ["4 Order 0 m1", "3 Error 1 7"]);
    assert_eq!(shop.transmission().await.len(), 1);
}

#[apply(mount)]
async fn a_queue_with_archive_on_archives_at_end_unless_the_call_opts_out(shop: &Shop) {
    shop.alter("kitchen", QueueOptions { archive: Some(true), ..QueueOptions::default() }).await;
    let dialog = a_history(shop).await;
    assert_eq!(shop.end(&dialog.target).await.archived, 3);
    let dialog = a_history(shop).await;
    let without = EndOptions { archive: Some(false), ..EndOptions::default() };
    assert_eq!(
        shop.broker.end_conversation(&dialog.target, without).await.expect("it can be ended").archived,
        1,
        "the call wins, and leaves the unread message"
    );
    assert_eq!(shop.end(&dialog.initiator).await.archived, 1, "the other queue archives only its unread reply");
}

#[apply(mount)]
async fn archived_rows_are_filtered_and_paged(shop: &Shop) {
    shop.retain("counter", true).await;
    let first = a_history(shop).await;
    shop.send_many(&first.initiator, "Note", 0..700).await;
    shop.broker.end_conversation(&first.target, archived()).await.expect("it can be ended");
    shop.clock().advance(1_000.0);
    let second = a_history(shop).await;
    shop.broker.end_conversation(&second.target, archived()).await.expect("it can be ended");
    shop.clock().advance(1_000.0);
    shop.broker.end_conversation(&first.initiator, archived()).await.expect("it can be ended");
    let count = |filter: RowFilter| async { archive(shop, filter).await.len() };
    let all = RowFilter::default;
    assert_eq!(count(all()).await, 703 + 3 + 704);
    assert_eq!(count(RowFilter { queue: Some("kitchen".into()), ..all() }).await, 706);
    assert_eq!(count(RowFilter { conversation: Some(second.target.clone()), ..all() }).await, 3);
    assert_eq!(count(RowFilter { conversation_id: Some(first.id.to_uppercase().into()), ..all() }).await, 703 + 704);
    assert_eq!(count(RowFilter { status: Some(vec![3.0]), queue: Some("kitchen".into()), ..all() }).await, 2);
    assert_eq!(count(RowFilter { message_type: Some("Confirm".into()), ..all() }).await, 3);
    assert_eq!(count(RowFilter { limit: Some(10.0), ..all() }).await, 10);
    let forward = archive(shop, all()).await;
    let mut backward = archive(shop, RowFilter { reverse: true, ..all() }).await;
    backward.reverse();
    assert_eq!(backward, forward, "newest first is the same, turned round");
    for filter in [all(), RowFilter { reverse: true, ..all() }, RowFilter { limit: Some(500.0), ..all() }] {
        let expected = archive(shop, filter.clone()).await;
        let mut paged = Vec::new();
        let mut position: Option<Vec<f64>> = None;
        loop {
            let page = shop.broker.archive(&filter, position.as_deref(), Extent::Page).await.expect("a page");
            paged.extend(page.rows.iter().flat_map(Rows::messages));
            position = page.next;
            if position.is_none() {
                break;
            }
        }
        assert_eq!(paged, expected, "{filter:?}");
    }
}

/// In a browser, `==` on the rows would compare an Error's body by identity.
fn places(rows: &[Message]) -> Vec<(u64, String)> {
    rows.iter().map(|row| (row.queuing_order, row.message_id.to_string())).collect()
}

/// Each row, from a page of its own.
async fn one_by_one(shop: &Shop, filter: RowFilter) -> Vec<Message> {
    let mut rows: Vec<Message> = Vec::new();
    loop {
        let after = rows.last().map(|row| row.queuing_order as f64);
        let Some(row) = archive(shop, RowFilter { after, limit: Some(1.0), ..filter.clone() }).await.pop() else {
            return rows;
        };
        assert!(rows.iter().all(|other| other.queuing_order != row.queuing_order), "{row:?} comes twice");
        rows.push(row);
    }
}

#[apply(mount)]
async fn paging_with_after_gives_every_row_once_whichever_conversation_ended_first(shop: &Shop) {
    shop.retain("counter", true).await;
    let unsent = shop.broker.begin_dialog(dialog_of("Counter", "Elsewhere")).await.expect("it begins");
    shop.send(&unsent.handle, "Order", "unsent").await;
    let (a, b) = (shop.order("a").await, shop.order("b").await);
    shop.send_many(&b.initiator, "Note", 0..3).await;
    for handle in [&b.initiator, &a.target, &a.initiator] {
        shop.broker.end_conversation(handle, archived()).await.expect("it can be ended");
    }
    shop.broker.end_conversation(&unsent.handle, archived_error()).await.expect("it can be ended");
    for filter in [RowFilter::default(), RowFilter { queue: Some("counter".into()), ..RowFilter::default() }] {
        assert_eq!(places(&one_by_one(shop, filter.clone()).await), places(&archive(shop, filter).await));
    }

    let all = archive(shop, RowFilter::default()).await;
    let after = RowFilter { after: Some(all[1].queuing_order as f64), ..RowFilter::default() };
    let backward = archive(shop, RowFilter { reverse: true, ..after.clone() }).await;
    assert!(places(&backward).iter().eq(places(&all[2..]).iter().rev()));

    shop.broker.purge_archive(f64::MAX).await.expect("it can be purged");
    shop.broker.end_conversation(&b.target, archived()).await.expect("it can be ended");
    assert_eq!(archive(shop, after).await.len(), 5, "an upload goes on after its last row was purged");
}

#[apply(mount)]
async fn a_time_range_selects_by_the_time_of_the_message(shop: &Shop) {
    let dialog = shop.order("before").await;
    let since = shop.clock().now() + 1.0;
    for (ms, body) in [(1.0, "first"), (998.0, "last"), (2.0, "after")] {
        shop.clock().advance(ms);
        shop.send(&dialog.initiator, "Note", body).await;
    }
    let range = RowFilter { enqueued_since: Some(since), enqueued_before: Some(since + 1_000.0), ..Default::default() };
    assert_eq!(shop.broker.count("kitchen", &range).await.expect("it can be counted"), 2);
    shop.clock().advance(5_000.0);
    shop.broker.end_conversation(&dialog.target, archived()).await.expect("it can be ended");
    let rows: Vec<String> = archive(shop, range).await.iter().map(show_message).collect();
    assert_eq!(rows, ["1 Note 1 first", "1 Note 2 last"]);
}

#[apply(mount)]
async fn purge_archive_deletes_and_counts_the_rows_archived_before_a_time(shop: &Shop) {
    let dialog = a_history(shop).await;
    shop.broker.end_conversation(&dialog.target, archived()).await.expect("it can be ended");
    shop.clock().advance(1_000.0);
    let dialog = a_history(shop).await;
    shop.send_many(&dialog.initiator, "Note", 0..300).await;
    shop.broker.end_conversation(&dialog.target, archived()).await.expect("it can be ended");
    assert_eq!(shop.broker.purge_archive(1_700_000_000_000.0).await.expect("it can be purged"), 0, "before, not at");
    assert_eq!(shop.broker.purge_archive(1_700_000_000_001.0).await.expect("it can be purged"), 3);
    assert_eq!(shown(shop).await.len(), 303);
    assert_eq!(shop.broker.purge_archive(f64::MAX).await.expect("it can be purged"), 303);
    assert_eq!(shown(shop).await, [""; 0]);
    assert_eq!(shop.broker.purge_archive(f64::MAX).await.expect("it can be purged"), 0);
    refused(
        shop.broker.archive(&RowFilter { limit: Some(-1.0), ..RowFilter::default() }, None, Extent::Page).await,
        ErrorCode::InvalidArgument,
    );
}

#[apply(mount)]
async fn an_end_in_a_transaction_archives_its_uncommitted_retained_rows_too(shop: &Shop) {
    for retention in [true, false] {
        shop.retain("kitchen", retention).await;
        shop.retain("counter", true).await;
        let dialog = shop.order("m1").await;
        shop.send(&dialog.initiator, "Note", "m2").await;
        let transaction = shop.broker.begin().expect("the broker is open");
        let top = ReceiveOptions { top: Some(1.0), ..ReceiveOptions::default() };
        transaction.receive("kitchen", top).await.expect("the queue is on");
        let big = Body { value: Value::from("r1").into(), packing: 0, size: 70_000.0 };
        transaction
            .send(vec![dialog.target.clone()], vec![shop.message_of("Confirm", big)], Default::default())
            .await
            .expect("it may send");
        let ended = transaction.end_conversation(&dialog.target, archived()).await.expect("it can be ended");
        transaction.commit().await.expect("it commits");
        let expected: &[&str] =
            if retention { &["0 Order 0 m1", "1 Note 1 m2", "3 Confirm 0 r1"] } else { &["1 Note 1 m2"] };
        assert_eq!(ended, EndResult { discarded: 1, archived: expected.len() as u64 }, "what it says is what it did");
        assert_eq!(shown(shop).await, expected);
        let orders: Vec<u64> =
            archive(shop, RowFilter::default()).await.iter().map(|message| message.queuing_order).collect();
        assert!(orders.is_sorted_by(|a, b| a < b), "{orders:?}");
        shop.broker.purge_archive(f64::MAX).await.expect("it can be purged");
        assert_eq!(
            shop.rows_of("counter", &dialog.initiator).await,
            ["3 Order 0 m1", "3 Note 1 m2", "1 Confirm 0 r1", "1 EndDialog 1"]
        );
        shop.clean_up(&dialog.initiator).await;
    }
}

#[apply(mount)]
async fn a_fired_timer_that_the_transaction_has_cancelled_is_not_archived(shop: &Shop) {
    let dialog = a_history(shop).await;
    shop.broker.begin_conversation_timer(&dialog.target, Some(0.0), named("t", None)).await.expect("it can be set");
    assert_eq!(shop.pass(1.0).await, 1);
    let transaction = shop.broker.begin().expect("the broker is open");
    transaction.begin_conversation_timer(&dialog.target, None, named("t", None)).await.expect("it can be cancelled");
    let ended = transaction.end_conversation(&dialog.target, archived()).await.expect("it can be ended");
    transaction.commit().await.expect("nothing has interfered");
    assert_eq!(shown(shop).await, HISTORY);
    assert_eq!(ended, EndResult { discarded: 1, archived: 3 });
}

#[apply(mount)]
async fn a_timer_that_was_received_without_retention_is_not_archived_with_older_rows(shop: &Shop) {
    let dialog = a_history(shop).await;
    shop.retain("kitchen", false).await;
    shop.broker.begin_conversation_timer(&dialog.target, Some(0.0), named("t", None)).await.expect("it can be set");
    assert_eq!(shop.pass(1.0).await, 1);
    let transaction = shop.broker.begin().expect("the broker is open");
    transaction.receive("kitchen", top_of(1)).await.expect("it has the timer");
    transaction.end_conversation(&dialog.target, archived()).await.expect("it can be ended");
    transaction.commit().await.expect("nothing has interfered");
    assert_eq!(shown(shop).await, HISTORY);
}

#[apply(mount)]
async fn large_bodies_are_archived_whole(shop: &Shop) {
    shop.retain("kitchen", true).await;
    let dialog = shop.order("m1").await;
    let body = |name: &str, size| shop.message_of("Note", Body { value: Value::from(name).into(), packing: 2, size });
    let messages =
        vec![body("small", 10.0), body("large", 90_000.0), body("larger", 9_000_000.0), body("small too", 10.0)];
    shop.broker.send(vec![dialog.initiator.clone()], messages, Default::default()).await.expect("they can be sent");
    shop.broker.end_conversation(&dialog.target, archived()).await.expect("it can be ended");
    assert_eq!(
        shown(shop).await,
        ["1 Order 0 m1", "1 Note 1 small", "1 Note 2 large", "1 Note 3 larger", "1 Note 4 small too"]
    );
    assert_eq!(archive(shop, RowFilter::default()).await[2].packing, 2.0);
}

/// What the documentation of retention describes: undo what was received, newest first, then END; all in one transaction.
#[apply(mount)]
async fn retained_rows_can_be_compensated_newest_first_and_then_archived(shop: &Shop) {
    shop.retain("kitchen", true).await;
    let dialog = shop.order("reserve").await;
    for step in ["pack", "load", "drive"] {
        shop.send(&dialog.initiator, "Note", step).await;
        shop.receive("kitchen").await;
    }
    let received = RowFilter {
        conversation: Some(dialog.target.clone()),
        status: Some(vec![0.0]),
        reverse: true,
        ..RowFilter::default()
    };
    let undone: Vec<String> = shop
        .messages("kitchen", received)
        .await
        .iter()
        .map(|message| format!("undo {}", message.body.text().unwrap_or_default()))
        .collect();
    assert_eq!(undone, ["undo drive", "undo load", "undo pack", "undo reserve"]);
    let transaction = shop.broker.begin().expect("the broker is open");
    for step in &undone {
        transaction
            .send(vec![dialog.target.clone()], vec![shop.message("Note", step)], Default::default())
            .await
            .expect("it may send");
    }
    transaction
        .end_conversation(&dialog.target, EndOptions { archive: Some(true), ..with_error(7.0, "could not drive") })
        .await
        .expect("it can be ended");
    transaction.commit().await.expect("it commits");
    assert_eq!(
        shop.receive("counter").await,
        ["0 Error 4 7", "0 Note 0 undo drive", "0 Note 1 undo load", "0 Note 2 undo pack", "0 Note 3 undo reserve"]
    );
    let history = archive(shop, RowFilter { reverse: true, ..RowFilter::default() }).await;
    assert_eq!(
        history.iter().map(show_message).take(2).collect::<Vec<_>>(),
        ["3 Error 4 7", "3 Note 3 undo reserve"],
        "newest first, sent among received"
    );
    assert_eq!(history.len(), 9);
}
