use std::collections::BTreeMap;
use std::fmt::Debug;

use serde::de::DeserializeOwned;

use crate::support::*;

async fn round_trip<T: Serialize + DeserializeOwned + PartialEq + Debug + 'static>(shop: &Shop, body: T) -> Result<()> {
    let queue = shop.client.queue::<T>("bodies").await?;
    let id = queue.enqueue(&body).await?;
    assert_eq!(queue.pending_matching(id).await?.remove(0).body, Ok(body));
    Ok(())
}

#[apply(mount)]
async fn a_body_arrives_as_it_was_given(shop: Shop) -> Result<()> {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Shape {
        Unit,
        Newtype(u64),
        Tuple(u64, char),
        Struct { id: Option<u64> },
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Tagged {
        Edit {
            id: u64,
            #[serde(flatten)]
            rest: BTreeMap<String, i64>,
        },
    }
    let large = (1 << 53) + 1;
    round_trip(&shop, (u64::MAX, large, large - 1, i64::MIN, 7_u64, 7_u128, i128::MIN, f64::INFINITY, 0.1_f32)).await?;
    round_trip(
        &shop,
        [Shape::Unit, Shape::Newtype(large), Shape::Tuple(large, '🍲'), Shape::Struct { id: Some(large) }],
    )
    .await?;
    round_trip(&shop, Tagged::Edit { id: large, rest: [("__proto__".into(), -1)].into() }).await?;
    round_trip(&shop, [BTreeMap::from([((large, 2), ())]), BTreeMap::new()]).await?;
    round_trip(&shop, (c"bytes".to_owned(), "large ".repeat(20_000))).await?;
    round_trip(&shop, None::<u32>).await
}

#[apply(mount)]
async fn a_body_of_another_type_fails_with_its_field_and_the_key_goes_on(shop: Shop) -> Result<()> {
    #[derive(Debug, Serialize, Deserialize)]
    struct Order<T> {
        amounts: Vec<T>,
    }
    let orders = shop.client.queue::<Order<u32>>("orders").await?;
    shop.client.queue("orders").await?.enqueue(&Order { amounts: vec!["two"] }).await?;
    shop.client.queue("orders").await?.enqueue(&BTreeMap::from([("amount", 2)])).await?;
    orders.enqueue(&Order { amounts: vec![3] }).await?;
    let log = shop.handled.writer();
    let _worker = orders.worker().finally(Finally::Hold).activate(async move |order| log(order.amounts[0]));
    assert_eq!(shop.handled_after(0).await, [3]);

    assert_eq!(shop.client.queue::<()>("error").await?.pending().await?.len(), 2);
    let problems = ["amounts[0]: invalid type", "missing field `amounts`."];
    let mut failed = orders.pending().await?;
    for problem in problems {
        let order = failed.remove(0);
        assert_eq!((order.state, order.attempts, order.may_be_applied), (PendingState::Failed, 1, false));
        assert_has(order.last_error.unwrap(), problem);
        assert_eq!(order.body.unwrap_err().code(), ErrorCode::ValidationFailed);
    }
    Ok(())
}

#[derive(Serialize)]
enum Secret {
    #[serde(skip)]
    Pin,
}

#[apply(mount)]
async fn a_body_that_does_not_serialize_is_refused_with_its_field(shop: Shop) -> Result<()> {
    let error = shop.client.queue("orders").await?.enqueue(&BTreeMap::from([("card", Secret::Pin)])).await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::NotCloneable);
    assert_has(error, "card: the enum variant Secret::Pin cannot be serialized");
    assert_eq!(shop.states().await, []);
    Ok(())
}

#[apply(mount)]
async fn a_result_that_does_not_serialize_is_reported_and_its_message_is_done(shop: Shop) -> Result<()> {
    let _worker = shop.orders.activate(shop.handler(|_| Ok::<_, String>(Secret::Pin)));
    let id = shop.orders.enqueue(&1).await?;
    assert_eq!(shop.handled_after(60).await, [1]);
    assert_eq!(shop.orders.outcome(id).await?.state, OutcomeState::Done(()));
    assert_has(&shop.errors.take()[0], "Secret::Pin");
    Ok(())
}
