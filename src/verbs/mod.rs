//! The verbs: the broker's operations. Each has a file here, unless it is just one step of `rules`, such as `Consume`.
//! A verb reads like its specification: the preconditions in order, each with its error from `errors.rs`, then the
//! effects. Its `check` validates the arguments without reading anything.
//!
//! A verb is a synchronous function over a [`Work`]. When it lacks a record or a lock it is interrupted, undone and
//! run again from its first line. So it changes stored state only through the unit of work, and ids that a transaction has
//! shown to its caller are made beforehand. A verb that scans the store starts with [`Work::after_others`], so that
//! it sees the earlier verbs of its batch. This folder must not await, and must not use `runtime` or any layer above it.

pub(crate) mod alter;
mod answer;
pub(crate) mod automatic_end;
pub(crate) mod begin_dialog;
pub(crate) mod change_delayed;
pub(crate) mod custom_store;
pub(crate) mod deliver;
pub(crate) mod drop;
pub(crate) mod end_conversation;
pub(crate) mod end_lane;
pub(crate) mod enqueue;
pub(crate) mod errors;
pub(crate) mod get_conversation_group;
pub(crate) mod group_state;
pub(crate) mod move_conversation;
pub(crate) mod pending;
pub(crate) mod poll;
mod prefetch;
pub(crate) mod receive;
pub(crate) mod receive_batch;
pub(crate) mod receive_next;
mod receive_selection;
pub(crate) mod redrive;
pub(crate) mod relay;
mod relay_failures;
pub(crate) mod retained_read;
pub(crate) mod saga;
pub(crate) mod send;
pub(crate) mod timer;
mod times;
pub(crate) mod transmit;
pub(crate) mod unrouted;
mod wait;

pub(crate) use answer::Answer;
pub(crate) use begin_dialog::{BeginDialog, Begun, ConversationInfo};
pub(crate) use change_delayed::{Cancel, Reschedule};
pub(crate) use deliver::Deliver;
pub(crate) use deliver::delivery::{DeliverContext, Delivery};
pub(crate) use end_conversation::{End, EndError, EndOptions, EndResult};
pub(crate) use enqueue::{Enqueue, EnqueueOptions};
pub(crate) use group_state::StateRead;
pub(crate) use move_conversation::{Destination, Move};
pub(crate) use poll::{Poll, Polled, Which};
pub(crate) use receive::ReceiveOptions;
pub(crate) use redrive::{FailedFilter, Redrive};
pub(crate) use retained_read::RetainedRead;
pub(crate) use send::Send;
pub(crate) use timer::{BeginTimer, TimerOptions};
pub(crate) use wait::{MaybeNothing, Wait};

use std::cell::RefCell;
use std::rc::Rc;

use uuid::Uuid;

use crate::base::{Body, EndpointId, Error, Result};
use crate::model::saga::Plan;
use crate::model::{Definitions, Dependency, Finally, Loss, MessageRef, OutcomeState, QueueOptions, ServiceChange};
use crate::rules::consume::Consume;
use crate::rules::definitions::define;
use crate::rules::dependencies::link;
use crate::rules::expiry::Expire;
use crate::rules::pauses::BeginPause;
use crate::rules::poison::{self, Attempt, Progressed};
use crate::rules::recoverability::Recover;
use crate::rules::removal::Marks;
use crate::rules::repair::{RecordAddress, repair};
use crate::rules::resume::Resume;
use crate::rules::turn::SetWaiting;
use crate::rules::verdicts::Verdicts;
use crate::rules::{change_log, finish, outcomes, replaced};
use crate::store::StoreName;
use crate::verbs::custom_store::Step;
use crate::verbs::enqueue::Enqueued;
use crate::verbs::get_conversation_group::get_conversation_group;
use crate::verbs::group_state::GroupState;
use crate::verbs::pending::ChangePending;
use crate::verbs::pending::retry_with::RetryWith;
use crate::verbs::receive::{Received, Span, check_timeout, receive};
use crate::verbs::receive_next::ReceiveNext;
use crate::verbs::relay::{Relay, Staged};
use crate::verbs::saga::{ChangeRun, RecordStep, RunAction};
use crate::work::{Interrupt, VerbResult, Work};

