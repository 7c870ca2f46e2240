//! The changes of a saga's run. None waits for a reader: a cancel goes behind the event that the reader has, and an
//! abandon makes its commit fail.

use std::rc::Rc;

use super::history;
use crate::base::{Body, Error, ErrorCode, Instant, Result};
use crate::context::Context;
use crate::model::lane::ROLE;
use crate::model::{Conversation, FIRST_QUEUE, Lane, QueueOptions};
use crate::rules::definitions::define::Defining;
use crate::rules::{lane, resume};
use crate::saga::rule::cancel_subject;
use crate::saga::{Event, EventKind, Plan, RunState};
use crate::store::StoreName;
use crate::verbs::enqueue::check_key;
use crate::work::{Needs, Purpose, ReadSet, ReserveShare, Stores, Then, Verb, VerbResult, Work};

/// What the application does to a run.
#[derive(Debug)]
pub(crate) enum RunAction {
    /// With its input.
    Start(Plan, Body),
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
}

impl Verb for ChangeRun {
    type Output = RunChange;

    fn check(&self, now: Instant) -> Result<()> {
        if self.id.is_empty() {
            return Err(Error::invalid_argument("id", "is empty"));
        }
        check_key("id", &self.id)?;
        if let RunAction::Start(plan, _) = &self.action { plan.check(now) } else { Ok(()) }
    }

    fn needs(&self) -> Needs {
        let (bytes, reserve) = match &self.action {
            RunAction::Start(_, input) => (input.size, ReserveShare::Nothing),
            _ => (0.0, ReserveShare::Whole),
        };
        Needs { stores: Stores::Plain, bytes, reserve }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<RunChange> {
        let name = Lane::of_run(history::service_of(work, &self.saga)?, &self.id);
        let found = lane::find(&name, work)?;
        if let RunAction::Start(plan, input) = &self.action {
            return match found {
                Some(lane) => self.refuse_start(work, &lane),
                None => self.start(work, &name, plan, input),
            };
        }
        let Some(lane) = found.filter(|lane| lane.closes.is_none()) else { return Ok(RunChange::Made(false)) };
        // The history is read from the store.
        work.after_others()?;
        let has_changed = match self.action {
            RunAction::Cancel => cancel(work, lane, &self.id),
            RunAction::Abandon => abandon(work, lane),
            _ => end_wait(work, &lane),
        };
        has_changed.map(RunChange::Made)
    }

    fn prefetch(&self, context: &Context, reads: &mut ReadSet) {
        let catalog = context.catalog();
        let (Ok(queue), Ok(service)) = (catalog.queue(&self.saga), catalog.service(&self.saga)) else { return };
        reads.want_queue(queue.number);
        reads.want(StoreName::Members, Lane::of_run(service.number, &self.id).name());
    }

    fn then(change: &RunChange) -> Then {
        Then::keep_if(matches!(change, RunChange::Made(true)))
    }
}

impl ChangeRun {
    fn start(&self, work: &mut Work<'_>, name: &Lane, plan: &Plan, input: &Body) -> VerbResult<RunChange> {
        if work.is_dry_run() {
            // Of two transactions that start the same run, the second waits for the first, and then finds the run.
            let claim = format!("run:{}:{}", name.service, self.id).into();
            work.lock(&claim)?;
            if let Some((_, first)) = work.changes.started.iter().find(|(other, _)| *other == claim) {
                return Ok(RunChange::Exists(first.clone()));
            }
            work.changes.started.push((claim, input.clone()));
            return Ok(RunChange::Made(true));
        }
        let lane = lane::open(name, work, &self.saga)?;
        let started = Event { body: input.clone(), ..Event::new(EventKind::Started, None, None) };
        history::append(work, lane, &[started], Some(plan)).map(|()| RunChange::Made(true))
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

fn cancel(work: &mut Work<'_>, lane: Box<Conversation>, id: &str) -> VerbResult<bool> {
    if history::read(work, &lane)?.is_none_or(|run| run.state != RunState::Running) {
        return Ok(false);
    }
    end_wait(work, &lane)?;
    let lane = work.require_conversation(lane.number)?;
    work.changes.notification.subjects.add(&cancel_subject(id));
    let cancelled = Event::new(EventKind::Cancelled, None, Some("The run was cancelled."));
    history::append(work, lane, &[cancelled], None).map(|()| true)
}

fn abandon(work: &mut Work<'_>, lane: Box<Conversation>) -> VerbResult<bool> {
    let run = history::read(work, &lane)?;
    let number = lane.number;
    let text = match run.as_ref().and_then(|run| run.last_error()) {
        Some(error) => format!("The run was abandoned. Its last error: {error}"),
        None => "The run was abandoned.".into(),
    };
    let abandoned = Event::new(EventKind::Abandoned, run.as_ref().and_then(|run| run.step()), Some(&text));
    history::append(work, lane, &[abandoned], None)?;
    history::end(work, number, run.and_then(|run| run.history.plan.keep)).map(|()| true)
}

fn end_wait(work: &mut Work<'_>, lane: &Conversation) -> VerbResult<bool> {
    Ok(resume::retry_now(work, &[lane.id_of(ROLE)], &|_, _| true)? > 0)
}

/// Adds what an attempt has shown to its run, in the commit that consumes the attempt's row.
pub(crate) struct RecordStep {
    /// The number of the run's lane.
    pub(crate) lane: u64,
    /// [`SagaRun::rows`](crate::saga::SagaRun::rows) when the attempt began.
    pub(crate) rows: u64,
    pub(crate) events: Vec<Event>,
    /// With these events, nothing is left to run or to undo.
    pub(crate) is_last: bool,
    pub(crate) keep: Option<f64>,
}

impl Verb for RecordStep {
    type Output = ();

    fn needs(&self) -> Needs {
        let bytes = self.events.iter().map(|event| event.body.size).sum();
        Needs { stores: Stores::Plain, bytes, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        let lane = work.require_conversation(self.lane)?;
        // After a cancel during the attempt, the next reader decides.
        let ends = self.is_last && lane.require_side(ROLE)?.next_expected == self.rows;
        let mut events = self.events.clone();
        if ends {
            events.push(Event::new(EventKind::Ended, None, None));
        }
        history::append(work, lane, &events, None)?;
        if ends { history::end(work, self.lane, self.keep) } else { history::retain(work, self.lane, 1) }
    }

    fn prefetch(&self, _: &Context, reads: &mut ReadSet) {
        if self.is_last {
            reads.want_numbers();
        }
    }

    fn keeps_ready_index(&self) -> bool {
        true
    }
}

/// Creates the queue of a saga, unless it exists.
pub(crate) struct DefineSaga {
    pub(crate) name: Rc<str>,
    /// It is only checked.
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
        let options =
            QueueOptions { retention: Some(true), poison_message_handling: Some(false), ..Default::default() };
        let mut defining = Defining::from(&work.catalog);
        defining.queue(work, &self.name, &options, true)?;
        defining.finish(work)
    }
}
