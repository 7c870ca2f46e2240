//! The back-off of a whole backlog: a circuit breaker for each destination, in the memory of one activation or route.

mod parked;
mod pauses;

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::{Rc, Weak};

use self::pauses::KnownPause;
use super::SharedBroker;
use crate::base::{CollectVec, Map, doubled};
use crate::model::{Notification, Resumed};
use crate::runtime::core::Observer;

/// The destination of a handler that names none: all of its messages.
pub(crate) const EVERYWHERE: &str = "";
/// The destination of a body that is no request, or one that is not known yet. No outage holds it up.
pub(super) const NOWHERE: &str = "none";

/// So many different messages must fail in a row before a destination counts as down. Fewer may be at fault themselves.
const THRESHOLD: usize = 5;
/// The same for failures whose cause is probably the message's own. It only limits the writes of a long backlog.
const OWN_THRESHOLD: usize = 100;
const MOST_SUSPECTS: usize = 10_000;
/// The wait after the first failed probe. It doubles up to the longest. All times are in milliseconds.
const FIRST_WAIT: f64 = 2_000.0;
const LONGEST_WAIT: f64 = 60_000.0;
/// A new message may probe ahead of the back-off, at most once in this time.
const EARLY_PROBES: f64 = 10_000.0;
/// Multiples of this spread evenly over [0, 1), so successive probes sample the whole backlog.
pub(super) const GOLDEN_RATIO: f64 = 0.618_034;
/// A clock that loses less than this has only drifted.
const DRIFT: f64 = 100.0;

/// The wait of a message whose probe has failed. The back-off decides when it is tried again, so a short wait of its own would
/// only cost storage transactions.
pub(crate) fn long_wait(jitter: f64) -> f64 {
    (LONGEST_WAIT * (1.0 - jitter)).round()
}

