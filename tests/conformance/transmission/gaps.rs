//! A far broker waits for every sequence number. When one can never arrive, the conversation fails on both sides.

use std::rc::Rc;

use pocket_broker::engine::body::Value;
use pocket_broker::engine::store::{Mode, Range, StoreName};
use pocket_broker::engine::{DeliverContext, Delivery, Refusal, SendResult};

use super::super::repair::quarantine::failed;
use super::super::support::custom_store::settle;
use super::super::support::remote::{FAR, Far, STRANGER, deliver_one, deliver_to};
use super::super::support::shop::{Shop, dialog_of};
use super::super::support::transact;
use super::super::support::transport::{Told, Wire, refused};
use super::outgoing::{MINUTE, wire};

/// The sequence number of an Error that its sender has not stored.
const UNNUMBERED: f64 = 4_503_599_627_370_496.0;

fn from_broker() -> Told {
    Told::Each(SendResult::Acknowledged { up_to: None, from_broker: Some(FAR.into()), reply: None })
}

async fn begun(shop: &Shop) -> (Rc<str>, Far) {
    let begun = shop.broker.begin_dialog(dialog_of("Counter", "Elsewhere")).await.expect("nobody is contacted");
    shop.send(&begun.handle, "Order", "m0").await;
    (Rc::clone(&begun.handle), Far::target_of(shop, &begun))
}

/// A conversation whose first message a broker has acknowledged. No route is left.
async fn pinned(shop: &Shop) -> (Rc<str>, Far) {
    let (begun, wire) = (begun(shop).await, Wire::default());
    wire.always(from_broker());
    let route = shop.broker.route("Elsewhere", Rc::new(wire), 50).expect("there is none yet");
    settle().await;
    shop.broker.remove_route(route);
    begun
}

/// Replaces the first record of a store, or deletes it.
async fn damage(shop: &Shop, store: StoreName, record: Option<&str>) {
    transact(&*shop.store, &[store], Mode::ReadWrite, async |tx| {
        let key = tx.get_keys(store, &Range::all(), Some(1)).await?.remove(0);
        match record {
            Some(record) => tx.put(store, key, Value::from(record)),
            None => tx.delete(store, key),
        }
        Ok(())
    })
    .await
    .expect("it can be damaged");
}

/// What a new route is handed before it is removed again.
async fn transmitted(shop: &Shop, first: Told) -> Vec<String> {
    let wire = Wire::default();
    wire.next(first);
    let route = shop.broker.route("Elsewhere", Rc::new(wire.clone()), 50).expect("there is none yet");
    settle().await;
    shop.broker.remove_route(route);
    wire.calls().concat()
}

async fn assert_failed(shop: &Shop, handle: &str, code: i32) {
    assert_eq!(shop.state(handle).await, "ER");
    assert_eq!(shop.receive("counter").await, [format!("0 Error 0 {code}")]);
    shop.assert_sound().await;
    shop.end(handle).await;
    assert_eq!((shop.state(handle).await, shop.outside().await), ("", Vec::new()));
    shop.broker.discard_failed(&Default::default()).await.expect("it can be discarded");
}

#[apply(mount)]
async fn d37_a_lost_row_fails_a_conversation_with_a_broker(shop: &Shop) {
    let cases = [(StoreName::Messages, Some("garbage")), (StoreName::Messages, None), (StoreName::Bodies, None)];
    for (store, record) in cases {
        let (handle, _) = pinned(shop).await;
        shop.send_large(&handle, "m1").await;
        shop.send(&handle, "Note", "m2").await;
        damage(shop, store, record).await;
        assert_eq!(transmitted(shop, from_broker()).await, ["Error 3 -9672"], "{store:?} {record:?}");
        assert_failed(shop, &handle, -9672).await;
    }
}

#[apply(mount)]
async fn d37_a_lost_first_row_fails_the_conversation_once_a_broker_answers(shop: &Shop) {
    for answers_later in [false, true] {
        let (handle, far) = begun(shop).await;
        shop.send(&handle, "Note", "m1").await;
        damage(shop, StoreName::Messages, Some("garbage")).await;
        // A broker acknowledges and discards the messages of a conversation whose beginning it has not seen.
        let mut sent = Vec::new();
        if answers_later {
            sent = transmitted(shop, Told::Each(SendResult::Accepted(MINUTE))).await;
            deliver_one(shop, far.acknowledges(1)).await;
        }
        sent.extend(transmitted(shop, from_broker()).await);
        assert_eq!(sent, ["Note 1 m1", "Error 2 -9672"]);
        assert_failed(shop, &handle, -9672).await;
    }
}

