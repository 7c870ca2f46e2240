//! What a lane knows about the dependencies of its rows. RECEIVE needs only this, and a lane without it costs no read
//! of a node.

use super::endpoint::EndpointRecord;
use crate::base::{Instant, Value};
use crate::model::attempts::Retry;
use crate::model::expiry::NEVER;
use crate::model::message::{Class, Run, count};
use crate::model::record::{self, Fields, Read};

/// The state of a row that entered its lane with unmet dependencies.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum LinkState {
    Blocked,
    /// A dependency was cancelled.
    OnHold,
    /// It was released, and expires at this time. Its run can't say so, because runs never change.
    Expires(Instant),
}

/// The rows in sequence with the numbers `from..to`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Span {
    pub(crate) from: u64,
    pub(crate) to: u64,
    pub(crate) state: LinkState,
}

/// A lane is *linked*, and has this, from when one of its rows gets a node until it has no unread row.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Links {
    /// The rows in sequence below this number have ranks.
    pub(crate) ranked: u64,
    /// Sorted. They have only unread rows.
    pub(crate) spans: Vec<Span>,
}

impl Links {
    /// Sets or removes the state of the rows `from..to`.
    pub(crate) fn set(&mut self, from: u64, to: u64, state: Option<LinkState>) {
        // Adjacent spans are included, so that they can be merged.
        let start = self.spans.partition_point(|span| span.to < from);
        let end = self.spans.partition_point(|span| span.from <= to).max(start);
        let touched = self.spans.get(start..end).unwrap_or_default();
        let before = touched.first().map(|span| Span { to: from, ..*span });
        let behind = touched.last().map(|span| Span { from: to, ..*span });
        let mut merged: Vec<Span> = Vec::new();
        for span in [before, state.map(|state| Span { from, to, state }), behind].into_iter().flatten() {
            match merged.last_mut().filter(|last| (last.to, last.state) == (span.from, span.state)) {
                _ if span.from >= span.to => {}
                Some(last) => last.to = span.to,
                None => merged.push(span),
            }
        }
        self.spans.splice(start..end, merged);
    }

    pub(super) fn record(&self) -> Value {
        let mut record = vec![record::value(self.ranked)];
        for span in &self.spans {
            let state = match span.state {
                LinkState::Expires(at) => Value::from(at),
                state => Value::from(state == LinkState::OnHold),
            };
            record.extend([record::value(span.from), record::value(span.to), state]);
        }
        Value::list(record)
    }

    pub(super) fn read(value: &Value) -> Read<Option<Self>> {
        if value.is_undefined() {
            return Ok(None);
        }
        let mut fields = Fields::part(value)?;
        let mut links = Self { ranked: fields.number()?, spans: Vec::new() };
        while let Some(from) = fields.optional_number()? {
            let (to, state) = (fields.number()?, fields.any());
            let waiting = if state.boolean() == Some(true) { LinkState::OnHold } else { LinkState::Blocked };
            links.spans.push(Span { from, to, state: state.number().map_or(waiting, LinkState::Expires) });
        }
        Ok(Some(links))
    }
}

impl EndpointRecord {
    fn spans(&self) -> &[Span] {
        self.links.as_ref().map_or(&[], |links| &links.spans)
    }

    pub(crate) fn link_state(&self, number: u64) -> Option<LinkState> {
        let spans = self.spans();
        let span = spans.get(spans.partition_point(|span| span.to <= number))?;
        (span.from <= number).then_some(span.state)
    }

    /// The first row that is not released. No reader gets it, or the rows behind it.
    pub(crate) fn first_blocked(&self) -> Option<u64> {
        self.spans().iter().find(|span| !matches!(span.state, LinkState::Expires(_))).map(|span| span.from)
    }

    /// The number after the last row that is not released.
    pub(crate) fn end_of_blocked(&self) -> u64 {
        self.spans().iter().rfind(|span| !matches!(span.state, LinkState::Expires(_))).map_or(0, |span| span.to)
    }

    /// The rows whose dependency was cancelled.
    pub(crate) fn spans_on_hold(&self) -> impl Iterator<Item = &Span> {
        self.spans().iter().filter(|span| span.state == LinkState::OnHold)
    }

    /// Whether dependencies leave it nothing to receive.
    pub(crate) fn is_blocked(&self) -> bool {
        self.first_blocked() == Some(self.cursor) && self.system.iter().all(|row| row.held)
    }

    /// Whether a row in sequence is [exempt from expiry](Retry::stops_expiry).
    pub(crate) fn never_expires(&self, number: u64) -> bool {
        self.retry_of((Class::Received, number)).is_some_and(Retry::stops_expiry)
    }

    /// When a row in sequence expires.
    pub(crate) fn expires_at(&self, run: &Run, index: usize) -> Instant {
        let number = run.first() + count(index);
        match self.link_state(number) {
            _ if self.never_expires(number) => NEVER,
            Some(LinkState::Expires(at)) => at,
            _ => run.expires_at(index),
        }
    }
}
