//! The platform in a window or a worker: the connections of `web`, and the event loop. `native` offers the same names.
//!
//! `format` and `serializer` turn a Rust value into a body. `delayed` converts a `DelayedMessage` to a `JsValue`, and
//! `client::delayed_record` has its form for serde.

mod delayed;
mod events;
mod failure;
pub(super) mod format;
mod serializer;
mod shape;

use std::rc::Rc;

use futures_util::FutureExt;
pub(super) use js_sys::Math::random;
use wasm_bindgen::{JsError, JsValue};
pub(super) use wasm_bindgen_futures::{spawn_local as spawn, spawn_local as start};

pub(super) use self::events::{is_offline, next_task, resumes};
use super::error::ClientError;
use super::failure::MessageFailure;
use super::settings::Settings;
use super::signals::Signals;
use crate::base::{ErrorCode, Result, Value};
use crate::web::registry::{self, Member};
use crate::web::settings::{self, Callbacks, Given, Storage};

pub(super) type OpenBroker = Member;

pub(super) async fn open(settings: Settings, signals: &Rc<Signals>) -> Result<Rc<OpenBroker>> {
    let Settings { name, is_in_memory, durability, lock_timeout, delayed, delayed_store, clock } = settings;
    let is_simulated = is_in_memory && clock.is_some();
    let mut given = Given::default();
    if let Some((clock, timer)) = clock {
        given.identities.clock.0 = Rc::as_ptr(&clock).addr().into();
        (given.clock, given.timer) = (clock, timer);
    }
    if let Some(store) = delayed_store {
        given.identities.store = Rc::as_ptr(&store.0).addr().into();
        given.store = Some(store);
    }
    let storage = if is_in_memory { Storage::Memory } else { Storage::IndexedDb };
    let settings = settings::Settings { durability, storage, lock_timeout, delayed };
    let callbacks = Callbacks::new(forward(signals, on_notification), forward(signals, on_close));
    let member = registry::join(&name, &settings, given, callbacks).await?;
    // A test clock moves on after a task, so it would overtake work that is split over several.
    if !is_simulated {
        member.core.commits.next_task.get_or_init(|| Rc::new(|| next_task().boxed_local()));
    }
    Ok(member)
}

/// The reference is weak, because only the garbage collector frees a callback.
fn forward(signals: &Rc<Signals>, to: fn(&Signals, &Value)) -> impl Fn(JsValue) + use<> {
    let signals = Rc::downgrade(signals);
    move |value| {
        if let Some(signals) = signals.upgrade() {
            to(&signals, &Value(value.clone()));
        }
    }
}

fn on_notification(signals: &Signals, notification: &Value) {
    let mut queues = notification.field("queues").items();
    // With a hint, the npm package says that one of its handlers has begun: see pkg/src/broker/client/hints.ts.
    let hint = notification.field("hint");
    queues.extend((!hint.is_undefined()).then(|| hint.field("queue")));
    let texts = |items: &[Value]| items.iter().filter_map(Value::text).map(Rc::from).collect::<Vec<Rc<str>>>();
    let subjects = Some(notification.field("subjects")).filter(Value::is_list).map(|names| texts(&names.items()));
    signals.changed(&texts(&queues), subjects.as_deref(), notification.field("delayed").boolean() == Some(true));
    for failed in notification.field("failed").items() {
        signals.failures.publish(&MessageFailure::of(&failure::read(&failed)));
    }
    for critical in notification.field("critical").items() {
        let source = critical.field("source").text().unwrap_or_default();
        let error = critical.field("error");
        signals.critical(
            &source,
            error.field("code").text().as_deref(),
            &error.field("message").text().unwrap_or_default(),
        );
    }
}

fn on_close(signals: &Signals, reason: &Value) {
    signals.close();
    let (code, cause) = match reason.text().as_deref() {
        Some("deleted") => (ErrorCode::Closed, "its database was deleted"),
        Some("storage-lost") => (ErrorCode::StorageLost, "the browser has evicted its database"),
        Some("upgraded-elsewhere") => (ErrorCode::VersionTooNew, "a newer version has upgraded its database"),
        _ => return,
    };
    signals.report(ClientError::new(code, format!("The client has closed, because {cause}.")));
}

pub(super) async fn delete(name: String) -> Result<()> {
    crate::outbox::delete_broker(&name, Vec::new()).await
}

/// The event loop runs the tasks by itself.
pub(super) fn drive<F: Future>(future: F) -> F {
    future
}

pub(super) fn print(text: &str) {
    web_sys::console::error_1(&text.into());
}

/// For `?` in a function that JavaScript calls. The value is an `Error`.
impl From<ClientError> for JsValue {
    fn from(error: ClientError) -> Self {
        JsError::from(error).into()
    }
}
