use std::future::poll_fn;
use std::task::Poll;

use futures_util::FutureExt;
use futures_util::future::join_all;
use pocket_broker::client::{ClientBuilder, Receive};

use crate::support::*;

/// In a browser on IndexedDB, where a call is still running when its future is dropped.
fn builder() -> ClientBuilder {
    #[cfg(target_arch = "wasm32")]
    return Client::builder(format!("client-{}", js_sys::Math::random()));
    #[cfg(not(target_arch = "wasm32"))]
    Client::builder("shop").in_memory()
}

async fn order(client: &Client, dishes: &[u32]) -> Result<Conversation<u32>> {
    let dialog = client.service("Counter").await?.begin_dialog("Kitchen").await?;
    for dish in dishes {
        dialog.send(dish).await?;
    }
    Ok(dialog)
}

async fn body(receive: Receive<u32>) -> Option<DialogEvent<u32>> {
    receive.await.unwrap().map(|message| message.body)
}

/// Polls a receive so often. Gives its message, if it got that far.
async fn poll_times<T>(receiving: &mut (impl Future<Output = Option<T>> + Unpin), mut polls: u32) -> Option<T> {
    poll_fn(|context| {
        polls -= 1;
        match receiving.poll_unpin(context) {
            Poll::Pending if polls == 0 => Poll::Ready(None),
            poll => poll,
        }
    })
    .await
}

/// Polls a receive so often, awaits `meanwhile` and drops the receive.
async fn cancel(receive: Receive<u32>, polls: u32, meanwhile: impl IntoFuture) -> Option<DialogEvent<u32>> {
    let mut receiving = body(receive).boxed_local();
    let early = poll_times(&mut receiving, polls).await;
    meanwhile.await;
    early
}

