//! Reading the runs of a saga, once or live.

use std::fmt::Display;
use std::rc::Rc;

use futures_util::future::select;
use serde::de::DeserializeOwned;

use super::Saga;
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
use crate::saga::{RunState, SagaRun};
use crate::views::Page;

/// The filters of [`Saga::list`].
#[derive(Clone, Debug, Default)]
pub struct RunFilter(runs::RunFilter);

impl RunFilter {
    fn of_id(id: impl Display) -> Self {
        Self(runs::RunFilter { id: Some(id.to_string().into()), state: None })
    }
}

impl<I> List<Run<I>, RunFilter> {
    /// Only the runs in this state. With `Running`, `Compensating` or `Stuck`, no ended run is read.
    pub fn state(self, state: RunState) -> Self {
        self.only(|filter| &mut filter.0.state, state)
    }
}

impl<I: DeserializeOwned + 'static> Saga<I> {
    /// The run with this id, whichever tab works on it.
    pub async fn get(&self, id: impl Display) -> Result<Option<Run<I>>> {
        Ok(list(&self.connection, &self.name, RunFilter::of_id(id), Run::read).await?.pop())
    }

    /// The runs, oldest first. A long list that includes ended runs is read page by page, also if it is awaited.
    pub fn list(&self) -> List<Run<I>, RunFilter> {
        list(&self.connection, &self.name, RunFilter::default(), Run::read)
    }

    /// Waits until the run has ended or is stuck, whichever tab does the work.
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
            if run.state.has_ended() || run.state == RunState::Stuck {
                return Ok(run);
            }
            platform::drive(select(changed, connection.sleep(RECHECK))).await;
        }
    }

    /// A stream of [`get`](Self::get): the run as it is now, and again after each change in any tab.
    pub fn watch(&self, id: impl Display) -> Live<Option<Run<I>>> {
        self.live(RunFilter::of_id(id), |runs| runs.first().map(Run::read))
    }

    /// A stream of the [`list`](Self::list) of the runs in a state, or with `None` of all runs. Each change reads the whole
    /// list again.
    pub fn watch_list(&self, state: impl Into<Option<RunState>>) -> Live<Vec<Run<I>>> {
        let filter = RunFilter(runs::RunFilter { id: None, state: state.into() });
        self.live(filter, |runs| runs.iter().map(Run::read).collect())
    }

    fn live<V: 'static>(&self, filter: RunFilter, convert: fn(&[SagaRun]) -> V) -> Live<V> {
        let id = filter.0.id.clone();
        Live::new(&self.connection, &self.name, id, LiveRuns { filter, convert, runs: Vec::new() })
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
