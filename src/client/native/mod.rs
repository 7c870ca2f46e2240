//! The platform outside a browser: memory, the system's clock and the calling thread. `browser` offers the same names.
//!
//! `serializer` and `client::deserializer` imitate the browser's formats, and `tests/client/formats.rs` tests both platforms
//! against one table. `executor` runs the background tasks, `storage` and `locks` connect several clients, and
//! `client::testing` has the clock for tests.

mod executor;
pub(super) mod format;
mod locks;
mod serializer;
mod shape;
mod storage;

pub(super) use self::executor::{drive, next_task, spawn, start};
pub use self::storage::MemoryStorage;
use std::hash::{BuildHasher, RandomState};
use std::io::Write;
use std::rc::Rc;
use std::time::{Duration, UNIX_EPOCH};

use futures_util::future::LocalBoxFuture;
use futures_util::{FutureExt, Stream, stream};

use super::failure::MessageFailure;
use super::settings::Settings;
use super::signals::Signals;
use super::time::millis;
use crate::base::{Clock, Error, ErrorCode, Ids, Instant, RealTime, Result, Timer, Value};
use crate::broker::Broker;
use crate::context::host::Host;
use crate::context::locks::Sharing;
use crate::model::Notification;
use crate::store::MemoryStore;

pub(super) type OpenBroker = Broker;

pub(super) async fn open(settings: Settings, signals: &Rc<Signals>) -> Result<Rc<OpenBroker>> {
    if !settings.is_in_memory {
        let text = "There is no IndexedDB outside a browser. In a test, call `in_memory` before `open`.";
        return Err(Error::new(ErrorCode::NotSupported, text));
    }
    let (clock, timer) = settings.clock.unwrap_or((Rc::new(System), Rc::new(System)));
    let (delayed_store, backend) = settings.delayed_store.unzip();
    let mut host = Host {
        name: settings.name.into(),
        store: Rc::new(MemoryStore::new()),
        clock,
        timer,
        ids: Rc::new(System),
        sharing: Sharing::Alone,
        pulse: RealTime { clock: Rc::new(System), timer: Rc::new(System) },
        delayed: settings.delayed,
        delayed_store,
        is_hidden: Rc::new(|| false),
        spawn: Rc::new(spawn),
        wake: Rc::new(|_| {}),
    };
    let tab = settings.storage.map(|storage| storage.connect(&mut host));
    let broker = Broker::open_with(host, Value::undefined(), backend.map(|new| new())).await?;
    let broker = Rc::new(broker.with_lock_timeout(settings.lock_timeout));
    if let Some(tab) = tab {
        tab.attach(&broker, signals);
    }
    let signals = Rc::clone(signals);
    broker.listen(Rc::new(move |notification| notify(&signals, notification)));
    Ok(broker)
}

fn notify(signals: &Signals, notification: &Notification) {
    signals.changed(&notification.queues, notification.subjects.names(), notification.delayed);
    for failed in &notification.failed {
        signals.failures.publish(&MessageFailure::of(failed));
    }
    for critical in &notification.critical {
        signals.critical(&critical.source, critical.error.code.as_deref(), &critical.error.message);
    }
}

pub(super) async fn delete(_name: String) -> Result<()> {
    let text = "There is no IndexedDB outside a browser. To start afresh in a test, close the client and open one on new storage.";
    Err(Error::new(ErrorCode::NotSupported, text))
}

pub(super) fn resumes() -> impl Stream<Item = ()> {
    stream::pending()
}

pub(super) fn is_offline() -> bool {
    false
}

pub(super) fn random() -> f64 {
    let mut bytes = [0; 4];
    System.fill(&mut bytes);
    f64::from(u32::from_le_bytes(bytes)) / f64::from(u32::MAX)
}

pub(super) fn print(text: &str) {
    // `eprintln!` would panic if stderr is closed.
    let _ = writeln!(std::io::stderr(), "{text}");
}

struct System;

impl Clock for System {
    fn now(&self) -> Instant {
        UNIX_EPOCH.elapsed().map_or(0.0, millis)
    }
}

impl Timer for System {
    fn sleep(&self, ms: f64) -> LocalBoxFuture<'static, ()> {
        // A longer wait could overflow the system's `Instant`.
        const CENTURY: Duration = Duration::from_hours(100 * 365 * 24);
        match Duration::try_from_secs_f64(ms.max(0.0) / 1_000.0) {
            Ok(wait) if wait < CENTURY => futures_timer::Delay::new(wait).boxed_local(),
            _ => std::future::pending().boxed_local(),
        }
    }
}

impl Ids for System {
    fn fill(&self, bytes: &mut [u8]) {
        // Each `RandomState` has other keys, which the operating system has seeded.
        let random = std::iter::repeat_with(|| RandomState::new().hash_one(()).to_le_bytes()).flatten();
        for (byte, random) in bytes.iter_mut().zip(random) {
            *byte = random;
        }
    }
}
