//! TODO

use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::Rc;

use futures_channel::oneshot;
use uuid::Uuid;

use crate::base::ids::text;
use crate::base::{CircuitBreaker, FailureRate, Instant, Map, Notifier};
use crate::context::election::Election;
use crate::model::{Delayed, DelayedMessage, To};
use crate::runtime::core::Core;
use crate::runtime::store_calls::Calls;

/// What the leader does, each beside the others: what one of them waits for does not hold up the rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Job {
    /// Giving the store what lies in the hop.
    Forward,
    /// Having it remove what is not to be there any more.
    Clean,
    /// Dispatching what is due.
    Fetch,
}

/// How a chore stands.
#[derive(Default)]
pub(crate) struct State {
    /// Something has come, or the page is back, since it last looked.
    pub(crate) is_wanted: Cell<bool>,
    /// Whether what has failed is not waited for.
    pub(crate) is_eager: Cell<bool>,
    pub(crate) wake: Notifier,
    /// Who waits for the round that runs; `None`: none runs.
    pub(crate) waiters: RefCell<Option<Vec<oneshot::Sender<()>>>>,
    /// Until then it pauses after a failure.
    pub(crate) paused_until: Cell<Instant>,
    /// How often it has failed in a row.
    pub(crate) failures: Cell<u64>,
}

impl State {
    fn want(&self, eager: bool) {
        self.is_wanted.set(true);
        self.is_eager.set(self.is_eager.get() || eager);
    }
}

/// What the poller knows, and how to wake it.
#[derive(Default)]
pub(crate) struct StorePoller {
    pub(crate) calls: Calls,
    pub(crate) role: Rc<Election>,
    /// Giving messages to the store, fetching what is due, dispatching it.
    pub(crate) store: CircuitBreaker,
    pub(crate) fetch: CircuitBreaker,
    pub(crate) dispatch: CircuitBreaker,
    pub(crate) rate: FailureRate,
    /// How often messages that can't be dispatched were tried here, whatever the store counts.
    pub(crate) attempts: RefCell<Map<Uuid, u64>>,
    /// What was dispatched here in a mode that remembers nothing, and could not be removed: it does not come again and again.
    pub(crate) lingering: RefCell<Vec<Uuid>>,
    /// What is no message and has no id to be known by, as it was told last.
    pub(crate) strange: RefCell<Option<Rc<str>>>,
    /// Behind which row of the hop the pump goes on, and what waits before that.
    pub(crate) resume: RefCell<Option<(u64, Vec<Waiting>)>>,
    /// What was fetched and had been moved: held until the pump has been there.
    pub(crate) moved: RefCell<Vec<DelayedMessage>>,
    /// What this context has dispatched and is about to have removed.
    pub(crate) in_hand: RefCell<Vec<Uuid>>,
    pub(crate) is_running: Cell<bool>,
    /// Of who waits to lead, or for a breaker to trigger.
    pub(crate) wake: Notifier,
    forward: State,
    clean: State,
    fetching: State,
    /// How often in a row nothing could be had although something was due: others hold it.
    pub(crate) passed: Cell<u64>,
}

impl fmt::Debug for StorePoller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StorePoller").field("is_running", &self.is_running).finish_non_exhaustive()
    }
}

impl StorePoller {
    pub(crate) fn state(&self, job: Job) -> &State {
        match job {
            Job::Forward => &self.forward,
            Job::Clean => &self.clean,
            Job::Fetch => &self.fetching,
        }
    }

    /// Wakes it, whatever it waits for.
    pub(crate) fn notify(&self) {
        self.wake.notify();
        Job::ALL.into_iter().for_each(|job| self.state(job).wake.notify());
    }

    /// The store has something new: when the next is due is to be asked again.
    pub(crate) fn fetch_again(&self) {
        let state = self.state(Job::Fetch);
        state.want(false);
        state.wake.notify();
    }

    /// The broker is closed, or the page sleeps: another context is to lead, and nothing that the store has begun for this one is to be in its way.
    pub(crate) fn close(&self) {
        self.role.release();
        self.calls.close();
        self.notify();
    }
}

impl Job {
    const ALL: [Self; 3] = [Self::Forward, Self::Clean, Self::Fetch];

    /// The longest pause after a failure.
    pub(crate) fn longest_pause(self) -> f64 {
        if self == Self::Clean { 60_000.0 } else { 10_000.0 }
    }
}

impl Core {
    /// Something lies in the hop, or is to be removed: committed here, or, as a hint says, elsewhere.
    pub(crate) fn wake_store_poller(self: &Rc<Self>) {
        self.want_jobs(false);
    }

    /// The page is back, or is seen by somebody: what has failed is tried at once, and whoever can be seen leads.
    pub(crate) fn wake_store_poller_eagerly(self: &Rc<Self>) {
        self.want_jobs(true);
    }

    fn want_jobs(&self, eager: bool) {
        if self.host.delayed_store.is_none() {
            return;
        }
        for job in Job::ALL {
            let state = self.stored.state(job);
            state.want(eager);
            // Who waits to lead keeps its place in the line.
            if self.stored.role.is_held() {
                state.wake.notify();
            }
        }
    }
}

/// A row that waits: those of its time and destination that were stored after it are not to go first.
#[derive(Clone, Debug)]
pub(crate) struct Waiting {
    pub(crate) id: Rc<str>,
    at: Instant,
    to: To,
    stamp: u64,
}

impl Waiting {
    pub(crate) fn of(delayed: &Delayed) -> Self {
        Self { id: text(delayed.id), at: delayed.place.at, to: delayed.to.clone(), stamp: delayed.place.stamp }
    }

    pub(crate) fn keeps(&self, other: &Self) -> bool {
        let has_order = !matches!(&self.to, To::Lane { key, .. } if key.is_loose());
        has_order && self.stamp < other.stamp && self.at.total_cmp(&other.at).is_eq() && self.to == other.to
    }
}
