//! A resume that comes during an attempt ends the wait that follows it.

use std::rc::Rc;

use pocket_broker::engine::{FailureKind, Recoverability, Report, SendResult};

use super::super::support::custom_store::settle;
use super::super::support::shop::{Shop, begin, receive};
use super::super::support::transport::{Told, Wire, retry};
use super::super::transmission::outgoing::{MINUTE, far, wire};
use super::recoverability::failure;

const LATER: FailureKind = FailureKind::Later(None);

#[apply(mount)]
async fn a_resume_during_an_attempt_ends_only_the_next_wait(shop: &Shop) {
    shop.order("m1").await;
    // A reader that is still waiting for a message has missed nothing.
    let second = begin(shop);
    let first = begin(shop);
    receive(&first, "kitchen").await;
    shop.broker.resume().await.expect("it commits");
    first.recover(failure(LATER), Recoverability::default(), Default::default(), false).await.expect("it commits");
    assert_eq!(receive(&second, "kitchen").await.len(), 1);
    second.recover(failure(LATER), Recoverability::default(), Default::default(), false).await.expect("it commits");
    assert!(shop.receive("kitchen").await.is_empty());
}

#[apply(mount)]
async fn a_resume_during_a_batch_ends_the_waits_of_all_its_keys(shop: &Shop) {
    shop.enqueue_key("kitchen", "a", "m1").await;
    let unordered = pocket_broker::engine::EnqueueOptions { ordered: false, ..Default::default() };
    shop.enqueue_many("kitchen", 0..2, unordered).await;
    let transaction = begin(shop);
    transaction.receive_batch("kitchen", 3.0, None, None).await.expect("the queue is on");
    shop.broker.resume().await.expect("it commits");
    transaction
        .recover(failure(LATER), Recoverability::default(), Default::default(), false)
        .await
        .expect("it commits");
    for _ in 0..3 {
        assert_eq!(shop.receive_top("kitchen", 1).await.len(), 1);
    }
}

#[apply(mount)]
async fn a_resume_during_an_attempt_ends_no_wait_that_a_later_one_would_keep(shop: &Shop) {
    for (kind, is_firm) in [(LATER, true), (FailureKind::Ordinary, false)] {
        shop.order("m1").await;
        let transaction = begin(shop);
        receive(&transaction, "kitchen").await;
        shop.broker.resume().await.expect("it commits");
        let policy = Recoverability { immediate_retries: 0, ..Recoverability::default() };
        let report = Report { is_firm, ..Report::default() };
        transaction.recover(failure(kind), policy, report, false).await.expect("it commits");
        assert!(shop.receive("kitchen").await.is_empty());
    }
}

/// How many calls a transport gets that always gives `result`, if `wake_up` comes during the first.
async fn calls_after(shop: &Shop, wire: &Wire, result: SendResult, wake_up: impl Future<Output = ()>) -> usize {
    wire.next(Told::WaitsFor(result.clone()));
    wire.always(Told::Each(result));
    shop.send(&far(shop, "Elsewhere").await, "Order", "m1").await;
    settle().await;
    wake_up.await;
    wire.answer();
    settle().await;
    wire.calls().len()
}

#[apply(mount)]
async fn a_reset_during_a_transport_call_ends_only_the_next_back_off(shop: &Shop) {
    let reset = async { shop.broker.reset_backoffs().await.expect("it commits") };
    assert_eq!(calls_after(shop, &wire(shop, "Elsewhere"), retry("offline"), reset).await, 2);
}

#[apply(mount)]
async fn offering_again_during_a_transport_call_applies_to_what_it_accepts(shop: &Shop) {
    let wire = Wire::default();
    let route = shop.broker.route("Elsewhere", Rc::new(wire.clone()), 1).expect("there is none yet");
    let offer = async { shop.broker.offer_again(route).await.expect("it commits") };
    assert_eq!(calls_after(shop, &wire, SendResult::Accepted(MINUTE), offer).await, 2);
}
