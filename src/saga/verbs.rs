//! The changes of a saga's run. None waits for a reader: a cancel goes behind the event that the reader has, and an
//! abandon makes its commit fail.

use std::rc::Rc;

use super::rule::Rest;
use super::run::cancel_subject;
use super::{history, releases, signal};
use crate::base::{Body, EndpointId, Error, ErrorCode, Instant, Result};
use crate::context::Context;
use crate::model::lane::{ROLE, TURNED_RUNS};
use crate::model::{Conversation, FIRST_QUEUE, Lane, QueueOptions};
use crate::rules::definitions::define::Defining;
use crate::rules::{lane, resume};
use crate::saga::{Event, EventKind, Plan, RunHistory};
use crate::store::StoreName;
use crate::verbs::enqueue::check_key;
use crate::work::{Needs, Purpose, ReadSet, ReserveShare, Stores, Then, Verb, VerbResult, Work};

/// What the application does to a run.
#[derive(Debug)]
pub(crate) enum RunAction {
    /// With its input.
    Start(Body),
    /// With the step and its value.
    Signal(Rc<str>, Body),
    Cancel,
    Retry,
    Abandon,
}

pub(crate) enum RunChange {
    /// Whether it has changed anything.
    Made(bool),
    /// A start has found a run with its id and this input, for the caller to compare.
    Exists(Body),
}

pub(crate) struct ChangeRun {
    pub(crate) saga: Rc<str>,
    pub(crate) id: Rc<str>,
    pub(crate) action: RunAction,
    /// The caller's release. For a start, it has the deadline too.
    pub(crate) plan: Plan,
}

impl Verb for ChangeRun {
    type Output = RunChange;

    fn check(&self, now: Instant) -> Result<()> {
        if self.id.is_empty() {
            return Err(Error::invalid_argument("id", "is empty"));
        }
        check_key("id", &self.id)?;
        if let RunAction::Start(_) = &self.action { self.plan.check(now) } else { Ok(()) }
    }

    fn needs(&self) -> Needs {
        let (bytes, reserve) = match &self.action {
            RunAction::Start(body) | RunAction::Signal(_, body) => (body.size, ReserveShare::Nothing),
            _ => (0.0, ReserveShare::Whole),
        };
        Needs { stores: Stores::Plain, bytes, reserve }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<RunChange> {
        let name = Lane::of_run(history::service_of(work, &self.saga)?, &self.id);
        let found = lane::find(&name, work)?;
        if let RunAction::Start(input) = &self.action {
            return match found {
                Some(lane) => self.refuse_start(work, &lane),
                None => self.start(work, &name, input),
            };
        }
        // The history is read from the store. The changes of other runs need no flush, so many calls share their reads.
        if found.as_ref().is_some_and(|lane| work.changes.unchanged(lane.number).is_none()) {
            work.after_others()?;
        }
        let has_changed = match (&self.action, found) {
            (RunAction::Signal(step, value), lane) => signal::store(work, self, lane, step, value),
            (RunAction::Cancel, Some(lane)) if lane.closes.is_none() => cancel(work, lane, self),
            (RunAction::Abandon, Some(lane)) if lane.closes.is_none() => abandon(work, lane, &self.plan),
            (RunAction::Retry, Some(lane)) => retry(work, lane),
            _ => Ok(false),
        };
        has_changed.map(RunChange::Made)
    }

    fn prefetch(&self, context: &Context, reads: &mut ReadSet) {
        let catalog = context.catalog();
        let (Ok(queue), Ok(service)) = (catalog.queue(&self.saga), catalog.service(&self.saga)) else { return };
        reads.want_queue(queue.number);
        let name = Lane::of_run(service.number, &self.id);
        let Some(conversation) = context.lanes.get(&name) else { return reads.want(StoreName::Members, name.name()) };
        reads.want_conversation(conversation);
        reads.want_range(StoreName::Messages, history::events(EndpointId { conversation, role: ROLE }), None);
    }

    fn then(change: &RunChange) -> Then {
        Then::keep_if(matches!(change, RunChange::Made(true)))
    }
}

impl ChangeRun {
    /// In a dry run: names a change of this run, which the transaction's later calls must see. Of two transactions with
    /// the same name, the second waits for the first. Returns the body that an earlier call has given under it.
    pub(super) fn claim(&self, work: &mut Work<'_>, step: &str, body: &Body) -> VerbResult<Option<Body>> {
        let earlier = self.claimed(work, step);
        if earlier.is_none() {
            let claim = self.claim_name(step);
            // An error may show the lock's name.
            work.lock(&claim.replace('\n', "/").into())?;
            work.changes.started.push((claim, body.clone()));
        }
        Ok(earlier)
    }

