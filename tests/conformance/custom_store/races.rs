//! Delayed messages in a store of the application's own: what meets what, and when.

use std::rc::Rc;

use futures_util::future::join;
use pocket_broker::engine::body::{Body, Value};
use pocket_broker::engine::store::{Mode, StoreName};
use pocket_broker::engine::{DelayedSettings, EnqueueOptions, Fetched, TransactionMode};

use super::super::delayed::delivery::at;
use super::super::support::custom_store::{Trouble, settle};
use super::super::support::shop::Shop;
use super::super::support::transact;
use super::delivery::{arrived, enqueue_as, enqueue_at, pass, send_at, settings};

async fn wake(shop: &Shop, ms: f64) {
    shop.clock().advance(ms);
    shop.timer().fire();
    settle().await;
}

/// Six of them are as many as the pump tries in a minute.
#[apply(mount)]
async fn messages_that_always_fail_to_be_stored_do_not_block_others(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(settings(), &elsewhere).await;
    elsewhere.never_stores("bad");
    let loose = || EnqueueOptions { delay: Some(at(100.0)), ordered: false, ..EnqueueOptions::default() };
    for _ in 0..8 {
        enqueue_as(shop, &tab, "bad", loose()).await;
    }
    enqueue_as(shop, &tab, "good", loose()).await;
    settle().await;
    for _ in 0..20 {
        wake(shop, 10_000.0).await;
    }
    assert_eq!(arrived(shop).await, ["good"]);
    tab.close().await;
}

#[apply(mount)]
async fn a_message_fetched_while_its_reschedule_is_being_stored_is_delivered_once(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(settings(), &elsewhere).await;
    let id = enqueue_at(shop, &tab, "m1", at(3_600_000.0)).await;
    settle().await;
    // The store has it anew, and its answer takes its time; meanwhile it is fetched.
    elsewhere.once("store", Trouble::AnswersLate);
    tab.reschedule(&id, T0).await.expect("it can be done");
    settle().await;
    wake(shop, 0.0).await;
    elsewhere.answer();
    settle().await;
    for _ in 0..5 {
        wake(shop, 1_000.0).await;
    }
    assert_eq!((arrived(shop).await, elsewhere.bodies().len()), (vec!["m1".to_owned()], 0));
    tab.close().await;
}

const T0: f64 = 1_700_000_000_000.0;

#[apply(mount)]
async fn a_message_fetched_before_a_suspension_is_not_delivered_again_after_it(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let first = Rc::new(shop.tab_with(settings(), &elsewhere).await);
    settle().await;
    let second = shop.tab_with(settings(), &elsewhere).await;
    enqueue_at(shop, &first, "m1", at(1_000.0)).await;
    settle().await;
    assert_eq!(elsewhere.bodies(), ["m1"]);
    let frozen = Rc::clone(&first);
    elsewhere.then(move || frozen.suspend());
    shop.clock().advance(1_000.0);
    let later = async {
        settle().await;
        assert!(arrived(shop).await.is_empty());
        // The hold runs out; the other tab delivers it, has it removed, and forgets it half an hour later.
        assert_eq!(pass(shop, &second, 61_000.0).await, 1);
        assert_eq!(elsewhere.bodies().len(), 0);
        pass(shop, &second, 2_000_000.0).await;
        pass(shop, &second, 100_000.0).await;
        first.restore();
    };
    let _ = join(first.poll(), later).await;
    settle().await;
    assert_eq!(arrived(shop).await, ["m1"], "once");
}

#[apply(mount)]
async fn two_concurrent_reschedules_both_succeed_while_remove_hangs(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(settings(), &elsewhere).await;
    let id = enqueue_at(shop, &tab, "m1", at(10_000.0)).await;
    settle().await;
    elsewhere.always("remove", Trouble::Hangs);
    let both = join(tab.reschedule(&id, T0 + 20_000.0), tab.reschedule(&id, T0 + 30_000.0)).await;
    assert!(both.0.expect("a") && both.1.expect("b"));
    shop.assert_sound().await;
}

