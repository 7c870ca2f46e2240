//! What handlers that fail come to when nobody has said anything about it, when there is no way out for long, and while activation is off.

use std::collections::BTreeSet;

use pocket_broker::engine::clock::Clock;
use pocket_broker::engine::definitions::{QueueOptions, Status};
use pocket_broker::engine::error::ErrorCode;
use pocket_broker::engine::store::StoreName;
use pocket_broker::engine::{FailureKind, Finally, Next, ReceiveOptions, Recoverability, Recovered, RowFilter};

use super::super::repair::quarantine::failed;
use super::super::support::shop::{Shop, begin, refused, show_all, top_of};
use super::recoverability::failure;

/// The handler of the first row that can be had fails; `None`: there is none.
async fn try_and_fail(shop: &Shop, kind: FailureKind) -> Option<(String, Recovered)> {
    let transaction = begin(shop);
    let rows = transaction.receive("kitchen", top_of(1)).await.expect("the queue is on");
    let row = show_all(&rows).pop()?;
    let recovered = transaction
        .recover(failure(kind), Recoverability::default(), Default::default(), false)
        .await
        .expect("it can be stored");
    Some((row, recovered.expect("it counts")))
}

/// (5 + 1) × (3 + 1), with 10, 20 and 30 seconds between the rounds.
#[apply(mount)]
async fn d35_by_default_a_message_of_a_dialog_is_held_after_24_attempts(shop: &Shop) {
    let dialog = shop.order("m1").await;
    shop.send(&dialog.initiator, "Note", "m2").await;
    let mut waits = Vec::new();
    for attempt in 1..24 {
        let (row, recovered) = try_and_fail(shop, FailureKind::Ordinary).await.expect("it is tried again");
        assert_eq!((row.as_str(), recovered.attempts), ("0 Order 0 m1", attempt));
        let Some(at) = recovered.retry_at else {
            assert_eq!(recovered.next, Next::Immediate, "attempt {attempt}");
            continue;
        };
        assert_eq!(recovered.next, Next::Delayed, "attempt {attempt}");
        waits.push((attempt, at - shop.clock().now()));
        assert!(try_and_fail(shop, FailureKind::Ordinary).await.is_none(), "it waits, and what follows it, too");
        shop.pass(at - shop.clock().now()).await;
    }
    assert_eq!(waits, [(6, 10_000.0), (12, 20_000.0), (18, 30_000.0)]);
    let (_, last) = try_and_fail(shop, FailureKind::Ordinary).await.expect("once more");
    assert_eq!((last.attempts, last.is_on_hold()), (24, true));
    assert!(shop.receive("kitchen").await.is_empty(), "its conversation waits");
    assert!(failed(shop).await.is_empty(), "it stays in its queue");
}

/// Whoever has to reach somebody outside puts his messages off for as long as that can't be done.
#[apply(mount)]
async fn d35_messages_postponed_for_an_hour_all_stay_in_their_queue_in_order(shop: &Shop) {
    let dialogs = [shop.order("a1").await, shop.order("b1").await];
    let end = shop.clock().now() + 3_600_000.0;
    let (mut tries, mut has_grown) = (0, false);
    while shop.clock().now() < end {
        while let Some((row, recovered)) = try_and_fail(shop, FailureKind::Later(None)).await {
            assert!(["0 Order 0 a1", "0 Order 0 b1"].contains(&row.as_str()), "the first of its conversation: {row}");
            assert_eq!((recovered.attempts, recovered.next), (0, Next::Delayed));
            tries += 1;
        }
        // Its users go on meanwhile.
        if !has_grown && tries > 20 {
            has_grown = true;
            for dialog in &dialogs {
                shop.send_many(&dialog.initiator, "Note", 0..3).await;
            }
        }
        shop.pass(1_000.0).await;
    }
    assert!(tries > 2 * 60, "at least once a minute each: {tries}");
    assert_eq!(failed(shop).await.len(), 0);
    let rows = shop.messages("kitchen", RowFilter::default()).await;
    assert_eq!(rows.iter().map(|row| row.attempts).collect::<Vec<_>>(), [0; 8]);
    shop.pass(60_000.0).await;
    for first in ["0 Order 0 a1", "0 Order 0 b1"] {
        assert_eq!(shop.receive("kitchen").await, [first, "0 Note 1 0", "0 Note 2 1", "0 Note 3 2"]);
    }
    assert_eq!((shop.records_in(StoreName::Due).await, shop.queue("kitchen").await.ready), (0, 0));
}

