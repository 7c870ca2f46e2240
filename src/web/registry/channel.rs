//! What a connection does with the notifications of other contexts.

use wasm_bindgen::JsValue;

use super::{invoke, open_connection};
use crate::model::{ElectionMessage, Notification, Resumed};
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
    let root = &connection.root;
    if received.released {
        return root.on_release();
    }
    if let Some((queue, destination)) = received.resumed {
        return root.core.on_resumed(Resumed { queue, destination });
    }
    if let Some((role, kind)) = received.role {
        return root.on_election_message(&ElectionMessage { role, kind });
    }
    root.core.on_commit(&received.queues, received.subjects.as_deref());
    root.core.tell_observers(&Notification {
        queues: received.queues,
        enqueued: received.enqueued,
        ..Default::default()
    });
    if let Some(at) = received.due {
        root.on_due(at);
    }
    if received.hop {
        root.on_handoff();
    }
    if received.outgoing {
        root.on_outgoing();
    }
    for member in connection.live_members().into_iter().filter(|member| !member.is_closed.get()) {
        invoke(&member.callbacks.on_notification, message);
    }
}
