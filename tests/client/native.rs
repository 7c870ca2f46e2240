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
#[should_panic = "an assertion in the handler"]
fn a_panic_in_a_handler_fails_the_test() {
    let shop = block_on(Shop::open());
    let _worker = shop.orders.activate(async |order| assert_eq!(order, 2, "an assertion in the handler"));
    block_on(shop.orders.enqueue(&1)).unwrap();
}
