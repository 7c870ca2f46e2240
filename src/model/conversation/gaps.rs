//! Gaps: the unread rows that have expired, or in a lane were cancelled or replaced.
//!
//! Stored runs never change, so such a row is removed by listing its number on the endpoint. Gaps are sorted and never
//! adjacent. Neither the cursor nor the first held row is ever in a gap, and gaps behind the cursor are dropped.

use super::endpoint::EndpointRecord;
use super::{Interval, State};

impl EndpointRecord {
    /// The first number from `number` on that is not in a gap.
    pub(crate) fn skip_gap(&self, number: u64) -> u64 {
        self.gaps.iter().find(|gap| (gap.from..gap.to).contains(&number)).map_or(number, |gap| gap.to)
    }

    /// The parts of `from..to` that are not in a gap.
    pub(crate) fn stretches(&self, mut from: u64, to: u64) -> Vec<Interval> {
        let mut stretches = Vec::new();
        for gap in &self.gaps {
            Self::add_interval(&mut stretches, from, to.min(gap.from));
            from = from.max(gap.to);
        }
        Self::add_interval(&mut stretches, from, to);
        stretches
    }

    /// How many numbers of `from..to` are not in a gap.
    pub(crate) fn count_between(&self, from: u64, to: u64) -> u64 {
        let overlap = |gap: &Interval| gap.to.min(to).saturating_sub(gap.from.max(from));
        to.saturating_sub(from).saturating_sub(self.gaps.iter().map(overlap).sum())
    }

    /// The number after the last row that has arrived, without an EndDialog.
    pub(crate) fn messages_end(&self) -> u64 {
        let has_end = self.state == State::DisconnectedInbound || self.held.is_some_and(|held| held.ends);
        self.next_expected.saturating_sub(u64::from(has_end))
    }

    /// Moves the cursor to the first row from `number` on.
    pub(crate) fn advance(&mut self, number: u64) {
        let cursor = self.skip_gap(number);
        self.cursor = cursor;
        if let Some(links) = &mut self.links {
            links.set(0, cursor, None);
        }
        self.gaps.retain(|gap| gap.from > cursor);
    }

    /// Removes the unread and held rows among `from..to`.
    pub(crate) fn add_gap(&mut self, from: u64, to: u64) {
        let (mut from, mut to) = (from.max(self.cursor), to.min(self.next_expected));
        if from >= to {
            return;
        }
        self.unread = self.unread.saturating_sub(self.count_between(from, to.min(self.visible_end())));
        if let Some(links) = &mut self.links {
            links.set(from, to, None);
        }
        self.gaps.retain(|gap| {
            let touches = gap.from <= to && from <= gap.to;
            if touches {
                (from, to) = (from.min(gap.from), to.max(gap.to));
            }
            !touches
        });
        self.gaps.insert(self.gaps.partition_point(|gap| gap.from < from), Interval { from, to });
        let first_held = self.skip_gap(self.visible_end());
        self.held = self.held.filter(|_| first_held < self.next_expected);
        if let Some(held) = &mut self.held {
            held.from = first_held;
        }
        self.advance(self.cursor);
    }
}