#[apply(mount)]
async fn two_concurrent_reschedules_of_a_conversation_message_both_succeed(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(settings(), &elsewhere).await;
    let dialog = shop.order("m0").await;
    let id = send_at(shop, &tab, &dialog.initiator, "m1", at(10_000.0)).await;
    settle().await;
    let both = join(tab.reschedule(&id, T0 + 20_000.0), tab.reschedule(&id, T0 + 30_000.0)).await;
    assert_eq!((both.0.expect("a"), both.1.expect("b")), (true, true), "it waits all the time");
}

/// The last reschedule says +30 s.
#[apply(mount)]
async fn a_message_rescheduled_twice_is_delivered_once_and_not_before_the_last_time(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(settings(), &elsewhere).await;
    let id = enqueue_at(shop, &tab, "m1", at(10_000.0)).await;
    settle().await;
    elsewhere.always("remove", Trouble::Fails);
    let both = join(tab.reschedule(&id, T0 + 20_000.0), tab.reschedule(&id, T0 + 30_000.0)).await;
    assert!(both.0.expect("a") && both.1.expect("b"));
    settle().await;
    for _ in 0..3 {
        wake(shop, 1_000.0).await;
    }
    elsewhere.is_well();
    for _ in 0..26 {
        wake(shop, 1_000.0).await;
    }
    assert!(arrived(shop).await.is_empty(), "nothing before its last time");
    // Whoever was at it when it was moved again may be so for a minute.
    for _ in 0..8 {
        wake(shop, 10_000.0).await;
    }
    assert_eq!((arrived(shop).await, elsewhere.bodies().len()), (vec!["m1".to_owned()], 0));
}

#[apply(mount)]
async fn messages_due_at_the_same_time_keep_their_order_when_storing_fails(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(settings(), &elsewhere).await;
    settle().await;
    elsewhere.always("store", Trouble::Fails);
    let options = EnqueueOptions { delay: Some(at(60_000.0)), ..EnqueueOptions::default() };
    let messages = vec![shop.message("DEFAULT", "m1"), shop.message("DEFAULT", "m2")];
    tab.enqueue("kitchen", messages, options).await.expect("it can be done");
    settle().await;
    wake(shop, 1_000.0).await;
    elsewhere.is_well();
    for _ in 0..6 {
        wake(shop, 1_000.0).await;
    }
    assert_eq!(elsewhere.bodies().len(), 2);
    pass(shop, &tab, 60_000.0).await;
    assert_eq!(arrived(shop).await, ["m1", "m2"]);
}

#[apply(mount)]
async fn a_hung_forwarder_does_not_block_delivery(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(settings(), &elsewhere).await;
    enqueue_at(shop, &tab, "m1", at(1_000.0)).await;
    settle().await;
    elsewhere.always("store", Trouble::Hangs);
    enqueue_at(shop, &tab, "m2", at(3_600_000.0)).await;
    settle().await;
    for _ in 0..30 {
        wake(shop, 1_000.0).await;
    }
    assert_eq!(arrived(shop).await, ["m1"], "29 s after it was due");
}

#[apply(mount)]
async fn a_rescheduled_message_whose_remove_fails_does_not_block_others(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(settings(), &elsewhere).await;
    let id = enqueue_at(shop, &tab, "m1", at(1_000.0)).await;
    enqueue_at(shop, &tab, "m2", at(2_000.0)).await;
    settle().await;
    elsewhere.always("remove", Trouble::Fails);
    assert!(tab.reschedule(&id, T0 + 9_000_000.0).await.expect("it can be done"));
    settle().await;
    for _ in 0..60 {
        wake(shop, 1_000.0).await;
    }
    assert_eq!(arrived(shop).await, ["m2"], "58 s after it was due");
}

#[apply(mount)]
async fn a_message_cancelled_in_the_store_frees_its_dedupe_id(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(settings(), &elsewhere).await;
    let once = || EnqueueOptions { delay: Some(at(1_000.0)), dedupe_id: Some("d".into()), ..EnqueueOptions::default() };
    let first = enqueue_as(shop, &tab, "m1", once()).await;
    settle().await;
    assert_eq!(elsewhere.bodies(), ["m1"]);
    assert!(tab.cancel(&first).await.expect("it can be done"));
    settle().await;
    assert_ne!(enqueue_as(shop, &tab, "m1", once()).await, first, "D38: a cancelled delayed message frees its id");
}

