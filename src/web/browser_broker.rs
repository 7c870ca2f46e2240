//! The engine's own API in a browser, on the same connection handling as the npm package's.

use std::fmt;
use std::ops::Deref;
use std::rc::Rc;

use num_traits::ToPrimitive;
use wasm_bindgen::prelude::*;

use super::registry::{self, Member};
use super::settings::{Callbacks, Given, Settings};
use crate::base::browser::spawn;
use crate::base::{Body, Result, Value};
use crate::broker::Broker;
use crate::model::OutgoingMessage;

/// A [`Broker`] on IndexedDB, in a window or a worker. It dereferences to [`Broker`], which has the verbs.
///
/// It coordinates with every other broker of the same name in the origin, including those opened from JavaScript. Dropping it closes it.
pub struct BrowserBroker {
    member: Rc<Member>,
}

impl BrowserBroker {
    /// Opens or creates the broker in the IndexedDB database `name`, with the defaults of the npm package's `openBroker`.
    ///
    /// # Errors
    /// `StorageUnavailable`, `StorageCorrupt`, `UpgradeBlocked`, `VersionTooNew`; `InvalidArgument` if the database has a codec.
    pub async fn open(name: &str) -> Result<Self> {
        let callbacks = Callbacks::new(drop, drop);
        let member = registry::join(name, &Settings::default(), Given::default(), callbacks).await?;
        Ok(Self { member })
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
        spawn(async move { member.close().await });
    }
}

impl fmt::Debug for BrowserBroker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("BrowserBroker").field(&self.member.broker).finish()
    }
}