async fn yield_now() {
    let mut has_yielded = false;
    poll_fn(|context| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// Drops a receive after its commit.
async fn cancel_late(kitchen: &Service<u32>) {
    let waiting = kitchen.select().await.unwrap().len();
    let mut receiving = body(kitchen.receive()).boxed_local();
    while kitchen.select().await.unwrap().len() == waiting {
        assert_eq!(receiving.as_mut().now_or_never(), None);
    }
}

#[apply(mount)]
async fn a_receive_that_was_dropped_while_it_waited_takes_nothing(shop: Shop) -> Result<()> {
    let kitchen = shop.client.service("Kitchen").await?;
    assert_eq!(cancel(kitchen.receive().timeout(Duration::MAX), 1, kitchen.select()).await, None);
    order(&shop.client, &[1]).await?;
    assert_eq!(body(kitchen.receive()).await, Some(DialogEvent::Message(1)));
    Ok(())
}

#[apply(mount)]
async fn wherever_a_receive_is_dropped_the_next_gets_its_message(_: Shop) -> Result<()> {
    let client = builder().open().await?;
    let kitchen = client.service("Kitchen").await?;
    for (polls, pause) in (1..=3).flat_map(|polls| ["none", "yield", "call"].map(|pause| (polls, pause))) {
        let meanwhile = async || match pause {
            "yield" => yield_now().await,
            "call" => drop(kitchen.select().await),
            _ => {}
        };
        order(&client, &[1]).await?.end().await?;
        order(&client, &[]).await?.send("unreadable").await?;
        kitchen.queue().enqueue(&2).await?;
        for expected in [DialogEvent::Message(1), DialogEvent::Ended, DialogEvent::Message(2)] {
            let mut received = None;
            // The second receive is dropped while it takes over from the first.
            for polls in [polls, 1, u32::MAX] {
                if received.is_none() {
                    received = cancel(kitchen.receive(), polls, meanwhile()).await;
                }
            }
            assert_eq!(received, Some(expected), "{polls} polls, pause: {pause}");
        }
        assert_eq!(body(kitchen.receive()).await, None);
    }
    Ok(())
}

#[apply(mount)]
async fn before_its_commit_a_dropped_receive_leaves_the_message_untouched(shop: Shop) -> Result<()> {
    let orders = shop.client.service("orders").await?;
    shop.orders.enqueue(&1).await?;
    let before = shop.orders.pending().await?;
    // More often than it takes to switch a queue off for a poison message.
    for _ in 0..25 {
        assert_eq!(cancel(orders.receive(), 2, async {}).await, None);
        shop.clock.advance(Duration::ZERO).await;
    }
    assert_eq!(shop.orders.pending().await?, before);
    Ok(())
}

#[apply(mount)]
async fn a_receive_that_is_no_longer_polled_keeps_no_message(_: Shop) -> Result<()> {
    let client = builder().open().await?;
    let kitchen = client.service("Kitchen").await?;
    for (polls, is_late) in [(1, true), (1, false), (2, false)] {
        let dialog = order(&client, if is_late { &[] } else { &[1] }).await?;
        let mut idle = body(kitchen.receive().timeout(Duration::MAX)).boxed_local();
        assert_eq!(poll_times(&mut idle, polls).await, None);
        if is_late {
            dialog.send(&1).await?;
        }
        assert_eq!(body(kitchen.receive()).await, Some(DialogEvent::Message(1)), "{polls} polls, late: {is_late}");
        dialog.send(&2).await?;
        assert_eq!(idle.await, Some(DialogEvent::Message(2)));
    }
    Ok(())
}

#[apply(mount)]
async fn a_receive_that_is_no_longer_polled_frees_its_conversation(shop: Shop) -> Result<()> {
    let kitchen = shop.client.service("Kitchen").await?;
    let mut idle = body(kitchen.receive().timeout(secs(60))).boxed_local();
    assert_eq!(poll_times(&mut idle, 1).await, None);
    order(&shop.client, &[1]).await?;
    shop.clock.advance(Duration::ZERO).await;
    kitchen.conversation(kitchen.select().await?[0].message::<u32>()?.conversation).end().await?;
    assert!(kitchen.select().await?.is_empty());
    Ok(())
}

#[apply(mount)]
async fn a_receive_that_is_polled_once_a_second_gets_its_message(shop: Shop) -> Result<()> {
    shop.orders.enqueue(&1).await?;
    let mut slow = body(shop.client.service("orders").await?.receive()).boxed_local().fuse();
    let mut received = Vec::new();
    for _ in 0..10 {
        received.extend(poll_times(&mut slow, 1).await);
        shop.clock.advance(secs(1)).await;
    }
    assert_eq!(received, [DialogEvent::Message(1)]);
    Ok(())
}

#[apply(mount)]
async fn receives_that_are_each_polled_once_make_progress(_: Shop) -> Result<()> {
    let client = builder().open().await?;
    let kitchen = client.service("Kitchen").await?;
    order(&client, &[1, 2]).await?;
    let mut received = Vec::new();
    for _ in 0..1_000 {
        if received.len() < 2 {
            received.extend(cancel(kitchen.receive(), 1, kitchen.select()).await);
        }
    }
    assert_eq!(received, [1, 2].map(DialogEvent::Message));
    Ok(())
}

#[apply(mount)]
async fn concurrent_receives_get_each_message_once(_: Shop) -> Result<()> {
    let client = builder().open().await?;
    let kitchen = client.service("Kitchen").await?;
    order(&client, &[1, 2, 3]).await?;
    order(&client, &[4, 5]).await?;
    let received = join_all((1..=5).map(|_| body(kitchen.receive().timeout(secs(20))))).await;
    assert!((1..=5).all(|dish| received.contains(&Some(DialogEvent::Message(dish)))), "{received:?}");
    assert_eq!(body(kitchen.receive()).await, None);
    Ok(())
}

#[apply(mount)]
async fn the_message_of_a_dropped_receive_stays_with_its_conversation(shop: Shop) -> Result<()> {
    let kitchen = shop.client.service("Kitchen").await?;
    order(&shop.client, &[1]).await?;
    order(&shop.client, &[2]).await?;
    let rows = kitchen.select().await?;
    let [first, second] = [0, 1].map(|index| kitchen.conversation(rows[index].message::<u32>().unwrap().conversation));
    cancel_late(&kitchen).await;

    assert_eq!(body(second.receive()).await, Some(DialogEvent::Message(2)));
    assert_eq!(body(shop.client.service("Counter").await?.receive()).await, None);
    first.end().await?;
    assert_eq!(body(kitchen.receive()).await, None);
    Ok(())
}

#[cfg(target_arch = "wasm32")]
#[wasm_bindgen_test::wasm_bindgen_test]
async fn the_message_of_a_dropped_receive_outlasts_its_client_and_reaches_no_other_database() -> Result<()> {
    let same = builder();
    let client = same.clone().open().await?;
    let kitchen = client.service("Kitchen").await?;
    kitchen.queue().enqueue(&1).await?;
    cancel_late(&kitchen).await;
    client.close().await;
    assert_eq!(body(builder().open().await?.service("Kitchen").await?.receive()).await, None);
    assert_eq!(body(same.open().await?.service("Kitchen").await?.receive()).await, Some(DialogEvent::Message(1)));
    Ok(())
}

#[apply(mount)]
async fn the_timer_of_a_dropped_receive_can_be_cancelled(shop: Shop) -> Result<()> {
    let counter = shop.client.service("Counter").await?;
    let dialog = order(&shop.client, &[]).await?;
    for (way, expected) in [("call", None), ("commit", None), ("rollback", Some(DialogEvent::Timer("late".into())))] {
        dialog.begin_timer("late", secs(1)).await?;
        shop.clock.advance(secs(1)).await;
        cancel_late(&counter).await;
        if way == "call" {
            dialog.cancel_timer("late").await?;
        } else {
            let tx = shop.client.begin()?;
            tx.cancel_timer(&dialog, "late").await?;
            if way == "commit" {
                tx.commit().await?;
            }
        }
        assert_eq!(body(dialog.receive()).await, expected, "{way}");
    }
    Ok(())
}