/// A verb with its arguments. All verbs share this one type, and so one call path, which keeps the wasm small.
#[derive(Debug)]
pub(crate) enum Verb {
    BeginDialog(Begun),
    Send(Send),
    Enqueue(Enqueue),
    Relay(Relay),
    Receive(Rc<str>, ReceiveOptions, Span),
    ReceiveNext(ReceiveNext),
    /// The next group of a queue, and how long to wait for one.
    GetConversationGroup(Rc<str>, Option<f64>),
    /// Removes the rows that a transaction received.
    Consume(Vec<Consume>, Results),
    /// `Consume` for a batch of which some messages have failed.
    Verdicts(Verdicts, Results),
    /// Stores the outcome of a message that has ended before it reached its queue.
    RecordOutcome(MessageRef, OutcomeState),
    BeginTimer(BeginTimer),
    End(End),
    Move(Move),
    GetGroupState(Rc<str>),
    SetGroupState(Rc<str>, Body),
    /// Checks that a group state that a transaction read is unchanged.
    CheckGroupState(StateRead),
    CheckRetained(RetainedRead),
    Define(Definitions),
    /// The plan is only checked.
    DefineSaga(Rc<str>, Plan),
    ChangeRun(ChangeRun),
    RecordStep(RecordStep),
    AlterQueue(Rc<str>, QueueOptions),
    AlterService(Rc<str>, ServiceChange),
    DropService(Rc<str>),
    DropQueue(Rc<str>),
    PurgeArchive(f64),
    Cancel(Cancel),
    Reschedule(Reschedule),
    Poll(Poll),
    BeginChangeLog(Rc<str>),
    ShortenWaits(crate::rules::clock_skew::Scan),
    /// A step for a custom delayed message store.
    Custom(Step),
    /// A step of transmission to remote brokers.
    Transmit(transmit::Step),
    /// Changes nothing. Says why the messages of the endpoint with this handle have no route, if they have none.
    WhyUnrouted(Rc<str>),
    /// Counts a transaction's attempt on these endpoints, for poison detection, and clears its marks on lanes.
    Attempts(Vec<EndpointId>, Marks, Attempt),
    Progressed(Progressed),
    /// Applies the retry policy after a handler has failed.
    Recover(Box<Recover>),
    /// Ends the retry delay of conversations.
    Resume(Resume),
    Pause(BeginPause),
    SetWaiting(SetWaiting),
    Redrive(Redrive),
    /// `cancel` or `retryNow`.
    Pending(ChangePending),
    /// A transaction's `cancel`, which `runtime::transaction::stages` runs.
    CancelAtCommit {
        change: ChangePending,
        /// In place of the target: a message that the transaction has enqueued, and that has no row yet.
        own: Option<Uuid>,
        /// How many messages it has reported. The commit fails if it finds fewer.
        reported: u64,
    },
    RetryWith(RetryWith),
    /// Expires the messages that a RECEIVE has met.
    Expire(Expire),
    /// Takes in an envelope from a remote broker.
    Deliver(Deliver),
    /// Quarantines or rebuilds an unreadable record.
    Repair(RecordAddress),
    /// A transaction's verbs, all or nothing, and how often the page had been suspended when its commit was requested.
    All(Vec<Rc<Verb>>, u64),
}

/// What a transaction has made of its messages, sorted by their ids.
pub(crate) type Results = Rc<RefCell<Vec<(Uuid, Body)>>>;