/// Each attempt takes 30 s and no wait exceeds a minute, so one of the three is always ready.
#[apply(mount)]
async fn d35_messages_that_keep_timing_out_take_turns_with_newer_ones(shop: &Shop) {
    let retry_forever = Recoverability { immediate_retries: 0, finally: Finally::RetryForever, ..Default::default() };
    let time_out = async |kind| {
        let transaction = begin(shop);
        let rows = transaction.receive("kitchen", top_of(1)).await.expect("the queue is on");
        shop.pass(30_000.0).await;
        transaction
            .recover(failure(kind), retry_forever.clone(), Default::default(), false)
            .await
            .expect("it can be stored");
        show_all(&rows).remove(0)
    };
    for name in ["a", "b", "c"] {
        shop.order(name).await;
    }
    let mut all = ["a", "b", "c"].map(|name| format!("0 Order 0 {name}")).to_vec();
    for (kind, newer) in [(FailureKind::Later(None), "d"), (FailureKind::Ordinary, "e")] {
        for _ in 0..20 {
            time_out(kind).await;
        }
        shop.order(newer).await;
        all.push(format!("0 Order 0 {newer}"));
        let mut tried = BTreeSet::new();
        for _ in 0..2 * all.len() {
            tried.insert(time_out(kind).await);
        }
        assert_eq!(Vec::from_iter(tried), all);
    }
}

#[apply(mount)]
async fn d35_after_a_message_that_went_last_its_conversation_regains_its_place(shop: &Shop) {
    let dialog = shop.order("a1").await;
    shop.send(&dialog.initiator, "Note", "a2").await;
    shop.order("b1").await;
    for _ in 0..3 {
        let (row, _) = try_and_fail(shop, FailureKind::Later(None)).await.expect("it is ready");
        assert_eq!(row, "0 Order 0 a1", "it keeps its place after the first two waits");
        shop.pass(60_000.0).await;
    }
    shop.order("c1").await;
    for expected in ["0 Order 0 b1", "0 Order 0 a1", "0 Note 1 a2", "0 Order 0 c1"] {
        assert_eq!(shop.receive_top("kitchen", 1).await, [expected]);
    }
}

/// It is kept with the queue, and switched on again by anybody.
#[apply(mount)]
async fn b105_activation_stays_off_for_new_tabs_until_any_tab_switches_it_on(shop: &Shop) {
    let switched = |activation| QueueOptions { activation: Some(activation), ..QueueOptions::default() };
    shop.order("m1").await;
    shop.alter("kitchen", switched(Status::Off)).await;
    let activated = || ReceiveOptions { activated: true, ..ReceiveOptions::default() };
    let (later, other) = (shop.another_tab().await, shop.another_tab().await);
    let error = refused(later.receive("kitchen", activated(), None).await, ErrorCode::QueueDisabled);
    assert!(error.to_string().contains("activation"), "{error}");
    let info = later.queues().await.expect("they can be looked at");
    assert!(info.iter().any(|queue| &*queue.name == "kitchen" && !queue.is_activation_enabled));
    other.alter_queue("kitchen", switched(Status::On)).await.expect("anybody may");
    assert_eq!(show_all(&later.receive("kitchen", activated(), None).await.expect("it is on again")), ["0 Order 0 m1"]);
    later.close().await;
    other.close().await;
}
