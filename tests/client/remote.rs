use std::cell::Cell;
use std::collections::BTreeMap;

use pocket_broker::client::{
    AfterRefusal, Delivery, Envelope, MessageEnvelope, Reply, SendResult, Transport, TransportError,
};
use serde_json::{Value as Json, json};

use crate::support::*;

const PEER: &str = "11111111-1111-4111-8111-111111111111";

async fn restaurant(shop: &Shop) -> Result<Client> {
    Client::builder("restaurant").in_memory().clock(&shop.clock).open().await
}

/// Delivers to another client, by way of JSON.
fn to(client: &Client) -> impl Transport + use<> {
    let client = client.clone();
    async move |envelopes: Vec<MessageEnvelope>| {
        let envelopes: Vec<Envelope> = serde_json::from_str(&serde_json::to_string(&envelopes)?)?;
        Ok(client.deliver(envelopes).await?.into_iter().map(SendResult::from).collect())
    }
}

async fn dialog(shop: &Shop) -> Result<Conversation<String>> {
    shop.client.service("Counter").await?.begin_dialog("Kitchen").await
}

async fn next(dialog: &Conversation<String>) -> Result<DialogEvent<String>> {
    Ok(dialog.receive().timeout(Duration::MAX).await?.unwrap().body)
}

/// The first message of a conversation, as the npm package sends it, with these fields changed.
fn first(conversation: usize, changes: Json) -> Envelope {
    let id = format!("00000000-0000-4000-8000-{conversation:012}");
    let mut envelope = json!({
        "v": 1, "kind": "message", "messageId": id, "conversationId": id, "fromInitiator": true, "sequence": 0,
        "fromService": "Counter", "fromBroker": PEER, "toService": "Kitchen", "toBroker": null, "contract": "DEFAULT",
        "messageType": "DEFAULT", "lifetime": null, "headers": {}, "bodyEncoding": "json", "body": "soup",
    });
    envelope.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    serde_json::from_value(envelope).unwrap()
}

fn devalue(text: &str) -> Json {
    json!({ "bodyEncoding": "devalue", "body": text })
}

#[apply(mount)]
async fn two_clients_converse(shop: Shop) -> Result<()> {
    let restaurant = restaurant(&shop).await?;
    let _routes =
        (shop.client.route("Kitchen", to(&restaurant)).await?, restaurant.route("*", to(&shop.client)).await?);
    let _cook = restaurant.service::<String>("Kitchen").await?.activate_with(async |message, tx| {
        if let DialogEvent::Message(dish) = message.body {
            tx.send(message.conversation, &format!("{dish} for table {}", message.headers["table"])).await?;
        }
        Ok(tx.end(message.conversation).await?)
    });
    let dialog = dialog(&shop).await?;
    dialog.send("soup").header("table", "7").await?;
    assert_eq!(next(&dialog).await?, DialogEvent::Message("soup for table 7".into()));
    assert_eq!(next(&dialog).await?, DialogEvent::Ended);
    Ok(())
}

#[apply(mount)]
async fn a_refusal_of_the_other_broker_fails_the_conversation(shop: Shop) -> Result<()> {
    shop.client.route("Kitchen", to(&restaurant(&shop).await?)).await?.detach();
    let dialog = dialog(&shop).await?;
    dialog.send("soup").await?;
    assert!(matches!(next(&dialog).await?, DialogEvent::Error { code: -8490, .. }));
    Ok(())
}

/// Logs what it gets, and fails.
fn offline(log: &Log<MessageEnvelope>) -> impl Transport + use<> {
    let log = log.writer();
    async move |envelopes: Vec<MessageEnvelope>| {
        log(envelopes[0].clone());
        Err("offline".into())
    }
}

