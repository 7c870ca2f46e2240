//! Messages that repeat. The unit tests of the model have the calendar.

use std::time::{SystemTime, UNIX_EPOCH};

use pocket_broker::DelayedDelivery;

use crate::list_store::{ListStore, with_store};
use crate::support::*;

const MINUTE: Duration = Duration::from_mins(1);
const HOUR: Duration = Duration::from_hours(1);

/// Minutes since the start of a [`TestClock`], which is a Tuesday at midnight.
fn minutes(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).unwrap().as_secs() / 60 - 1_893_456_000 / 60
}

impl Shop {
    async fn repeat(&self, order: u32, repeat: Repeat) -> Result<MessageId> {
        self.orders.enqueue(&order).key("series").repeat(repeat).await
    }

    /// The body and the minute of each delayed message.
    async fn upcoming(&self) -> Vec<(u32, u64)> {
        self.clock.advance(Duration::ZERO).await;
        let delayed = self.orders.pending_matching(PendingState::Delayed).await.unwrap();
        delayed.into_iter().map(|next| (next.body.unwrap(), minutes(next.due_at.unwrap()))).collect()
    }

    /// A worker that logs the minute for which each occurrence was scheduled, and then takes so long.
    fn work(&self, time: Duration) -> Worker {
        let (log, clock) = (self.handled.writer(), self.clock.clone());
        self.orders.worker().handler_timeout(Duration::MAX).activate_with(async move |message, _| {
            log(minutes(message.scheduled_for.unwrap()).try_into().unwrap());
            clock.sleep(time).await;
            Ok(())
        })
    }
}

#[apply(mount)]
async fn each_occurrence_has_its_own_id_and_time_and_keeps_the_headers(shop: Shop) -> Result<()> {
    let first = shop.orders.enqueue(&1).key("series").header("by", "me").repeat(Repeat::every(HOUR)).await?;
    let seen = Log::default();
    let log = seen.writer();
    let _worker = shop.orders.worker().activate_with(async move |message, _| {
        log((message.id, minutes(message.scheduled_for.unwrap()), message.headers));
        Ok(())
    });
    shop.clock.advance(2 * HOUR).await;
    let [(id, 60, headers), (other, 120, same)] = &seen.take()[..] else { panic!("two occurrences") };
    assert!(*id == first && *other != first);
    assert_eq!([headers, same], [&[("by".into(), "me".into())].into(); 2]);
    Ok(())
}

#[apply(mount)]
async fn the_same_rule_keeps_the_next_time_and_another_replaces_it(shop: Shop) -> Result<()> {
    let id = shop.repeat(1, Repeat::every(HOUR)).await?;
    shop.clock.advance(50 * MINUTE).await;
    assert_eq!(shop.repeat(2, Repeat::every(HOUR)).await?, id);
    assert_eq!(shop.upcoming().await, [(2, 60)]);
    shop.clock.advance(20 * MINUTE).await;
    shop.repeat(2, Repeat::every(HOUR)).await?;
    assert_eq!(shop.states().await, [(2, PendingState::Ready), (2, PendingState::Delayed)]);

    let weekend = Repeat::at("08:00").weekdays([6, 7]);
    shop.repeat(3, weekend.clone()).await?;
    assert_eq!(shop.upcoming().await, [(3, (4 * 24 + 8) * 60)]);
    assert_eq!(shop.orders.pending().await?.pop().unwrap().repeat, Some(weekend));
    Ok(())
}

#[apply(mount)]
async fn replace_starts_the_series_over(shop: Shop) -> Result<()> {
    for order in [1, 2] {
        shop.clock.advance(10 * MINUTE).await;
        shop.orders.enqueue(&order).key("series").replace().repeat(Repeat::every(HOUR)).await?;
    }
    assert_eq!(shop.upcoming().await, [(2, 80)]);
    Ok(())
}

/// Closes the app with a series at 02:00, and opens it later with this rule. Returns the occurrences that then arrive.
#[cfg(not(target_arch = "wasm32"))]
async fn reopened(after: Duration, repeat: Repeat, time_to_live: Duration) -> Result<Vec<u32>> {
    let storage = pocket_broker::testing::MemoryStorage::new();
    let mut shop = Shop::open().await;
    for (wait, repeat) in [(Duration::ZERO, Repeat::at("02:00")), (after, repeat)] {
        shop.client.close().await;
        shop.clock.advance(wait).await;
        shop.client = Client::builder("shop").storage(&storage).clock(&shop.clock).open().await?;
        shop.orders = shop.client.queue("orders").await?;
        shop.orders.enqueue(&1).key("series").time_to_live(time_to_live).repeat(repeat).await?;
    }
    let _worker = shop.work(Duration::ZERO);
    Ok(shop.handled_after(60).await)
}

