use futures_channel::oneshot;
use futures_util::FutureExt;
use pocket_broker::testing::block_on;

use crate::support::*;

#[test]
fn outside_a_browser_open_asks_for_in_memory() {
    let error = block_on(Client::builder("shop").open()).unwrap_err();
    assert_eq!(error.code(), ErrorCode::NotSupported);
    assert_has(error, "`in_memory`");
}

#[test]
fn without_a_test_clock_a_delay_ends_in_real_time() -> Result<()> {
    futures_executor::block_on(async {
        let client = Client::builder("shop").in_memory().open().await?;
        let orders = client.queue::<u32>("orders").keep_outcomes(secs(60)).await?;
        let _worker = orders.activate(async |_| {});
        let id = orders.enqueue(&1).delay(Duration::from_millis(20)).await?;
        assert_eq!(orders.outcome(id).await?.state, OutcomeState::Done(()));
        Ok(())
    })
}

#[test]
fn on_any_executor_workers_have_run_when_a_call_returns() -> Result<()> {
    futures_executor::block_on(async {
        let shop = Shop::open().await;
        shop.orders.enqueue(&1).await?;
        let _worker = shop.orders.activate(shop.handler(drop));
        assert_eq!(shop.handled.take(), [1]);
        shop.orders.enqueue(&2).await?;
        assert_eq!(shop.handled.take(), [2]);
        Ok(())
    })
}

#[test]
fn block_on_runs_workers_while_the_test_awaits_a_channel() -> Result<()> {
    let shop = block_on(Shop::open());
    let ((ask, asked), (answer, answered)) = (oneshot::channel::<u32>(), oneshot::channel());
    let (asked, answer) = (asked.shared(), std::cell::Cell::new(Some(answer)));
    let _worker =
        shop.orders.activate(async move |order| answer.take().unwrap().send(order + asked.clone().await.unwrap()));
    block_on(shop.orders.enqueue(&1))?;
    std::thread::spawn(|| ask.send(2));
    assert_eq!(block_on(answered), Ok(3));
    Ok(())
}

#[test]
fn a_panic_is_a_failed_attempt_and_holds_up_nothing() -> Result<()> {
    block_on(async {
        let shop = Shop::open().await;
        let bills = shop.client.queue::<u32>("bills").await?;
        let (policy, own) = (shop.orders.worker().immediate_retries(1).delayed_retries(1), bills.clone());
        let worker = policy.finally(Finally::ErrorQueue).activate_with(async move |order, tx| {
            tx.enqueue(&own, &order.body).await?;
            assert!(order.body != 1, "no dish {}", order.body);
            Ok(())
        });
        for (order, key) in [(1, "a"), (2, "a"), (3, "b")] {
            shop.orders.enqueue(&order).key(key).await?;
        }
        assert_eq!(shop.states().await, [(1, PendingState::Retrying), (2, PendingState::Ready)]);
        shop.clock.advance(secs(10)).await;
        worker.stop().await;

        let [order] = shop.orders.pending().await?.try_into().unwrap();
        assert_eq!((order.state, order.attempts, order.may_be_applied), (PendingState::Failed, 4, true));
        assert_has(order.last_error.unwrap(), "panicked: no dish 1");
        assert_eq!(Vec::from_iter(bills.pending().await?.into_iter().map(|bill| bill.body)), [Ok(3), Ok(2)]);
        Ok(())
    })
}

#[test]
fn a_panic_in_a_batch_fails_only_its_message() -> Result<()> {
    block_on(async {
        let shop = Shop::open().await;
        for order in 1..=3 {
            shop.orders.enqueue(&order).key(order).await?;
        }
        let _worker = shop.orders.worker().delayed_retries(0).activate_across_keys(3, async |orders, _| {
            assert!(orders.iter().all(|order| order.body != 2), "no soup");
            Ok(())
        });
        assert_eq!(shop.states().await, [(2, PendingState::Failed)]);
        assert_has(shop.last_error().await, "panicked: no soup");
        Ok(())
    })
}

/// Runs again in a process of its own, to read what is logged.
#[test]
fn mistakes_are_logged_once_with_the_names_of_rust() {
    if std::env::var_os("MAKE_MISTAKES").is_some() {
        return block_on(make_mistakes()).unwrap();
    }
    let mut again = std::process::Command::new(std::env::current_exe().unwrap());
    let output = again.arg("mistakes_are_logged").env("MAKE_MISTAKES", "1").output().unwrap();
    let logged = String::from_utf8(output.stderr).unwrap();
    let expected = ["has no retention", "Error 7: no soup. No handler took that Error", "Did you mean \"Counter\"?"];
    assert_eq!(logged.lines().count(), expected.len(), "{logged}");
    for (line, part) in logged.lines().zip(expected) {
        assert_has(line, part);
    }
}

async fn make_mistakes() -> Result<()> {
    let shop = Shop::open().await;
    let counter = shop.client.service::<u32>("Counter").await?;
    let _worker = shop.orders.activate(async |_| {});
    for _ in 0..2 {
        let dialog = counter.begin_dialog("orders").await?;
        dialog.send(&1).await?;
        dialog.end().with_error(7, "no soup").with_archive().await?;
        shop.clock.advance(secs(1)).await;
    }
    counter.begin_dialog("Countre").await?.send(&1).await?;
    shop.clock.advance(secs(3)).await;
    Ok(())
}
