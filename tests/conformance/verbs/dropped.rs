//! A message leaves only by being handled, or by a call that names its removal (d13).

use std::rc::Rc;

use pocket_broker::engine::definitions::{QueueOptions, Status};
use pocket_broker::engine::error::{Error, ErrorCode};
use pocket_broker::engine::store::{Fault, Operation, StoreName};
use pocket_broker::engine::{BeginDialog, Delay, DropCause, EndOptions, Extent, RowFilter, Rows};

use super::super::support::shop::{
    Shop, archived, begin, dialog_of, receive, refused, send, show_all, to_kitchen, top_of, with_error,
};

const DAY: f64 = 86_400_000.0;

async fn archive(shop: &Shop) -> Vec<Rows> {
    shop.broker.archive(&RowFilter::default(), None, Extent::All).await.expect("it can be read").rows
}

fn causes(shop: &Shop) -> Vec<DropCause> {
    shop.notices().iter().flat_map(|notice| &notice.dropped).map(|dropped| dropped.cause).collect()
}

async fn send_later(shop: &Shop, handle: &Rc<str>, body: &str) {
    let messages = vec![shop.message("Note", body)];
    shop.broker.send(vec![Rc::clone(handle)], messages, Delay::After(1_000.0).into()).await.expect("it may send");
}

#[apply(mount)]
async fn d13_an_end_archives_unread_and_delayed_messages_but_no_timer_or_end_dialog(shop: &Shop) {
    let dialog = shop.order("m1").await;
    shop.send_large(&dialog.initiator, "m2").await;
    send_later(shop, &dialog.initiator, "later").await;
    shop.timer_of(&dialog.target, 0.0, "").await;
    shop.pass(0.0).await;
    assert_eq!(shop.end(&dialog.initiator).await.archived, 1);
    assert_eq!(shop.end(&dialog.target).await.archived, 2);
    assert_eq!(shop.lost().await, ["Ended: 4 Note 2 later", "Ended: 1 Order 0 m1", "Ended: 1 Note 1 m2"]);
    assert_eq!(causes(shop), [DropCause::Ended; 3]);
    assert_eq!(shop.broker.stats().await.expect("it is open").gauges.failed, 0);
}

#[apply(mount)]
async fn d13_an_end_archives_what_the_same_transaction_has_sent(shop: &Shop) {
    let dialog = shop.order("m1").await;
    let transaction = begin(shop);
    receive(&transaction, "kitchen").await;
    send(shop, &transaction, &dialog.initiator, "Note", "now").await.expect("it may send");
    let later = vec![shop.message("Note", "later")];
    transaction.send(vec![Rc::clone(&dialog.target)], later, Delay::After(1.0).into()).await.expect("it may send");
    transaction.end_conversation(&dialog.target, EndOptions::default()).await.expect("it can be ended");
    transaction.commit().await.expect("it commits");
    assert_eq!(shop.lost().await, ["Ended: 1 Note 1 now", "Ended: 4 Note 0 later"]);
}

#[apply(mount)]
async fn d13_a_cleanup_archives_nothing(shop: &Shop) {
    let dialog = shop.order("m1").await;
    send_later(shop, &dialog.target, "later").await;
    shop.clean_up(&dialog.target).await;
    assert_eq!((archive(shop).await.len(), causes(shop)), (0, vec![]));
}

#[apply(mount)]
async fn d13_a_lifetime_archives_untransmitted_messages_at_once_and_unread_ones_at_the_end(shop: &Shop) {
    let mut handles = Vec::new();
    for dialog in [dialog_of("Counter", "Elsewhere"), to_kitchen()] {
        let begun = shop.broker.begin_dialog(BeginDialog { lifetime: Some(1_000.0), ..dialog }).await.expect("valid");
        shop.send(&begun.handle, "Order", "m1").await;
        handles.push(begun);
    }
    let target = shop.dialog(&handles[1]).await.target;
    shop.pass(1_000.0).await;
    assert_eq!(shop.lost().await, ["Lifetime: 4 Order 0 m1"]);
    shop.receive_top("kitchen", 1).await;
    shop.end(&target).await;
    assert_eq!(shop.lost().await, ["Lifetime: 4 Order 0 m1", "Lifetime: 1 Order 0 m1"]);
    assert_eq!(causes(shop), [DropCause::Lifetime; 2]);
}

#[apply(mount)]
async fn d13_a_message_to_a_service_without_the_contract_is_archived(shop: &Shop) {
    let begun = shop.broker.begin_dialog(dialog_of("Counter", "kitchen")).await.expect("nobody is contacted");
    shop.send(&begun.handle, "Order", "m1").await;
    assert_eq!(shop.lost().await, ["Refused: 4 Order 0 m1"]);
    assert_eq!(causes(shop), [DropCause::Refused]);
}