#[cfg(not(target_arch = "wasm32"))]
#[test]
fn after_a_closed_app_one_occurrence_arrives_unless_all_have_expired() -> Result<()> {
    pocket_broker::testing::block_on(async {
        let daily = || Repeat::at("02:00");
        assert_eq!(reopened(80 * HOUR, daily(), Duration::MAX).await?, [2 * 60]);
        assert_eq!(reopened(8 * HOUR, daily().weekdays(1..=5), Duration::MAX).await?, [2 * 60]);
        assert!(reopened(8 * HOUR, daily(), HOUR).await?.is_empty());
        assert_eq!(reopened(50 * HOUR + MINUTE, daily(), HOUR).await?, [50 * 60]);
        Ok(())
    })
}

#[cfg(not(target_arch = "wasm32"))]
#[test]
fn a_release_without_the_custom_store_begins_the_series_anew() -> Result<()> {
    pocket_broker::testing::block_on(async {
        let storage = pocket_broker::testing::MemoryStorage::new();
        let mut shop = Shop::open().await;
        let builder = || Client::builder("shop").storage(&storage).clock(&shop.clock);
        for builder in [builder().delayed_store(ListStore::default()), builder()] {
            shop.client.close().await;
            shop.client = builder.open().await?;
            shop.orders = shop.client.queue("orders").await?;
            shop.repeat(1, Repeat::every(HOUR)).await?;
        }
        let _worker = shop.work(Duration::ZERO);
        assert_eq!(shop.handled_after(7_200).await, [60, 120]);
        Ok(())
    })
}

#[apply(mount)]
async fn a_delay_names_the_first_occurrence_of_a_new_series_only(shop: Shop) -> Result<()> {
    let _worker = shop.work(Duration::ZERO);
    for _ in 0..2 {
        shop.orders.enqueue(&1).key("series").delay(Duration::ZERO).repeat(Repeat::every(HOUR)).await?;
        shop.clock.advance(MINUTE).await;
    }
    assert_eq!(shop.handled_after(3_600).await, [0, 60]);
    Ok(())
}

#[apply(mount)]
async fn a_transaction_that_repeats_a_key_twice_leaves_one_series(shop: Shop) -> Result<()> {
    let tx = shop.client.begin()?;
    for order in [1, 2] {
        tx.enqueue(&shop.orders, &order).key("series").repeat(Repeat::every(HOUR)).await?;
    }
    shop.repeat(0, Repeat::every(HOUR)).await?;
    tx.commit().await?;
    assert_eq!(shop.upcoming().await, [(2, 60)]);
    Ok(())
}

#[apply(mount)]
async fn occurrences_neither_overlap_nor_pile_up_nor_drift(shop: Shop) -> Result<()> {
    shop.repeat(1, Repeat::every(10 * MINUTE)).await?;
    shop.clock.advance(55 * MINUTE).await;
    assert_eq!(shop.states().await, [(1, PendingState::Ready), (1, PendingState::Delayed)]);
    let _worker = shop.work(13 * MINUTE);
    assert_eq!(shop.handled_after(3_600).await, [10, 70, 90, 110]);
    Ok(())
}

#[apply(mount)]
async fn a_cancel_or_a_replacement_ends_the_series_while_an_occurrence_runs(shop: Shop) -> Result<()> {
    let _worker = shop.work(30 * MINUTE);
    shop.repeat(1, Repeat::every(HOUR)).await?;
    assert_eq!(shop.handled_after(3_600).await, [60]);
    shop.orders.cancel(Filter::key("series")).await?;
    assert!(shop.handled_after(7_200).await.is_empty());

    shop.repeat(1, Repeat::every(HOUR)).await?;
    assert_eq!(shop.handled_after(3_600).await, [240]);
    shop.orders.enqueue(&2).key("series").replace().delay(100 * HOUR).await?;
    assert!(shop.handled_after(7_200).await.is_empty());
    assert_eq!(shop.states().await, [(2, PendingState::Delayed)]);
    Ok(())
}

#[apply(mount)]
async fn an_occurrence_that_fails_for_good_is_listed_and_the_series_goes_on(shop: Shop) -> Result<()> {
    shop.repeat(1, Repeat::every(HOUR)).await?;
    for finally in [Finally::KeepOrder, Finally::Hold] {
        let handler = shop.handler(|_| Err::<(), _>(HandlerError::give_up("no")));
        let worker = shop.orders.worker().finally(finally).activate(handler);
        assert_eq!(shop.handled_after(7_200).await, [1, 1]);
        worker.stop().await;
    }
    assert_eq!(shop.orders.pending_matching(PendingState::Failed).await?.len(), 4);
    Ok(())
}