#[apply(mount)]
async fn a_message_in_the_store_holds_its_dedupe_id_until_another_device_may_have_taken_it(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(settings(), &elsewhere).await;
    let once = || EnqueueOptions { delay: Some(at(3_600_000.0)), dedupe_id: Some("d".into()), ..Default::default() };
    let first = enqueue_as(shop, &tab, "m1", once()).await;
    settle().await;
    elsewhere.always("fetchNextDueTimeout", Trouble::Hangs);
    shop.clock().advance(3_900_000.0);
    assert_eq!(enqueue_as(shop, &tab, "m2", once()).await, first);
    shop.clock().advance(1.0);
    assert_ne!(enqueue_as(shop, &tab, "m3", once()).await, first);
}

#[apply(mount)]
async fn the_store_is_not_called_after_close(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(settings(), &elsewhere).await;
    let dialog = shop.order("m0").await;
    send_at(shop, &tab, &dialog.initiator, "m1", at(1_000.0)).await;
    settle().await;
    elsewhere.always("store", Trouble::Hangs);
    elsewhere.always("remove", Trouble::Hangs);
    enqueue_at(shop, &tab, "m2", at(1_000.0)).await;
    settle().await;
    shop.end(&dialog.initiator).await;
    settle().await;
    elsewhere.calls();
    tab.close().await;
    settle().await;
    assert_eq!((elsewhere.calls(), shop.pulse().sleeping()), (Vec::<&str>::new(), 0));
}

#[apply(mount)]
async fn a_cancel_commits_even_if_the_message_was_forwarded_meanwhile(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(settings(), &elsewhere).await;
    settle().await;
    elsewhere.always("store", Trouble::Fails);
    let id = enqueue_at(shop, &tab, "m1", at(60_000.0)).await;
    settle().await;
    let transaction = tab.begin().expect("open");
    assert!(transaction.cancel(&id).await.expect("it can be done"));
    elsewhere.is_well();
    for _ in 0..3 {
        wake(shop, 1_000.0).await;
    }
    assert_eq!(elsewhere.bodies(), ["m1"], "neither delivered nor cancelled");
    transaction.commit().await.expect("it is still there");
    pass(shop, &tab, 60_000.0).await;
    assert_eq!((arrived(shop).await.len(), elsewhere.bodies().len()), (0, 0));
}

#[apply(mount)]
async fn a_transaction_that_reschedules_a_message_twice_commits(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(settings(), &elsewhere).await;
    let dialog = shop.order("m0").await;
    let id = send_at(shop, &tab, &dialog.initiator, "m1", at(60_000.0)).await;
    settle().await;
    let transaction = tab.begin().expect("open");
    assert!(transaction.reschedule(&id, T0 + 70_000.0).await.expect("it can be done"));
    assert!(transaction.reschedule(&id, T0 + 80_000.0).await.expect("it can be done"));
    transaction.commit().await.expect("nobody else has touched it");
    settle().await;
    assert_eq!((pass(shop, &tab, 79_999.0).await, pass(shop, &tab, 1.0).await), (0, 1));
}

#[apply(mount)]
async fn rebuilt_counters_include_messages_in_the_handoff(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(settings(), &elsewhere).await;
    settle().await;
    elsewhere.always("store", Trouble::Hangs);
    enqueue_at(shop, &tab, "m1", at(60_000.0)).await;
    settle().await;
    transact(&*shop.store, &[StoreName::Meta], Mode::ReadWrite, async |tx| {
        tx.put(StoreName::Meta, "numbers".into(), Value::from("garbage"));
        Ok(())
    })
    .await
    .expect("broken");
    enqueue_at(shop, &tab, "m2", at(60_000.0)).await;
    shop.assert_sound().await;
}

#[apply(mount)]
async fn in_mode_none_cancel_returns_false_for_a_delivered_but_unremoved_message(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(DelayedSettings { mode: TransactionMode::None, ..settings() }, &elsewhere).await;
    let id = enqueue_at(shop, &tab, "m1", at(1_000.0)).await;
    settle().await;
    elsewhere.once("remove", Trouble::Fails);
    shop.clock().advance(1_000.0);
    let _ = tab.poll().await;
    assert_eq!(arrived(shop).await, ["m1"]);
    assert!(!tab.cancel(&id).await.expect("it can be done"), "it was delivered");
}

