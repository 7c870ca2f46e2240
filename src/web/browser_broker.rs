//! The engine's own API in a browser, on the same connection handling as the npm package's.

use std::cell::RefCell;
use std::fmt;
use std::ops::Deref;
use std::rc::Rc;

use num_traits::ToPrimitive;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::spawn_local;

use super::notification;
use super::registry::{self, Member};
use super::settings::{Callbacks, Given, Settings};
use crate::base::{Body, Result, Value};
use crate::broker::Broker;
use crate::model::OutgoingMessage;

type Listeners = RefCell<Vec<Rc<dyn Fn(&[Rc<str>])>>>;

/// A [`Broker`] on IndexedDB, in a window or a worker. It dereferences to [`Broker`], which has the verbs.
///
/// It coordinates with every other broker of the same name in the origin, including those opened from JavaScript. Dropping it closes it.
pub struct BrowserBroker {
    member: Rc<Member>,
    listeners: Rc<Listeners>,
}

impl BrowserBroker {
    /// Opens or creates the broker in the IndexedDB database `name`, with the defaults of the npm package's `openBroker`.
    ///
    /// # Errors
    /// `StorageUnavailable`, `StorageCorrupt`, `UpgradeBlocked`, `VersionTooNew`; `InvalidArgument` if the database has a codec.
    pub async fn open(name: &str) -> Result<Self> {
        let listeners = Rc::<Listeners>::default();
        let weak = Rc::downgrade(&listeners);
        let on_notification = move |notification: JsValue| {
            let queues = notification::from_js(&notification).unwrap_or_default().queues;
            let Some(listeners) = weak.upgrade().filter(|_| !queues.is_empty()) else { return };
            let listeners = listeners.borrow().clone();
            // In a separate task, so that no application code runs inside a commit.
            spawn_local(async move {
                for listener in &listeners {
                    listener(&queues);
                }
            });
        };
        let callbacks = Callbacks::new(on_notification, drop);
        let member = registry::join(name, &Settings::default(), Given::default(), callbacks).await?;
        Ok(Self { member, listeners })
    }

    /// Deletes the database `name`, if it exists. Brokers that have it open close first, in every tab. It waits for a tab
    /// that is frozen or hangs with the database open.
    ///
    /// # Errors
    /// `StorageUnavailable`.
    pub async fn delete(name: &str) -> Result<()> {
        registry::close_all(name, "deleted");
        crate::store::delete_when_free(name).await
    }

    /// A message with a new id and no headers. `body` is anything that structured clone accepts; it is not validated.
    ///
    /// Strings and `Uint8Array`s are measured. Any other body counts as small: set [`Body::size`] if it is large.
    pub fn message(&self, message_type: &str, body: impl Into<JsValue>) -> OutgoingMessage {
        let value = Value(body.into());
        let size = match value.0.dyn_ref::<js_sys::JsString>() {
            Some(text) => 2.0 * f64::from(text.length()),
            None => value.byte_length().to_f64().unwrap_or_default(),
        };
        let mut body = Body::small(value);
        body.size = body.size.max(size);
        OutgoingMessage { message_type: message_type.into(), id: self.core.host.ids.uuid(), headers: None, body }
    }

    /// Calls `listener` with the names of the queues that a commit changed, in any tab or worker, until this broker is closed.
    pub fn on_change(&self, listener: impl Fn(&[Rc<str>]) + 'static) {
        self.listeners.borrow_mut().push(Rc::new(listener));
    }

    /// Rolls back open transactions and waits for running commits. The last broker to close releases the database. Idempotent.
    pub async fn close(&self) {
        self.member.close().await;
    }
}

impl Deref for BrowserBroker {
    type Target = Broker;

    fn deref(&self) -> &Broker {
        &self.member.broker
    }
}

impl Drop for BrowserBroker {
    fn drop(&mut self) {
        let member = Rc::clone(&self.member);
        spawn_local(async move { member.close().await });
    }
}

impl fmt::Debug for BrowserBroker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("BrowserBroker").field(&self.member.broker).finish()
    }
}
