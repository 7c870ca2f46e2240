//! The ports through which the broker reaches its environment.

use std::fmt;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;

use crate::base::{Clock, Ids, RealTime, Timer};
use crate::context::locks::Sharing;
use crate::model::{DelayedMessageStore, DelayedSettings, Notification};
use crate::store::Store;

/// Everything that the broker needs from outside: storage, time, randomness and a way to run tasks.
#[derive(Clone)]
pub struct Host {
    /// The broker's name, which is recorded in failed messages.
    pub name: Rc<str>,
    /// Where records are kept.
    pub store: Rc<dyn Store>,
    /// The current time.
    pub clock: Rc<dyn Clock>,
    /// Sleeps by `clock`.
    pub timer: Rc<dyn Timer>,
    /// Random bytes.
    pub ids: Rc<dyn Ids>,
    /// How other contexts are kept out of the groups that this one holds.
    pub sharing: Sharing,
    /// Real time, whatever `clock` the application gave. Heartbeats, leases and takeovers use it.
    pub pulse: RealTime,
    /// Settings of delayed delivery.
    pub delayed: DelayedSettings,
    /// The custom store for delayed messages. `None`: they wait in the broker's database.
    pub delayed_store: Option<Rc<dyn DelayedMessageStore>>,
    /// Whether the page is hidden, so that its timers may be throttled.
    pub is_hidden: Rc<dyn Fn() -> bool>,
    /// Starts a background task.
    pub spawn: Rc<dyn Fn(LocalBoxFuture<'static, ()>)>,
    /// Publishes a notification to other contexts. It is a hint: correctness does not depend on its arrival.
    pub wake: Rc<dyn Fn(&Notification)>,
}

impl fmt::Debug for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Host")
    }
}
