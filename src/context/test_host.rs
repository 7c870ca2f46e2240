//! A [`Host`] for unit tests: an empty store in memory, a clock that stands still, and timers that never fire.

use std::cell::Cell;
use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;

use crate::base::{Clock, Ids, Instant, RealTime, Timer};
use crate::context::host::Host;
use crate::context::locks::Sharing;
use crate::model::DelayedSettings;
use crate::store::MemoryStore;

pub(crate) const NOW: Instant = 1_000.0;

/// Its background tasks never run, unless the test replaces `spawn`.
pub(crate) fn test_host() -> Host {
    Host {
        name: "test".into(),
        store: Rc::new(MemoryStore::new()),
        clock: Rc::new(Stopped),
        timer: Rc::new(Stopped),
        ids: Rc::new(Counter::default()),
        sharing: Sharing::Alone,
        pulse: RealTime { clock: Rc::new(Stopped), timer: Rc::new(Stopped) },
        delayed: DelayedSettings::default(),
        delayed_store: None,
        is_hidden: Rc::new(|| false),
        spawn: Rc::new(drop),
        wake: Rc::new(|_| {}),
    }
}

struct Stopped;

impl Clock for Stopped {
    fn now(&self) -> Instant {
        NOW
    }
}

impl Timer for Stopped {
    fn sleep(&self, _: f64) -> LocalBoxFuture<'static, ()> {
        std::future::pending().boxed_local()
    }
}

#[derive(Default)]
struct Counter(Cell<u8>);

impl Ids for Counter {
    fn fill(&self, bytes: &mut [u8]) {
        self.0.update(|count| count + 1);
        bytes.fill(self.0.get());
    }
}
