//! The page's lifecycle events. `freeze` and a persisted `pagehide` suspend it; `resume` and `pageshow` restore it.

use js_sys::Reflect;
use wasm_bindgen::prelude::*;
use web_sys::{Event, EventTarget};

use crate::base::browser::{is_persisted, is_webkit};

/// Within so many milliseconds of its event, a browser has aborted the requests of a page that is left.
const ABORTING: f64 = 500.0;
/// WebKit also refuses new requests until the next page arrives. That is assumed to take up to so many milliseconds.
const LOADING: f64 = 10_000.0;

/// Listens until dropped.
#[derive(Debug)]
pub(crate) struct Lifecycle {
    window: EventTarget,
    document: EventTarget,
    on_suspend: Closure<dyn Fn(Event)>,
    on_restore: Closure<dyn Fn(Event)>,
    on_wake: Closure<dyn Fn(Event)>,
    on_leave: Closure<dyn Fn(Event)>,
}

impl Lifecycle {
    /// `None` in a worker, which gets no such events. `on_wake` is called on `visibilitychange` and `online`: the page
    /// was running, but its timers may have been throttled. `on_leave` is called when a navigation begins, and when the
    /// page unloads. It gets the milliseconds for which requests may fail because of that.
    pub(crate) fn new(
        on_suspend: impl Fn() + 'static,
        on_restore: impl Fn() + 'static,
        on_wake: impl Fn() + 'static,
        on_leave: impl Fn(f64) + Clone + 'static,
    ) -> Option<Self> {
        let window = js_sys::global();
        let document = Reflect::get(&window, &"document".into()).ok().filter(JsValue::is_object)?;
        let on_unload = on_leave.clone();
        let lifecycle = Self {
            window: window.unchecked_into(),
            document: document.unchecked_into(),
            on_suspend: Closure::new(move |event: Event| {
                // When a page unloads for good, the browser releases everything itself.
                if event.type_() == "freeze" || is_persisted(&event) {
                    on_suspend();
                } else {
                    on_unload(disruption(&event));
                }
            }),
            on_restore: Closure::new(move |_| on_restore()),
            on_wake: Closure::new(move |_| on_wake()),
            on_leave: Closure::new(move |event| on_leave(disruption(&event))),
        };
        lifecycle.each(|target, event, listener| target.add_event_listener_with_callback(event, listener));
        Some(lifecycle)
    }

    /// Adds or removes every listener. Only Chromium has `freeze` and `resume`, and the order of events varies by browser.
    fn each(&self, change: impl Fn(&EventTarget, &str, &js_sys::Function) -> Result<(), JsValue>) {
        let (suspend, restore) = (self.on_suspend.as_ref().unchecked_ref(), self.on_restore.as_ref().unchecked_ref());
        let wake = self.on_wake.as_ref().unchecked_ref();
        for (target, event, listener) in [
            (&self.window, "pagehide", suspend),
            (&self.document, "freeze", suspend),
            (&self.document, "resume", restore),
            (&self.window, "pageshow", restore),
            (&self.document, "visibilitychange", wake),
            (&self.window, "online", wake),
            (&self.window, "beforeunload", self.on_leave.as_ref().unchecked_ref()),
        ] {
            // Adding or removing a listener does not throw.
            let _ = change(target, event, listener);
        }
    }
}

impl Drop for Lifecycle {
    fn drop(&mut self) {
        self.each(|target, event, listener| target.remove_event_listener_with_callback(event, listener));
    }
}

/// For how many milliseconds after this event new requests may fail. One that a script dispatches starts no navigation.
fn disruption(event: &Event) -> f64 {
    match (event.is_trusted(), is_webkit()) {
        (false, _) => 0.0,
        (true, false) => ABORTING,
        (true, true) => LOADING,
    }
}

/// Whether this context is a hidden page.
pub(crate) fn is_hidden() -> bool {
    let document = Reflect::get(&js_sys::global(), &"document".into());
    let state = document.and_then(|document| Reflect::get(&document, &"visibilityState".into()));
    state.is_ok_and(|state| state == "hidden")
}
