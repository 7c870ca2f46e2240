//! Early messages: those that follow a conversation's first before it is acknowledged.

use std::rc::Rc;

use pocket_broker::engine::SendResult;

use super::super::support::custom_store::settle;
use super::super::support::remote::{Far, deliver, deliver_one};
use super::super::support::shop::{Shop, dialog_of};
use super::super::support::transport::{Told, Wire};
use super::outgoing::{MINUTE, pass};

const ACCEPTED: SendResult = SendResult::Accepted(360.0 * MINUTE);

fn queuing(shop: &Shop) -> (Wire, u64) {
    let wire = Wire::taking_early();
    wire.always(Told::Each(ACCEPTED));
    let number = shop.broker.route("*", Rc::new(wire.clone()), 50).expect("there is none yet");
    (wire, number)
}

async fn dialog(shop: &Shop) -> (Rc<str>, Far) {
    let begun = shop.broker.begin_dialog(dialog_of("Counter", "Elsewhere")).await.expect("nobody is contacted");
    (Rc::clone(&begun.handle), Far::target_of(shop, &begun))
}

/// A dialog whose first message is accepted.
async fn begun(shop: &Shop, wire: &Wire) -> (Rc<str>, Far) {
    let (handle, target) = dialog(shop).await;
    shop.send(&handle, "Order", "m0").await;
    settle().await;
    assert_eq!(wire.calls(), [["Order 0 m0"]]);
    (handle, target)
}

#[apply(mount)]
async fn the_rest_follows_once_the_first_message_is_accepted(shop: &Shop) {
    let (handle, target) = dialog(shop).await;
    shop.send_many(&handle, "Note", 0..3).await;
    let (wire, _) = queuing(shop);
    settle().await;
    assert_eq!(wire.calls(), [vec!["Note 0 0"], vec!["Note 1 1", "Note 2 2"]]);
    shop.end(&handle).await;
    settle().await;
    assert_eq!(wire.calls(), [["EndDialog 3"]]);
    assert_eq!(wire.early(), [1, 2, 3]);
    assert_eq!(deliver_one(shop, target.acknowledges(0)).await, "stored, nothing");
    pass(shop, MINUTE).await;
    assert!(wire.calls().is_empty(), "the target has them, or will get them");
    deliver_one(shop, target.acknowledges(3)).await;
    assert_eq!(shop.state(&handle).await, "");
}

#[apply(mount)]
async fn early_messages_that_stay_unacknowledged_go_again_after_ten_minutes(shop: &Shop) {
    let (wire, _) = queuing(shop);
    let (handle, target) = begun(shop, &wire).await;
    shop.send(&handle, "Note", "m1").await;
    settle().await;
    deliver_one(shop, target.acknowledges(0)).await;
    pass(shop, 10.0 * MINUTE - 1.0).await;
    assert_eq!(wire.calls(), [["Note 1 m1"]]);
    pass(shop, 1.0).await;
    shop.pass(0.0).await;
    settle().await;
    assert_eq!(wire.calls(), [["Note 1 m1"]]);
    assert_eq!(wire.early(), [1], "the second time it is an ordinary message");
}

#[apply(mount)]
async fn they_do_so_if_the_acknowledgement_comes_during_their_call(shop: &Shop) {
    let (wire, _) = queuing(shop);
    let (handle, target) = begun(shop, &wire).await;
    wire.next(Told::WaitsFor(ACCEPTED));
    shop.send(&handle, "Note", "m1").await;
    settle().await;
    deliver_one(shop, target.acknowledges(0)).await;
    wire.answer();
    settle().await;
    pass(shop, 10.0 * MINUTE).await;
    shop.pass(0.0).await;
    settle().await;
    assert_eq!(wire.calls(), [["Note 1 m1"], ["Note 1 m1"]]);
}

#[apply(mount)]
async fn another_transport_gets_no_early_messages(shop: &Shop) {
    let (wire, number) = queuing(shop);
    let (handle, _) = begun(shop, &wire).await;
    shop.broker.remove_route(number);
    shop.send(&handle, "Note", "m1").await;
    assert_eq!(shop.transmission().await[1].next_attempt, None, "nothing has failed");
    let other = Wire::default();
    other.always(Told::Each(ACCEPTED));
    shop.broker.route("*", Rc::new(other.clone()), 50).expect("there is none any more");
    settle().await;
    assert_eq!(other.calls(), [["Order 0 m0"]]);
}

#[apply(mount)]
async fn an_early_message_waits_for_the_first_and_is_not_acknowledged(shop: &Shop) {
    let far = Far::begins(shop, 1);
    let (note, end) = (far.message(1, "Note", "hot").with("early", true), far.end_dialog(2).with("early", true));
    assert!(deliver_one(shop, note.clone()).await.starts_with("later"));
    assert_eq!(shop.dropped(), [""; 0]);
    let all = [far.message(0, "Order", "soup"), note, end];
    assert_eq!(deliver(shop, &all).await, ["stored, 0", "stored, 1", "stored, 2"]);
    assert_eq!(shop.receive("kitchen").await, ["0 Order 0 soup", "0 Note 1 hot", "0 EndDialog 2"]);
}

#[apply(mount)]
async fn early_messages_are_refused_with_the_first_and_dropped_after_an_error(shop: &Shop) {
    let other = Far::begins(shop, 1).message(1, "Note", "hot").with("contract", "Other").with("early", true);
    let answer = deliver_one(shop, other).await;
    assert!(answer.starts_with("refused") && answer.contains("contract not accepted"), "{answer}");

    let failed = Far::begins(shop, 2);
    deliver_one(shop, failed.error(2, 42)).await;
    assert_eq!(deliver_one(shop, failed.message(1, "Note", "hot").with("early", true)).await, "repeated, 1");
}
