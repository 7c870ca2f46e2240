//! TODO

use std::fmt;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;

use crate::base::{Clock, Ids, RealTime, Timer};
use crate::context::locks::Sharing;
use crate::model::{DelayedMessageStore, DelayedSettings, Notification};
use crate::store::Store;

/// Everything the rules need and do not have: storage, time, chance, a place to run.
#[derive(Clone)]
pub struct Host {
    /// What the broker is called: it is said in messages that failed.
    pub name: Rc<str>,
    /// Where records are kept.
    pub store: Rc<dyn Store>,
    /// The present.
    pub clock: Rc<dyn Clock>,
    /// To wait with.
    pub timer: Rc<dyn Timer>,
    /// Random bytes.
    pub ids: Rc<dyn Ids>,
    /// What keeps other contexts from the groups that this one reads.
    pub sharing: Sharing,
    /// Real time, to tell the living from the dead by.
    pub pulse: RealTime,
    /// Settings of delayed delivery.
    pub delayed: DelayedSettings,
    /// Where delayed messages wait, if not in the broker's database.
    pub delayed_store: Option<Rc<dyn DelayedMessageStore>>,
    /// Whether nobody sees the context, so that its timers may be late.
    pub is_hidden: Rc<dyn Fn() -> bool>,
    /// Runs a task beside the caller.
    pub spawn: Rc<dyn Fn(LocalBoxFuture<'static, ()>)>,
    /// Tells other contexts what a commit touched. A hint: nothing depends on its arrival.
    pub wake: Rc<dyn Fn(&Notification)>,
}

impl fmt::Debug for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Host")
    }
}
