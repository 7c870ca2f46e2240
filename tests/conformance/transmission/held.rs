//! A refused message goes on hold, and no later one of its conversation overtakes it.

use std::rc::Rc;

use pocket_broker::engine::body::Body;
use pocket_broker::engine::{Extent, FailedFilter, Message, Refusal, RowFilter, SendResult};

use super::super::support::custom_store::settle;
use super::super::support::shop::{Shop, show_message};
use super::super::support::transport::{Told, Wire};
use super::outgoing::{MINUTE, far, pass, wire};

fn refusal() -> Told {
    let headers = vec![("HttpStatus", "422".into())];
    Told::Each(SendResult::Held(Refusal { code: 422.0, description: "sold out".into(), ends: false, headers }))
}

/// A conversation whose first message has arrived. "1" is on hold, and "2" shares its run.
async fn held(shop: &Shop) -> (Rc<str>, Wire) {
    let (handle, wire) = (far(shop, "Elsewhere").await, wire(shop, "Elsewhere"));
    shop.send(&handle, "Order", "0").await;
    settle().await;
    wire.next(refusal());
    shop.send_many(&handle, "Note", 1..3).await;
    settle().await;
    assert_eq!(wire.calls().concat(), ["Order 0 0", "Note 1 1", "Note 2 2"]);
    (handle, wire)
}

async fn failed(shop: &Shop) -> Vec<Message> {
    let (mut rows, mut position) = (Vec::new(), None);
    loop {
        let page = shop.broker.select_failed(&RowFilter::default(), position.as_deref(), Extent::Page).await;
        let page = page.expect("it can be read");
        rows.extend(page.rows.iter().flat_map(|rows| rows.messages()));
        position = page.next;
        if position.is_none() {
            assert_eq!(shop.broker.stats().await.expect("it can be read").gauges.failed, rows.len() as u64);
            return rows;
        }
    }
}

fn by_id(message: &Message) -> FailedFilter {
    FailedFilter { message_id: Some(Rc::clone(&message.message_id)), ..FailedFilter::default() }
}

#[apply(mount)]
async fn the_conversation_waits_until_its_refused_message_is_retried(shop: &Shop) {
    let (handle, wire) = held(shop).await;
    shop.end(&handle).await;
    pass(shop, 120.0 * MINUTE).await;
    shop.broker.transmit().await.expect("it is open");
    assert!(wire.calls().is_empty());
    assert!(!shop.broker.is_transmittable().await.expect("it can be read"));
    assert_eq!(shop.transmission().await[0].next_attempt, None);
    let told = shop.notices().into_iter().flat_map(|notice| notice.failed);
    assert_eq!(told.map(|failed| failed.recovered.is_on_hold()).collect::<Vec<_>>(), [true]);

    let [message] = &failed(shop).await[..] else { panic!("one has failed") };
    assert_eq!((message.body.text(), &message.failed_queue), (Some("1".into()), &Some(Rc::clone(&handle))));
    assert_eq!(message.headers.field("HttpStatus").text().as_deref(), Some("422"));

    wire.next(refusal());
    assert_eq!(shop.broker.return_to_source(&by_id(message)).await.expect("it is open"), 1);
    settle().await;
    assert_eq!(shop.broker.return_to_source(&FailedFilter::default()).await.expect("it is open"), 1);
    settle().await;
    let calls = wire.envelopes();
    let numbers: Vec<_> = calls.iter().flatten().map(|envelope| envelope.sequence).collect();
    assert_eq!(numbers, [1, 2, 3, 1, 2, 3]);
    let key = |call: usize, index: usize| calls[call][index].headers.as_ref()?.value().field("HttpRetryKey").text();
    assert!(key(0, 0).is_some() && key(0, 0) != key(1, 0), "a server may have stored each refusal");
    assert_eq!(key(1, 1), None);
    assert_eq!((failed(shop).await.len(), shop.outside().await.len()), (0, 0));
}

#[apply(mount)]
async fn a_refused_message_holds_up_no_other_conversation_and_can_be_discarded(shop: &Shop) {
    let (_, wire) = held(shop).await;
    shop.send(&far(shop, "Elsewhere").await, "Order", "other").await;
    settle().await;
    assert_eq!(wire.calls(), [["Order 0 other"]]);
    let filter = by_id(&failed(shop).await[0]);
    assert_eq!(shop.broker.discard_failed(&filter).await.expect("it is open"), 1);
    assert_eq!(shop.broker.discard_failed(&filter).await.expect("it is open"), 0);
    settle().await;
    assert_eq!(wire.calls(), [["Note 2 2"]]);
}

#[apply(mount)]
async fn a_refused_message_is_corrected_in_its_place(shop: &Shop) {
    shop.retain("counter", true).await;
    let (handle, wire) = (far(shop, "Elsewhere").await, wire(shop, "Elsewhere"));
    wire.next(refusal());
    shop.send_large(&handle, "old").await;
    shop.send(&handle, "Note", "next").await;
    settle().await;
    let id = Rc::clone(&failed(shop).await[0].message_id);
    wire.next(refusal());
    for (body, size) in [("large", 80_000.0), ("small", 5.0)] {
        let body = Body { size, ..Body::small(body.into()) };
        assert!(shop.broker.retry_with(&handle, &id, body).await.expect("it can be corrected"));
        settle().await;
        shop.assert_sound().await;
    }
    assert_eq!(wire.calls().concat(), ["Note 0 old", "Note 0 large", "Note 0 small", "Note 1 next"]);
    assert!(!shop.broker.retry_with(&handle, &id, Body::none()).await.expect("it is open"));
    let copies = shop.messages("counter", RowFilter::default()).await;
    assert!(show_message(&copies[0]).contains("small"), "the copy is what was sent");
}

#[apply(mount)]
async fn an_end_with_an_error_ends_the_hold(shop: &Shop) {
    let (handle, wire) = held(shop).await;
    shop.fail(&handle).await;
    settle().await;
    let sent: Vec<_> = wire.envelopes().iter().flatten().map(|envelope| envelope.sequence).collect();
    assert_eq!((sent, failed(shop).await.len(), shop.dropped().len()), (vec![3], 0, 2));
}

#[apply(mount)]
async fn refused_messages_are_listed_and_retried_in_pages(shop: &Shop) {
    let wire = wire(shop, "Elsewhere");
    wire.always(refusal());
    for _ in 0..260 {
        shop.send(&far(shop, "Elsewhere").await, "Order", "soup").await;
    }
    shop.broker.transmit().await.expect("it is open");
    assert_eq!(failed(shop).await.len(), 260);
    assert_eq!(shop.broker.return_to_source(&FailedFilter::default()).await.expect("it is open"), 260);
    shop.broker.transmit().await.expect("it is open");
    assert_eq!(shop.broker.discard_failed(&FailedFilter::default()).await.expect("it is open"), 260);
}