    /// `step` is empty for the start.
    pub(super) fn claimed(&self, work: &Work<'_>, step: &str) -> Option<Body> {
        let claim = self.claim_name(step);
        work.changes.started.iter().find(|(other, _)| *other == claim).map(|(_, body)| body.clone())
    }

    fn claim_name(&self, step: &str) -> Rc<str> {
        format!("run:{}\n{step}\n{}", self.saga, self.id).into()
    }

    fn start(&self, work: &mut Work<'_>, name: &Lane, input: &Body) -> VerbResult<RunChange> {
        if work.is_dry_run() {
            return Ok(self.claim(work, "", input)?.map_or(RunChange::Made(true), RunChange::Exists));
        }
        let lane = lane::open(name, work, &self.saga)?;
        let number = lane.number;
        let started = Event { body: input.clone(), ..Event::new(EventKind::Started, None, None) };
        let mut run = RunHistory { plan: self.plan.clone(), events: vec![started] };
        let rest = run.advance(&self.plan, work.now);
        history::append(work, lane, &run.events, Some(&self.plan))?;
        history::settle(work, number, None, &rest).map(|()| RunChange::Made(true))
    }

    fn refuse_start(&self, work: &mut Work<'_>, lane: &Conversation) -> VerbResult<RunChange> {
        // A transaction has been told that the id is free, and its other changes may rest on that.
        if matches!(work.purpose, Purpose::CommitOf(_)) {
            let text = format!("The run \"{}\" was started elsewhere meanwhile. Run the transaction again.", self.id);
            return work.reject(Error::new(ErrorCode::Conflict, text));
        }
        work.after_others()?;
        let start = history::read(work, lane)?.and_then(|run| run.history.events.into_iter().next());
        Ok(start.map_or(RunChange::Made(false), |start| RunChange::Exists(start.body)))
    }
}

fn cancel(work: &mut Work<'_>, lane: Box<Conversation>, call: &ChangeRun) -> VerbResult<bool> {
    let Some(run) = history::outline(work, &lane)? else { return Ok(false) };
    if run.is_damaged || !run.history.can_turn() || run.history.added_pivot(&call.plan).is_some() {
        return Ok(false);
    }
    end_backoff(work, &lane)?;
    let number = lane.number;
    let lane = work.require_conversation(number)?;
    work.changes.notification.subjects.add(&cancel_subject(&call.id));
    let cancelled = Event::new(EventKind::Cancelled, None, Some("The run was cancelled."));
    history::append(work, lane, &[cancelled], None)?;
    if let Some(step) = run.history.waiting_for() {
        history::settle(work, number, Some(step), &Rest::Ready)?;
    }
    Ok(true)
}

fn abandon(work: &mut Work<'_>, lane: Box<Conversation>, release: &Plan) -> VerbResult<bool> {
    let run = history::outline(work, &lane)?;
    let mut rest = Rest::Closed { keep: run.as_ref().and_then(|run| run.history.plan.keep) };
    if let Some(run) = run.as_ref().filter(|run| !run.is_damaged) {
        // Only `onEnd` is left of a run that has its end. That is given up only if it fails.
        if run.history.end().is_some() && (run.failure.is_none() || run.state().has_ended()) {
            return Ok(false);
        }
        if run.history.end().is_none() && (run.history.plan.has_on_end || release.has_on_end) {
            rest = Rest::Ready;
        }
    }
    let number = lane.number;
    let text = match run.as_ref().and_then(|run| run.last_error()) {
        Some(error) => format!("The run was abandoned. Its last error: {error}"),
        None => "The run was abandoned.".into(),
    };
    let abandoned = Event::new(EventKind::Abandoned, run.as_ref().and_then(|run| run.step()), Some(&text));
    lane::announce_result(work, &lane)?;
    history::append(work, lane, &[abandoned], None)?;
    history::settle(work, number, run.as_ref().and_then(|run| run.history.open_wait()), &rest).map(|()| true)
}

/// During an attempt there is no wait to end yet. Any event that comes meanwhile makes the attempt skip its wait.
fn retry(work: &mut Work<'_>, lane: Box<Conversation>) -> VerbResult<bool> {
    let side = lane.require_side(ROLE)?;
    let is_attempted = side.is_in_flight(side.first_message());
    // A run can have both: a failure may be stored after another tab has taken the run over.
    let has_waited = end_backoff(work, &lane)?;
    if !is_attempted {
        return Ok(has_waited);
    }
    let lane = work.require_conversation(lane.number)?;
    history::append(work, lane, &[Event::new(EventKind::Retried, None, None)], None).map(|()| true)
}

pub(super) fn end_backoff(work: &mut Work<'_>, lane: &Conversation) -> VerbResult<bool> {
    Ok(resume::retry_now(work, &[lane.id_of(ROLE)], &|_, _| true)? > 0)
}

/// Adds what an attempt has shown to its run, in the commit that consumes the attempt's row.
pub(crate) struct RecordStep {
    /// The number of the run's lane.
    pub(crate) lane: u64,
    /// [`SagaRun::rows`](crate::saga::SagaRun::rows) when the attempt began.
    pub(crate) rows: u64,
    /// The attempt's own come first, and then those that follow from them.
    pub(crate) events: Vec<Event>,
    pub(crate) own: usize,
    pub(crate) ended_wait: Option<Rc<str>>,
    pub(crate) rest: Rest,
    /// An earlier event [turns](Event::turns) the run.
    pub(crate) has_turned: bool,
}

impl Verb for RecordStep {
    type Output = ();