impl Verb {
    /// Validates the arguments, without reading anything.
    pub(crate) fn check(&self) -> Result<()> {
        match self {
            Self::Receive(_, options, _) => options.check(),
            Self::Send(send) => send.check(),
            Self::Enqueue(enqueue) => enqueue.check(),
            Self::Cancel(cancel) => cancel.check(),
            Self::Reschedule(reschedule) => reschedule.check(),
            Self::GetConversationGroup(_, timeout) => check_timeout(*timeout),
            Self::BeginTimer(timer) => timer.check(),
            Self::End(end) => end.options.check(),
            Self::Move(moved) => moved.check(),
            Self::ChangeRun(change) => change.check(),
            _ => Ok(()),
        }
    }

    pub(crate) fn run(&self, work: &mut Work<'_>) -> VerbResult<Answer> {
        match self {
            Self::All(verbs, closings) => {
                if work.context.gate.closings() != *closings {
                    // The page was suspended and released the groups, so other readers may have held them since.
                    return work.reject(Loss::Suspended.error());
                }
                let done = work.changes.progress.as_ref().map_or(0, |(done, _)| *done);
                if done == 0 {
                    if work.changes.effects > 0 && verbs.iter().any(|verb| verb.reads_lookups()) {
                        return Err(Interrupt::NeedsFlush);
                    }
                    work.check_leases()?;
                    link::read_ahead(work, &verbs.iter().flat_map(|verb| verb.after()).collect::<Vec<_>>())?;
                }
                for (index, verb) in verbs.iter().enumerate().skip(done) {
                    if index > done {
                        work.changes.progress = Some((index, work.changes.savepoint()));
                    }
                    verb.run_one(work)?;
                }
                Ok(Answer::Done)
            }
            verb => verb.run_one(work),
        }
    }

    fn run_one(&self, work: &mut Work<'_>) -> VerbResult<Answer> {
        let answer = self.answer(work)?;
        if !matches!(answer, Answer::More(_)) {
            finish::settle(work)?;
        }
        Ok(answer)
    }