#[apply(mount)]
async fn d13_a_dropped_service_archives_its_waiting_and_held_messages(shop: &Shop) {
    let dialog = shop.order("m1").await;
    shop.switch("kitchen", Status::Off).await;
    shop.send(&dialog.initiator, "Note", "m2").await;
    shop.broker.drop_service("Kitchen").await.expect("it can be dropped");
    assert_eq!(shop.lost().await, ["ServiceDropped: 1 Order 0 m1", "ServiceDropped: 1 Note 1 m2"]);
}

#[apply(mount)]
async fn d13_a_handlers_reply_to_an_ended_peer_is_archived_and_its_other_work_commits(shop: &Shop) {
    let dialog = shop.order("m1").await;
    shop.end(&dialog.initiator).await;
    let other = begin(shop);
    refused(send(shop, &other, &dialog.target, "Confirm", "r0").await, ErrorCode::InvalidState);

    let handler = begin(shop);
    handler.tolerate_unfinished();
    handler.receive("kitchen", top_of(1)).await.expect("the queue is on");
    send(shop, &handler, &dialog.target, "Confirm", "r1").await.expect("a handler may reply");
    handler.commit().await.expect("it commits");
    assert_eq!(shop.rows("kitchen").await, ["1 EndDialog 1"]);
    assert_eq!(shop.lost().await, ["PeerEnded: 4 Confirm 0 r1"]);
}

#[apply(mount)]
async fn d13_dropped_rows_are_deleted_after_30_days_unless_the_archive_was_asked_for(shop: &Shop) {
    let (own, asked) = (shop.order("own").await, shop.order("asked").await);
    shop.send_large(&own.initiator, "large").await;
    shop.end(&own.target).await;
    shop.broker.end_conversation(&asked.target, archived()).await.expect("it can be ended");
    shop.pass(30.0 * DAY - 1.0).await;
    assert_eq!(shop.lost().await.len(), 3);
    shop.pass(1.0).await;
    assert_eq!(shop.lost().await, ["Ended: 1 Order 0 asked"]);
    assert_eq!((shop.records_in(StoreName::Bodies).await, shop.records_in(StoreName::Due).await), (0, 0));
}

#[apply(mount)]
async fn an_undelivered_message_is_not_listed_as_sent_and_stays_with_its_archived_conversation(shop: &Shop) {
    shop.retain("counter", true).await;
    let dialog = shop.order("m1").await;
    send_later(shop, &dialog.initiator, "later").await;
    shop.broker.end_conversation(&dialog.initiator, archived()).await.expect("it can be ended");
    shop.pass(31.0 * DAY).await;
    for (status, shown) in [(3.0, "3 Order 0 m1"), (4.0, "4 Note 1 later")] {
        let filter = RowFilter { status: Some(vec![status]), ..RowFilter::default() };
        let rows = shop.broker.archive(&filter, None, Extent::All).await.expect("it can be read").rows;
        assert_eq!(show_all(&rows), [shown]);
        assert_eq!(&*rows[0].service_name, "Kitchen");
    }
}

#[apply(mount)]
async fn the_copy_of_an_undelivered_message_is_not_listed_whenever_it_was_dropped(shop: &Shop) {
    #[derive(Clone, Copy, Debug, PartialEq)]
    enum Dropped {
        Earlier,
        ByEnd,
        Later,
        ByCleanup,
        ByLaterCleanup,
    }
    for retention in [true, false] {
        let options = QueueOptions { retention: Some(retention), archive: Some(!retention), ..Default::default() };
        shop.alter("counter", options).await;
        for when in [Dropped::Earlier, Dropped::ByEnd, Dropped::Later, Dropped::ByCleanup, Dropped::ByLaterCleanup] {
            let dialog = BeginDialog { lifetime: Some(1_000.0), ..dialog_of("Counter", "Elsewhere") };
            let handle = shop.broker.begin_dialog(dialog).await.expect("it begins").handle;
            shop.send(&handle, "Order", "m1").await;
            if when == Dropped::Earlier {
                shop.pass(1_000.0).await;
            }
            let options = if when == Dropped::ByEnd { with_error(7.0, "no") } else { EndOptions::default() };
            let options =
                EndOptions { archive: retention.then_some(true), cleanup: when == Dropped::ByCleanup, ..options };
            shop.broker.end_conversation(&handle, options).await.expect("it can be ended");
            if when == Dropped::ByLaterCleanup {
                let cleanup = EndOptions { cleanup: true, ..EndOptions::default() };
                shop.broker.end_conversation(&handle, cleanup).await.expect("it can be cleaned up");
            }
            shop.pass(1_000.0).await;
            shop.pass(31.0 * DAY).await;
            let rows = show_all(&archive(shop).await);
            let orders: Vec<_> = rows.iter().filter(|row| row.contains("Order")).collect();
            assert_eq!(orders, ["4 Order 0 m1"], "{when:?}, retention: {retention}");
            assert!(rows.iter().all(|row| !row.starts_with('3')), "{rows:?}");
            shop.broker.purge_archive(f64::MAX).await.expect("it can be purged");
            assert_eq!(shop.records_in(StoreName::Archive).await, 0);
        }
    }
}

