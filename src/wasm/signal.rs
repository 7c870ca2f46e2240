//! The caller's `AbortSignal`.

use std::rc::Rc;

use wasm_bindgen::prelude::*;
use web_sys::AbortSignal;

use crate::runtime::batch::Cancelled;

/// Listens to a signal until dropped.
struct Listening {
    signal: AbortSignal,
    on_abort: Closure<dyn Fn()>,
}

impl Drop for Listening {
    fn drop(&mut self) {
        // Removing a listener does not throw.
        let _ = self.signal.remove_event_listener_with_callback("abort", self.on_abort.as_ref().unchecked_ref());
    }
}

/// Turns a signal into a [`Cancelled`]. `nudge` is called on abort, to wake a waiting call so that it notices.
pub(super) fn cancelled(signal: Option<AbortSignal>, nudge: impl Fn() + 'static) -> Option<Cancelled> {
    let signal = signal?;
    let on_abort = Closure::new(nudge);
    let _ = signal.add_event_listener_with_callback("abort", on_abort.as_ref().unchecked_ref());
    let listening = Listening { signal, on_abort };
    Some(Rc::new(move || listening.signal.aborted()))
}
