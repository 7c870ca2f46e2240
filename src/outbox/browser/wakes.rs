//! How a relay learns of staging. `pkg/src/broker/outbox/notify.ts` is the other end.

use std::rc::Rc;

use js_sys::{Function, Reflect, Set, Symbol};
use uuid::Uuid;
use wasm_bindgen::prelude::*;
use web_sys::BroadcastChannel;

use super::record::CHANNEL;
use crate::base::Value;
use crate::base::browser::{Listener, close};
use crate::base::ids::text;

/// The functions that each call of `stage` in this context calls at once, with the message's id and, for `openOutbox`,
/// the broker's name. They are in a global, because the package's entries are bundled apart.
fn observers() -> Set {
    let global = js_sys::global();
    let name = Symbol::for_("pocket-broker:relays");
    let known = Reflect::get(&global, &name).ok().filter(JsValue::is_object);
    known.map(Set::unchecked_from_js).unwrap_or_else(|| {
        let observers = Set::default();
        // If the global object is frozen, only a call that is not awaited may miss its place.
        let _ = Reflect::set(&global, &name, &observers);
        observers
    })
}

/// Observes until it is dropped.
pub(super) struct Observer(Closure<dyn Fn(JsValue, JsValue)>);

impl Observer {
    pub(super) fn new(staged: impl Fn(JsValue, JsValue) + 'static) -> Self {
        let observer = Self(Closure::new(staged));
        observers().add(observer.0.as_ref());
        observer
    }
}

impl Drop for Observer {
    fn drop(&mut self) {
        observers().delete(self.0.as_ref());
    }
}

/// Tells the relays of this context that a record with this id is being staged.
pub(crate) fn announce_staged(id: Uuid) {
    for observer in Value(js_sys::Array::from(&observers()).into()).items() {
        // Only the observer of a wasm instance that has trapped throws.
        let _ = observer.0.unchecked_ref::<Function>().call1(&JsValue::UNDEFINED, &(*text(id)).into());
    }
}

/// Tells the open brokers of other contexts about a source. `released` makes older builds pass the message to no listener.
pub(super) fn announce_source(broker: &str, source: &Rc<str>) {
    if let Ok(channel) = BroadcastChannel::new(&format!("pocket-broker:{broker}")) {
        // The brokers that miss it read the source when they are next opened or restored.
        let _ = channel.post_message(&Value::object(vec![("source", (**source).into()), ("released", true.into())]).0);
        close(&channel);
    }
}

/// The channel on which all contexts announce their records. It closes when it is dropped.
pub(super) struct Channel {
    channel: BroadcastChannel,
    _listener: Option<Listener>,
}

impl Channel {
    /// `None` in a sandbox that refuses channels.
    pub(super) fn open(on_message: impl Fn(JsValue) + 'static) -> Option<Self> {
        let channel = BroadcastChannel::new(CHANNEL).ok()?;
        Some(Self { _listener: Listener::new(channel.clone().into(), "message", on_message), channel })
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        close(&self.channel);
    }
}