#[apply(mount)]
async fn a_quarantined_message_is_not_found_by_cancel_or_end_conversation(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(settings(), &elsewhere).await;
    let dialog = shop.order("m0").await;
    let id = send_at(shop, &tab, &dialog.initiator, "m1", at(1_000.0)).await;
    settle().await;
    elsewhere.plant(Fetched::Unreadable {
        raw: Body::small("rubbish".into()),
        message_id: Some(Rc::clone(&id)),
        problem: "x".into(),
    });
    shop.clock().advance(1_000.0);
    tab.poll().await.expect("it can be done");
    assert_eq!((shop.rows("error").await.len(), elsewhere.bodies().len()), (1, 0));
    assert!(!tab.cancel(&id).await.expect("it can be done"), "it is in the error queue");
    assert_eq!(shop.end(&dialog.initiator).await.discarded, 0);
}

/// Garbage without an id holds up what is due.
#[apply(mount)]
async fn unreadable_messages_without_an_id_do_not_block_a_due_message(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(settings(), &elsewhere).await;
    enqueue_at(shop, &tab, "m1", at(1_000.0)).await;
    settle().await;
    for _ in 0..20 {
        elsewhere.plant(Fetched::Unreadable {
            raw: Body::small("rubbish".into()),
            message_id: None,
            problem: "x".into(),
        });
    }
    wake(shop, 1_000.0).await;
    assert_eq!(arrived(shop).await, ["m1"], "with {} in the error queue", shop.rows("error").await.len());
}

/// The same garbage is put into the error queue over and over.
#[apply(mount)]
async fn a_refetched_unreadable_message_without_an_id_does_not_flood_the_error_queue(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(settings(), &elsewhere).await;
    settle().await;
    for _ in 0..60 {
        for _ in 0..2 {
            elsewhere.plant(Fetched::Unreadable {
                raw: Body::small("rubbish".into()),
                message_id: None,
                problem: "x".into(),
            });
        }
        wake(shop, 1_000.0).await;
    }
    drop(tab);
    let failed = shop.rows("error").await.len();
    assert!((1..5).contains(&failed), "{failed}");
}

#[apply(mount_with_locks)]
async fn a_leader_that_becomes_hidden_sends_an_election_message(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let first = shop.tab_with(settings(), &elsewhere).await;
    settle().await;
    let _second = shop.tab_with(settings(), &elsewhere).await;
    settle().await;
    shop.notices();
    shop.hide(2, true);
    // `visibilitychange`, to hidden.
    first.wake();
    settle().await;
    let said: Vec<_> = shop.notices().into_iter().filter_map(|notice| Some(notice.role?.kind)).collect();
    assert_eq!(
        said,
        [pocket_broker::engine::RoleKind::Hidden],
        "a tab that was visible all along would not ask otherwise"
    );
}

#[apply(mount)]
async fn repairing_a_conversation_with_a_message_in_the_store_passes_the_audit(shop: &Shop) {
    use pocket_broker::engine::store::Range;
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(settings(), &elsewhere).await;
    let dialog = shop.order("m0").await;
    send_at(shop, &tab, &dialog.initiator, "m1", at(1_000.0)).await;
    settle().await;
    transact(&*shop.store, &[StoreName::Conversations], Mode::ReadWrite, async |tx| {
        let key = tx.get_keys(StoreName::Conversations, &Range::all(), None).await?[0].clone();
        let record = tx.get(StoreName::Conversations, &key).await?.expect("there");

        let fields = record.items();
        let last = 14;
        let broken =
            fields.into_iter().enumerate().map(|(index, field)| if index == last { Value::from("x") } else { field });
        tx.put(StoreName::Conversations, key, Value::list(broken.collect()));
        Ok(())
    })
    .await
    .expect("broken");
    let _ = shop.broker.receive("kitchen", pocket_broker::engine::ReceiveOptions::default(), None).await;
    let _ = tab.send(vec![dialog.initiator.clone()], vec![shop.message("Note", "x")], Default::default()).await;
    shop.assert_sound().await;
}

