//! Makes the calls on a real broker.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use pocket_broker::engine::body::Body;
use pocket_broker::engine::clock::Clock;
use pocket_broker::engine::definitions::{QueueOptions, Status};
use pocket_broker::engine::error::{ErrorCode, Result};
use pocket_broker::engine::{
    Broker, Delay, Dependency, EndOptions, EnqueueOptions, Extent, FailedFilter, Failure, FailureKind, OutgoingMessage,
    PendingFilter, ReceiveOptions, Recoverability, Relayed, Report, RowFilter, Rows, StagedRecord, Thrown, Transaction,
};
use uuid::Uuid;

use super::calls::{Answer, Call, Enqueue, FOR_EVER, Filter, Id, Lane, QUEUES, Seconds, Verdict};
use super::model::REFUSED;
use super::run::handled;
use crate::conformance::support::live::LiveLists;
use crate::sabotage::{Sabotage, Saboteur};
use crate::time::{START, Wall};

/// Longer than the calls of any run take.
pub(super) const DAY: Seconds = 86_400;

pub(super) fn ms(time: Seconds) -> f64 {
    if time == FOR_EVER { f64::INFINITY } else { f64::from(time) * 1_000.0 }
}

/// The broker may give a delayed message another id, which has the same end.
pub(super) fn number_of(id: &str) -> Id {
    Uuid::try_parse(id).expect("it is a message id").as_u128() as Id
}

/// Every fifth body is large enough for a record of its own.
fn body(id: Id) -> Body {
    Body { size: if id.is_multiple_of(5) { 100_000.0 } else { 8.0 }, ..Body::small(f64::from(id).into()) }
}

fn text(key: char) -> Rc<str> {
    key.to_string().into()
}

fn refusal() -> Thrown {
    Thrown { name: REFUSED.into(), message: REFUSED.into(), code: None }
}

fn received(rows: &[Rows]) -> Answer {
    Answer::Ids(rows.iter().flat_map(Rows::messages).map(|message| number_of(&message.message_id)).collect())
}

/// What the tabs of a run share.
pub(super) struct Client {
    pub(super) clock: Rc<Wall>,
    pub(super) saboteur: Option<Saboteur>,
    /// The ids that `pending` has shown.
    pub(super) ids: RefCell<BTreeMap<Id, Rc<str>>>,
    pub(super) lists: LiveLists,
}

/// Who makes a call.
#[derive(Clone)]
pub(super) struct Caller {
    pub(super) broker: Rc<Broker>,
    pub(super) transaction: Option<Rc<Transaction>>,
    /// The transaction whose commit the receive shares.
    pub(super) previous: Option<Rc<Transaction>>,
}

/// Calls a method that a broker and a transaction both have.
macro_rules! either {
    ($caller:ident.$method:ident $arguments:tt) => {
        match &$caller.transaction {
            Some(transaction) => transaction.$method $arguments.await?,
            None => $caller.broker.$method $arguments.await?,
        }
    };
}

impl Client {
    /// An error that the model does not know is a refusal, which no order explains.
    pub(super) async fn call(&self, caller: &Caller, call: &Call) -> Answer {
        let calls = if let Call::Commit(calls) = call { &calls[..] } else { std::slice::from_ref(call) };
        let may_lose_race =
            |call: &Call| matches!(call, Call::End { .. } | Call::CancelDelayed(_) | Call::Reschedule(..));
        self.attempt(caller, call).await.unwrap_or_else(|error| match error.code() {
            ErrorCode::StorageLost => Answer::Unknown,
            ErrorCode::StorageUnavailable | ErrorCode::QuotaExceeded => Answer::Failed,
            ErrorCode::GroupLocked | ErrorCode::ConversationNotFound | ErrorCode::Conflict
                if calls.iter().any(may_lose_race) =>
            {
                Answer::Failed
            }
            ErrorCode::TransactionClosed if caller.previous.is_some() => Answer::Failed,
            code => Answer::Refused(code),
        })
    }

