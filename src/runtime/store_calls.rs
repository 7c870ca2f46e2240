//! TODO

use std::cell::Cell;

use futures_util::future::select;

use crate::base::Notifier;
use crate::context::host::Host;

/// For so many, when the broker is closed meanwhile.
const LAST: f64 = 5_000.0;

/// The calls that are under way.
#[derive(Debug, Default)]
pub(crate) struct Calls {
    /// Told when the broker is closed, or the page sleeps.
    pub(crate) closing: Notifier,
    pub(crate) is_closed: Cell<bool>,
    /// How many a close waits for.
    lasting: Cell<u32>,
    ended: Notifier,
}

impl Calls {
    /// Nobody waits for an answer any more, and nothing is asked.
    pub(crate) fn close(&self) {
        self.is_closed.set(true);
        self.closing.notify();
    }

    /// From now on calls may be made.
    pub(crate) fn open(&self) {
        self.is_closed.set(false);
    }

    /// Resolves when what was begun and has to come to its end has, or when that takes too long.
    pub(crate) async fn ended(&self, host: &Host) {
        if self.lasting.get() > 0 {
            select(self.ended.listen(), host.pulse.timer.sleep(LAST)).await;
        }
    }
}

/// One call more that a close waits for.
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