#[apply(mount)]
async fn a_message_in_the_handoff_does_not_make_next_due_return_now(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(settings(), &elsewhere).await;
    settle().await;
    elsewhere.always("store", Trouble::Fails);
    let dialog = shop.order("m0").await;
    enqueue_at(shop, &tab, "m1", at(60_000.0)).await;
    tab.begin_conversation_timer(&dialog.initiator, Some(5_000.0), pocket_broker::engine::TimerOptions::default())
        .await
        .expect("it can be done");
    settle().await;
    assert!(
        tab.next_due().await.expect("it can be done").expect("some") > T0,
        "a test clock sees nothing but now, and passes the timer over"
    );
}

#[apply(mount)]
async fn in_mode_none_an_unremoved_message_is_redelivered_only_if_reschedule_returns_true(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(DelayedSettings { mode: TransactionMode::None, ..settings() }, &elsewhere).await;
    let id = enqueue_at(shop, &tab, "m1", at(1_000.0)).await;
    settle().await;
    elsewhere.once("remove", Trouble::Fails);
    shop.clock().advance(1_000.0);
    let _ = tab.poll().await;
    assert_eq!(arrived(shop).await, ["m1"]);
    let moved = tab.reschedule(&id, T0 + 90_000.0).await.expect("it can be done");
    settle().await;
    pass(shop, &tab, 90_000.0).await;
    assert_eq!(arrived(shop).await.len(), 1 + usize::from(moved), "reschedule said {moved}");
}

fn large() -> Body {
    Body { value: Value::from("large").into(), packing: 0, size: 70_000.0 }
}

#[apply(mount)]
async fn a_message_rescheduled_in_the_handoff_keeps_its_large_body(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(settings(), &elsewhere).await;
    settle().await;
    elsewhere.always("store", Trouble::Fails);
    let dialog = shop.order("m0").await;
    let id = tab
        .send(vec![Rc::clone(&dialog.initiator)], vec![shop.message_of("Note", large())], at(60_000.0).into())
        .await
        .expect("it can be done")[0];
    let id = pocket_broker::engine::ids::text(id);
    settle().await;
    assert!(tab.reschedule(&id, T0 + 70_000.0).await.expect("it can be done"));
    shop.assert_sound().await;
    assert!(tab.reschedule(&id, T0 + 80_000.0).await.expect("it can be done"));
    shop.assert_sound().await;
    elsewhere.is_well();
    for _ in 0..6 {
        wake(shop, 1_000.0).await;
    }
    shop.assert_sound().await;
    assert_eq!(elsewhere.bodies(), ["large"]);
    pass(shop, &tab, 80_000.0).await;
    assert_eq!(arrived(shop).await, ["m0", "large"]);
    shop.assert_sound().await;
    assert_eq!(shop.records_in(StoreName::Bodies).await, 1);
}

#[apply(mount)]
async fn a_message_rescheduled_in_the_store_keeps_its_large_body(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let tab = shop.tab_with(settings(), &elsewhere).await;
    settle().await;
    let dialog = shop.order("m0").await;
    let id = tab
        .send(vec![Rc::clone(&dialog.initiator)], vec![shop.message_of("Note", large())], at(60_000.0).into())
        .await
        .expect("it can be done")[0];
    let id = pocket_broker::engine::ids::text(id);
    settle().await;
    let transaction = tab.begin().expect("open");
    assert!(transaction.reschedule(&id, T0 + 70_000.0).await.expect("it can be done"));
    transaction.commit().await.expect("it can be done");
    shop.assert_sound().await;
    settle().await;
    shop.assert_sound().await;
    assert_eq!((shop.records_in(StoreName::Bodies).await, elsewhere.bodies().len()), (0, 1));
    assert!(tab.reschedule(&id, T0 + 75_000.0).await.expect("it can be done"));
    settle().await;
    shop.retain("counter", true).await;
    shop.switch("counter", pocket_broker::engine::definitions::Status::Off).await;
    pass(shop, &tab, 75_000.0).await;
    shop.assert_sound().await;
    shop.switch("counter", pocket_broker::engine::definitions::Status::On).await;
    pass(shop, &tab, 60_000.0).await;
    assert_eq!(arrived(shop).await, ["m0", "large"]);
}
