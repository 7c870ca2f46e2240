//! The list of the failed messages of all queues.

use std::time::SystemTime;

use serde::de::DeserializeOwned;

use super::handle::Client;
use super::list::List;
use super::pending::PendingMessage;
use super::time::instant;
use crate::features::views::{Page, QueryResult, View};
use crate::model::{self, PendingState, RowFilter, Status};
use crate::runtime::call::unexpected;
use crate::verbs;

/// The filters of [`Client::failed`].
#[derive(Clone, Debug, Default)]
pub struct FailedFilter(verbs::FailedFilter);

impl<T> List<PendingMessage<T>, FailedFilter> {
    /// Only the messages that have failed in this queue.
    pub fn queue(mut self, name: impl AsRef<str>) -> Self {
        self.filter.0.failed_queue = Some(name.as_ref().into());
        self
    }

    /// Only the messages that have failed before this time.
    pub fn before(mut self, time: SystemTime) -> Self {
        self.filter.0.failed_before = Some(instant(time));
        self
    }
}

impl Client {
    /// The failed messages of all queues: those in the error queue, and then those that handlers have left on hold. Each
    /// one's [`dead_letter`](PendingMessage::dead_letter) names the queue on which to retry or cancel it.
    pub fn failed<T: DeserializeOwned + 'static>(&self) -> List<PendingMessage<T>, FailedFilter> {
        List::new(&self.connection, async |broker, FailedFilter(wanted), position, extent| {
            let ready = RowFilter { status: Some(vec![Status::Ready.number().into()]), ..RowFilter::default() };
            let view = View::SelectFailed((&ready).into(), wanted.clone());
            let QueryResult::Rows(page) = broker.see(&view, position, extent).await? else {
                return Err(unexpected().into());
            };
            let mut messages = Vec::new();
            for rows in page.rows {
                // The view may give more than the filter selects.
                let Some(failed) = rows.failed.as_ref().filter(|failed| wanted.has(failed)) else { continue };
                for mut row in model::PendingMessage::of_rows(&rows, &failed.queue) {
                    if row.state == PendingState::Failed {
                        row.failed.clone_from(&rows.failed);
                        messages.push(PendingMessage::read(&row));
                    }
                }
            }
            Ok(Page { rows: messages, next: page.next })
        })
    }
}
