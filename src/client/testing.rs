//! Tests that need no browser and no waiting.
//!
//! ```ignore-wasm32
//! use pocket_broker::prelude::*;
//! use pocket_broker::testing::{TestClock, block_on};
//!
//! block_on(async {
//!     let clock = TestClock::new();
//!     let client = Client::builder("shop").in_memory().clock(&clock).open().await?;
//!     let reminders = client.queue::<String>("reminders").await?;
//!     let _worker = reminders.activate(async |text| println!("{text}"));
//!
//!     reminders.enqueue(&"Tea is ready".into()).delay(Duration::from_secs(180)).await?;
//!     clock.advance(Duration::from_secs(180)).await;
//!     assert!(reminders.pending().await?.is_empty());
//!     Ok::<_, ClientError>(())
//! })?;
//! # Ok::<_, ClientError>(())
//! ```
//!
//! Outside a browser, workers run on the test's thread, and every call of a client lets them do all that they can before
//! it returns. Any executor works. With [`block_on`], workers also run while the test awaits something else. Several
//! clients on one `MemoryStorage` behave as tabs do.

#[cfg(not(target_arch = "wasm32"))]
pub use super::platform::MemoryStorage;
use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};
use std::time::{Duration, SystemTime};

use futures_channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;

use super::connection::{Connection, SharedTask, shared_task};
use super::platform;
use super::signals::unless;
use super::time::{instant, millis, system_time};
use crate::base::{Clock, Instant, Timer};
use crate::runtime::view::Query;
use crate::views::delayed::NextDue;

/// After so many stops, `advance` stops only for stored due times, handlers' timeouts and the test's sleeps. An idle worker
/// wakes every 15 seconds, so a year would otherwise take millions of stops.
const FINE_STOPS: u64 = 500;

/// How many pauses `advance` waits for a transport or a delayed store, and their length in milliseconds of real time.
/// Unlike one long pause, they are not used up while a busy machine runs the broker's own work.
const PAUSES: u32 = 40;
const PAUSE: f64 = 5.0;

/// Runs a future to its end, and the workers of this thread's clients beside it. It exists only outside a browser.
///
/// # Panics
/// If it is called inside another `block_on`.
#[cfg(any(doc, not(target_arch = "wasm32")))]
pub fn block_on<F: IntoFuture>(future: F) -> F::Output {
    futures_executor::block_on(platform::drive(future.into_future()))
}

/// A clock that stands still until a test advances it. Delays, retries, timers, expiry and timeouts all follow it. Pass it
/// to [`ClientBuilder::clock`](super::ClientBuilder::clock).
///
/// To see a call time out, `join` it with [`advance`](Self::advance). Awaited by itself, it waits for ever.
#[derive(Clone, Debug)]
pub struct TestClock(Rc<State>);

#[derive(Debug, Default)]
struct State {
    now: Cell<Instant>,
    utc_offset: Cell<f64>,
    sleepers: RefCell<Vec<Sleeper>>,
    clients: RefCell<Vec<Rc<Attached>>>,
}

#[derive(Debug)]
struct Attached {
    connection: Weak<Connection>,
    /// Its latest poll, which may still wait for a transport or a delayed store. It gives whether it has moved a message.
    poll: RefCell<Option<SharedTask<bool>>>,
}

/// Dropping it ends the sleep.
#[derive(Debug)]
struct Sleeper {
    until: Instant,
    owner: Owner,
    sender: oneshot::Sender<()>,
}

/// Who sleeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Owner {
    Engine,
    Timeout,
    Test,
}

impl TestClock {
    /// A clock at the start of the year 2030, UTC.
    pub fn new() -> Self {
        Self::starting_at(system_time(1_893_456_000_000.0))
    }

    /// A clock at this time.
    pub fn starting_at(time: SystemTime) -> Self {
        Self(Rc::new(State { now: Cell::new(instant(time)), ..State::default() }))
    }

    /// The clock's time.
    pub fn now(&self) -> SystemTime {
        system_time(self.0.now.get())
    }

    /// Changes the time zone, which is UTC at first. `minutes` is 60 for Berlin in winter, and -300 for New York.
    pub fn set_utc_offset(&self, minutes: i16) {
        self.0.utc_offset.set(f64::from(minutes) * 60_000.0);
    }

    /// Resolves once the clock has advanced by `time` from this call. Await it in a handler, a transport or a delayed
    /// store, to make that take time. It does not move the clock.
    pub fn sleep(&self, time: Duration) -> impl Future<Output = ()> + use<> {
        self.0.add_sleeper(millis(time), Owner::Test)
    }

