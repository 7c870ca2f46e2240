//! Tells application code that the result of a call is no longer wanted.

use web_sys::AbortController;

use crate::base::browser::spawn;

/// Aborts a signal when dropped, unless it was disarmed.
pub(crate) struct AbortOnDrop(pub(crate) Option<AbortController>);

impl AbortOnDrop {
    pub(crate) fn disarm(mut self) {
        self.0 = None;
    }
}

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        if let Some(controller) = self.0.take() {
            // In a separate task: the listeners are application code, which must not run inside a borrow.
            spawn(async move { controller.abort() });
        }
    }
}