    async fn attempt(&self, caller: &Caller, call: &Call) -> Result<Answer> {
        let broker = &caller.broker;
        let transaction = || caller.transaction.as_ref().expect("the call has a transaction");
        let count = |count: u64| Ok(Answer::Count(count as usize));
        match call {
            Call::Enqueue(call) => {
                let StagedRecord { queue, options, .. } = self.record(call);
                let messages = call.ids.iter().map(|id| self.message(*id)).collect();
                let ids = either!(caller.enqueue(&queue, messages, options));
                return Ok(Answer::Ids(ids.iter().map(|id| id.as_u128() as Id).collect()));
            }
            Call::Relay(calls) => {
                let (source, records) = (calls[0].ids[0].to_string(), calls.iter().map(|call| self.record(call)));
                let (Relayed::Committed(checkpoint) | Relayed::Stale(checkpoint)) =
                    broker.relay(&source, 0, records.collect()).await?;
                return Ok(Answer::Ids(checkpoint.receipts.iter().map(|receipt| receipt.key as Id).collect()));
            }
            Call::Cancel(it) => {
                return count(broker.cancel_pending(QUEUES[it.queue], &self.filter(it), it.state, false).await?);
            }
            Call::CancelRunning(it) if self.breaks(Sabotage::SpareRunning) => {
                return count(broker.cancel_pending(QUEUES[it.queue], &self.filter(it), it.state, false).await?);
            }
            Call::CancelRunning(it) => {
                return count(broker.cancel_pending(QUEUES[it.queue], &self.filter(it), it.state, true).await?);
            }
            Call::RetryNow(it) => {
                return count(broker.retry_now(QUEUES[it.queue], &self.filter(it), it.state).await?);
            }
            Call::Redrive(filter) => return count(broker.return_to_source(&self.failed(filter)).await?),
            Call::Discard(filter) => return count(broker.discard_failed(&self.failed(filter)).await?),
            Call::CancelDelayed(id) => return count(either!(caller.cancel(&self.id(*id))).into()),
            Call::Reschedule(id, due) => {
                return count(either!(caller.reschedule(&self.id(*id), START + ms(*due))).into());
            }
            Call::End { lane, cleanup } => {
                let Some(handle) = handle(broker, *lane).await? else { return Ok(Answer::Failed) };
                either!(caller.end_conversation(&handle, EndOptions { cleanup: *cleanup, ..EndOptions::default() }));
            }
            Call::Switch { queue, is_on } => {
                let status = Some(if *is_on { Status::On } else { Status::Off });
                broker.alter_queue(QUEUES[*queue], QueueOptions { status, ..QueueOptions::default() }).await?;
            }
            Call::KeepOutcomes(queue, time) => {
                let time = match *time {
                    1.. if self.breaks(Sabotage::ShortMemory) => 1,
                    1.. if self.breaks(Sabotage::LongMemory) => FOR_EVER,
                    time => time,
                };
                broker
                    .alter_queue(QUEUES[*queue], QueueOptions { keep_outcomes: Some(ms(time)), ..Default::default() })
                    .await?;
            }
            Call::Poll => _ = broker.poll().await?,
            Call::Receive { is_batch: true, queue, top } => {
                return Ok(received(&transaction().receive_batch(QUEUES[*queue], *top as f64, None, None).await?));
            }
            Call::Receive { queue, top, .. } => {
                let (queue, top) = (QUEUES[*queue], Some(*top as f64));
                let options = ReceiveOptions { top, ..ReceiveOptions::default() };
                return Ok(received(&match (&caller.transaction, &caller.previous) {
                    _ if self.breaks(Sabotage::NoReceive) => Vec::new(),
                    (Some(transaction), Some(previous)) => transaction.receive_after(previous, queue, top).await?,
                    (Some(transaction), None) => transaction.receive(queue, options).await?,
                    (None, _) => broker.receive(queue, options, None).await?,
                }));
            }
            Call::ReceiveFailed => {
                return Ok(received(&broker.receive("error", ReceiveOptions::default(), None).await?));
            }
            Call::Check(_) if self.breaks(Sabotage::FalseAlarm) => {
                transaction().rollback();
                return Ok(Answer::Refused(ErrorCode::TransactionClosed));
            }
            Call::Check(_) if self.breaks(Sabotage::NoAlarm) => {}
            Call::Check(_) => check_received(transaction()).await?,
            Call::Commit(calls) => {
                for id in handled(calls).iter().filter(|_| !self.breaks(Sabotage::NoResult)) {
                    transaction().set_result(&self.id(*id), body(*id))?;
                }
                calls.iter().try_for_each(|call| self.judge(transaction(), call))?;
                // A commit that refuses its verdicts leaves the transaction open.
                match transaction().commit().await.inspect_err(|_| transaction().rollback()) {
                    Err(_) if transaction().is_lost() && self.breaks(Sabotage::NoRefusal) => {}
                    outcome => outcome?,
                }
            }
            Call::Fail { queue, ids, verdict, .. } => self.fail(transaction(), *queue, ids[0], *verdict).await?,
            Call::Handled(_) | Call::Judged { .. } | Call::Abandon(_) => panic!("only the model knows {call:?}"),
        }
        Ok(Answer::Done)
    }