    /// Moves the clock forward, and stops at each time at which a message, a retry, a timer or a timeout is due.
    ///
    /// At each stop, the workers of an in-memory client do all that they can. It does not wait for a handler that awaits
    /// the network, nor for workers on IndexedDB: use [`Queue::watch`](super::Queue::watch) for those. It waits about
    /// 200 ms of real time for a transport or a delayed store that awaits anything but this clock. The time limits of a
    /// store's calls stay in real time.
    pub async fn advance(&self, by: Duration) {
        let end = instant(system_time(self.0.now.get() + millis(by)));
        for stops in 0_u64.. {
            let mut next = self.run_due().await;
            for sleeper in self.0.sleepers.borrow().iter() {
                if !sleeper.sender.is_canceled() && (sleeper.owner != Owner::Engine || stops < FINE_STOPS) {
                    next = next.min(sleeper.until);
                }
            }
            if self.0.now.get() >= end {
                return;
            }
            let now = next.min(end);
            self.0.now.set(now);
            self.0.sleepers.borrow_mut().retain(|sleeper| sleeper.until > now);
        }
    }

    /// Lets the clients do what is due, and returns when more will be.
    async fn run_due(&self) -> Instant {
        let clients = self.0.clients.borrow().clone();
        let mut next = f64::INFINITY;
        platform::next_task().await;
        for attached in &clients {
            let Some(client) = attached.connection.upgrade() else { continue };
            while self.poll(attached, &client).await {
                platform::next_task().await;
            }
            platform::next_task().await;
            if let Ok(Some(due)) = client.run(async |broker| broker.see(NextDue).await).await
                && due > self.0.now.get()
            {
                next = next.min(due);
            }
        }
        next
    }

    /// Returns whether a message has moved. It ignores errors, which the client's own pollers meet and report.
    async fn poll(&self, attached: &Attached, client: &Rc<Connection>) -> bool {
        // This part calls no code of the application, so it always ends.
        let Ok((moved, None)) = client.run(async |broker| broker.poll_due().await).await else { return false };
        let has_more = client.core.host.delayed_store.is_some() || !client.core.routes.names.borrow().is_empty();
        if !has_more || attached.poll.borrow().clone().is_some_and(|poll| poll.now_or_never().is_none()) {
            return moved > 0;
        }
        let broker = Rc::clone(&client.broker);
        let poll = shared_task(async move { broker.poll().await.is_ok_and(|moved| moved > 0) });
        attached.poll.replace(Some(poll.clone()));
        for _ in 0..PAUSES {
            platform::next_task().await;
            // The poll may be waiting for that sleep, which ends only after the clock has moved on.
            if self.0.is_test_asleep() || platform::drive(unless(client.sleep(PAUSE), poll.clone())).await.is_some() {
                break;
            }
        }
        moved > 0 || poll.now_or_never() == Some(Ok(true))
    }

    pub(super) fn ports(&self) -> (Rc<dyn Clock>, Rc<dyn Timer>) {
        (self.0.clone(), self.0.clone())
    }

    pub(super) fn attach(&self, connection: &Rc<Connection>) {
        let attached = Attached { connection: Rc::downgrade(connection), poll: RefCell::default() };
        self.0.clients.borrow_mut().push(Rc::new(attached));
    }
}

impl Default for TestClock {
    fn default() -> Self {
        Self::new()
    }
}

impl Clock for State {
    fn now(&self) -> Instant {
        self.now.get()
    }

    fn utc_offset(&self, _: Instant) -> f64 {
        self.utc_offset.get()
    }
}

impl Timer for State {
    fn sleep(&self, ms: f64) -> LocalBoxFuture<'static, ()> {
        self.add_sleeper(ms, Owner::Engine)
    }

    fn limit(&self, ms: f64) -> LocalBoxFuture<'static, ()> {
        self.add_sleeper(ms, Owner::Timeout)
    }
}

impl State {
    fn is_test_asleep(&self) -> bool {
        self.sleepers.borrow().iter().any(|sleeper| sleeper.owner == Owner::Test && !sleeper.sender.is_canceled())
    }

    fn add_sleeper(&self, ms: f64, owner: Owner) -> LocalBoxFuture<'static, ()> {
        let (sender, woken) = oneshot::channel();
        let mut sleepers = self.sleepers.borrow_mut();
        sleepers.retain(|sleeper| !sleeper.sender.is_canceled());
        if ms > 0.0 {
            sleepers.push(Sleeper { until: self.now.get() + ms, owner, sender });
        }
        woken.map(drop).boxed_local()
    }
}
