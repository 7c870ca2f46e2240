//! The end of a seed: the faults stop, every run ends or is stuck, the stuck ones are retried, and all are deleted.

use std::cell::Cell;
use std::rc::Rc;

use futures_util::FutureExt;
use pocket_broker::engine::error::Result as Answer;
use pocket_broker::engine::store::{Mode, Range, StoreName};
use pocket_broker::engine::{Extent, ReceiveOptions, RowFilter, Rows, RunState, TestRun};

use super::check::check;
use super::run::Run;
use super::tab::{EFFECTS, Tab};
use super::world::RELEASES;
use crate::conformance::support::shop::show_body;
use crate::conformance::support::transact;
use crate::origin::{Kind, Violation};
use crate::relay::audit;

/// Without faults, every run comes to rest within so many milliseconds. A dead tab's lease alone lasts 150 s.
const LIMIT: f64 = 600_000.0;
/// The default of `keep`.
const KEEP: f64 = 30.0 * 86_400_000.0;

impl Run {
    pub(super) fn finish(&mut self) -> Result<(), Violation> {
        self.calm_down()?;
        let runs = self.judge()?;
        let stuck: Vec<_> = runs.into_iter().filter(|run| run.state == RunState::Stuck).map(|run| run.id).collect();
        let listed = self.ask(async |tab| tab.saga().list(Some(RunState::Stuck)).await)?;
        if !listed.iter().map(|run| &run.id).eq(&stuck) {
            return Err(Violation {
                kind: Kind::Lost,
                text: format!("{stuck:?} are stuck, but {listed:?} are listed"),
            });
        }
        for id in stuck {
            self.ask(async move |tab| tab.saga().retry(&id).await)?;
        }
        if let Some(run) = self.judge()?.iter().find(|run| !run.state.has_ended()) {
            return Err(Violation { kind: Kind::Hangs, text: format!("a retry has not helped {run:?}") });
        }
        self.expire()
    }

    fn calm_down(&mut self) -> Result<(), Violation> {
        self.world.trace(|| "── calm".into());
        self.world.is_calm.set(true);
        if self.release.is_none() {
            self.release = RELEASES.last().copied();
            for _ in 0..self.tabs.len() {
                self.replace(0);
            }
        }
        let is_well = |tab: &Rc<Tab>| !tab.is_frozen() && tab.failing_until.get().is_none();
        self.until("the tabs recover", |run| run.tabs.iter().all(is_well) && run.world.server.under_way.get() == 0)?;
        // Calls that wait for a lock give up meanwhile, and stopped tabs close.
        self.pass(30_000.0)
    }

    fn pass(&mut self, ms: f64) -> Result<(), Violation> {
        let end = self.world.now() + ms;
        self.until("time passes", |run| run.world.now() >= end)
    }

    /// Makes a call in the oldest tab. If that closes meanwhile, the next one repeats it.
    fn ask<T: 'static>(&mut self, call: impl AsyncFnOnce(&Tab) -> Answer<T> + Clone + 'static) -> Result<T, Violation> {
        loop {
            self.until("a tab opens", |run| run.tabs[0].saga.get().is_some())?;
            let (tab, answer, is_over) =
                (Rc::clone(&self.tabs[0]), Rc::new(Cell::new(None)), Rc::new(Cell::new(false)));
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

    /// Waits until every run has ended or is stuck, and checks them.
    fn judge(&mut self) -> Result<Vec<TestRun>, Violation> {
        let since = self.world.now();
        let runs = loop {
            let runs = self.ask(async |tab| tab.saga().list(None).await)?;
            match runs.iter().find(|run| matches!(run.state, RunState::Running | RunState::Compensating)) {
                None => break runs,
                Some(run) if self.world.now() - since > LIMIT => {
                    return Err(Violation { kind: Kind::Hangs, text: format!("{run:?} is stranded") });
                }
                Some(_) => self.pass(5_000.0 + self.world.now() - since)?,
            }
        };
        let page =
            self.ask(async |tab| tab.broker().select(EFFECTS, &RowFilter::default(), None, Extent::All).await)?;
        let effects: Vec<_> = page.rows.iter().flat_map(Rows::messages).map(|row| show_body(&row.body)).collect();
        check(&self.world, &runs, &effects)?;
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
