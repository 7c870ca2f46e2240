//! The plain-object form of a [`Notification`], which the package and other contexts receive.

use std::rc::Rc;

use wasm_bindgen::prelude::*;

use super::input::{field, number, texts};
use super::output;
use crate::base::Value;
use crate::model::record::{optional, value};
use crate::model::{ElectionMessage, Failed, Notification, RoleKind, Thrown};

/// The queues that changed.
pub(super) fn touched(notification: &JsValue) -> Vec<Rc<str>> {
    texts(notification, "queues")
}

/// The earliest time at which new work is due.
pub(super) fn due(notification: &JsValue) -> Option<f64> {
    number(notification, "due")
}

/// Whether there is new work for the custom delayed message store.
pub(super) fn is_handoff(notification: &JsValue) -> bool {
    field(notification, "hop").boolean() == Some(true)
}

/// Whether there are new messages to transmit.
pub(super) fn is_outgoing(notification: &JsValue) -> bool {
    field(notification, "outgoing").boolean() == Some(true)
}

/// The leader election message, if the notification is one.
pub(super) fn role(notification: &JsValue) -> Option<ElectionMessage> {
    let message = field(notification, "role");
    let kind = message.item(1).text().and_then(|kind| RoleKind::named(&kind))?;
    Some(ElectionMessage { role: message.item(0).text()?.into(), kind })
}

/// Whether it reports a released group instead of a commit.
pub(super) fn is_release(notification: &JsValue) -> bool {
    field(notification, "released").boolean() == Some(true)
}

fn thrown(error: &Thrown) -> Value {
    Value::object(vec![
        ("name", Value::from(&*error.name)),
        ("message", Value::from(&*error.message)),
        ("code", optional(error.code.as_deref())),
    ])
}

fn failed(failed: &Failed) -> Value {
    let recovered = &failed.recovered;
    Value::object(vec![
        ("messageId", Value::from(&*failed.message_id)),
        ("queue", Value::from(&*failed.queue)),
        ("conversationHandle", Value::from(&*failed.handle)),
        ("error", thrown(&failed.error)),
        ("attempts", value(recovered.attempts)),
        ("next", Value::from(recovered.next_name())),
        ("retryAt", output::instant(recovered.retry_at)),
    ])
}

pub(super) fn notification(notification: &Notification) -> JsValue {
    let names = |names: &[Rc<str>]| Value::list(names.iter().map(|name| Value::from(&**name)).collect());
    let states = notification
        .states
        .iter()
        .map(|(handle, state)| Value::list(vec![Value::from(&**handle), Value::from(*state)]))
        .collect();
    let dropped = notification
        .dropped
        .iter()
        .map(|dropped| {
            Value::object(vec![
                ("reason", Value::from(&*dropped.reason)),
                ("message", Value::object(dropped.message.clone())),
                ("envelope", dropped.envelope.clone().unwrap_or_default()),
            ])
        })
        .collect();
    let disabled = notification
        .disabled
        .iter()
        .map(|(queue, reason)| Value::object(vec![("queue", Value::from(&**queue)), ("reason", Value::from(*reason))]))
        .collect();
    let failed = notification.failed.iter().map(failed).collect();
    let critical = notification
        .critical
        .iter()
        .map(|critical| {
            Value::object(vec![("source", Value::from(&*critical.source)), ("error", thrown(&critical.error))])
        })
        .collect();
    let pairs = |pairs: &[(Rc<str>, Rc<str>)]| {
        Value::list(
            pairs.iter().map(|(one, other)| Value::list(vec![Value::from(&**one), Value::from(&**other)])).collect(),
        )
    };
    let role = notification.role.as_ref();
    let role = role.map(|message| Value::list(vec![Value::from(&*message.role), Value::from(message.kind.name())]));
    let notification = Value::object(vec![
        ("queues", names(&notification.queues)),
        ("enqueued", names(&notification.enqueued)),
        ("conversations", Value::from(notification.conversations)),
        ("delayed", Value::from(notification.delayed)),
        ("transmission", Value::from(notification.transmission)),
        ("outgoing", Value::from(notification.outgoing)),
        ("archive", Value::from(notification.archive)),
        ("states", Value::list(states)),
        ("dropped", Value::list(dropped)),
        ("disabled", Value::list(disabled)),
        ("failed", Value::list(failed)),
        ("critical", Value::list(critical)),
        ("transmitted", pairs(&notification.transmitted)),
        ("unsent", pairs(&notification.unsent)),
        ("due", output::instant(notification.due)),
        ("hop", Value::from(notification.hop)),
        ("role", role.unwrap_or_else(Value::null)),
        ("released", Value::from(notification.released)),
    ]);
    notification.0
}