    fn answer(&self, work: &mut Work<'_>) -> VerbResult<Answer> {
        match self {
            Self::BeginDialog(begun) => begun.run(work),
            Self::Send(send) => send.run(work).map(|ids| ids.map_or(Answer::Done, Answer::Delayed)),
            Self::Enqueue(enqueue) => enqueue.run(work).map(|enqueued| match enqueued {
                Enqueued::Now => Answer::Done,
                Enqueued::Later(ids) => Answer::Delayed(ids),
                Enqueued::Before(id) => Answer::Duplicate(id),
            }),
            Self::Relay(relay) => relay.run(work).map(Answer::Relayed),
            Self::Cancel(cancel) => cancel.run(work).map(Answer::Was),
            Self::Reschedule(reschedule) => reschedule.run(work).map(Answer::Was),
            Self::Receive(queue, options, span) => {
                let Received { rows, consumes } = receive(work, queue, options, span)?;
                if !work.is_dry_run() {
                    for consume in &consumes {
                        finish::received(work, consume, &[])?;
                    }
                }
                Ok(Answer::Received(rows, consumes))
            }
            Self::ReceiveNext(next) => next.run(work).map(|found| Answer::Received(found.rows, found.consumes)),
            Self::GetConversationGroup(queue, _) => get_conversation_group(work, queue).map(Answer::Group),
            Self::Consume(consumes, results) => {
                for consume in consumes {
                    finish::received(work, consume, &results.borrow())?;
                }
                Ok(Answer::Done)
            }
            Self::Verdicts(verdicts, results) => verdicts.run(work, &results.borrow()).map(|()| Answer::Done),
            Self::RecordOutcome(message, state) => outcomes::record(work, message, state).map(|()| Answer::Done),
            Self::BeginTimer(timer) => timer.run(work).map(|()| Answer::Done),
            Self::End(end) if end.options.automatic => {
                automatic_end::end(work, &end.handle).map(|()| Answer::Ended(EndResult::default()))
            }
            Self::End(end) => end.run(work).map(Answer::Ended),
            Self::Move(moved) => moved.run(work).map(Answer::Moved),
            Self::GetGroupState(group) => {
                GroupState(group).get(work).map(|(state, read)| Answer::GroupState(state, read))
            }
            Self::CheckGroupState(read) => read.check(work).map(|()| Answer::Done),
            Self::CheckRetained(read) => read.check(work).map(|()| Answer::Done),
            Self::SetGroupState(group, state) => GroupState(group).set(work, state).map(|()| Answer::Done),
            Self::Define(definitions) => define::define(work, definitions).map(|()| Answer::Done),
            Self::DefineSaga(name, _) => define::define_saga(work, name).map(|()| Answer::Done),
            Self::ChangeRun(change) => change.run(work),
            Self::RecordStep(record) => record.run(work).map(|()| Answer::Done),
            Self::AlterQueue(name, options) => alter::alter_queue(work, name, options).map(|()| Answer::Done),
            Self::AlterService(name, change) => alter::alter_service(work, name, change).map(|()| Answer::Done),
            Self::DropService(name) => drop::drop_service(work, name).map(|()| Answer::Done),
            Self::DropQueue(name) => drop::drop_queue(work, name).map(|()| Answer::Done),
            Self::PurgeArchive(before) => crate::rules::archive::purge(work, *before).map(Answer::Count),
            Self::Poll(poll) => poll.run(work).map(Answer::Polled),
            Self::ShortenWaits(scan) => poll::shorten_waits(work, scan),
            Self::Custom(step) => step.run(work).map(Answer::Custom),
            Self::Transmit(step) => step.run(work).map(Answer::Transmission),
            Self::WhyUnrouted(handle) => unrouted::explain(work, handle).map(Answer::Text),
            Self::Attempts(sides, marks, attempt) => {
                for side in sides {
                    poison::count(work, *side, *attempt)?;
                }
                marks.clear(work)?;
                replaced::end_unmarked(work, &marks.sides).map(|()| Answer::Done)
            }
            Self::Progressed(progressed) => progressed.run(work).map(Answer::Was),
            Self::Recover(recover) => recover.run(work).map(Answer::Recovered),
            Self::BeginChangeLog(queue) => change_log::begin(work, queue).map(|()| Answer::Done),
            Self::SetWaiting(waiting) => waiting.run(work).map(|()| Answer::Done),
            Self::Pause(pause) => pause.run(work).map(|()| Answer::Done),
            Self::Resume(resume) => resume.run(work).map(|()| Answer::Done),
            Self::Redrive(redrive) => redrive.run(work).map(Answer::Redriven),
            Self::Pending(change) => change.run(work),
            Self::RetryWith(retry) => retry.run(work).map(Answer::Was),
            Self::Expire(expire) => expire.run(work).map(|()| Answer::Done),
            Self::Deliver(deliver) => deliver.run(work).map(Answer::Delivered),
            Self::Repair(place) => repair(work, place).map(Answer::RepairOutcome),
            Self::CancelAtCommit { .. } => Err(Error::internal("a transaction's cancel runs in stages").into()),
            Self::All(..) => Err(Error::internal("transactions do not nest").into()),
        }
    }

    fn after(&self) -> &[Dependency] {
        if let Self::Enqueue(enqueue) = self { &enqueue.options.after } else { &[] }
    }

    /// Whether it finds messages through records that earlier verbs of the batch may have changed without a flush.
    fn reads_lookups(&self) -> bool {
        match self {
            Self::Enqueue(enqueue) => enqueue.options.replace,
            other => matches!(other, Self::Cancel(_) | Self::Reschedule(_) | Self::Custom(_)),
        }
    }

