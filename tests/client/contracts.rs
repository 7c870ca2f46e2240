use pocket_broker::client::SentBy;
use serde_json::{Value, json};

use crate::support::*;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Request {
    Order {
        dish: String,
    },
    Pair(u32, u32),
    Note(String),
    #[serde(rename = "leave")]
    Leave,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Reply {
    Bill(u32),
    Note(String),
}

const ORDERING: Contract<Request, Reply> = Contract::new("Ordering");

fn order(dish: &str) -> Request {
    Request::Order { dish: dish.into() }
}

async fn open(shop: &Shop) -> Result<(Conversation<Reply, Request>, Service<Request, Reply>)> {
    let kitchen = shop.client.service("Kitchen").accepts(ORDERING).await?;
    Ok((shop.client.service("Counter").initiates(ORDERING).await?.begin_dialog("Kitchen").await?, kitchen))
}

#[apply(mount)]
async fn a_variant_is_a_message_type_with_its_content_as_the_body(shop: Shop) -> Result<()> {
    let (dialog, kitchen) = open(&shop).await?;
    for (request, message_type, body) in [
        (order("soup"), "Order", json!({ "dish": "soup" })),
        (Request::Pair(1, 2), "Pair", json!([1, 2])),
        (Request::Note("leave".into()), "Note", json!("leave")),
        (Request::Leave, "leave", Value::Null),
    ] {
        dialog.send(&request).await?;
        let plain = kitchen.select().await?[0].message::<Value>()?;
        assert_eq!((&*plain.message_type, plain.body), (message_type, DialogEvent::Message(body.clone())));

        // As JavaScript sends it.
        let tx = shop.client.begin()?;
        tx.send(dialog.handle().untyped(), &body).message_type(message_type).await?;
        tx.commit().await?;
        assert_eq!(kitchen.queue().pending().await?[0].body, Ok(request.clone()));
        for _ in 0..2 {
            assert_eq!(kitchen.receive().await?.unwrap().body, DialogEvent::Message(request.clone()));
        }
    }
    Ok(())
}

#[apply(mount)]
async fn the_enums_say_who_sends_what(shop: Shop) -> Result<()> {
    let (dialog, kitchen) = open(&shop).await?;
    let _worker = kitchen.worker().activate_with(async |message, tx| {
        tx.send(message.conversation, &Reply::Note("soon".into())).await?;
        Ok(())
    });
    dialog.send(&Request::Note("hurry".into())).await?;
    shop.clock.advance(secs(1)).await;
    assert_eq!(dialog.receive().await?.unwrap().body, DialogEvent::Message(Reply::Note("soon".into())));

    let same = [("Order", SentBy::Initiator), ("Note", SentBy::Any), ("Bill", SentBy::Target)];
    shop.client.service::<()>("Bar").contract("Ordering", same).await?;
    let other = shop.client.service::<()>("Bar").contract("Ordering", [("Bill", SentBy::Initiator)]).await;
    assert_eq!(other.unwrap_err().code(), ErrorCode::DefinitionConflict);
    Ok(())
}

#[apply(mount)]
async fn an_initiator_does_not_accept_its_contract(shop: Shop) -> Result<()> {
    let counter = shop.client.service("Counter").initiates(ORDERING).await?;
    let dialog = counter.begin_dialog("Counter").await?;
    dialog.send(&Request::Leave).await?;
    assert!(matches!(dialog.receive().await?.unwrap().body, DialogEvent::Error { code: ..0, .. }));
    Ok(())
}

#[apply(mount)]
async fn a_contract_of_other_types_than_plain_enums_is_refused(shop: Shop) -> Result<()> {
    #[derive(Debug, Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Tagged {
        Order,
    }
    let tagged = shop.client.service("Counter").initiates(Contract::<Tagged, Reply>::new("Ordering")).await;
    let text = shop.client.service("Counter").accepts(Contract::<Request, String>::new("Ordering")).await;
    assert_eq!([tagged.unwrap_err().code(), text.unwrap_err().code()], [ErrorCode::InvalidArgument; 2]);
    Ok(())
}

#[apply(mount)]
async fn one_enum_reads_the_messages_of_several_contracts(shop: Shop) -> Result<()> {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Delivery {
        Crate(u32),
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Inbox {
        Order { dish: String },
        Crate(u32),
    }
    const SUPPLY: Contract<Delivery, Reply> = Contract::new("Supply");
    let (dialog, _) = open(&shop).await?;
    shop.client.service("Kitchen").accepts(SUPPLY).await?;
    dialog.send(&order("soup")).await?;
    let farm = shop.client.service("Farm").initiates(SUPPLY).await?;
    farm.begin_dialog("Kitchen").await?.send(&Delivery::Crate(3)).await?;

    let inbox = shop.client.service::<Inbox>("Kitchen").await?;
    for expected in [Inbox::Order { dish: "soup".into() }, Inbox::Crate(3)] {
        assert_eq!(inbox.receive().await?.unwrap().body, DialogEvent::Message(expected));
    }
    Ok(())
}

#[apply(mount)]
async fn a_whole_enum_under_the_type_of_its_variant_is_read_too(shop: Shop) -> Result<()> {
    let (_, kitchen) = open(&shop).await?;
    let dialog = shop.client.service::<()>("Counter").await?.begin_dialog("Kitchen").contract("Ordering").await?;
    dialog.send(&order("soup")).message_type("Order").await?;
    dialog.send(&Request::Leave).message_type("Order").await?;
    let bodies = kitchen.queue().pending().await?.into_iter().map(|message| message.body.map_err(|error| error.code()));
    assert_eq!(Vec::from_iter(bodies), [Ok(order("soup")), Err(ErrorCode::ValidationFailed)]);
    Ok(())
}

#[apply(mount)]
async fn a_delayed_or_failed_variant_is_listed_and_corrected_as_such(shop: Shop) -> Result<()> {
    let (dialog, kitchen) = open(&shop).await?;
    let id = dialog.send(&order("stone")).delay(secs(5)).await?;
    assert_eq!(shop.client.delayed().await?[0].body(), Ok(order("stone")));
    let worker = kitchen.activate_with(async |_, _| Err(HandlerError::give_up("no such dish")));
    shop.clock.advance(secs(5)).await;
    worker.stop().await;
    assert_eq!(shop.client.failed().await?[0].body, Ok(order("stone")));

    assert_eq!(kitchen.queue().retry_with(id, &Request::Leave).await.unwrap_err().code(), ErrorCode::InvalidArgument);
    assert!(kitchen.queue().retry_with(id, &order("soup")).await?);
    assert_eq!(kitchen.select().await?[0].message()?.body, DialogEvent::Message(json!({ "dish": "soup" })));
    Ok(())
}