#[apply(mount)]
async fn a_message_is_retried_until_its_route_is_dropped_and_then_waits_for_the_next(shop: Shop) -> Result<()> {
    let sent = Log::default();
    let route = shop.client.route("Kitchen", offline(&sent)).await?;
    assert_eq!(shop.client.route("Kitchen", offline(&sent)).await.unwrap_err().code(), ErrorCode::AlreadyExists);
    assert_eq!(shop.client.route("Bar", offline(&sent)).batch(0).await.unwrap_err().code(), ErrorCode::InvalidArgument);
    dialog(&shop).await?.send("soup").await?;
    shop.clock.advance(Duration::from_millis(1_500)).await;
    let attempts = sent.take();
    assert_eq!(attempts, [attempts[0].clone(), attempts[0].clone()]);

    drop(route);
    shop.clock.advance(secs(600)).await;
    assert_eq!(sent.take(), []);
    let _route = shop.client.route("Kitchen", offline(&sent)).await?;
    shop.clock.advance(Duration::ZERO).await;
    assert_eq!(sent.take(), attempts[..1]);
    Ok(())
}

#[cfg(target_arch = "wasm32")]
#[apply(mount)]
async fn coming_online_ends_the_wait(shop: Shop) -> Result<()> {
    let sent = Log::default();
    let _route = shop.client.route("Kitchen", offline(&sent)).await?;
    dialog(&shop).await?.send("soup").await?;
    shop.clock.advance(Duration::ZERO).await;
    assert_eq!(sent.take().len(), 1);
    js_sys::eval("dispatchEvent(new Event('online'))").unwrap();
    shop.clock.advance(Duration::ZERO).await;
    assert_eq!(sent.take().len(), 1);
    Ok(())
}

/// The status and the body of a server's response.
async fn post(key: &str, dish: &str) -> std::io::Result<(i32, String)> {
    thread_local!(static WAS_BUSY: Cell<bool> = const { Cell::new(false) });
    Ok(match dish {
        "gravel" => (422, "not on the menu".into()),
        _ if !WAS_BUSY.replace(true) => (503, "busy".into()),
        _ => (200, json!({ "body": format!("{dish} {key}") }).to_string()),
    })
}

#[apply(mount)]
async fn a_plain_server_replies_and_refuses(shop: Shop) -> Result<()> {
    let client = &shop.client;
    struct Server;

    impl Transport for Server {
        async fn send(&self, envelopes: Vec<MessageEnvelope>) -> Result<Vec<SendResult>, TransportError> {
            let Some(message) = envelopes.first().filter(|message| !message.is_end()) else {
                return Ok(vec![SendResult::acknowledged(None)]);
            };
            let (status, text) = post(&message.idempotency_key(), &message.body::<String>()?).await?;
            Ok(vec![match status {
                200 => SendResult::acknowledged(Some(serde_json::from_str::<Reply>(&text)?)),
                422 => SendResult::Refused { code: status, description: text, then: AfterRefusal::Hold },
                _ => SendResult::Retry { after: None, reason: text },
            }])
        }
    }

    client.route("Kitchen", Server).batch(1).await?.detach();
    let dialog = dialog(&shop).await?;
    let gravel = dialog.send("gravel").await?;
    dialog.send("soup").await?;
    shop.clock.advance(secs(5)).await;
    assert_eq!(client.failed::<String>().await?.remove(0).body?, "gravel");
    assert!(client.retry_failed_with(gravel, &"salad".to_owned()).await?);
    shop.clock.advance(secs(5)).await;
    let DialogEvent::Message(reply) = next(&dialog).await? else { panic!("no reply") };
    assert!(reply.starts_with("salad ") && !reply.ends_with("/i/0"), "{reply}");
    let DialogEvent::Message(reply) = next(&dialog).await? else { panic!("no reply") };
    assert!(reply.starts_with("soup ") && reply.ends_with("/i/1"), "{reply}");
    Ok(())
}