    /// Adds the rows that it consumes to `found`. Returns whether it does nothing else, except to extend a saga's run.
    pub(crate) fn consumes<'a>(&'a self, found: &mut Vec<&'a Consume>) -> bool {
        match self {
            Self::Consume(consumes, _) => {
                found.extend(consumes);
                true
            }
            Self::All(verbs, _) => verbs.iter().filter(|verb| !verb.consumes(found)).count() == 0,
            Self::RecordStep(_) => true,
            _ => false,
        }
    }

    /// Whether it adds a message to this queue, or sends one on the conversation with this handle.
    pub(crate) fn sends_to(&self, name: &Rc<str>) -> bool {
        match self {
            Self::Enqueue(enqueue) => enqueue.queue == *name,
            Self::Send(send) => send.to.contains(name),
            Self::All(verbs, _) => verbs.iter().any(|verb| verb.sends_to(name)),
            _ => false,
        }
    }

    /// Whether it is a RECEIVE from one given conversation or group.
    pub(crate) fn names_a_group(&self) -> bool {
        matches!(self, Self::Receive(_, options, _) if options.conversation.is_some() || options.group.is_some())
    }

    /// Whether it needs only the object stores of ordinary sends and receives, which allows a narrower storage transaction.
    pub(crate) fn is_plain(&self) -> bool {
        match self {
            Self::All(verbs, _) => verbs.iter().all(|verb| verb.is_plain()),
            _ if !self.timer_sides().is_empty() => false,
            Self::End(_) | Self::PurgeArchive(_) | Self::CancelAtCommit { .. } => false,
            // These use the object store `delayed`.
            Self::Poll(_) | Self::ShortenWaits(_) => false,
            Self::Custom(_) | Self::Cancel(_) | Self::Reschedule(_) | Self::Pending(_) | Self::RetryWith(_) => false,
            // Records of `members` may point to a delayed message, which the repair then looks up.
            Self::Repair((store, _)) => !matches!(store, StoreName::Delayed | StoreName::Members | StoreName::Archive),
            Self::Send(send) => send.delay.is_none(),
            Self::Enqueue(enqueue) => {
                enqueue.options.delay.is_none() && !enqueue.options.replace && enqueue.options.after.is_empty()
            }
            Self::Relay(relay) => relay.records.iter().all(Staged::is_plain),
            Self::Define(..) | Self::DefineSaga(..) | Self::AlterQueue(..) | Self::AlterService(..) => false,
            Self::DropService(_) | Self::DropQueue(_) => false,
            Self::Attempts(.., attempt) => attempt.is_harmless(),
            Self::Recover(recover) => recover.policy.finally != Finally::Rollback,
            Self::Verdicts(verdicts, _) => verdicts.failures().all(|one| one.policy.finally != Finally::Rollback),
            _ => true,
        }
    }

    /// Whether it stores a delayed message.
    pub(crate) fn stores_delayed(&self) -> bool {
        match self {
            Self::Send(send) => send.delay.is_some(),
            Self::Enqueue(enqueue) => enqueue.options.delay.is_some(),
            Self::Relay(relay) => relay.records.iter().any(|staged| staged.record.options.delay.is_some()),
            Self::All(verbs, _) => verbs.iter().any(|verb| verb.stores_delayed()),
            _ => false,
        }
    }

    /// Roughly how many bytes it stores.
    pub(crate) fn size(&self) -> f64 {
        match self {
            Self::Send(Send { messages, .. }) | Self::Enqueue(Enqueue { messages, .. }) => {
                messages.iter().map(|message| message.body.size).sum()
            }
            Self::Relay(relay) => relay.records.iter().map(|staged| staged.record.message.body.size).sum(),
            Self::BeginTimer(timer) => timer.size(),
            Self::Custom(step) => step.size(),
            Self::Transmit(step) => step.size(),
            Self::Deliver(deliver) => deliver.size(),
            Self::SetGroupState(_, body) | Self::RetryWith(RetryWith { body, .. }) => body.size,
            Self::ChangeRun(ChangeRun { action: RunAction::Start(_, input), .. }) => input.size,
            Self::RecordStep(record) => record.events.iter().map(|event| event.body.size).sum(),
            Self::All(verbs, _) => verbs.iter().map(|verb| verb.size()).sum(),
            _ => 0.0,
        }
    }
}
