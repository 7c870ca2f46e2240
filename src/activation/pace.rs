//! Whether a reader takes messages ahead, and how many.

use std::cell::Cell;

use num_traits::ToPrimitive;

use crate::runtime::lookahead::LONGEST;

/// The lanes of the first lookahead, and the most of any. More would make a long task of the commit.
const FIRST: usize = 16;
const MOST: usize = 64;
/// A lookahead that serves fewer calls costs more than it saves.
pub(super) const FEWEST: usize = 3;
/// The most messages that are taken one at a time after such a one.
const LONGEST_WAIT: u32 = 1_024;
/// How many percent of [`LONGEST`] the calls of a lookahead should take.
const PLANNED: f64 = 80.0;
/// In milliseconds. Some browsers round the time to this.
const CLOCK_STEP: f64 = 1.0;

#[derive(Default)]
pub(super) struct Pace {
    /// The milliseconds of the last commit that has brought one next message.
    commit: Cell<f64>,
    /// The lanes of the next lookahead. 0: [`FIRST`].
    lanes: Cell<usize>,
    /// How many more messages are taken one at a time, and how many that were at first.
    wait: Cell<u32>,
    last_wait: Cell<u32>,
}

impl Pace {
    pub(super) fn note_commit(&self, duration: f64) {
        self.commit.set(duration);
        self.wait.update(|wait| wait.saturating_sub(1));
    }

    /// The next message was of the same key. A lookahead would stop at such a one, since it keeps the queue's order.
    pub(super) fn note_same_key(&self) {
        self.wait.update(|wait| wait.max(2));
    }

    /// Whether a handler has left no time for another tab to commit a call and answer it.
    pub(super) fn is_quick(&self, handling: f64) -> bool {
        let commit = self.commit.get();
        handling < commit && handling <= CLOCK_STEP.max(commit / 2.0)
    }

    /// How many lanes a reader takes. `None`: it takes one message at a time for now.
    pub(super) fn lanes(&self) -> Option<usize> {
        let lanes = if self.lanes.get() == 0 { FIRST } else { self.lanes.get().min(MOST) };
        (self.wait.get() == 0).then_some(lanes)
    }

    /// A lookahead has asked for so many lanes, and has served so many calls in `duration` milliseconds.
    pub(super) fn note_lookahead(&self, lanes: usize, calls: usize, duration: f64) {
        let wait = if calls < FEWEST { (2 * self.last_wait.get()).clamp(4, LONGEST_WAIT) } else { 0 };
        self.wait.set(wait);
        self.last_wait.set(wait);
        let wanted = if calls == lanes { 4 * calls } else { FEWEST + calls + calls / 2 };
        // Lanes that are left when the time is up cost two more writes each, and a commit.
        let percent = (PLANNED * LONGEST / duration.clamp(CLOCK_STEP, LONGEST)).to_usize().unwrap_or_default();
        self.lanes.set(wanted.min(FEWEST.max(calls * percent / 100)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lookahead_takes_no_more_lanes_than_fit_into_its_time() {
        for (calls, duration, next) in [(16, 0.0, MOST), (16, 8.0, 32), (10, LONGEST, 8), (10, 5_000.0, 8)] {
            let pace = Pace::default();
            pace.note_lookahead(FIRST, calls, duration);
            assert_eq!(pace.lanes(), Some(next));
        }
    }
}