#[apply(mount)]
async fn a_late_reply_stays_if_its_handler_ends_with_an_archive(shop: &Shop) {
    let dialog = shop.order("m1").await;
    shop.end(&dialog.initiator).await;
    let handler = begin(shop);
    handler.tolerate_unfinished();
    receive(&handler, "kitchen").await;
    send(shop, &handler, &dialog.target, "Confirm", "r1").await.expect("a handler may reply");
    handler.end_conversation(&dialog.target, archived()).await.expect("it can be ended");
    handler.commit().await.expect("it commits");
    shop.pass(31.0 * DAY).await;
    assert_eq!(shop.lost().await, ["PeerEnded: 4 Confirm 0 r1"]);
}

#[apply(mount)]
async fn d13_many_dropped_messages_have_a_bounded_number_of_reports(shop: &Shop) {
    let dialog = shop.order("m1").await;
    shop.send_many(&dialog.initiator, "Note", 0..999).await;
    shop.end(&dialog.target).await;
    assert_eq!((causes(shop).len(), shop.lost().await.len()), (101, 1_000));
    assert_eq!(shop.broker.stats().await.expect("it is open").counts.dropped, 1_000);
}

#[apply(mount)]
async fn d13_an_end_whose_archive_does_not_fit_frees_the_space_first(shop: &Shop) {
    let dialog = shop.order("m1").await;
    shop.send_large(&dialog.initiator, "m2").await;
    // IndexedDB has a reserve to release first. tests/js/broker/resilience has its real quota.
    if shop.store.has_quota() {
        return;
    }
    shop.faults.plan(Operation::Commit, 1, Fault::Abort(Error::new(ErrorCode::QuotaExceeded, "No space.")));
    shop.end(&dialog.target).await;
    assert_eq!(shop.lost().await, ["Ended: 1 Order 0 m1", "Ended: 1 Note 1 m2"]);
}

#[apply(mount)]
async fn a_queue_that_archives_without_retention_archives_what_it_handles_and_sends(shop: &Shop) {
    shop.alter("kitchen", QueueOptions { archive: Some(true), ..QueueOptions::default() }).await;
    let dialog = shop.order("m1").await;
    shop.send_large(&dialog.initiator, "m2").await;
    shop.enqueue("kitchen", "job").await;
    let transaction = begin(shop);
    receive(&transaction, "kitchen").await;
    send(shop, &transaction, &dialog.target, "Confirm", "r1").await.expect("it may send");
    transaction.end_conversation(&dialog.target, EndOptions::default()).await.expect("it can be ended");
    transaction.commit().await.expect("it commits");
    shop.receive("kitchen").await;
    shop.pass(31.0 * DAY).await;
    assert_eq!(show_all(&archive(shop).await), ["0 Order 0 m1", "0 Note 1 m2", "3 Confirm 0 r1", "0 DEFAULT 0 job"]);
    assert_eq!((shop.rows("kitchen").await, causes(shop)), (vec![], vec![]));
}

#[apply(mount)]
async fn a_queue_that_archives_does_so_for_the_rows_that_its_limit_removes(shop: &Shop) {
    let options =
        QueueOptions { archive: Some(true), retention: Some(true), max_rows: Some(2.0), ..Default::default() };
    shop.alter("kitchen", options).await;
    let dialog = shop.order("m1").await;
    shop.send_large(&dialog.initiator, "m2").await;
    shop.send_many(&dialog.initiator, "Note", 3..5).await;
    shop.receive("kitchen").await;
    assert_eq!((shop.rows("kitchen").await.len(), archive(shop).await.len()), (2, 2));
    shop.end(&dialog.target).await;
    assert_eq!(show_all(&archive(shop).await), ["0 Order 0 m1", "0 Note 1 m2", "0 Note 2 3", "0 Note 3 4"]);
}
