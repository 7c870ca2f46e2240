//! The filter for views of a queue's rows and of the archive.

use std::ops::Deref;
use std::rc::Rc;

use num_traits::ToPrimitive;
use serde::Deserialize;

use crate::base::{Error, Instant, Result};
use crate::model::lane::LaneRecord;
use crate::model::message::{Run, Status, count};
use crate::model::record::float;
use crate::store::Direction;

/// Selects rows. An absent field matches every row.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct RowFilter {
    /// Any of these.
    pub status: Option<Vec<f64>>,
    /// Of this endpoint.
    pub conversation: Option<Rc<str>>,
    /// Of this group.
    pub group: Option<Rc<str>>,
    /// Of this type.
    pub message_type: Option<Rc<str>>,
    /// With a greater queuing order. In the archive: archived after the row that has this one.
    pub after: Option<f64>,
    /// With an enqueue time from this instant on.
    pub enqueued_since: Option<f64>,
    /// With an enqueue time before this instant.
    pub enqueued_before: Option<f64>,
    /// At most this many.
    pub limit: Option<f64>,
    /// Newest first.
    pub reverse: bool,
    /// Archive only: from this queue.
    pub queue: Option<Rc<str>>,
    /// Archive only: of either endpoint of this conversation.
    pub conversation_id: Option<Rc<str>>,
}

/// A filter, and the key that the rows were enqueued with.
#[derive(Clone, Debug)]
pub(crate) struct RowQuery {
    pub(crate) filter: RowFilter,
    pub(crate) key: Option<Rc<str>>,
}

impl From<&RowFilter> for RowQuery {
    fn from(filter: &RowFilter) -> Self {
        Self { filter: filter.clone(), key: None }
    }
}

impl Deref for RowQuery {
    type Target = RowFilter;

    fn deref(&self) -> &RowFilter {
        &self.filter
    }
}

impl RowQuery {
    /// Whether rows of this lane or dialog have the wanted key.
    pub(crate) fn has_key(&self, lane: Option<&LaneRecord>) -> bool {
        self.key.is_none() || self.key.as_ref() == lane.and_then(LaneRecord::enqueue_key)
    }
}

impl RowFilter {
    /// Validates the fields, without reading storage.
    pub(crate) fn check(&self) -> Result<()> {
        if self.limit.is_some_and(|limit| !(limit >= 0.0 && limit.fract() == 0.0)) {
            return Err(Error::invalid_argument("limit", "is not a whole number from 0"));
        }
        if self.after.is_some_and(f64::is_nan) {
            return Err(Error::invalid_argument("after", "is not a queuing order"));
        }
        if self.status.iter().flatten().any(|status| ![0.0, 1.0, 2.0, 3.0, 4.0].contains(status)) {
            return Err(Error::invalid_argument("status", "is not 0, 1, 2, 3 or 4, or a list of them"));
        }
        Ok(())
    }

    /// Refuses the status that no queue has, because an empty list would say that nothing is undelivered.
    pub(crate) fn check_for_queue(&self) -> Result<()> {
        if self.status.iter().flatten().any(|status| *status == f64::from(Status::Undelivered.number())) {
            return Err(Error::invalid_argument("status", "asks for undelivered messages, which only the archive has"));
        }
        Ok(())
    }

    pub(crate) fn has_status(&self, status: f64) -> bool {
        self.status.as_ref().is_none_or(|wanted| wanted.contains(&status))
    }

    fn has_time(&self, time: Instant) -> bool {
        self.enqueued_since.is_none_or(|since| time >= since) && self.enqueued_before.is_none_or(|before| time < before)
    }

    pub(crate) fn limit(&self) -> Option<u64> {
        self.limit.and_then(|limit| limit.to_u64())
    }

    pub(crate) fn direction(&self) -> Direction {
        if self.reverse { Direction::Backward } else { Direction::Forward }
    }

    /// The matching ranges within rows `from..to` of a run. `last` is the queuing order to continue after.
    pub(crate) fn cut(
        &self,
        run: &Run,
        from: usize,
        to: usize,
        status: Status,
        last: Option<u64>,
    ) -> Vec<(usize, usize, Status)> {
        if !self.has_status(status.number().into()) {
            return Vec::new();
        }
        let order = |index: usize| run.first_order + count(index);
        let is_ahead =
            |index: usize| last.is_none_or(|last| if self.reverse { order(index) < last } else { order(index) > last });
        let is_after = |index: usize| self.after.is_none_or(|after| float(order(index)) > after);
        let is_type =
            |index: usize| self.message_type.is_none() || run.columns.types.get(index) == self.message_type.as_ref();
        let is_in_time = |index: usize| run.times.get(index).is_none_or(|time| self.has_time(*time));
        let mut stretches = Vec::new();
        let mut begin = from;
        for index in from..=to {
            if index == to || !(is_ahead(index) && is_after(index) && is_type(index) && is_in_time(index)) {
                if begin < index {
                    stretches.push((begin, index, status));
                }
                begin = index + 1;
            }
        }
        stretches
    }

    /// Shortens a range to at most `left` rows.
    pub(crate) fn limited(&self, (from, to, status): (usize, usize, Status), left: u64) -> (usize, usize, Status) {
        let left = usize::try_from(left).unwrap_or(usize::MAX);
        if self.reverse {
            (from.max(to.saturating_sub(left)), to, status)
        } else {
            (from, to.min(from.saturating_add(left)), status)
        }
    }

    /// Shortens a range to `room` bytes, including the row that exceeds them.
    pub(crate) fn fitting(&self, run: &Run, from: usize, to: usize, mut room: f64) -> (usize, usize) {
        let mut fits = |index: &usize| {
            let fits = room > 0.0;
            room -= run.size_of(*index);
            fits
        };
        if self.reverse {
            (to - (from..to).rev().take_while(&mut fits).count(), to)
        } else {
            (from, from + (from..to).take_while(&mut fits).count())
        }
    }
}