    fn terms(&self, queue: usize, id: Id, verdict: Verdict) -> (Failure, Recoverability) {
        let kind = match verdict {
            Verdict::RetryAtOnce => FailureKind::Ordinary,
            Verdict::RetryIn(time) => FailureKind::Later(Some(ms(time))),
            Verdict::Hold | Verdict::ErrorQueue => FailureKind::Unrecoverable,
        };
        let (message_id, queue) = (self.id(id), QUEUES[queue].into());
        let failure = Failure { kind, error: refusal(), message_id, queue, stack: "".into(), endpoint: "".into() };
        (
            failure,
            Recoverability {
                immediate_retries: 1_000,
                finally: pocket_broker::engine::Finally::ErrorQueue,
                ..Recoverability::default()
            },
        )
    }

    fn judge(&self, transaction: &Transaction, call: &Call) -> Result<()> {
        let Call::Judged { queue, items } = call else { return Ok(()) };
        items.iter().filter_map(|(id, verdict)| Some((*id, (*verdict)?))).try_for_each(|(id, verdict)| {
            let (failure, policy) = self.terms(*queue, id, verdict);
            transaction.fail_message(failure, policy, Report::default(), verdict == Verdict::Hold)
        })
    }

    async fn fail(&self, transaction: &Transaction, queue: usize, id: Id, verdict: Verdict) -> Result<()> {
        let (failure, policy) = self.terms(queue, id, verdict);
        match verdict {
            Verdict::Hold => transaction.recover(failure, policy, Report::default(), true).await.map(drop),
            _ => transaction.recover(failure, policy, Default::default(), false).await.map(drop),
        }
    }

    fn breaks(&self, sabotage: Sabotage) -> bool {
        self.saboteur.as_ref().is_some_and(|saboteur| saboteur.strikes(sabotage))
    }

    fn id(&self, id: Id) -> Rc<str> {
        self.ids.borrow().get(&id).cloned().unwrap_or_else(|| pocket_broker::engine::ids::text(self.message(id).id))
    }

    /// The ids do not sort as the numbers do.
    fn message(&self, id: Id) -> OutgoingMessage {
        let uuid = Uuid::from_u64_pair(u64::from(id).reverse_bits() | 0x4000, 1 << 63 | u64::from(id));
        OutgoingMessage { message_type: "DEFAULT".into(), id: uuid, headers: None, body: body(id) }
    }

    fn filter(&self, filter: &Filter) -> PendingFilter {
        PendingFilter { key: filter.key.map(text), message_id: filter.id.map(|id| self.id(id)) }
    }

    fn failed(&self, filter: &Filter) -> FailedFilter {
        let (message_id, failed_queue) = (self.filter(filter).message_id, Some(QUEUES[filter.queue].into()));
        FailedFilter { message_id, failed_queue, ..FailedFilter::default() }
    }

    fn record(&self, call: &Enqueue) -> StagedRecord {
        let now = self.clock.now();
        let after =
            call.after.iter().filter(|_| !self.breaks(Sabotage::NoAfter) && !self.breaks(Sabotage::HiddenNoAfter));
        StagedRecord {
            key: call.ids[0].into(),
            staged_at: now,
            queue: QUEUES[call.lane.queue].into(),
            message: self.message(call.ids[0]),
            options: EnqueueOptions {
                repeat: None,
                key: call.lane.key.map(text),
                ordered: call.lane.is_ordered,
                priority: call.lane.priority.into(),
                dedupe_id: call.dedupe.map(|id| id.to_string().into()),
                dedupe_window: Some(ms(DAY)),
                delay: call.delay.map(|delay| Delay::After(ms(delay))),
                replace: call.replace && !self.breaks(Sabotage::NoReplace),
                time_to_live: call.time_to_live.map(ms),
                after: after.map(|(queue, key)| Dependency { queue: QUEUES[*queue].into(), key: text(*key) }).collect(),
            },
            problem: call.is_invalid.then(refusal),
        }
    }
}

/// The answer, the transaction's state and `on_lost` must say the same.
async fn check_received(transaction: &Transaction) -> Result<()> {
    let was_told = Rc::new(Cell::new(false));
    let told = Rc::clone(&was_told);
    transaction.on_lost(move |_| told.set(true));
    let outcome = transaction.check_received().await;
    let is_refused = outcome.as_ref().is_err_and(|error| error.code() == ErrorCode::TransactionClosed);
    assert_eq!([was_told.get(), transaction.is_lost(), !transaction.is_open()], [is_refused; 3], "{outcome:?}");
    outcome
}

/// The handle of a key's lane, if it has a row.
async fn handle(broker: &Broker, lane: Lane) -> Result<Option<Rc<str>>> {
    let page = broker.select(QUEUES[lane.queue], &RowFilter::default(), None, Extent::All).await?;
    let mut rows = page.rows.iter().flat_map(Rows::messages);
    let row = rows.find(|row| row.key == lane.key.map(text) && row.priority == u32::from(lane.priority));
    Ok(row.map(|row| row.conversation_handle))
}