#[apply(mount)]
async fn d37_a_lost_row_does_not_fail_a_conversation_with_a_plain_server(shop: &Shop) {
    let (handle, _) = begun(shop).await;
    shop.send(&handle, "Note", "m1").await;
    damage(shop, StoreName::Messages, Some("garbage")).await;
    let wire = wire(shop, "Elsewhere");
    settle().await;
    assert_eq!(wire.calls(), [["Note 1 m1"]]);
    assert_eq!((shop.state(&handle).await, failed(shop).await.len()), ("CO", 1));
}

#[apply(mount)]
async fn d37_a_lost_end_dialog_is_replaced_by_an_error(shop: &Shop) {
    let (handle, _) = pinned(shop).await;
    shop.end(&handle).await;
    damage(shop, StoreName::Messages, Some("garbage")).await;
    assert_eq!(transmitted(shop, from_broker()).await, ["Error 2 -9672"]);
    assert_eq!(shop.state(&handle).await, "");
}

#[apply(mount)]
async fn a_refused_row_fails_a_conversation_with_a_broker(shop: &Shop) {
    let (handle, _) = pinned(shop).await;
    shop.send(&handle, "Note", "m1").await;
    assert_eq!(transmitted(shop, Told::Each(refused(422.0, false))).await, ["Note 1 m1", "Error 2 422"]);
    assert_eq!(failed(shop).await.len(), 1);
    assert_failed(shop, &handle, 422).await;
}

#[apply(mount)]
async fn a_refusal_becomes_an_error_that_a_broker_accepts(shop: &Shop) {
    let wire = wire(shop, "Elsewhere");
    for code in [0.0, 1.5, 1e12] {
        let refusal = Refusal { code, description: "x".repeat(5_000).into(), ends: true, headers: Vec::new() };
        wire.next(Told::Each(SendResult::Refused(refusal)));
        begun(shop).await;
        settle().await;
        let body = pocket_broker::engine::GivenBody::Fine(wire.envelopes()[1][0].body.clone());
        assert_eq!(deliver_one(shop, Far::begins(shop, 1).error(1, 1).with_body(body)).await, "repeated, 1");
    }
}

#[apply(mount)]
async fn an_oversized_message_is_answered_with_an_error(shop: &Shop) {
    let far = Far::begins(shop, 1);
    deliver_one(shop, far.message(0, "Order", "soup")).await;
    let large = far.message(1, "Note", "x").sized(5e6);
    let delivered = shop.broker.deliver(vec![large.given()], DeliverContext::default()).await.expect("it is open");
    let Delivery::Refused { reply: Some(reply), .. } = &delivered[0] else { panic!("{delivered:?}") };
    assert_eq!((reply.sequence, reply.from_initiator, reply.to_broker.as_deref()), (1 << 52, false, Some(FAR)));
    assert_eq!((far.state(shop).await, shop.rows("kitchen").await.len()), ("CO", 1), "a refusal changes nothing");
    // Or a stranger could make us fail somebody else's conversation.
    let stranger = DeliverContext { from: Some(STRANGER.into()), via: None };
    assert!(deliver_to(&shop.broker, &[large], stranger).await[0].starts_with("refused: wrong sender"));
}

#[apply(mount)]
async fn the_sender_of_an_oversized_message_fails_both_sides(shop: &Shop) {
    for has_ended in [false, true] {
        let (handle, far) = pinned(shop).await;
        shop.send(&handle, "Note", "large").await;
        if has_ended {
            shop.end(&handle).await;
        }
        transmitted(shop, Told::Each(SendResult::Accepted(MINUTE))).await;
        let reply = far.error(0, -9615).with("sequence", UNNUMBERED);
        assert_eq!(deliver_one(shop, reply.clone()).await, "stored, nothing");
        assert_eq!(deliver_one(shop, reply).await, "repeated, nothing");
        assert_eq!(transmitted(shop, from_broker()).await, [format!("Error {} -9615", 2 + u8::from(has_ended))]);
        if !has_ended {
            assert_failed(shop, &handle, -9615).await;
        }
        assert_eq!(shop.state(&handle).await, "");
    }
}

/// Its sender would otherwise repeat it forever.
#[apply(mount)]
async fn an_error_after_the_last_message_is_acknowledged(shop: &Shop) {
    let [gap, ended, failed] = [1, 2, 3].map(|number| Far::begins(shop, number));
    let cases = [
        (&gap, gap.end_dialog(2), "stored, 3", "ER"),
        (&ended, ended.end_dialog(1), "repeated, 3", "DI"),
        (&failed, failed.error(2, 42), "repeated, 3", "ER"),
    ];
    for (far, last, delivery, state) in cases {
        deliver_one(shop, far.message(0, "Order", "soup")).await;
        deliver_one(shop, last).await;
        assert_eq!(deliver_one(shop, far.error(3, -9672)).await, delivery);
        assert_eq!(far.state(shop).await, state);
    }
}
