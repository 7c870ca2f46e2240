//! A time in the wrong unit is refused, and one that has come delays nothing.

use pocket_broker::engine::definitions::QueueOptions;
use pocket_broker::engine::error::{ErrorCode, Result};
use pocket_broker::engine::{BeginDialog, Delay, EnqueueOptions, FailedFilter};

use super::super::support::shop::{Shop, begin, keyed, refused, to_kitchen};

const NOW: f64 = 1_700_000_000_000.0;
const YEAR: f64 = 365.0 * 86_400_000.0;

fn later(delay: Delay) -> EnqueueOptions {
    EnqueueOptions { delay: Some(delay), ..keyed("a") }
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T>, argument: &str) {
    let error = refused(result, ErrorCode::InvalidArgument);
    let named = error.details().iter().find(|(name, _)| *name == "argument").and_then(|(_, value)| value.text());
    assert_eq!(named.as_deref(), Some(argument));
}

#[apply(mount)]
async fn another_unit_or_a_duration_is_refused_as_an_instant(shop: &Shop) {
    let (broker, dialog) = (&shop.broker, shop.begin().await);
    let message = || vec![shop.message("Order", "m")];
    let id = broker.enqueue("kitchen", message(), later(Delay::After(9.0))).await.expect("it is valid")[0];
    for at in [NOW / 1_000.0 + 600.0, NOW * 1_000.0, 60_000.0] {
        assert_refused(shop.try_enqueue("kitchen", "m", later(Delay::At(at))).await, "deliverAt");
        assert_refused(begin(shop).enqueue("kitchen", message(), later(Delay::At(at))).await, "deliverAt");
        assert_refused(broker.send(vec![dialog.handle.clone()], message(), Delay::At(at).into()).await, "deliverAt");
        assert_refused(broker.reschedule(&id.to_string(), at).await, "to");
        assert_refused(broker.purge_archive(at).await, "before");
        let filter = FailedFilter { failed_before: Some(at), ..FailedFilter::default() };
        assert_refused(broker.discard_failed(&filter).await, "failedBefore");
    }
    assert_eq!(shop.pass(8.0).await, 0);
    assert_eq!(shop.rows("kitchen").await, [""; 0]);
}

#[apply(mount)]
async fn an_instant_is_refused_as_a_duration(shop: &Shop) {
    let (broker, dialog) = (&shop.broker, shop.begin().await);
    for ms in [NOW - 1_000.0, NOW + 600_000.0, NOW + 2.0 * YEAR] {
        assert_refused(shop.try_enqueue("kitchen", "m", later(Delay::After(ms))).await, "delay");
        let once = EnqueueOptions { dedupe_id: Some("x".into()), dedupe_window: Some(ms), ..keyed("a") };
        assert_refused(shop.try_enqueue("kitchen", "m", once).await, "dedupeWindow");
        let living = EnqueueOptions { time_to_live: Some(ms), ..keyed("a") };
        assert_refused(shop.try_enqueue("kitchen", "m", living).await, "timeToLive");
        assert_refused(shop.try_timer(&dialog.handle, ms, "").await, "timeout");
        assert_refused(broker.begin_dialog(BeginDialog { lifetime: Some(ms), ..to_kitchen() }).await, "lifetime");
        let limits = QueueOptions { time_to_live: Some(ms), ..QueueOptions::default() };
        assert_refused(broker.alter_queue("kitchen", limits).await, "timeToLive");
        let options = QueueOptions { retention: Some(true), max_age: Some(ms), ..QueueOptions::default() };
        assert_refused(broker.alter_queue("kitchen", options).await, "maxAge");
    }
    shop.enqueue_as("kitchen", "in a year", later(Delay::After(YEAR))).await;
    assert_eq!(shop.pass(YEAR).await, 1);
}

#[apply(mount)]
async fn a_clock_near_zero_takes_times_of_any_size(shop: &Shop) {
    shop.clock().advance(5_000.0 - NOW);
    for delay in [Delay::At(60_000.0), Delay::After(5_000.0)] {
        shop.enqueue_as("kitchen", "m", later(delay)).await;
    }
    assert_eq!(shop.pass(55_000.0).await, 2);
}

#[apply(mount)]
async fn a_message_whose_time_has_come_is_not_overtaken(shop: &Shop) {
    let dialog = shop.order("first").await;
    shop.receive("kitchen").await;
    let bodies = async || shop.receive("kitchen").await.iter().filter_map(|row| row.chars().last()).collect::<String>();
    for delay in [Delay::After(0.0), Delay::At(NOW), Delay::At(NOW - YEAR), Delay::At(0.0)] {
        shop.enqueue_as("kitchen", "1", later(delay)).await;
        let transaction = begin(shop);
        for (body, options) in [("2", later(delay)), ("3", keyed("a"))] {
            transaction.enqueue("kitchen", vec![shop.message("DEFAULT", body)], options).await.expect("it is valid");
        }
        transaction.commit().await.expect("it commits");
        assert_eq!(bodies().await, "123", "{delay:?}");

        let (to, message) = (vec![dialog.initiator.clone()], vec![shop.message("Note", "1")]);
        shop.broker.send(to, message, delay.into()).await.expect("it is valid");
        shop.send(&dialog.initiator, "Note", "2").await;
        assert_eq!(bodies().await, "12", "{delay:?}");
    }
}

#[apply(mount)]
async fn a_message_whose_time_has_come_overtakes_none_that_was_due_before(shop: &Shop) {
    shop.enqueue_as("kitchen", "1", later(Delay::At(NOW + 10.0))).await;
    // No poll runs, as when all tabs were closed.
    shop.clock().advance(30.0);
    shop.enqueue_as("kitchen", "2", later(Delay::At(NOW + 20.0))).await;
    assert_eq!(shop.receive("kitchen").await, ["0 DEFAULT 0 1", "0 DEFAULT 1 2"]);
}