    fn needs(&self) -> Needs {
        let bytes = self.events.iter().map(|event| event.body.size).sum();
        Needs { stores: Stores::Plain, bytes, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        let lane = work.require_conversation(self.lane)?;
        if self.has_turned {
            work.changes.notification.subjects.add(&TURNED_RUNS.into());
        }
        // After a cancel or a signal during the attempt, the next reader decides what follows. Nothing follows `onEnd`.
        let is_final = self.events.is_empty() && matches!(self.rest, Rest::Closed { .. });
        let is_outdated = lane.require_side(ROLE)?.next_expected != self.rows && !is_final;
        let (count, rest) = if is_outdated { (self.own, &Rest::Ready) } else { (self.events.len(), &self.rest) };
        history::append(work, lane, self.events.get(..count).unwrap_or_default(), None)?;
        history::settle(work, self.lane, self.ended_wait.as_ref(), rest)
    }

    fn prefetch(&self, _: &Context, reads: &mut ReadSet) {
        if self.rest != Rest::Ready {
            reads.want_numbers();
        }
    }

    fn keeps_ready_index(&self) -> bool {
        true
    }
}

/// Creates the queue of a saga, unless it exists, and takes up the runs that are parked, or stuck for lack of this release.
pub(crate) struct DefineSaga {
    pub(crate) name: Rc<str>,
    pub(crate) plan: Plan,
}

impl Verb for DefineSaga {
    type Output = ();

    fn check(&self, now: Instant) -> Result<()> {
        self.plan.check(now)
    }

    fn needs(&self) -> Needs {
        Needs { stores: Stores::All, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        work.after_others()?;
        work.queue(FIRST_QUEUE)?;
        if work.catalog.queue_of_kind(&self.name, true).is_ok() {
            // The context that has probed for them may be gone.
            resume::parked(work, &self.name)?;
            releases::take_up(work, &self.name, &self.plan)?;
            releases::wake_unknown_waits(work, &self.name, &self.plan)?;
        }
        let options =
            QueueOptions { retention: Some(true), poison_message_handling: Some(false), ..Default::default() };
        let mut defining = Defining::from(&work.catalog);
        defining.queue(work, &self.name, &options, true)?;
        defining.finish(work)
    }
}
