//! Retrying and discarding the messages of `Client::failed`.

use pocket_broker::client::{AfterRefusal, FailedFilter, MessageEnvelope, SendResult};

use crate::support::*;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Request {
    Order(u32),
    Leave,
}

#[derive(Serialize, Deserialize)]
enum Reply {
    Ready,
}

const ORDERING: Contract<Request, Reply> = Contract::new("Ordering");

#[apply(mount)]
async fn a_refused_message_is_sent_again_corrected_or_discarded(shop: Shop) -> Result<()> {
    let (client, log) = (&shop.client, shop.handled.writer());
    let server = async move |envelopes: Vec<MessageEnvelope>| {
        let Request::Order(number) = envelopes[0].body()? else { panic!("no order") };
        log(number);
        let refused = SendResult::Refused { code: 422, description: "none".into(), then: AfterRefusal::ErrorQueue };
        Ok(vec![if number == 0 { refused } else { SendResult::acknowledged(None) }])
    };
    let _route = client.route("Kitchen", server).batch(1).await?;
    let dialog = client.service("Counter").initiates(ORDERING).await?.begin_dialog("Kitchen").await?;
    let [id, other] = [dialog.send(&Request::Order(0)).await?, dialog.send(&Request::Order(0)).await?];
    assert_eq!(shop.handled_after(1).await, [0, 0]);
    assert_eq!(client.retry_failed(id).await?, 1);
    assert_eq!(shop.handled_after(1).await, [0]);

    assert_eq!(client.retry_failed_with(id, &Request::Leave).await.unwrap_err().code(), ErrorCode::InvalidArgument);
    assert!(client.retry_failed_with(id, &Request::Order(7)).await?);
    assert_eq!(shop.handled_after(1).await, [7]);
    assert!(!client.retry_failed_with(id, &Request::Order(8)).await?);

    dialog.end().with_cleanup().await?;
    assert_eq!(client.retry_failed(other).await?, 0);
    assert_eq!(client.retry_failed_with(other, &Request::Order(8)).await.unwrap_err().code(), ErrorCode::InvalidState);
    assert_eq!(client.discard_failed(other).await?, 1);
    assert_eq!(client.failed::<Request>().await?, []);
    Ok(())
}

#[apply(mount)]
async fn messages_in_the_error_queue_and_on_hold_are_retried_and_discarded(shop: Shop) -> Result<()> {
    let client = &shop.client;
    let _worker =
        shop.orders.activate(shop.handler(|n| if n < 10 { Err(HandlerError::give_up("no")) } else { Ok(()) }));
    let ids = [shop.orders.enqueue(&1).await?, shop.orders.enqueue(&2).key("held").await?];
    assert_eq!(shop.handled_after(1).await, [1, 2]);
    assert_eq!(client.retry_failed(FailedFilter::queue("bills")).await?, 0);
    assert_eq!(client.retry_failed(FailedFilter::queue("orders")).await?, 2);
    assert_eq!(shop.handled_after(1).await.len(), 2);
    for id in ids {
        assert!(client.retry_failed_with(id, &10).await?);
        assert_eq!(shop.handled_after(1).await, [10]);
    }

    let began = client.now();
    shop.orders.enqueue(&3).await?;
    shop.orders.enqueue(&4).key("held").await?;
    shop.clock.advance(secs(1)).await;
    assert_eq!(client.discard_failed(FailedFilter::all().before(began)).await?, 0);
    assert_eq!(client.discard_failed(FailedFilter::all()).await?, 2);
    assert_eq!(shop.states().await, []);
    Ok(())
}

#[apply(mount)]
async fn the_delayed_and_failed_messages_of_a_dropped_queue_return_to_the_new_one(shop: Shop) -> Result<()> {
    let client = &shop.client;
    shop.orders.enqueue(&1).await?;
    shop.orders.activate(async |_| Err::<(), _>(HandlerError::give_up("no"))).drain().await?;
    shop.orders.enqueue(&2).delay(secs(10)).await?;
    client.drop_queue("orders").await?;
    shop.clock.advance(secs(10)).await;
    assert_eq!(client.retry_failed(FailedFilter::all()).await?, 0);
    assert_eq!(client.failed::<u32>().queue("orders").await?.len(), 2);

    client.queue::<u32>("orders").await?;
    assert_eq!(client.retry_failed(FailedFilter::all()).await?, 2);
    assert_eq!(shop.states().await, [(1, PendingState::Ready), (2, PendingState::Ready)]);
    Ok(())
}
