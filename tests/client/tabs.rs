//! Several clients on one `MemoryStorage`, and the other helpers of a native test.

use std::pin::pin;

use futures_util::future::select;
use pocket_broker::testing::{MemoryStorage, block_on};

use crate::support::*;

#[derive(Default)]
struct Browser {
    storage: MemoryStorage,
    clock: TestClock,
}

impl Browser {
    async fn tab(&self) -> Result<(Client, Queue<u32>)> {
        let client = Client::builder("shop").storage(&self.storage).clock(&self.clock).open().await?;
        let orders = client.queue("orders").await?;
        Ok((client, orders))
    }

    /// A worker that logs each order, and then needs ten seconds for it.
    fn slow_worker(&self, orders: &Queue<u32>, log: &Log<u32>) -> Worker {
        let clock = self.clock.clone();
        let log = log.writer();
        orders.activate(async move |order| {
            log(order);
            clock.sleep(secs(10)).await;
        })
    }
}

#[test]
fn messages_outlast_a_reload_and_stay_in_their_database() -> Result<()> {
    block_on(async {
        let browser = Browser::default();
        let (client, orders) = browser.tab().await?;
        orders.enqueue(&1).await?;
        client.close().await;

        assert_eq!(browser.tab().await?.1.pending().await?[0].body, Ok(1));
        let other = Client::builder("other").storage(&browser.storage).open().await?;
        assert_eq!(other.queue::<u32>("orders").await?.pending().await?, []);
        Ok(())
    })
}

#[test]
fn a_tab_hears_of_the_commits_and_due_times_of_another() -> Result<()> {
    block_on(async {
        let browser = Browser::default();
        // Without the test's clock, which polls each client itself.
        let reader = Client::builder("shop").storage(&browser.storage).open().await?;
        let writer = Client::builder("shop").storage(&browser.storage).open().await?;
        let orders = writer.queue::<u32>("orders").keep_outcomes(secs(60)).await?;
        let own = reader.queue::<u32>("orders").await?;
        let handled = Log::default();
        let log = handled.writer();
        let _worker = own.activate(async move |order| log(order));
        orders.enqueue(&1).await?;
        assert_eq!(handled.take(), [1]);

        let id = orders.enqueue(&2).delay(Duration::from_millis(50)).await?;
        writer.close().await;
        // Less than the interval at which a client checks without a notification.
        select(pin!(own.outcome::<()>(id)), futures_timer::Delay::new(secs(10))).await;
        assert_eq!(handled.take(), [2]);
        Ok(())
    })
}

#[test]
fn a_key_is_locked_across_tabs_until_its_tab_closes() -> Result<()> {
    block_on(async {
        let browser = Browser::default();
        let [(first, orders), (_, others)] = [browser.tab().await?, browser.tab().await?];
        let [here, there] = [Log::default(), Log::default()];
        orders.enqueue(&1).key("a").await?;
        orders.enqueue(&2).key("a").await?;
        let _first = browser.slow_worker(&orders, &here);
        let _second = browser.slow_worker(&others, &there);
        browser.clock.advance(secs(5)).await;
        assert_eq!([here.take(), there.take()], [vec![1], vec![]]);
        assert!(others.pending().await?[0].is_running);

        first.close().await;
        browser.clock.advance(secs(20)).await;
        assert_eq!([here.take(), there.take()], [vec![], vec![1, 2]]);
        assert_eq!(others.pending().await?, []);
        Ok(())
    })
}

#[test]
fn every_sleep_ends_at_its_time_however_many_there_are() -> Result<()> {
    block_on(async {
        let shop = Shop::open().await;
        let clock = shop.clock.clone();
        let _worker = shop.orders.activate(async move |seconds| {
            for _ in 0..seconds {
                clock.sleep(secs(1)).await;
            }
        });
        let id = shop.orders.enqueue(&1_000).await?;
        let end = shop.clock.now() + secs(1_000);
        shop.clock.advance(secs(2_000)).await;
        assert_eq!(shop.orders.outcomes::<()>(id).await?[0].at, end);
        Ok(())
    })
}

#[test]
fn outside_a_browser_delete_is_refused() {
    assert_eq!(block_on(Client::delete("shop")).unwrap_err().code(), ErrorCode::NotSupported);
}

#[test]
fn cancel_running_drops_the_handler_in_any_tab() -> Result<()> {
    block_on(async {
        let browser = Browser::default();
        let (client, orders) = browser.tab().await?;
        let (_, others) = browser.tab().await?;
        for order in 1..=3 {
            orders.enqueue(&order).key("table").await?;
        }
        let started = Log::default();
        let _worker = browser.slow_worker(&others, &started);
        let begun = async || {
            browser.clock.advance(Duration::ZERO).await;
            started.take()
        };
        assert_eq!(begun().await, [1]);

        // The worker has one reader, so the next order begins only when the last handler is gone.
        assert_eq!(orders.cancel_running(orders.pending().await?[0].id).await?, 1);
        assert_eq!(begun().await, [2]);

        let tx = client.begin()?;
        assert_eq!(tx.cancel_running(&orders, orders.pending().await?[0].id).await?, 1);
        assert!(begun().await.is_empty());
        tx.commit().await?;
        assert_eq!(begun().await, [3]);

        orders.enqueue(&4).await?;
        assert_eq!(others.cancel_running(Filter::key("table")).await?, 1);
        assert_eq!(begun().await, [4]);
        Ok(())
    })
}