/// Why the messages for a destination wait.
pub(crate) fn outage_text(destination: &str) -> String {
    if destination == EVERYWHERE {
        return "Not handled yet: the handler is postponing other messages.".into();
    }
    format!("Not sent yet: other requests to {destination} are failing.")
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Cause {
    /// No request has failed: the application has postponed the message.
    pub(crate) is_deferral: bool,
    /// The cause is probably the message's own.
    pub(crate) is_own: bool,
}

/// The state of a destination. Its times are by [`Backoffs::now`].
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Health {
    pub(crate) is_down: bool,
    pub(crate) next_probe: f64,
    /// The probes that have failed since it went down.
    pub(super) probes: u32,
    /// Some of the failures were deferrals, so those messages may be waiting for an earlier one.
    pub(super) may_await_earlier: bool,
    /// The attempt that probes it now.
    pub(super) prober: Option<u64>,
    /// While a parked run that was woken has had no answer: when the next one is woken anyway.
    next_wake: f64,
    /// The last attempt that began before it went down. Only the failures of later ones lengthen the wait.
    down_after: u64,
    /// Since the last success.
    failures: usize,
    has_failed_request: bool,
}

#[derive(Default)]
struct Backoff {
    destination: Rc<str>,
    health: Health,
    /// The messages that have failed since the last success, each with [`Cause::is_own`].
    failed: Vec<(Rc<str>, bool)>,
    /// The conversations that were postponed since the last success.
    postponed: Map<Rc<str>, ()>,
    /// Messages that failed while others succeeded. Their failures say nothing about the destination.
    suspects: Map<Rc<str>, ()>,
    next_early_probe: f64,
    pause: Option<KnownPause>,
    /// The handles of a saga's [`parked`] runs. The next probe is first.
    parked: VecDeque<Rc<str>>,
    /// Until then no success wakes them all, so runs that fail for reasons of their own are not tried after each.
    next_recovery: f64,
}

impl Backoff {
    fn reset(&mut self) {
        self.health = Health::default();
        self.failed.clear();
    }
}

/// The destinations of one activation or route.
pub(crate) struct Backoffs {
    broker: SharedBroker,
    /// The activation's queue. A route has none.
    queue: Option<Rc<str>>,
    random: fn() -> f64,
    /// Called when a destination counts as up again.
    resumed: Box<dyn Fn()>,
    all: RefCell<Vec<Backoff>>,
    /// The conversations that were postponed in an outage that is over. Their waits are to end.
    pub(super) recovered: RefCell<Vec<Rc<str>>>,
    /// The handler sends requests. The pause of an origin means nothing to any other.
    pub(crate) has_requests: Cell<bool>,
    /// They are a saga's. An outage holds nothing back, and its runs are [`parked`] instead.
    pub(crate) parks: Cell<bool>,
    attempts: Cell<u64>,
    /// How far the broker's clock was ahead of the monotonic one, and by how much it has been set back.
    clock: Cell<(f64, f64)>,
}

impl Backoffs {
    pub(crate) fn new(
        broker: &SharedBroker,
        queue: Option<Rc<str>>,
        random: fn() -> f64,
        resumed: Box<dyn Fn()>,
    ) -> Rc<Self> {
        let backoffs = Rc::new(Self {
            broker: Rc::clone(broker),
            queue,
            random,
            resumed,
            all: RefCell::default(),
            recovered: RefCell::default(),
            has_requests: Cell::new(false),
            parks: Cell::new(false),
            attempts: Cell::new(0),
            clock: Cell::new((f64::NEG_INFINITY, 0.0)),
        });
        let observer: Weak<Self> = Rc::downgrade(&backoffs);
        broker.core.observe(observer);
        backoffs
    }

    /// The random fraction by which a wait is shortened, so that devices that failed together do not retry together.
    pub(crate) fn jitter(&self) -> f64 {
        (self.random)() * 0.3
    }

    /// Follows the broker's clock, except when that is set back. The monotonic clock alone would not do: it stops while
    /// the device sleeps, and a test clock does not move it.
    pub(crate) fn now(&self) -> f64 {
        let clock = &self.broker.core.host.clock;
        let time = clock.now();
        let current = time - clock.monotonic().unwrap_or(0.0);
        let (lead, correction) = self.clock.get();
        let is_set_back = current < lead - DRIFT;
        self.clock.set(if is_set_back {
            (current, correction + lead - current)
        } else {
            (lead.max(current), correction)
        });
        time + self.clock.get().1
    }

    /// `change` must not call the broker or these back-offs.
    fn change(&self, destination: &str, change: &mut dyn FnMut(&mut Backoff)) {
        let mut all = self.all.borrow_mut();
        if let Some(backoff) = all.iter_mut().find(|backoff| *backoff.destination == *destination) {
            return change(backoff);
        }
        let mut backoff = Backoff { destination: destination.into(), ..Backoff::default() };
        change(&mut backoff);
        all.push(backoff);
    }

    pub(crate) fn health(&self, destination: &str) -> Health {
        let all = self.all.borrow();
        all.iter()
            .find(|backoff| *backoff.destination == *destination)
            .map(|backoff| backoff.health)
            .unwrap_or_default()
    }

    pub(crate) fn destinations(&self) -> Vec<Rc<str>> {
        self.all.borrow().iter().map(|backoff| Rc::clone(&backoff.destination)).collect_vec()
    }

    /// The destinations that are down or paused.
    pub(super) fn blocked(self: &Rc<Self>) -> Vec<Rc<str>> {
        let mut blocked = self.destinations();
        blocked.retain(|destination| {
            let holds_back = !self.parks.get();
            let heeds_pause = (holds_back && self.has_requests.get()) || **destination == *EVERYWHERE;
            (holds_back && self.health(destination).is_down) || (heeds_pause && self.pause_left(destination) > 0.0)
        });
        blocked
    }

    /// Whether no destination is failing or paused, so that the next message in order may be taken.
    pub(super) fn is_healthy(self: &Rc<Self>) -> bool {
        let is_failing = !self.parks.get() && self.all.borrow().iter().any(|backoff| backoff.health.failures > 0);
        !is_failing && self.recovered.borrow().is_empty() && self.blocked().is_empty()
    }

    /// Returns the number of a new attempt.
    pub(crate) fn begin(&self) -> u64 {
        self.attempts.set(self.attempts.get() + 1);
        self.attempts.get()
    }

    /// Whether a destination is up, or this attempt probes it. If a probe is due, this attempt becomes the probe,
    /// unless it is 0: one that is over.
    pub(crate) fn claim(&self, destination: &str, attempt: u64) -> bool {
        let now = self.now();
        let mut may_send = true;
        self.change(destination, &mut |Backoff { health, .. }| {
            if health.is_down && health.next_probe <= now && attempt > 0 {
                health.prober.get_or_insert(attempt);
            }
            may_send = !health.is_down || health.prober == Some(attempt);
        });
        may_send
    }

    /// Lets another attempt probe.
    pub(crate) fn end(&self, attempt: u64) {
        for backoff in self.all.borrow_mut().iter_mut() {
            backoff.health.prober.take_if(|prober| *prober == attempt);
        }
    }

    /// Counts a failure against a destination.
    pub(crate) fn fail(&self, destination: &str, message_id: &Rc<str>, cause: Cause, attempt: u64) {
        let now = self.now();
        self.change(destination, &mut |backoff| {
            if !cause.is_deferral && !backoff.health.has_failed_request {
                // The back-off of failed requests does not inherit the waits that the application has asked for.
                backoff.reset();
                backoff.health.has_failed_request = true;
            }
            let Backoff { health, failed, suspects, .. } = backoff;
            health.may_await_earlier |= cause.is_deferral;
            // A saga has other attempts between its probes.
            let is_probe = attempt > health.down_after && (!self.parks.get() || health.next_probe <= now);
            if health.is_down && (is_probe || health.prober == Some(attempt)) {
                health.next_wake = 0.0;
                let wait = doubled(FIRST_WAIT, health.probes.into(), LONGEST_WAIT);
                health.next_probe = now + (wait * (1.0 - self.jitter())).round();
                health.probes = health.probes.saturating_add(1);
            }
            if suspects.contains_key(message_id) {
                return;
            }
            health.failures = health.failures.saturating_add(1);
            let failure = (Rc::clone(message_id), cause.is_own);
            if !failed.contains(&failure) {
                failed.push(failure);
            }
            let alike = failed.iter().filter(|(_, is_own)| *is_own == cause.is_own).count();
            if !health.is_down && alike >= if cause.is_own { OWN_THRESHOLD } else { THRESHOLD } {
                health.is_down = true;
                health.down_after = self.attempts.get();
            }
        });
    }

    /// These conversations wait for a destination. If it is failing, its recovery ends their waits.
    pub(super) fn postponed(&self, destination: &str, handles: Vec<Rc<str>>) {
        if self.health(destination).failures > 0 {
            self.change(destination, &mut |backoff| {
                for handle in &handles {
                    backoff.postponed.insert(Rc::clone(handle), ());
                }
            });
        }
    }

    /// A destination has answered.
    pub(crate) fn succeed(&self, destination: &str, message_id: &str) {
        let mut has_recovered = false;
        for backoff in self.all.borrow_mut().iter_mut().filter(|backoff| *backoff.destination == *destination) {
            // A shorter outage has left no message with a long wait.
            has_recovered = backoff.health.failures.max(backoff.postponed.len()) >= THRESHOLD;
            if has_recovered {
                self.recovered.borrow_mut().extend(backoff.postponed.keys().cloned());
            }
            if backoff.suspects.len() > MOST_SUSPECTS {
                backoff.suspects.clear();
            }
            for (id, _) in &backoff.failed {
                backoff.suspects.insert(Rc::clone(id), ());
            }
            backoff.suspects.remove(message_id);
            backoff.postponed.clear();
            backoff.reset();
        }
        if has_recovered {
            (self.resumed)();
        }
    }

    /// The destination counts as up again.
    pub(super) fn reset(&self, destination: &str) {
        self.change(destination, &mut Backoff::reset);
    }

    /// Every destination counts as up again. With `ends_pauses`, the pauses that servers asked for end too.
    pub(crate) fn resume(&self, ends_pauses: bool) {
        let mut was_blocked = false;
        for backoff in self.all.borrow_mut().iter_mut() {
            was_blocked |= backoff.health.is_down;
            if ends_pauses {
                was_blocked |= backoff.pause.take().is_some();
            }
            backoff.parked.clear();
            backoff.reset();
        }
        if was_blocked {
            (self.resumed)();
        }
    }

    /// When a new message may probe ahead of the back-off.
    pub(super) fn next_early_probe(&self, destination: &str) -> f64 {
        let mut next = 0.0;
        self.change(destination, &mut |backoff| next = backoff.next_early_probe);
        next
    }

    pub(super) fn probe_early(&self, destination: &str) {
        let now = self.now();
        self.change(destination, &mut |backoff| {
            backoff.next_early_probe = now + EARLY_PROBES;
            backoff.health.next_probe = 0.0;
        });
    }
}

impl Observer for Backoffs {
    fn notified(&self, notification: &Notification) {
        match &notification.resumed {
            Some(Resumed { queue: None, .. }) => self.resume(false),
            Some(Resumed { queue, destination: None }) if *queue == self.queue => self.resume(true),
            Some(Resumed { queue, destination: Some(up) }) if *queue == self.queue && self.health(up).is_down => {
                self.succeed(up, "");
            }
            _ => {}
        }
    }
}
