//! The end of a seed: the faults stop, every run ends or is stuck, the stuck ones are retried, and all are deleted.

use std::cell::Cell;
use std::rc::Rc;

use futures_util::FutureExt;
use pocket_broker::engine::error::Result as Answer;
use pocket_broker::engine::store::{Mode, Range, StoreName};
use pocket_broker::engine::{Extent, ReceiveOptions, RowFilter, Rows, RunState, TestRun};

use super::check::{check, require};
use super::notes::SignalOutcome;
use super::releases::{PIVOT, RELEASES};
use super::run::Run;
use super::server::NETWORK;
use super::signals::signal;
use super::tab::{EFFECTS, Tab};
use super::world::Case;
use crate::conformance::support::shop::show_body;
use crate::conformance::support::transact;
use crate::origin::{Kind, Violation};
use crate::relay::audit;

/// Without faults, every run comes to rest within so many milliseconds. A dead tab's lease alone lasts 150 s.
const LIMIT: f64 = 600_000.0;
/// The default of `keep`.
const KEEP: f64 = 30.0 * 86_400_000.0;

/// Whether it is stuck only until a tab has its next function.
fn lacks_function(run: &TestRun) -> bool {
    run.state == RunState::Stuck
        && run.last_error.as_ref().is_some_and(|error| error.starts_with("This release has no"))
}

impl Run {
    pub(super) fn finish(&mut self) -> Result<(), Violation> {
        self.calm_down()?;
        let runs = self.judge(false)?;
        let stuck: Vec<_> = runs.into_iter().filter(|run| run.state == RunState::Stuck).collect();
        let listed = self.ask(async |tab| tab.saga().list(Some(RunState::Stuck)).await)?;
        if !listed.iter().map(|run| &run.id).eq(stuck.iter().map(|run| &run.id)) {
            return Err(Violation {
                kind: Kind::Lost,
                text: format!("{stuck:?} are stuck, but {listed:?} are listed"),
            });
        }
        for run in &stuck {
            self.retry(run)?;
        }
        if let Some(run) = self.judge(true)?.iter().find(|run| !run.state.has_ended()) {
            return Err(Violation { kind: Kind::Hangs, text: format!("a retry has not helped {run:?}") });
        }
        self.expire()
    }

    /// If a wait has expired, it takes its signal as soon as the retry is answered.
    fn retry(&mut self, run: &TestRun) -> Result<(), Violation> {
        let id = Rc::clone(&run.id);
        self.world.notes.borrow_mut().of(&id).was_retried = true;
        let steps = self.world.notes.borrow().start_of(run).release.steps;
        let is_past_pivot = self.world.server.receipt(&id, PIVOT).is_some();
        let wait = steps.get(run.results.len()).filter(|(_, role)| is_past_pivot && role.can_expire());
        let is_abandoned = self.world.notes.borrow().runs[&id].abandon.calls > 0;
        let wait = wait.filter(|_| !is_abandoned && self.world.one_in(2));
        let outcome = self.ask(async move |tab| {
            tab.saga().retry(&id).await?;
            let Some((step, _)) = wait else { return Ok(None) };
            Ok(Some(signal(tab, &id, step, false).await))
        })?;
        require(outcome != Some(SignalOutcome::Declined), Kind::Lost, &format!("{run:?} takes no signal after a retry"))
    }

    fn calm_down(&mut self) -> Result<(), Violation> {
        self.world.trace(|| "── calm".into());
        self.world.is_calm.set(true);
        let is_well = |tab: &Rc<Tab>| !tab.is_frozen() && tab.failing_until.get().is_none();
        self.until("the tabs recover", |run| run.tabs.iter().all(is_well) && run.world.server.under_way.get() == 0)?;
        if self.release.is_none() {
            self.deploy()?;
        }
        // Calls that wait for a lock give up meanwhile, and stopped tabs close.
        self.pass(30_000.0)
    }

    /// A tab gets the last release, and the others stay open. It may be put away while they meet the steps that only it has.
    fn deploy(&mut self) -> Result<(), Violation> {
        if self.ask(async |tab| tab.saga().list(Some(RunState::Stuck)).await)?.iter().any(lacks_function) {
            self.world.reach(Case::UnknownStep);
        }
        self.release = RELEASES.last().copied();
        self.replace(0);
        let tab = Rc::clone(&self.tabs[self.tabs.len() - 1]);
        self.until("the last release opens", |_| tab.saga.get().is_some())?;
        if self.world.one_in(2) {
            self.pass(self.world.duration(&[10, 1_000]))?;
            tab.trace(|| "is suspended".into());
            tab.broker().suspend();
            tab.frozen_until.set(Some(self.world.now() + 20_000.0));
            self.until("the last release resumes", |_| !tab.is_frozen())?;
        }
        Ok(())
    }

