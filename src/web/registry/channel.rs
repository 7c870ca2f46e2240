//! What a connection does with the notifications of other contexts.

use wasm_bindgen::JsValue;

use super::{invoke, open_connection};
use crate::base::Value;
use crate::web::notification;
use crate::web::wake::Wake;

/// Opens the channel to the other contexts.
pub(super) fn open_channel(name: &str) -> Wake {
    let database = name.to_owned();
    Wake::new(name, notification::to_js, move |message| on_message(&database, &message))
}

/// Handles a notification from another context.
fn on_message(name: &str, message: &JsValue) {
    let (Some(connection), Some(received)) = (open_connection(name), notification::from_js(message)) else { return };
    if let Some(source) = Value(message.clone()).field("source").text() {
        connection.root.core.sources.add(&source.into());
        return;
    }
    connection.root.on_notification(&received);
    if !received.is_of_commit() {
        return;
    }
    for member in connection.live_members().into_iter().filter(|member| !member.is_closed.get()) {
        invoke(&member.callbacks.on_notification, message);
    }
}
