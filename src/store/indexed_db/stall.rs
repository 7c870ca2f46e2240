//! Keeps a transaction from committing half of its writes while microtasks are stalled.
//!
//! A transaction's work continues in a microtask after each answer. While a page of the same process is inside
//! `window.open`, Firefox delivers answers but runs no microtasks, and a transaction without requests auto-commits.
//! Microtasks normally run between two listeners of one event, so the second listener can detect a stall and abort.

use std::cell::Cell;

use wasm_bindgen::prelude::*;
use web_sys::{Event, IdbRequest};

use crate::base::browser::spawn;

thread_local! {
    static IS_STALLED: Cell<bool> = const { Cell::new(false) };
    static LISTENERS: [Closure<dyn Fn(Event)>; 2] = [Closure::new(probe), Closure::new(check)];
}

/// For a read that is answered after a write was issued.
pub(super) fn guard(request: &IdbRequest) {
    LISTENERS.with(|listeners| {
        for listener in listeners {
            // Adding a function as a listener does not throw.
            let _ = request.add_event_listener_with_callback("success", listener.as_ref().unchecked_ref());
        }
    });
}

fn probe(event: Event) {
    // No microtasks run between the listeners of an event that a script dispatches.
    IS_STALLED.set(event.is_trusted());
    spawn(async { IS_STALLED.set(false) });
}

fn check(event: Event) {
    if IS_STALLED.get()
        && let Some(transaction) = event.target().and_then(|target| target.unchecked_ref::<IdbRequest>().transaction())
    {
        // It throws only if the transaction has finished.
        let _ = transaction.abort();
    }
}
