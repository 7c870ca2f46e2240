//! Pending messages: listing, cancelling, replacing, retrying, holding and expiring them, and relaying staged ones.

mod after;
mod attempts;
mod backlog;
mod batches;
mod cancel;
mod clock_ahead;
mod costs;
mod count;
mod custom_store;
mod damage;
mod dedupe;
mod expiry;
mod expiry_of_sends;
mod failing_events;
mod flat;
mod hold;
mod limits;
mod list;
mod many_receives;
mod options;
mod outcomes;
mod races;
mod relay;
mod replace;
mod replace_running;
mod retry_with;
mod round_trips;
mod running;
mod turn;
mod upgrade;
mod verdicts;

use std::rc::Rc;

use pocket_broker::engine::body::Body;
use pocket_broker::engine::error::Result;
use pocket_broker::engine::{
    Broker, Delay, Dependency, EnqueueOptions, Extent, FailureKind, Finally, OutgoingMessage, PendingFilter,
    PendingMessage, Recoverability, Recovered, Report, Transaction,
};
use uuid::Uuid;

use super::failures::recoverability::failure;
use super::support::shop::{Shop, keyed, show_body, top_of};

const QUEUE: &str = "kitchen";
const NONE: [&str; 0] = [];

fn all() -> PendingFilter {
    PendingFilter::default()
}

fn key(key: &str) -> PendingFilter {
    PendingFilter { key: Some(key.into()), ..all() }
}

/// The filter for the pending message with this body.
async fn id_of(broker: &Broker, body: &str) -> PendingFilter {
    let found = list(broker, &all()).await.into_iter().find(|message| show_body(&message.body) == body);
    PendingFilter { message_id: Some(found.expect("it is pending").message_id), ..all() }
}

fn replacing(options: EnqueueOptions) -> EnqueueOptions {
    EnqueueOptions { replace: true, ..options }
}

fn expiring(ms: f64, options: EnqueueOptions) -> EnqueueOptions {
    EnqueueOptions { time_to_live: Some(ms), ..options }
}

fn after(keys: &[&str], options: EnqueueOptions) -> EnqueueOptions {
    let after = keys.iter().map(|key| Dependency { queue: QUEUE.into(), key: (*key).into() }).collect();
    EnqueueOptions { after, ..options }
}

async fn enqueue_on(broker: &Broker, messages: Vec<OutgoingMessage>, options: EnqueueOptions) -> Result<Vec<Uuid>> {
    broker.enqueue(QUEUE, messages, options).await
}

async fn enqueue_in(transaction: &Transaction, message: OutgoingMessage, options: EnqueueOptions) -> Result<Vec<Uuid>> {
    transaction.enqueue(QUEUE, vec![message], options).await
}

async fn try_enqueue(shop: &Shop, body: &str, options: EnqueueOptions) -> Result<Vec<Uuid>> {
    enqueue_on(&shop.broker, vec![shop.message("DEFAULT", body)], options).await
}

async fn enqueue(shop: &Shop, body: &str, options: EnqueueOptions) {
    try_enqueue(shop, body, options).await.expect("it can be enqueued");
}

/// Numbered messages in one call.
async fn enqueue_many(shop: &Shop, numbers: std::ops::Range<usize>, options: EnqueueOptions) {
    let messages = numbers.map(|number| shop.message("DEFAULT", &number.to_string())).collect();
    enqueue_on(&shop.broker, messages, options).await.expect("they can be enqueued");
}

fn delayed(key: &str, ms: f64) -> EnqueueOptions {
    EnqueueOptions { delay: Some(Delay::After(ms)), ..keyed(key) }
}

async fn list(broker: &Broker, filter: &PendingFilter) -> Vec<PendingMessage> {
    broker.pending(QUEUE, filter, None, None, Extent::All).await.expect("it can be listed").rows
}

/// The pending messages, each as "body state".
async fn states(broker: &Broker, filter: &PendingFilter) -> Vec<String> {
    let show = |message: &PendingMessage| format!("{} {}", show_body(&message.body), message.state.name());
    let states: Vec<String> = list(broker, filter).await.iter().map(show).collect();
    assert_eq!(count(broker, filter).await, states.len(), "the count of {states:?}");
    states
}

async fn count(broker: &Broker, filter: &PendingFilter) -> usize {
    let count = broker.count_pending(QUEUE, filter, None).await.expect("it can be counted");
    count.try_into().expect("it is small")
}

async fn cancel(broker: &Broker, filter: &PendingFilter) -> u64 {
    broker.cancel_pending(QUEUE, filter, None, false).await.expect("it can be cancelled")
}

async fn retry_now(broker: &Broker, filter: &PendingFilter) -> u64 {
    broker.retry_now(QUEUE, filter, None).await.expect("it can be retried")
}

/// Receives until the queue has nothing ready, and returns the bodies.
async fn drain(broker: &Broker) -> Vec<String> {
    let mut bodies = Vec::new();
    loop {
        let rows = broker.receive(QUEUE, Default::default(), None).await.expect("the queue is on");
        if rows.is_empty() {
            return bodies;
        }
        bodies.extend(rows.iter().flat_map(|rows| rows.messages()).map(|message| show_body(&message.body)));
    }
}

/// A running handler, and the bodies that it has.
async fn handle(broker: &Broker, top: u32) -> (Rc<Transaction>, Vec<String>) {
    let transaction = broker.begin().expect("the broker is open");
    let rows = transaction.receive(QUEUE, top_of(top)).await.expect("the queue is on");
    (transaction, rows.iter().flat_map(|rows| rows.messages()).map(|message| show_body(&message.body)).collect())
}

/// What follows the last attempt.
enum Then {
    ErrorQueue,
    Hold,
}

async fn fail_with(transaction: &Transaction, kind: FailureKind, then: Then, report: Report) -> Recovered {
    let policy = Recoverability {
        immediate_retries: 0,
        delayed_retries: 1,
        finally: Finally::ErrorQueue,
        ..Recoverability::default()
    };
    let recovered = match then {
        Then::ErrorQueue => transaction.recover(failure(kind), policy, report, false).await,
        Then::Hold => transaction.recover(failure(kind), policy, report, true).await,
    };
    recovered.expect("it can be stored").expect("it counts")
}

/// The next message fails once, and waits 10 s.
async fn make_retrying(broker: &Broker) {
    fail_with(&handle(broker, 1).await.0, FailureKind::Ordinary, Then::Hold, Report::default()).await;
}

/// The next message fails for good.
async fn make_failed(broker: &Broker, then: Then) -> Recovered {
    fail_with(&handle(broker, 1).await.0, FailureKind::Unrecoverable, then, Report::default()).await
}

/// Under one key: a message in the error queue, a retrying one, a ready one and a delayed one.
async fn one_in_each_state(shop: &Shop, key: &str) {
    shop.enqueue_key(QUEUE, key, &format!("{key}1")).await;
    make_failed(&shop.broker, Then::ErrorQueue).await;
    shop.enqueue_key(QUEUE, key, &format!("{key}2")).await;
    make_retrying(&shop.broker).await;
    shop.enqueue_key(QUEUE, key, &format!("{key}3")).await;
    enqueue(shop, &format!("{key}4"), delayed(key, 60_000.0)).await;
}

/// Enqueues messages whose bodies get records of their own.
async fn enqueue_large(shop: &Shop, bodies: &[&str], options: EnqueueOptions) {
    let large = |body: &&str| shop.message_of("DEFAULT", Body { size: 70_000.0, ..Body::small((*body).into()) });
    enqueue_on(&shop.broker, bodies.iter().map(large).collect(), options).await.expect("it can be enqueued");
}