    /// The oldest tab with the release that has every function.
    fn viewer(&self) -> Rc<Tab> {
        let is_complete = |tab: &&Rc<Tab>| self.release.is_none_or(|release| release == tab.release);
        Rc::clone(self.tabs.iter().find(is_complete).expect("a tab has it"))
    }

    fn pass(&mut self, ms: f64) -> Result<(), Violation> {
        let end = self.world.now() + ms;
        // An idle turn jumps to the next timer, so this one keeps it from going further.
        self.world.tasks.spawn(NETWORK, self.world.sleep(NETWORK, ms));
        self.until("time passes", |run| run.world.now() >= end)
    }

    /// Makes a call in the [viewer](Self::viewer). If that closes meanwhile, the next one repeats it.
    fn ask<T: 'static>(&mut self, call: impl AsyncFnOnce(&Tab) -> Answer<T> + Clone + 'static) -> Result<T, Violation> {
        loop {
            self.until("a tab opens", |run| run.viewer().saga.get().is_some())?;
            let (tab, answer, is_over) = (self.viewer(), Rc::new(Cell::new(None)), Rc::new(Cell::new(false)));
            let task = {
                let (call, tab, answer, is_over) =
                    (call.clone(), Rc::clone(&tab), Rc::clone(&answer), Rc::clone(&is_over));
                async move {
                    answer.set(Some(call(&tab).await));
                    is_over.set(true);
                }
            };
            self.world.tasks.spawn(tab.id, task.boxed_local());
            self.until("a call is answered", |_| is_over.get() || tab.is_closed.get())?;
            if let Some(answer) = answer.take()
                && !tab.broker().is_closed()
            {
                return answer.map_err(|error| Violation { kind: Kind::Unsound, text: format!("{error:?}") });
            }
        }
    }

    /// Waits until every run has ended or needs a retry, and checks them. It signals the waits that have no timeout, or all.
    fn judge(&mut self, signals_all: bool) -> Result<Vec<TestRun>, Violation> {
        let since = self.world.now();
        let release = self.viewer().release;
        let runs = loop {
            let runs = self.ask(async |tab| tab.saga().list(None).await)?;
            for run in &runs {
                if let Some(step) = run.waiting_for.clone()
                    && (signals_all || release.role(&step).is_some_and(|role| role.timeout().is_none()))
                {
                    let id = Rc::clone(&run.id);
                    self.ask(async move |tab| Ok(signal(tab, &id, &step, false).await))?;
                }
            }
            match runs.iter().find(|run| !run.is_closed && (run.state != RunState::Stuck || lacks_function(run))) {
                None => break runs,
                Some(run) if self.world.now() - since > LIMIT => {
                    return Err(Violation { kind: Kind::Hangs, text: format!("{run:?} is stranded") });
                }
                // Within the shortest timeout that gives no result.
                Some(_) if signals_all => self.pass(3_000.0)?,
                Some(_) => self.pass(5_000.0 + self.world.now() - since)?,
            }
        };
        let page =
            self.ask(async |tab| tab.broker().select(EFFECTS, &RowFilter::default(), None, Extent::All).await)?;
        let effects: Vec<_> = page.rows.iter().flat_map(Rows::messages).map(|row| show_body(&row.body)).collect();
        check(&self.world, &runs, release, &effects)?;
        let store = self.store.clone();
        self.ask(async move |_| Ok(audit(&store).await))??;
        Ok(runs)
    }

    /// After `keep`, no record of a run is left.
    fn expire(&mut self) -> Result<(), Violation> {
        self.world.time.advance_to(self.world.now() + KEEP, |_| true);
        while !self.ask(async |tab| tab.broker().receive(EFFECTS, ReceiveOptions::default(), None).await)?.is_empty() {}
        self.pass(61_000.0)?;
        let store = self.store.clone();
        self.ask(async move |_| Ok(audit(&store).await))??;
        use StoreName::{Bodies, Conversations, Due, Members, Messages, Turns};
        for name in [Conversations, Members, Messages, Bodies, Turns, Due] {
            let store = self.store.clone();
            let left = self.ask(async move |_| {
                transact(&store, &[name], Mode::ReadOnly, async |tx| tx.count(name, &Range::all()).await).await
            })?;
            if left > 0 {
                return Err(Violation { kind: Kind::Unsound, text: format!("{left} records are left in {name:?}") });
            }
        }
        Ok(())
    }
}
