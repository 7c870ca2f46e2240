//! A call or a view costs at most half as much again beside ten times the unrelated rows and waiting calls.

use std::rc::Rc;

use futures_util::future::{Either, LocalBoxFuture, join_all, select};
use pocket_broker::engine::body::Body;
use pocket_broker::engine::clock::Clock;
use pocket_broker::engine::definitions::{Definitions, QueueOptions, ServiceChange};
use pocket_broker::engine::error::Result;
use pocket_broker::engine::store::Operation;
use pocket_broker::engine::{
    BeginDialog, Broker, Delay, DelayedFilter, Dependency, Destination, EndpointFilter, EnqueueOptions, Extent,
    FailedFilter, Failure, FailureKind, Finally, OutcomeState, PendingFilter, PendingState, ReceiveOptions,
    Recoverability, RowFilter, StagedRecord, Transaction,
};

use super::super::failures::recoverability::failure;
use super::super::support::custom_store::settle;
use super::super::support::remote::{Far, deliver_one};
use super::super::support::shop::{
    Dialog, Shop, archived, begin, cleanup, dialog_of, keyed, named, to_kitchen, top_of, with_error,
};
use super::super::support::transport::Wire;
use super::super::support::{Bench, async_test};

/// More than the first read of any list takes.
const FEW: usize = 34;
/// It has unrelated ready messages. The other unrelated messages are in [`OTHER`].
const OWN: &str = "own";
const OTHER: &str = "other";
/// It has only what a row puts there.
const EMPTY: &str = "empty";
const ALL: Extent = Extent::All;

