//! The rows that a unit of work has added, until the flush stores them as runs.

use crate::base::EndpointId;
use crate::model::columns::run_length;
use crate::model::message::{self, count};
use crate::model::{Class, Row, Run};
use crate::work::ChangeSet;
use crate::work::undo::Undo;

/// Consecutive rows of one endpoint and class that are not in a run yet.
#[derive(Debug)]
pub(crate) struct Pending {
    pub(crate) side: EndpointId,
    pub(crate) class: Class,
    /// The service whose queue numbers them.
    pub(crate) service: u32,
    /// Whether that queue shows them.
    pub(crate) is_visible: bool,
    /// The number of the first within side and class.
    pub(crate) first: u64,
    pub(crate) sequence: u64,
    pub(crate) rows: Vec<Row>,
}

impl Pending {
    /// Splits the rows into runs whose orders start at `first_order`, each with the large bodies that are stored separately.
    pub(crate) fn runs(&self, first_order: u64) -> Vec<(Run, Vec<message::LargeBody>)> {
        let mut runs = Vec::new();
        let mut done = 0;
        let mut rest = self.rows.as_slice();
        while !rest.is_empty() {
            let (rows, remaining) = rest.split_at(run_length(rest.iter().map(|row| &row.body)));
            runs.push(Run::of(
                self.side,
                self.class,
                self.is_visible.then_some(self.service),
                first_order + done,
                self.first + done,
                self.sequence + done,
                rows,
            ));
            done += message::count(rows.len());
            rest = remaining;
        }
        runs
    }
}

impl ChangeSet {
    /// Adds pending rows, merged into the previous entry of their endpoint and class if they continue it. That puts
    /// them ahead of rows that other endpoints got in between. With `keeps_order`, only the service's last entry is merged into.
    pub(crate) fn append(&mut self, added: Pending, keeps_order: bool) {
        let is_own = |pending: &Pending| pending.side == added.side && pending.class == added.class;
        let follows = |pending: &Pending| {
            let same = is_own(pending) && pending.is_visible == added.is_visible && added.class != Class::System;
            same && pending.first + count(pending.rows.len()) == added.first
        };
        let last = self
            .pending
            .iter_mut()
            .enumerate()
            .rev()
            .find(|(_, pending)| is_own(pending) || (keeps_order && pending.service == added.service));
        match last.filter(|(_, pending)| follows(pending)) {
            Some((index, pending)) => {
                self.undo.push(Undo::Rows(index, pending.rows.len()));
                pending.rows.extend(added.rows);
            }
            None => self.pending.push(added),
        }
    }

    /// Whether an endpoint with pending rows has any to receive.
    pub(crate) fn has_unstored_rows_to_receive(&self) -> bool {
        self.pending.iter().any(|Pending { side, .. }| {
            let conversation = self.conversations.get(&side.conversation).and_then(|cached| cached.current.as_ref());
            conversation.and_then(|current| current.side(side.role)).is_some_and(|endpoint| endpoint.unread > 0)
        })
    }

    /// A row that is not stored yet.
    pub(crate) fn row(&self, side: EndpointId, class: Class, number: u64) -> Option<&Row> {
        let mut own = self.pending.iter().rev().filter(|pending| (pending.side, pending.class) == (side, class));
        own.find_map(|pending| pending.rows.get(usize::try_from(number.checked_sub(pending.first)?).ok()?))
    }

    /// Discards an endpoint's pending rows in sequence from a number on.
    pub(crate) fn drop_rows_from(&mut self, side: EndpointId, from: u64) {
        for (index, pending) in self.pending.iter_mut().enumerate() {
            if (pending.side, pending.class) == (side, Class::Received) {
                self.undo.push(Undo::Dropped(index, pending.rows.clone()));
                pending.rows.truncate(usize::try_from(from.saturating_sub(pending.first)).unwrap_or(usize::MAX));
            }
        }
    }

    /// Discards pending rows. The emptied entries stay, because the undo log refers to entries by index.
    pub(crate) fn drop_rows(&mut self, is_dropped: &dyn Fn(&Pending) -> bool) {
        for (index, pending) in self.pending.iter_mut().enumerate().filter(|(_, pending)| is_dropped(pending)) {
            self.undo.push(Undo::Dropped(index, std::mem::take(&mut pending.rows)));
        }
    }
}
