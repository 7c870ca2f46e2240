//! Counters of a broker's activity, in memory. The counters of stored data are in [`super::queue`].

use std::cell::Cell;

use serde::Serialize;

/// What a broker has done since it was opened, counted at the commit. A transaction counts for the broker that began
/// it. Background work, such as polling, counts for every open broker of the context.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Counts {
    /// Messages of SEND.
    pub sends: u64,
    /// Messages received.
    pub receives: u64,
    /// Messages that came into a queue here, by SEND, by `enqueue`, or made by the broker.
    pub enqueued: u64,
    /// Delayed messages whose time came.
    pub delayed_dispatched: u64,
    /// Messages that other brokers have acknowledged.
    pub transmitted: u64,
    /// Transactions that were rolled back after they had done something.
    pub rollbacks: u64,
    /// Messages that were dropped.
    pub dropped: u64,
    /// Timers that fired.
    pub timers: u64,
}

impl Counts {
    fn add(&mut self, more: &Self) {
        self.sends += more.sends;
        self.receives += more.receives;
        self.enqueued += more.enqueued;
        self.delayed_dispatched += more.delayed_dispatched;
        self.transmitted += more.transmitted;
        self.rollbacks += more.rollbacks;
        self.dropped += more.dropped;
        self.timers += more.timers;
    }
}

/// The counts of one broker.
#[derive(Debug, Default)]
pub(crate) struct Tally(Cell<Counts>);

impl Tally {
    pub(crate) fn counts(&self) -> Counts {
        self.0.get()
    }

    pub(crate) fn add(&self, more: &Counts) {
        let mut counts = self.0.get();
        counts.add(more);
        self.0.set(counts);
    }
}