/// What a row's call is about.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Given {
    Nothing,
    /// A message of this queue, with a key of its own.
    Ready(&'static str),
    Delayed(&'static str),
    Retrying(&'static str),
    OnHold(&'static str),
    InErrorQueue(&'static str),
    /// The last of the messages without a key.
    Keyless,
    /// With an unread order and a delayed one.
    Dialog,
    Archived,
}

struct Subject<'a> {
    shop: &'a Shop,
    /// The shop's broker or, if the row is about a failed message, that of a tab which has never seen it.
    broker: &'a Broker,
    key: Rc<str>,
    id: Rc<str>,
    dialog: Dialog,
    group: Rc<str>,
}

type Call = for<'a> fn(&'a Subject<'a>) -> LocalBoxFuture<'a, ()>;
type Row = (&'static str, &'static [Given], Call);
type Cost = [usize; 2];

macro_rules! rows {
    ($s:ident; $($given:expr => $call:expr;)+) => {
        { let rows: Vec<Row> = vec![$((stringify!($call), $given, |$s| Box::pin(async move { _ = $call.await.expect("the call works") }))),+]; rows }
    };
}

const NOTHING: &[Given] = &[Given::Nothing];
const READY: &[Given] = &[Given::Ready(OWN)];
const DELAYED: &[Given] = &[Given::Delayed(OWN)];
const FAILED: &[Given] = &[Given::OnHold(OWN), Given::InErrorQueue(OWN)];
const WAITING: &[Given] = &[Given::Retrying(OWN), Given::OnHold(OWN), Given::InErrorQueue(OWN)];
const PENDING: &[Given] =
    &[Given::Ready(OWN), Given::Delayed(OWN), Given::Retrying(OWN), Given::OnHold(OWN), Given::InErrorQueue(OWN)];
const ALONE: &[Given] = &[Given::Nothing, Given::Delayed(EMPTY), Given::OnHold(EMPTY), Given::InErrorQueue(EMPTY)];
const DIALOG: &[Given] = &[Given::Dialog];

fn table() -> Vec<Row> {
    rows! { s;
        READY => s.enqueue(false, Vec::new());
        PENDING => s.enqueue(true, Vec::new());
        READY => s.enqueue(false, vec![Dependency { queue: OTHER.into(), key: "0".into() }]);
        READY => s.broker.receive(OWN, top_of(1), None);
        READY => s.handle();
        READY => s.fail(Finally::ErrorQueue, FailureKind::Unrecoverable);
        DELAYED => s.broker.cancel(&s.id);
        DELAYED => s.broker.reschedule(&s.id, 9e12);
        PENDING => s.broker.cancel_pending(OWN, &s.by_id(), None, false);
        &[Given::Keyless] => s.broker.cancel_pending(OWN, &s.by_id(), None, false);
        PENDING => s.broker.cancel_pending(OWN, &s.by_key(), None, false);
        FAILED => s.broker.cancel_pending(OWN, &PendingFilter::default(), Some(PendingState::Failed), false);
        ALONE => s.broker.cancel_pending(EMPTY, &PendingFilter::default(), None, false);
        PENDING => s.broker.retry_now(OWN, &s.by_id(), None);
        NOTHING => s.broker.retry_now(OWN, &s.by_id(), None);
        WAITING => s.broker.retry_now(OWN, &s.by_key(), None);
        WAITING => s.broker.retry_now(OWN, &PendingFilter::default(), None);
        FAILED => s.broker.retry_with(OWN, &s.id, Body::none());
        FAILED => s.broker.return_to_source(&s.failed_by_id());
        FAILED => s.broker.discard_failed(&s.failed_by_id());
        NOTHING => s.broker.discard_failed(&s.failed_by_id());
        FAILED => s.broker.return_to_source(&FailedFilter { failed_queue: Some(OWN.into()), ..FailedFilter::default() });
        PENDING => s.broker.pending(OWN, &s.by_id(), None, None, ALL);
        PENDING => s.broker.pending(OWN, &s.by_key(), None, None, ALL);
        ALONE => s.broker.pending(EMPTY, &PendingFilter::default(), None, None, ALL);
        ALONE => s.broker.pending(EMPTY, &PendingFilter::default(), None, None, Extent::Page);
        PENDING => s.broker.count_pending(OWN, &PendingFilter::default(), None);
        FAILED => s.broker.count_pending(OWN, &PendingFilter::default(), Some(PendingState::Failed));
        WAITING => s.broker.count_pending(OWN, &PendingFilter::default(), Some(PendingState::Retrying));
        DELAYED => s.broker.count_pending(OWN, &PendingFilter::default(), Some(PendingState::Delayed));
        FAILED => s.broker.outcomes(OWN, &s.by_id(), None, ALL);
        FAILED => s.broker.outcomes(OWN, &s.by_key(), None, ALL);
        READY => s.broker.select_by_key(OWN, &s.key, &RowFilter::default(), None, ALL);
        READY => s.broker.select(OWN, &RowFilter { limit: Some(1.0), ..RowFilter::default() }, None, ALL);
        READY => s.broker.count(OWN, &RowFilter::default());
        DELAYED => s.broker.delayed(&to(OWN), None, ALL);
        DIALOG => s.broker.delayed(&to(&s.dialog.initiator), None, ALL);
        NOTHING => s.broker.count_delayed();
        NOTHING => s.broker.next_delayed();
        NOTHING => s.broker.next_due();
        NOTHING => s.broker.poll();
        NOTHING => s.broker.queues();
        NOTHING => s.broker.alter_queue(EMPTY, QueueOptions::default());
        NOTHING => s.broker.define(definitions());
        NOTHING => s.broker.purge_archive(0.0);
        NOTHING => s.broker.begin_dialog(to_kitchen());
        DIALOG => s.broker.send(vec![s.dialog.target.clone()], vec![s.shop.message("Confirm", "m")], Default::default());
        DIALOG => s.broker.receive("kitchen", of(&s.dialog.target), None);
        DIALOG => s.broker.begin_conversation_timer(&s.dialog.target, Some(1e6), named("timer", None));
        DIALOG => s.move_to_another();
        DIALOG => s.broker.set_group_state(&s.group, Body::none());
        DIALOG => s.broker.get_group_state(&s.group);
        DIALOG => s.broker.end_conversation(&s.dialog.initiator, archived());
        DIALOG => s.broker.info(&s.dialog.target);
        DIALOG => s.broker.transmission_queue(None, None, ALL);
        DIALOG => s.broker.conversations(&EndpointFilter { group: Some(s.group.clone()), ..Default::default() }, None, ALL);
        DIALOG => s.broker.conversations(&EndpointFilter { conversation_id: Some(s.dialog.id.clone()), ..Default::default() }, None, ALL);
        DIALOG => s.broker.select("kitchen", &s.by_handle(), None, ALL);
        DIALOG => s.broker.select("kitchen", &s.by_group(), None, ALL);
        DIALOG => s.broker.count("kitchen", &s.by_group());
        &[Given::Archived] => s.broker.archive(&s.by_handle(), None, ALL);
        &[Given::Archived] => s.broker.archive(&s.by_group(), None, ALL);
        &[Given::Dialog, Given::Archived] => s.broker.archive(&RowFilter { conversation_id: Some(s.dialog.id.clone()), ..Default::default() }, None, ALL);
        NOTHING => s.broker.archive(&RowFilter { queue: Some(EMPTY.into()), ..Default::default() }, None, ALL);
        NOTHING => s.broker.archive(&RowFilter { reverse: true, ..first() }, None, ALL);
        NOTHING => s.enqueue_as(EnqueueOptions { delay: Some(Delay::After(1e6)), ..keyed(&s.key) });
        NOTHING => s.enqueue_as(EnqueueOptions { dedupe_id: Some(s.key.clone()), ..keyed(&s.key) });
        NOTHING => s.enqueue_as(EnqueueOptions { time_to_live: Some(1e6), ..keyed(&s.key) });
        NOTHING => s.relay();
        PENDING => s.broker.cancel_pending(OWN, &s.by_key(), None, true);
        PENDING => s.broker.pending_changes(OWN, &s.by_key(), None, &[]);
        FAILED => s.broker.pending(OWN, &PendingFilter::default(), Some(PendingState::Failed), None, ALL);
        WAITING => s.broker.pending(OWN, &PendingFilter::default(), Some(PendingState::Retrying), None, ALL);
        DELAYED => s.broker.pending(OWN, &PendingFilter::default(), Some(PendingState::Delayed), None, ALL);
        PENDING => s.broker.count_pending(OWN, &s.by_key(), None);
        FAILED => s.broker.outcome(OWN, &s.id, None);
        FAILED => s.broker.outcome_changes(OWN, Some(&s.key), &[]);
        NOTHING => s.broker.record_outcome(OWN, Some(&s.key), &s.id, OutcomeState::Cancelled { may_be_applied: false });
        NOTHING => s.broker.select(OWN, &RowFilter { reverse: true, ..first() }, None, ALL);
        NOTHING => s.broker.delayed(&DelayedFilter { limit: Some(1.0), ..Default::default() }, None, ALL);
        NOTHING => s.shop.try_another_tab();
        NOTHING => s.broker.alter_service("Back", ServiceChange { add_contracts: vec!["DEFAULT".into()], ..Default::default() });
        NOTHING => s.broker.pause_destination(EMPTY, "server", 0.0);
        NOTHING => s.broker.reset_backoffs();
        DIALOG => s.broker.resume_conversations(vec![s.dialog.target.clone()]);
        NOTHING => s.broker.is_transmittable();
        NOTHING => s.transmit();
        NOTHING => s.deliver();
        NOTHING => s.broker.begin_dialog(BeginDialog { reuse: Some(s.key.to_string()), lifetime: Some(1e6), ..to_kitchen() });
        DIALOG => s.broker.begin_dialog(BeginDialog { related_group: Some(s.group.to_string()), ..dialog_of("Kitchen", "Counter") });
        DIALOG => s.broker.send(vec![s.dialog.target.clone()], vec![s.shop.message("Confirm", "m")], Delay::After(1e6).into());
        DIALOG => s.broker.receive("kitchen", ReceiveOptions { group: Some(s.group.clone()), ..top_of(1) }, None);
        DIALOG => s.broker.begin_conversation_timer(&s.dialog.target, None, named("timer", None));
        DIALOG => s.broker.end_conversation(&s.dialog.target, Default::default());
        DIALOG => s.broker.end_conversation(&s.dialog.target, with_error(1.0, "no"));
        DIALOG => s.broker.end_conversation(&s.dialog.target, cleanup());
        DIALOG => s.broker.transmission_queue(Some(&s.dialog.initiator), None, ALL);
        PENDING => s.transact(async |tx| tx.cancel_pending(OWN, &s.by_key(), None).await);
        PENDING => s.transact(async |tx| tx.cancel_pending(OWN, &s.by_id(), None).await);
        DELAYED => s.transact(async |tx| tx.cancel(&s.id).await);
        DELAYED => s.transact(async |tx| tx.reschedule(&s.id, 9e12).await);
        READY => s.transact(async |tx| tx.get_conversation_group(OWN, None).await);
        READY => s.transact(async |tx| tx.receive_batch(OWN, 1.0, None, None).await);
        READY => s.transact(async |tx| tx.receive(OWN, top_of(1)).await.and(tx.set_result(&s.id, Body::none())));
        READY => s.transact(async |tx| tx.receive(OWN, top_of(1)).await.and(s.fail_message(tx)));
        READY => s.transact(async |tx| tx.select_by_key(OWN, &s.key, &RowFilter::default(), None, ALL).await);
        READY => s.transact(async |tx| tx.count(OWN, &RowFilter::default()).await);
        READY => s.transact(async |tx| tx.count_pending(OWN, &PendingFilter::default(), None).await);
        ALONE => s.transact(async |tx| tx.pending(EMPTY, None, ALL).await);
        FAILED => s.transact(async |tx| tx.outcomes(OWN, &s.by_key(), None, ALL).await);
        DIALOG => s.transact(async |tx| tx.info(&s.dialog.target).await);
        DIALOG => s.transact(async |tx| tx.retained(&RowFilter { conversation: Some(s.dialog.initiator.clone()), ..Default::default() }).await);
    }
}

fn first() -> RowFilter {
    RowFilter { limit: Some(1.0), ..RowFilter::default() }
}

fn to(destination: &str) -> DelayedFilter {
    DelayedFilter { destination: Some(destination.into()), ..DelayedFilter::default() }
}

fn of(handle: &Rc<str>) -> ReceiveOptions {
    ReceiveOptions { conversation: Some(handle.clone()), ..ReceiveOptions::default() }
}

fn definitions() -> Definitions {
    Definitions {
        queues: [OWN, OTHER, EMPTY].map(|name| (name.into(), Default::default())).into(),
        ..Default::default()
    }
}

/// Makes the queue's next message fail once.
async fn fail(shop: &Shop, queue: &str, finally: Finally, kind: FailureKind) -> Result<()> {
    let transaction = begin(shop);
    transaction.receive(queue, top_of(1)).await?;
    let policy = Recoverability { immediate_retries: 0, finally, ..Recoverability::default() };
    transaction
        .recover(Failure { queue: queue.into(), ..failure(kind) }, policy, Default::default(), false)
        .await
        .map(drop)
}

/// Gives a key a message in this state, and returns its id. Its priority puts it before the unrelated ones.
async fn put(shop: &Shop, given: Given, key: &str) -> (&'static str, Rc<str>) {
    let (queue, failure) = match given {
        Given::Retrying(queue) => (queue, Some((Finally::KeepOrder, FailureKind::Ordinary))),
        Given::OnHold(queue) => (queue, Some((Finally::KeepOrder, FailureKind::Unrecoverable))),
        Given::InErrorQueue(queue) => (queue, Some((Finally::ErrorQueue, FailureKind::Unrecoverable))),
        Given::Ready(queue) | Given::Delayed(queue) => (queue, None),
        Given::Keyless => (OWN, None),
        _ => return (OWN, uuid::Uuid::nil().to_string().into()),
    };
    let delay = matches!(given, Given::Delayed(_)).then_some(Delay::After(1e6));
    let options = EnqueueOptions { priority: 10.0, delay, ..keyed(key) };
    let options = if given == Given::Keyless { EnqueueOptions::default() } else { options };
    let ids = shop.broker.enqueue(queue, vec![shop.message("DEFAULT", "m")], options).await;
    if let Some((finally, kind)) = failure {
        fail(shop, queue, finally, kind).await.expect("it can fail");
    }
    (queue, ids.expect("it can be enqueued")[0].to_string().into())
}

async fn dialog(shop: &Shop, given: Given) -> Dialog {
    let dialog = shop.order("m").await;
    if given == Given::Archived {
        shop.broker.end_conversation(&dialog.target, archived()).await.expect("it ends");
    } else {
        let (to, later) = (vec![dialog.initiator.clone()], vec![shop.message("Order", "later")]);
        shop.broker.send(to, later, Delay::After(1e6).into()).await.expect("it can be sent");
    }
    dialog
}

impl Subject<'_> {
    fn by_id(&self) -> PendingFilter {
        PendingFilter { message_id: Some(self.id.clone()), key: None }
    }

    fn by_key(&self) -> PendingFilter {
        PendingFilter { message_id: None, key: Some(self.key.clone()) }
    }

    fn failed_by_id(&self) -> FailedFilter {
        FailedFilter { message_id: Some(self.id.clone()), ..FailedFilter::default() }
    }

    fn by_handle(&self) -> RowFilter {
        RowFilter { conversation: Some(self.dialog.target.clone()), ..RowFilter::default() }
    }

    fn by_group(&self) -> RowFilter {
        RowFilter { group: Some(self.group.clone()), ..RowFilter::default() }
    }

    async fn enqueue(&self, replace: bool, after: Vec<Dependency>) -> Result<Vec<uuid::Uuid>> {
        self.enqueue_as(EnqueueOptions { replace, after, ..keyed(&self.key) }).await
    }

    async fn enqueue_as(&self, options: EnqueueOptions) -> Result<Vec<uuid::Uuid>> {
        self.broker.enqueue(OWN, vec![self.shop.message("DEFAULT", "m")], options).await
    }

    async fn relay(&self) -> Result<()> {
        let (message, options) = (self.shop.message("DEFAULT", "m"), keyed(&self.key));
        let staged_at = self.shop.clock().now();
        let record = StagedRecord { key: 1.0, staged_at, queue: OWN.into(), message, options, problem: None };
        self.broker.relay(&self.key, 0, vec![record]).await.map(drop)
    }

    async fn transmit(&self) -> Result<()> {
        let route = self.broker.route("Elsewhere", Rc::new(Wire::default()), 1)?;
        let far = self.broker.begin_dialog(dialog_of("Counter", "Elsewhere")).await?;
        self.shop.send(&far.handle, "Order", "m").await;
        self.broker.transmit().await?;
        self.broker.remove_route(route);
        Ok(())
    }

    async fn deliver(&self) -> Result<String> {
        let far = Far::begins(self.shop, self.key.bytes().map(u32::from).sum());
        Ok(deliver_one(self.shop, far.message(0, "Order", "m")).await)
    }

    /// Makes the call in a transaction that has changes of its own.
    async fn transact<T>(&self, call: impl AsyncFnOnce(&Transaction) -> Result<T>) -> Result<()> {
        let transaction = self.broker.begin()?;
        for _ in 0..5 {
            transaction.enqueue(OWN, vec![self.shop.message("DEFAULT", "m")], keyed(&self.key)).await?;
        }
        call(&transaction).await?;
        transaction.commit().await
    }

    fn fail_message(&self, transaction: &Transaction) -> Result<()> {
        let failure = Failure { queue: OWN.into(), message_id: self.id.clone(), ..failure(FailureKind::Ordinary) };
        transaction.fail_message(failure, Recoverability::default(), Default::default(), false)
    }

    async fn move_to_another(&self) -> Result<()> {
        let other = self.broker.begin_dialog(to_kitchen()).await?;
        self.broker.move_conversation(&self.dialog.initiator, Destination::Named(other.handle)).await
    }

    async fn handle(&self) -> Result<()> {
        let transaction = self.broker.begin()?;
        transaction.receive(OWN, top_of(1)).await?;
        transaction.commit().await
    }

    async fn fail(&self, finally: Finally, kind: FailureKind) -> Result<()> {
        fail(self.shop, OWN, finally, kind).await
    }
}

/// Stores `count` unrelated things of each kind. Returns the dialogs that nobody answers.
async fn fill(shop: &Shop, count: usize) -> Vec<Dialog> {
    shop.broker.define(definitions()).await.expect("the queues can be defined");
    shop.broker
        .alter_queue(OWN, QueueOptions { keep_outcomes: Some(1e9), ..Default::default() })
        .await
        .expect("the queue is there");
    shop.retain("counter", true).await;
    let mut dialogs = Vec::new();
    for number in 0..count {
        let kinds = [Given::Retrying, Given::OnHold, Given::InErrorQueue, Given::Delayed];
        put(shop, kinds[number % 4](OTHER), &number.to_string()).await;
        shop.enqueue(OWN, "m").await;
        shop.enqueue_key(OWN, &number.to_string(), "m").await;
        if number % 2 == 0 {
            dialog(shop, Given::Archived).await;
        } else {
            dialogs.push(dialog(shop, Given::Dialog).await);
            shop.timer_of(&dialogs[number / 2].target, 1e6, "timer").await;
        }
    }
    dialogs
}

/// The storage transactions and the records read of one call.
async fn measure(shop: &Shop, call: Call, given: Given, key: Rc<str>) -> Cost {
    let (queue, id) = put(shop, given, &key).await;
    let dialog = dialog(shop, given).await;
    let group = own_group(shop, &dialog).await;
    let tab = shop.another_tab().await;
    let broker = if WAITING.contains(&given) { &tab } else { &shop.broker };
    let subject = Subject { shop, broker, key, id, dialog, group };
    settle().await;
    shop.faults.reset_counts();
    let records = shop.records_read(async { (call(&subject).await, settle().await) }).await;
    let cost = [shop.faults.calls(Operation::Begin) as usize, records];
    tab.close().await;
    let filter = if given == Given::Keyless { subject.by_id() } else { subject.by_key() };
    shop.broker.cancel_pending(queue, &filter, None, false).await.expect("it can be cancelled");
    for handle in [&subject.dialog.initiator, &subject.dialog.target] {
        drop(shop.broker.end_conversation(handle, cleanup()).await);
    }
    cost
}

fn grows(few: Cost, many: Cost) -> bool {
    few.into_iter().zip(many).any(|(few, many)| many * 2 > few * 3)
}

/// Each row's name and cost. A cost beyond that in `before` is measured again, because every 64th deletion starts a sweep.
async fn measure_all(shop: &Shop, before: &[(String, Cost)]) -> Vec<(String, Cost)> {
    let mut costs = Vec::new();
    for (name, all_given, call) in table() {
        for given in all_given {
            let mut cost = measure(shop, call, *given, format!("first {}", costs.len()).into()).await;
            if before.get(costs.len()).is_some_and(|(_, few)| grows(*few, cost)) {
                cost = measure(shop, call, *given, format!("second {}", costs.len()).into()).await;
            }
            costs.push((format!("{name} with {given:?}"), cost));
        }
    }
    costs
}

async fn own_group(shop: &Shop, dialog: &Dialog) -> Rc<str> {
    let archive = RowFilter { conversation: Some(dialog.target.clone()), ..RowFilter::default() };
    match shop.info(&dialog.target).await {
        Some(endpoint) => endpoint.conversation_group_id,
        None => {
            let rows = shop.broker.archive(&archive, None, ALL).await.expect("it can be read").rows;
            rows[0].messages()[0].conversation_group_id.clone()
        }
    }
}

/// [`measure_all`] beside `count` unrelated things, while calls wait for a reply, for an outcome, and on an idle queue.
async fn costs_beside(count: usize, before: &[(String, Cost)]) -> Vec<(String, Cost)> {
    let shop = &Shop::open(Bench::memory()).await;
    let forever = Some(f64::INFINITY);
    let dialogs = fill(shop, count).await;
    let waiters = dialogs.iter().enumerate().map(async |(number, dialog)| match number % 3 {
        0 => drop(begin(shop).receive("counter", ReceiveOptions { timeout: forever, ..of(&dialog.initiator) }).await),
        1 => drop(begin(shop).receive("house", ReceiveOptions { timeout: forever, ..Default::default() }).await),
        _ => drop(shop.broker.outcome(OWN, &dialog.id, None).await),
    });
    match select(Box::pin(measure_all(shop, before)), join_all(waiters)).await {
        Either::Left((costs, _)) => costs,
        Either::Right(_) => panic!("the calls must keep waiting"),
    }
}

async_test! {
    async fn no_call_pays_for_unrelated_rows_or_waiting_calls() {
        let few = costs_beside(FEW, &[]).await;
        let many = costs_beside(10 * FEW, &few).await;
        let broken = few.iter().zip(&many).filter(|((_, few), (_, many))| grows(*few, *many));
        let broken: Vec<_> = broken.map(|((name, few), (_, many))| format!("{name}: {few:?}, then {many:?}")).collect();
        assert!(broken.is_empty(), "transactions and records read:\n{}", broken.join("\n"));
    }
}
