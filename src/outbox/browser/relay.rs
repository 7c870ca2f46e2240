//! A broker's relay: the line of the calls that wait for a round, and the task that runs the rounds.
//!
//! A round serves the calls that came before it began. One also runs when another context announces a record, and
//! every [`POLL`].

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::fmt;
use std::rc::{Rc, Weak};

use futures_channel::oneshot;
use futures_util::FutureExt;
use gloo_timers::callback::Timeout;
use js_sys::Date;
use uuid::Uuid;

use super::pass::{Prepare, Prepared};
use super::record::Record;
use super::source::Source;
use super::wakes::{Channel, Observer, announce_source};
use crate::base::browser::spawn;
use crate::base::{Body, CollectVec, Error, Result};
use crate::outbox::verb::Staged;
use crate::runtime::staged::{Blocked, CatchUp};
use crate::web::lifecycle::Lifecycle;
use crate::web::registry::Member;

/// Milliseconds between thorough rounds. They find the records of a tab that has died, and retry after a failure.
const POLL: u32 = 5_000;
/// Milliseconds for which calls wait for one answer of a source or a hook. That may be waiting for the very call.
const PATIENCE: u32 = 5_000;
/// Milliseconds for which an idle connection stays open. That of a frozen worker would block the application's upgrade.
const LINGER: u32 = 1_000;

pub(super) enum Turn {
    Call(oneshot::Sender<Blocked>),
    /// A call of [`Relay::idle`], with its last key.
    Idle(Rc<Source>, f64, oneshot::Sender<Result<()>>),
    /// This context has staged a record after the turns before this one.
    Staged(Uuid),
}

pub(crate) struct Relay {
    pub(crate) broker: Rc<Member>,
    this: Weak<Self>,
    hook: Prepare,
    pub(super) sources: RefCell<Vec<Rc<Source>>>,
    /// The turns that the running round serves, and those that wait for a later one.
    pub(super) served: RefCell<Vec<Turn>>,
    pub(super) line: RefCell<VecDeque<Turn>>,
    /// Whether a source is in every round.
    pub(super) has_work: Cell<bool>,
    pub(super) is_due: Cell<bool>,
    is_poll_due: Cell<bool>,
    is_stalled: Cell<bool>,
    pub(super) is_suspended: Cell<bool>,
    observer: Cell<Option<Observer>>,
    channel: Cell<Option<Channel>>,
}

impl Relay {
    /// Makes the calls of `broker` catch up, until it is closed. What is staged waits for a call or for [`Self::wake`].
    pub(crate) fn start(broker: &Rc<Member>, hook: Prepare) -> Rc<Self> {
        let (sources, served, line, has_work, is_due, is_poll_due, is_stalled, observer, channel) = Default::default();
        let relay = Rc::new_cyclic(|this| Self {
            broker: Rc::clone(broker),
            this: Weak::clone(this),
            hook,
            sources,
            served,
            line,
            has_work,
            is_due,
            is_poll_due,
            is_stalled,
            is_suspended: Cell::new(false),
            observer,
            channel,
        });
        let this = Rc::downgrade(&relay);
        let observer = Observer::new(move |id, broker| {
            if let (Some(relay), Some(id)) = (this.upgrade(), id.as_string()) {
                relay.on_staged(&id, broker.as_string());
            }
        });
        relay.observer.set(Some(observer));
        broker.staged.set_relay(Rc::<Self>::clone(&relay));
        spawn(Rc::clone(&relay).run());
        relay
    }

    /// Tells the broker of a source, for good and in all contexts.
    pub(crate) fn source(&self, source: Source) -> Rc<Source> {
        let core = &self.broker.core;
        if core.sources.add(&source.name) && core.leases.is_some() {
            announce_source(&core.host.name, &source.name);
        }
        self.adopt(source)
    }

    pub(super) fn adopt(&self, source: Source) -> Rc<Source> {
        let mut sources = self.sources.borrow_mut();
        sources.iter().find(|known| known.name == source.name).cloned().unwrap_or_else(|| {
            let source = Rc::new(source);
            sources.push(Rc::clone(&source));
            source
        })
    }

    /// Asks for a round.
    pub(crate) fn wake(&self) {
        self.is_due.set(true);
        self.broker.core.sources.changed.notify();
    }

    /// Resolves after a thorough round over the records of `source` up to `last_key`.
    ///
    /// # Errors
    /// The cause that keeps one of them staged.
    pub(crate) fn idle(&self, source: Rc<Source>, last_key: f64) -> impl Future<Output = Result<()>> + use<> {
        let (sender, result) = oneshot::channel();
        if !self.broker.is_closed() {
            self.line.borrow_mut().push_back(Turn::Idle(source, last_key, sender));
            self.wake();
        }
        result.map(|result| result.unwrap_or_else(|_| Err(Error::closed())))
    }

    /// The records for the engine, each with the error that keeps its body staged.
    pub(crate) async fn prepare(&self, records: &[Record]) -> Vec<(Staged, Option<Error>)> {
        let watchdog = self.watchdog();
        let prepared = (self.hook)(records).await;
        drop(watchdog);
        let skew = self.broker.core.host.clock.now() - Date::now();
        // Both readings of the real clock may fall into different milliseconds.
        let skew = if skew.abs() <= 1.0 { 0.0 } else { skew };
        let staged = |(record, Prepared { body, problem }): (&Record, Prepared)| match body {
            Ok(body) => (record.for_engine(body, problem, skew), None),
            Err(error) => (record.for_engine(Body::none(), problem, skew), Some(error)),
        };
        records.iter().zip(prepared).map(staged).collect_vec()
    }