#[apply(mount)]
async fn a_reply_outside_the_contract_is_archived(shop: Shop) -> Result<()> {
    let reply = Reply { message_type: "Unknown".into(), body: None };
    let server = async move |_: Vec<MessageEnvelope>| Ok(vec![SendResult::acknowledged(Some(reply.clone()))]);
    let _route = shop.client.route("Kitchen", server).await?;
    dialog(&shop).await?.send("soup").await?;
    shop.clock.advance(Duration::ZERO).await;
    assert_eq!(shop.client.archive().await?[0].message_type(), "Unknown");
    assert_eq!(shop.client.stats().await?.dropped, 1);
    Ok(())
}

#[apply(mount)]
async fn envelopes_and_results_have_the_json_of_the_npm_package(shop: Shop) -> Result<()> {
    let sent = Log::default();
    let _route = shop.client.route("Kitchen", offline(&sent)).await?;
    let dialog = shop.client.service::<()>("Counter").await?.begin_dialog("Kitchen").lifetime(secs(60)).await?;
    let id = dialog.send(&(1, 0.5, None::<u8>)).header("table", "7").await?;
    shop.clock.advance(Duration::ZERO).await;
    let envelope = sent.take().remove(0);
    let expected = json!({
        "v": 1, "kind": "message", "messageId": id, "conversationId": envelope.conversation_id, "fromInitiator": true,
        "sequence": 0, "fromService": "Counter", "fromBroker": shop.client.instance_id(), "toService": "Kitchen",
        "toBroker": null, "contract": "DEFAULT", "messageType": "DEFAULT", "lifetime": 60_000,
        "headers": { "table": "7" }, "bodyEncoding": "json", "body": [1, 0.5, null],
    });
    assert_eq!(json!(envelope), expected);

    let restaurant = restaurant(&shop).await?;
    restaurant.service::<()>("Kitchen").await?;
    let acknowledgement = json!({
        "v": 1, "kind": "acknowledgement", "conversationId": envelope.conversation_id, "fromInitiator": true,
        "sequence": 0, "fromBroker": restaurant.instance_id(), "toBroker": shop.client.instance_id(),
    });
    let deliveries = restaurant.deliver([envelope.clone(), envelope]).await?;
    let expected = ["stored", "repeated"].map(|status| json!({ "status": status, "acknowledgement": acknowledgement }));
    assert_eq!(json!(deliveries), json!(expected));
    shop.client.deliver(deliveries.into_iter().filter_map(Delivery::answer)).await?;
    shop.clock.advance(secs(30)).await;
    assert_eq!(sent.take(), []);

    let results = json!([
        { "status": "acknowledged", "upTo": 3, "fromBroker": PEER, "reply": { "messageType": "Done", "body": null } },
        { "status": "accepted", "retryAfter": 500 }, { "status": "accepted" }, { "status": "retry", "after": 0, "reason": "" },
        { "status": "refused", "code": 422, "description": "no", "then": "error-queue" },
    ]);
    assert_eq!(json!(serde_json::from_value::<Vec<SendResult>>(results.clone()).unwrap()), results);
    Ok(())
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Unusual {
    id: u64,
    seats: BTreeMap<u8, f64>,
    photo: Bytes,
    note: Option<String>,
}

#[derive(Debug, PartialEq, Deserialize)]
struct Bytes(#[serde(deserialize_with = "bytes")] Vec<u8>);

impl Serialize for Bytes {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

fn bytes<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    Ok(std::ffi::CString::deserialize(deserializer)?.into_bytes())
}

#[apply(mount)]
async fn a_body_that_json_would_alter_arrives_unchanged(shop: Shop) -> Result<()> {
    let restaurant = restaurant(&shop).await?;
    let kitchen = restaurant.service::<Unusual>("Kitchen").await?;
    let _route = shop.client.route("Kitchen", to(&restaurant)).await?;
    let body = Unusual { id: u64::MAX, seats: [(1, f64::INFINITY)].into(), photo: Bytes(vec![2, 3]), note: None };
    dialog(&shop).await?.send(&body).await?;
    // As devalue writes it, with `note: undefined` and a part of a buffer.
    let text = r#"[{"id":1,"seats":2,"photo":4,"note":-1},["BigInt","18446744073709551615"],["Map",3,-4],1,["Uint8Array",5,1,2],["ArrayBuffer","AQIDBA=="]]"#;
    restaurant.deliver([first(0, devalue(text))]).await?;
    let body = DialogEvent::Message(body);
    for _ in 0..2 {
        assert_eq!(kitchen.receive().timeout(Duration::MAX).await?.unwrap().body, body);
    }

    dialog(&shop).await?.send(&Bytes(vec![2, 3])).await?;
    let photo = restaurant.service::<Bytes>("Kitchen").await?.receive().timeout(Duration::MAX).await?;
    assert_eq!(photo.unwrap().body, DialogEvent::Message(Bytes(vec![2, 3])));
    let Envelope::Message(large) = first(1, json!({ "body": u64::MAX })) else { panic!("no message") };
    assert_eq!(large.body::<u64>()?, u64::MAX);
    Ok(())
}

#[apply(mount)]
async fn a_bad_envelope_is_refused_and_costs_no_other(shop: Shop) -> Result<()> {
    let kitchen = shop.client.service::<String>("Kitchen").await?;
    let doubling: Vec<_> = (1..60).map(|next| json!([next, next])).chain([json!("x".repeat(10_000))]).collect();
    let cases = [
        (json!({ "v": 2 }), "unknown version"),
        (json!({ "sequence": -1 }), "malformed"),
        (json!({ "bodyEncoding": "none" }), "malformed"),
        (json!({ "bodyEncoding": "base64", "bodyType": "Uint8Array", "body": "?" }), "malformed"),
        (devalue("[[7]]"), "malformed"),
        (devalue("[[0]]"), "invalid body"),
        (devalue(r#"[["Date","2030-01-01T00:00:00.000Z"]]"#), "invalid body"),
        (devalue(&json!(doubling).to_string()), "too large"),
        (json!({ "body": "x".repeat(3_000_000) }), "too large"),
        (json!({ "messageType": "Unknown" }), "not in the contract"),
        (json!({ "toService": "orders" }), "no such service"),
        (json!({ "fromBroker": PEER.replace('1', "2") }), "wrong sender"),
    ];
    let bad = cases.iter().enumerate().map(|(index, (changes, _))| first(index, changes.clone()));
    let envelopes = bad.chain([Envelope::Invalid(json!(5)), first(99, json!({}))]);
    let deliveries = shop.client.deliver(envelopes).sender(PEER).await?;
    for (delivery, name) in deliveries.iter().zip(cases.iter().map(|(_, name)| *name).chain(["malformed"])) {
        assert!(
            matches!(delivery, Delivery::Refused { reason, .. } if reason.starts_with(name)),
            "{name}: {delivery:?}"
        );
    }
    assert!(matches!(deliveries.last(), Some(Delivery::Stored { .. })));
    assert_eq!(kitchen.select().await?.len(), 1);
    Ok(())
}

#[cfg(not(target_arch = "wasm32"))]
#[apply(mount)]
async fn one_call_takes_a_limited_number_of_envelopes_and_bytes(shop: Shop) -> Result<()> {
    shop.client.service::<String>("Kitchen").await?;
    let is_later = |delivery: &Delivery| matches!(delivery, Delivery::Later { .. });
    let many = shop.client.deliver(vec![Envelope::Invalid(Json::Null); 10_001]).await?;
    assert_eq!(many.iter().position(is_later), Some(10_000));
    let expanding = json!([vec![1; 100], "x".repeat(20_000)]).to_string();
    let large = shop.client.deliver((0..20).map(|index| first(index, devalue(&expanding)))).await?;
    assert_eq!(large.iter().position(is_later), Some(17));
    Ok(())
}
