//! Reading the runs of a saga, once or live.

use std::fmt::Display;
use std::rc::Rc;

use futures_util::future::select;
use serde::de::DeserializeOwned;

use super::Saga;
use super::context::StepName;
use super::run::Run;
use crate::base::ErrorCode;
use crate::client::connection::{Connection, RECHECK};
use crate::client::error::{ClientError, Result};
use crate::client::list::List;
use crate::client::live::{Live, Source};
use crate::client::platform;
use crate::model::lane::result_subject;
use crate::runtime::view::Query;
use crate::saga::runs::{self, Runs};
use crate::saga::{Plan, RunState, SagaRun};
use crate::views::Page;

/// The filters of [`Saga::list`].
#[derive(Clone, Debug, Default)]
pub struct RunFilter(runs::RunFilter);

impl<I> List<Run<I>, RunFilter> {
    /// Only the runs in this state. With `Running`, `Compensating` or `Stuck`, no ended run is read.
    pub fn state(self, state: RunState) -> Self {
        self.only(|filter| &mut filter.0.state, state)
    }

    /// Only the runs that wait for a signal to this step. No other run is read.
    pub fn waiting_for<T>(self, step: StepName<T>) -> Self {
        self.only(|filter| &mut filter.0.waiting_for, step.as_str().into())
    }
}

impl<I: DeserializeOwned + 'static> Saga<I> {
    /// The run with this id, whichever tab works on it.
    pub async fn get(&self, id: impl Display) -> Result<Option<Run<I>>> {
        Ok(list(&self.connection, &self.name, self.filter_by_id(id), Run::read).await?.pop())
    }

    /// The runs, oldest first. A long list that includes ended runs is read page by page, also if it is awaited.
    pub fn list(&self) -> List<Run<I>, RunFilter> {
        list(&self.connection, &self.name, self.filter(runs::RunFilter::default()), Run::read)
    }

    /// Waits until the run has ended, after its `on_end`, or is stuck, whichever tab does the work.
    ///
    /// # Errors
    /// `ConversationNotFound` if the id has no run.
    pub async fn result(&self, id: impl Display) -> Result<Run<I>> {
        let Self { connection, name, .. } = self;
        let id = id.to_string();
        loop {
            let changed = connection.signals.changes.listen(name, Some(result_subject(&id)), None);
            let Some(run) = self.get(&id).await? else {
                let text = format!(
                    "The run \"{id}\" of the saga \"{name}\" was not started, or has ended longer ago than `keep`. Await `start` first."
                );
                return Err(ClientError::new(ErrorCode::ConversationNotFound, text));
            };
            if run.ended_at.is_some() || run.state == RunState::Stuck {
                return Ok(run);
            }
            platform::drive(select(changed, connection.sleep(RECHECK))).await;
        }
    }

    /// A stream of [`get`](Self::get): the run as it is now, and again after each change in any tab.
    pub fn watch(&self, id: impl Display) -> Live<Option<Run<I>>> {
        self.live(self.filter_by_id(id), |runs| runs.first().map(Run::read))
    }

    /// A stream of the [`list`](Self::list) of the runs in a state, or with `None` of all runs. A change of the list reads
    /// all of it again.
    pub fn watch_list(&self, state: impl Into<Option<RunState>>) -> Live<Vec<Run<I>>> {
        let filter = self.filter(runs::RunFilter { state: state.into(), ..runs::RunFilter::default() });
        self.live(filter, |runs| runs.iter().map(Run::read).collect())
    }

    /// [`watch_list`](Self::watch_list) of the runs that wait for a signal to this step: the prompts that a page shows.
    pub fn watch_waiting<T>(&self, step: StepName<T>) -> Live<Vec<Run<I>>> {
        let filter =
            self.filter(runs::RunFilter { waiting_for: Some(step.as_str().into()), ..runs::RunFilter::default() });
        self.live(filter, |runs| runs.iter().map(Run::read).collect())
    }

    fn filter(&self, filter: runs::RunFilter) -> RunFilter {
        RunFilter(runs::RunFilter { release: Plan::clone(&self.plan), ..filter })
    }

    fn filter_by_id(&self, id: impl Display) -> RunFilter {
        self.filter(runs::RunFilter { id: Some(id.to_string().into()), ..runs::RunFilter::default() })
    }

    fn live<V: 'static>(&self, filter: RunFilter, convert: fn(&[SagaRun]) -> V) -> Live<V> {
        let subject = filter.0.subject();
        Live::new(&self.connection, &self.name, subject, LiveRuns { filter, convert, runs: Vec::new() })
    }
}

fn list<T: 'static>(
    connection: &Rc<Connection>,
    saga: &Rc<str>,
    filter: RunFilter,
    convert: fn(&SagaRun) -> T,
) -> List<T, RunFilter> {
    let saga = Rc::clone(saga);
    let mut list = List::new(connection, async move |broker, RunFilter(filter), position, extent| {
        let Page { rows, next } = broker.list(Runs(Rc::clone(&saga), filter), position, extent).await?;
        Ok(Page { rows: rows.iter().map(convert).collect(), next })
    });
    list.filter = filter;
    list
}

struct LiveRuns<V> {
    filter: RunFilter,
    convert: fn(&[SagaRun]) -> V,
    runs: Vec<SagaRun>,
}

impl<V: 'static> Source for LiveRuns<V> {
    type Value = V;
    type Summary = Vec<Run<()>>;

    async fn read(&mut self, connection: &Rc<Connection>, saga: &Rc<str>) -> Result<Self::Summary> {
        self.runs = list(connection, saga, self.filter.clone(), SagaRun::clone).await?;
        Ok(self.runs.iter().map(|run| Run::new(run, Ok(()))).collect())
    }

    fn value(&self) -> V {
        (self.convert)(&self.runs)
    }
}