    fn on_staged(self: Rc<Self>, id: &str, broker: Option<String>) {
        let core = &self.broker.core;
        if broker.as_deref() == Some(&core.host.name) && core.leases.is_some() {
            core.sources.add(&Source::own("outbox", &core.host.name).name);
        }
        let (Ok(id), true) = (Uuid::try_parse(id), self.has_sources()) else { return };
        // A call joins the line in a task of its own, so this does too.
        spawn(async move {
            let mut line = self.line.borrow_mut();
            if !line.is_empty() || !self.served.borrow().is_empty() {
                line.push_back(Turn::Staged(id));
            }
        });
    }

    fn has_sources(&self) -> bool {
        let core = &self.broker.core;
        self.has_work.get() || core.sources.is_outdated(core) || !core.sources.names().is_empty()
    }

    /// Whether this context has staged a record after a call that still waits. That call must not see it.
    pub(super) fn is_after_a_call(&self, id: Uuid) -> bool {
        self.line.borrow().iter().any(|turn| matches!(turn, Turn::Staged(own) if *own == id))
    }

    /// A callback that does not keep the relay alive.
    fn callback(&self, call: fn(&Self)) -> impl Fn() + use<> {
        let this = Weak::clone(&self.this);
        move || {
            if let Some(relay) = this.upgrade() {
                call(&relay);
            }
        }
    }

    /// Lets all calls go on without the relay, if the result lives for longer than [`PATIENCE`].
    pub(super) fn watchdog(&self) -> Watchdog<'_> {
        let stall = self.callback(|relay| {
            relay.is_stalled.set(true);
            relay.served.borrow_mut().retain(|turn| !matches!(turn, Turn::Call(_)));
            relay.line.borrow_mut().retain(|turn| !matches!(turn, Turn::Call(_)));
        });
        Watchdog { relay: self, _timer: Timeout::new(PATIENCE, stall) }
    }

    /// While the page is suspended, the relay has no connection and no channel. A message would evict it from the cache.
    fn set_suspended(&self, is_suspended: bool) {
        self.is_suspended.set(is_suspended);
        let wake = self.callback(Self::wake);
        self.channel.set(if is_suspended { None } else { Channel::open(move |_| wake()) });
        if is_suspended { self.disconnect() } else { self.wake() }
    }

    fn disconnect(&self) {
        for source in &*self.sources.borrow() {
            source.disconnect();
        }
    }

    async fn run(self: Rc<Self>) {
        let core = &self.broker.core;
        let mut states = Vec::new();
        let mut listeners = None;
        let mut poll = None;
        let mut known = core.sources.names().len();
        while !self.broker.is_closed() {
            if !self.is_due.get() && known == core.sources.names().len() && !core.sources.is_outdated(core) {
                let _linger = self.has_work.get().then(|| Timeout::new(LINGER, self.callback(Self::disconnect)));
                // The loop checks the state again, so the result does not matter.
                let _ = core.sources.changed.listen().await;
                continue;
            }
            self.discover(&mut states).await;
            known = core.sources.names().len();
            if listeners.is_none() && !states.is_empty() {
                self.set_suspended(self.broker.is_suspended());
                let [suspend, restore] =
                    [|relay: &Self| relay.set_suspended(true), |relay: &Self| relay.set_suspended(false)];
                listeners = Some(Lifecycle::new(self.callback(suspend), self.callback(restore), || {}, |_| {}));
            }
            self.is_due.set(false);
            let is_poll = self.is_poll_due.take();
            self.round(&mut states, is_poll).await;
            if !self.has_work.get() {
                (listeners, poll) = (None, None);
                self.channel.take();
                self.disconnect();
            } else if is_poll || poll.is_none() {
                let on_poll = self.callback(|relay| {
                    relay.is_poll_due.set(true);
                    relay.wake();
                });
                poll = Some(Timeout::new(POLL, on_poll));
            }
        }
        self.close();
    }
}

impl fmt::Debug for Relay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Relay")
    }
}

impl CatchUp for Relay {
    fn turn(&self, is_behind_others: bool) -> Option<oneshot::Receiver<Blocked>> {
        if self.broker.is_closed() || !(self.has_sources() || is_behind_others) {
            return None;
        }
        let (sender, turn) = oneshot::channel();
        if !self.is_stalled.get() {
            self.line.borrow_mut().push_back(Turn::Call(sender));
            self.wake();
        }
        Some(turn)
    }

    fn close(&self) {
        self.observer.take();
        self.channel.take();
        self.served.take();
        self.line.take();
        self.disconnect();
        self.wake();
    }
}

/// See [`Relay::watchdog`].
pub(super) struct Watchdog<'a> {
    relay: &'a Relay,
    _timer: Timeout,
}

impl Drop for Watchdog<'_> {
    fn drop(&mut self) {
        self.relay.is_stalled.set(false);
    }
}
