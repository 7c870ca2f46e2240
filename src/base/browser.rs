//! Browser helpers that several layers share: casting across realms, closing, listening, telling browsers apart, and sleeping.

use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use gloo_timers::future::TimeoutFuture;
use js_sys::{Array, Map, Object, Set};
use wasm_bindgen::JsCast;
use wasm_bindgen::prelude::*;
use web_sys::EventTarget;

#[wasm_bindgen]
extern "C" {
    type Closable;

    #[wasm_bindgen(method, catch)]
    fn close(this: &Closable) -> Result<(), JsValue>;
}

pub(crate) fn close(closable: &JsValue) {
    // web-sys would let an exception unwind through Rust, past the tasks that wait for the close. An object that fails
    // to close is left to the garbage collector.
    let _ = closable.unchecked_ref::<Closable>().close();
}

/// `dyn_ref` that also takes a value of another realm, such as jsdom's, by its `Symbol.toStringTag`.
pub(crate) fn cast<'a, T: JsCast>(value: &'a JsValue, tag: &str) -> Option<&'a T> {
    (value.is_instance_of::<T>() || has_tag(value, tag)).then(|| value.unchecked_ref())
}

fn has_tag(value: &JsValue, tag: &str) -> bool {
    value.is_object() && js_sys::Reflect::get(value, &js_sys::Symbol::to_string_tag()).is_ok_and(|own| own == tag)
}

/// The values directly inside an object. Those of a Map are its entries.
pub(crate) fn parts(object: &JsValue) -> Array {
    if object.is_instance_of::<Map>() || object.is_instance_of::<Set>() {
        Array::from(object)
    } else {
        Object::values(object.unchecked_ref::<Object>())
    }
}

/// Listens until it is dropped.
pub(crate) struct Listener {
    target: EventTarget,
    event: &'static str,
    callback: Closure<dyn Fn(JsValue)>,
}

impl Listener {
    /// `None` if `target` has no events, like the `document` that a worker lacks.
    pub(crate) fn new(target: JsValue, event: &'static str, callback: impl Fn(JsValue) + 'static) -> Option<Self> {
        let target = EventTarget::from(target);
        let callback = Closure::new(callback);
        target.add_event_listener_with_callback(event, callback.as_ref().unchecked_ref()).ok()?;
        Some(Self { target, event, callback })
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        // Removing a listener does not throw.
        let _ = self.target.remove_event_listener_with_callback(self.event, self.callback.as_ref().unchecked_ref());
    }
}

/// Of `pagehide`: whether the page enters the back/forward cache.
pub(crate) fn is_persisted(event: &JsValue) -> bool {
    js_sys::Reflect::get(event, &"persisted".into()).is_ok_and(|persisted| persisted.is_truthy())
}

pub(crate) fn user_agent() -> String {
    js_sys::Reflect::get(&js_sys::global(), &"navigator".into())
        .and_then(|navigator| js_sys::Reflect::get(&navigator, &"userAgent".into()))
        .ok()
        .and_then(|agent| agent.as_string())
        .unwrap_or_default()
}

pub(crate) fn is_webkit() -> bool {
    let agent = user_agent();
    agent.contains("AppleWebKit") && !agent.contains("Chrome")
}

/// `setTimeout` takes 31 bits of milliseconds; a longer wait would end at once.
const LONGEST: u32 = i32::MAX.unsigned_abs();

/// Waits. Dropping the future cancels the timer.
pub(crate) async fn sleep(duration: Duration) {
    let mut left = duration.as_millis();
    loop {
        // A duration beyond `u32` also exceeds `LONGEST`.
        let step = u32::try_from(left).unwrap_or(LONGEST).min(LONGEST);
        TimeoutFuture::new(step).await;
        left = left.saturating_sub(step.into());
        if left == 0 {
            return;
        }
    }
}

/// Starts a task. It is boxed, so that the wasm has the scheduler's code once.
pub(crate) fn spawn(task: impl Future<Output = ()> + 'static) {
    let task: LocalBoxFuture<'static, ()> = Box::pin(task);
    wasm_bindgen_futures::spawn_local(task);
}
