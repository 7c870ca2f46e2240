//! The state of the custom store's tasks.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::rc::Rc;

use futures_channel::oneshot;
use futures_util::future::select;
use uuid::Uuid;

use crate::base::ids::text;
use crate::base::{Error, FailureRate, Instant, Map, Notifier, Result};
use crate::context::election::Election;
use crate::context::host::Host;
use crate::model::{Delayed, DelayedMessage, DelayedMessageStore, To};
use crate::runtime::breakers::Breakers;
use crate::runtime::core::Core;

/// The leader's jobs. They run concurrently, so one that waits does not hold up the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Job {
    /// Gives the messages in the handoff to the store.
    Forward,
    /// Has the store remove cancelled and dispatched messages.
    Clean,
    /// Fetches and dispatches what is due.
    Fetch,
}

impl Job {
    pub(super) const ALL: [Self; 3] = [Self::Forward, Self::Clean, Self::Fetch];

    /// The longest pause after a failure.
    pub(crate) fn longest_pause(self) -> f64 {
        if self == Self::Clean { 60_000.0 } else { 10_000.0 }
    }
}

/// The state of one job.
#[derive(Default)]
pub(crate) struct State {
    /// There may be new work since the last round began.
    pub(crate) is_wanted: Cell<bool>,
    /// The next round ignores pauses and back-offs.
    pub(crate) is_eager: Cell<bool>,
    pub(crate) wake: Notifier,
    /// Callers that await the end of the running round. `None`: no round is running.
    pub(crate) waiters: RefCell<Option<Vec<oneshot::Sender<()>>>>,
    /// The end of the pause after a failure.
    pub(crate) paused_until: Cell<Instant>,
    /// Consecutive failures.
    pub(crate) failures: Cell<u64>,
}

impl State {
    pub(super) fn want(&self, eager: bool) {
        self.is_wanted.set(true);
        self.is_eager.set(self.is_eager.get() || eager);
    }
}

/// The state that the jobs share.
#[derive(Default)]
pub(crate) struct StorePoller {
    pub(crate) calls: Calls,
    pub(crate) role: Rc<Election>,
    pub(crate) breakers: Breakers,
    pub(crate) rate: FailureRate,
    pub(crate) listing: Listing,
    /// Failed dispatch attempts per message, counted here in case the store does not count them.
    pub(crate) attempts: RefCell<Map<Uuid, u64>>,
    /// Dispatched messages that the store has yet to remove, in a mode without tombstones. They are not dispatched again.
    pub(crate) lingering: RefCell<Vec<Uuid>>,
    /// The problem last reported for a fetched value that is no message and has no id.
    pub(crate) unidentified: RefCell<Option<Rc<str>>>,
    /// The stamp of the handoff row after which the forwarder continues, and the waiting rows up to it.
    pub(crate) resume: RefCell<Option<(u64, Vec<Waiting>)>>,
    /// Fetched messages that were rescheduled. They stay held until the forwarder has replaced them.
    pub(crate) moved: RefCell<Vec<DelayedMessage>>,
    /// Messages that the fetch job is dispatching and will remove itself.
    pub(crate) dispatching: RefCell<Vec<Uuid>>,
    pub(crate) is_running: Cell<bool>,
    /// Wakes the tasks that wait for the role and watch the breakers.
    pub(crate) wake: Notifier,
    forward: State,
    clean: State,
    fetching: State,
    /// Consecutive rounds in which a due message could not be fetched, because another instance holds it.
    pub(crate) passed: Cell<u64>,
}

/// The state of a database's custom store. Only a database that has one runs the code of this folder.
pub(super) fn store_poller(core: &Core) -> Rc<StorePoller> {
    core.delayed_backend.get().cloned().and_then(|backend| Rc::<dyn Any>::downcast(backend).ok()).unwrap_or_default()
}

/// The application's store.
pub(super) fn store_of(core: &Core) -> Result<&Rc<dyn DelayedMessageStore>> {
    core.host.delayed_store.as_ref().ok_or_else(|| Error::internal("a custom store's backend has its store"))
}

impl StorePoller {
    pub(crate) fn is_lingering(&self, id: &str) -> bool {
        Uuid::try_parse(id).is_ok_and(|id| self.lingering.borrow().contains(&id))
    }

    pub(crate) fn state(&self, job: Job) -> &State {
        match job {
            Job::Forward => &self.forward,
            Job::Clean => &self.clean,
            Job::Fetch => &self.fetching,
        }
    }

    /// Wakes the fetch job, because the store has new messages.
    pub(crate) fn fetch_again(&self) {
        let state = self.state(Job::Fetch);
        state.want(false);
        state.wake.notify();
    }
}

/// What `pending` has learnt of the store in this context.
#[derive(Default)]
pub(crate) struct Listing {
    /// The queues whose last list had delayed messages.
    queues: RefCell<Vec<Rc<str>>>,
    /// A list was made without the store, and that has been reported.
    pub(crate) is_reported: Cell<bool>,
}

impl Listing {
    pub(crate) fn succeeded(&self, queue: &str, has_messages: bool) {
        self.is_reported.set(false);
        let mut queues = self.queues.borrow_mut();
        queues.retain(|other| **other != *queue);
        if has_messages {
            queues.push(queue.into());
        }
    }

    pub(crate) fn had_messages(&self, queue: &str) -> bool {
        self.queues.borrow().iter().any(|other| **other == *queue)
    }
}

/// A handoff row that waits. Later rows with the same time and destination must not overtake it.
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
        let has_order = !matches!(&self.to, To::Lane { key, .. } if key.is_unordered());
        has_order && self.stamp < other.stamp && self.at.total_cmp(&other.at).is_eq() && self.to == other.to
    }
}

/// How long `close` waits for [`Lasting`] calls, in milliseconds.
const CLOSE_TIMEOUT: f64 = 5_000.0;

/// The calls to the custom store that are in flight.
#[derive(Debug, Default)]
pub(crate) struct Calls {
    /// Notified when the last broker closes or the page is suspended.
    pub(crate) closing: Notifier,
    pub(crate) is_closed: Cell<bool>,
    /// The number of [`Lasting`] calls.
    lasting: Cell<u32>,
    ended: Notifier,
}

impl Calls {
    /// Abandons the calls in flight and refuses new ones.
    pub(crate) fn close(&self) {
        self.is_closed.set(true);
        self.closing.notify();
    }

    pub(crate) fn open(&self) {
        self.is_closed.set(false);
    }

    /// Resolves when the [`Lasting`] calls have finished, or after [`CLOSE_TIMEOUT`].
    pub(crate) async fn ended(&self, host: &Host) {
        if self.lasting.get() > 0 {
            select(self.ended.listen(), host.pulse.timer.sleep(CLOSE_TIMEOUT)).await;
        }
    }
}

/// Marks a call that `close` waits for.
pub(crate) struct Lasting<'a>(&'a Calls);

impl<'a> Lasting<'a> {
    pub(crate) fn new(calls: &'a Calls) -> Self {
        calls.lasting.set(calls.lasting.get() + 1);
        Self(calls)
    }
}

impl Drop for Lasting<'_> {
    fn drop(&mut self) {
        self.0.lasting.set(self.0.lasting.get().saturating_sub(1));
        if self.0.lasting.get() == 0 {
            self.0.ended.notify();
        }
    }
}