#[apply(mount)]
async fn a_reschedule_moves_one_occurrence(shop: Shop) -> Result<()> {
    let _worker = shop.work(Duration::ZERO);
    let id = shop.repeat(1, Repeat::at("08:00")).await?;
    assert!(shop.client.reschedule(id, shop.clock.now() + 6 * HOUR).await?);
    shop.repeat(1, Repeat::at("08:00")).await?;
    assert_eq!(shop.handled_after(2 * 86_400).await, [6 * 60, 32 * 60]);
    Ok(())
}

#[apply(mount)]
async fn a_series_follows_a_flight_with_one_occurrence_a_day(shop: Shop) -> Result<()> {
    let _worker = shop.work(Duration::ZERO);
    shop.repeat(1, Repeat::at("08:00")).await?;
    assert_eq!(shop.handled_after(9 * 3_600).await, [8 * 60]);
    // It is 04:00 again, on the same day.
    shop.clock.set_utc_offset(-300);
    assert_eq!(shop.handled_after(30 * 3_600).await, [37 * 60]);
    shop.clock.set_utc_offset(60);
    assert_eq!(shop.handled_after(24 * 3_600).await, [55 * 60]);
    Ok(())
}

#[apply(mount)]
async fn a_large_body_comes_with_every_occurrence(shop: Shop) -> Result<()> {
    let texts = shop.client.queue::<String>("texts").await?;
    for letter in ["a", "b"] {
        texts.enqueue(&letter.repeat(100_000)).key("series").repeat(Repeat::every(HOUR)).await?;
    }
    shop.clock.advance(2 * HOUR).await;
    let log = shop.handled.writer();
    let _worker = texts.activate(async move |text| log(text.matches('b').count().try_into().unwrap()));
    assert_eq!(shop.handled_after(7_200).await, [100_000; 3]);
    Ok(())
}

#[apply(mount)]
async fn a_wrong_rule_is_refused_by_name_and_stores_nothing(shop: Shop) -> Result<()> {
    let keyed = |repeat| shop.orders.enqueue(&1).key("series").repeat(repeat);
    let mut both = Repeat::at("08:00");
    both.every = Some(HOUR);
    let cases = [
        (shop.orders.enqueue(&1).repeat(Repeat::every(HOUR)), "`key`"),
        (keyed(Repeat::at("25:00")), "`repeat.at`"),
        (keyed(Repeat::at("08:00").weekdays([])), "`repeat.weekdays`"),
        (keyed(Repeat::at("08:00").weekdays([0])), "`repeat.weekdays`"),
        (keyed(Repeat::every(HOUR).weekdays([1])), "`weekdays`"),
        (keyed(both), "`every`"),
        (keyed(Repeat::every(Duration::from_millis(999))), "`repeat.every`"),
        (keyed(Repeat::every(Duration::MAX)), "`repeat.every`"),
        (keyed(Repeat::every(HOUR)).after("other"), "`after`"),
        (keyed(Repeat::every(HOUR)).dedupe_id(1, None), "`dedupe_id`"),
    ];
    for (enqueue, name) in cases {
        let error = enqueue.await.unwrap_err();
        assert_eq!(error.code(), ErrorCode::InvalidArgument);
        assert_has(error, name);
    }
    assert!(shop.states().await.is_empty());
    Ok(())
}

#[apply(mount)]
async fn a_custom_store_behaves_like_the_built_in_one(shop: Shop) -> Result<()> {
    drop(shop);
    let stored = async || with_store(Shop::open().await, &ListStore::default(), DelayedDelivery::new()).await;
    each_occurrence_has_its_own_id_and_time_and_keeps_the_headers(stored().await?).await?;
    the_same_rule_keeps_the_next_time_and_another_replaces_it(stored().await?).await?;
    a_transaction_that_repeats_a_key_twice_leaves_one_series(stored().await?).await?;
    occurrences_neither_overlap_nor_pile_up_nor_drift(stored().await?).await?;
    a_cancel_or_a_replacement_ends_the_series_while_an_occurrence_runs(stored().await?).await?;
    a_reschedule_moves_one_occurrence(stored().await?).await?;
    a_large_body_comes_with_every_occurrence(stored().await?).await
}

#[apply(mount)]
async fn a_series_that_a_custom_store_has_kept_for_a_lost_database_is_not_doubled(shop: Shop) -> Result<()> {
    let store = ListStore::default();
    let mut shop = shop;
    for _ in 0..2 {
        shop.client.close().await;
        shop = with_store(shop, &store, DelayedDelivery::new()).await?;
        shop.repeat(1, Repeat::every(HOUR)).await?;
        shop.clock.advance(MINUTE).await;
    }
    let _worker = shop.work(Duration::ZERO);
    assert_eq!(shop.handled_after(3 * 3_600).await, [60, 61, 121, 181]);
    assert_eq!(store.messages.borrow().len(), 1);
    Ok(())
}
