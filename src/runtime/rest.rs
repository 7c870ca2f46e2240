//! Paces live values, so that watching takes a small share of a busy broker's time. A read delays every write.

use std::rc::Rc;

use futures_util::FutureExt;

use crate::runtime::core::Core;

/// A live value rests this many times as long as its read took.
const REST: f64 = 15.0;
/// The milliseconds of reading after which rests begin, so that a short burst of commits is shown at once.
const BURST: f64 = 30.0;
/// The milliseconds without a commit that end a rest after a quick read. A busy context posts more often.
const QUIET: f64 = 150.0;

impl Core {
    /// Resolves when a live value may be read again. Its last read has just ended, and took `cost` milliseconds.
    /// `is_outdated`: a commit has concerned it meanwhile. On an idle broker there is no rest.
    pub(crate) fn rest(self: &Rc<Self>, cost: f64, is_outdated: bool) -> impl Future<Output = ()> + use<> {
        let is_busy = is_outdated || self.commits.is_running() || self.locks.is_any_held();
        self.watched_for.update(|before| if is_busy { before + cost.max(0.0) } else { 0.0 });
        // Some browsers round the time to milliseconds.
        let mut left = if self.watched_for.get() > BURST { REST * cost.max(1.0) } else { 0.0 };
        let core = Rc::downgrade(self);
        async move {
            while left > 0.0 {
                let step = left.min(QUIET.max(2.0 * cost));
                let Some((committed, slept)) = core.upgrade().map(|core| core.listen_for(step)) else { return };
                slept.await;
                left = if committed.now_or_never().is_some() { left - step } else { 0.0 };
            }
        }
    }

    /// The next commit of any context, and the end of so many milliseconds.
    fn listen_for(&self, duration: f64) -> (impl Future + use<>, impl Future + use<>) {
        (self.wake.listen(&"".into(), None, None), self.host.pulse.timer.sleep(duration))
    }
}
