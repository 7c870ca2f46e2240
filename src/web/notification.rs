//! The plain-object form of a [`Notification`], which the package and other contexts receive.
//!
//! Another tab may run another release, so fields may be added but not changed.

use std::rc::Rc;

use serde::{Deserialize, Serialize};
use wasm_bindgen::JsValue;

use super::convert::{Opaque, read, write};
use crate::base::{CollectVec, Value};
use crate::model::archive::DropCause;
use crate::model::notification::Subjects;
use crate::model::record::float;
use crate::model::{Critical, Dropped, ElectionMessage, Failed, FailedCall, Notification, Resumed, RoleKind, Thrown};

/// The fields of a received notification that the Rust side acts on.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Received {
    queues: Vec<Rc<str>>,
    subjects: Option<Vec<Rc<str>>>,
    enqueued: Vec<Rc<str>>,
    outgoing: bool,
    due: Option<f64>,
    hop: bool,
    cancelled: bool,
    role: Option<(Rc<str>, RoleKind)>,
    released: bool,
    #[expect(clippy::type_complexity, reason = "the generator of the TypeScript types follows no alias")]
    resumed: Option<(Option<Rc<str>>, Option<Rc<str>>)>,
}

/// `None`: the message is not a notification. Any script of the origin can post to the channel.
pub(crate) fn from_js(message: &JsValue) -> Option<Notification> {
    let Received { queues, subjects, enqueued, outgoing, due, hop, cancelled, role, released, resumed } =
        read(message, "notification").ok()?;
    Some(Notification {
        queues,
        subjects: Subjects::of(subjects.unwrap_or_default()),
        enqueued,
        outgoing,
        due,
        hop,
        cancelled,
        role: role.map(|(role, kind)| ElectionMessage { role, kind }),
        released,
        resumed: resumed.map(|(queue, destination)| Resumed { queue, destination }),
        ..Notification::default()
    })
}

pub(crate) fn to_js(notification: &Notification) -> JsValue {
    let raw = RawNotification {
        queues: &notification.queues,
        subjects: notification.subjects.names(),
        failures: notification.failures,
        enqueued: &notification.enqueued,
        conversations: notification.conversations,
        delayed: notification.delayed,
        transmission: notification.transmission,
        outgoing: notification.outgoing,
        archive: notification.archive,
        states: &notification.states,
        dropped: notification.dropped.iter().map(RawDropped::from).collect_vec(),
        disabled: notification.disabled.iter().map(|(queue, reason)| RawDisabled { queue, reason }).collect_vec(),
        failed: notification.failed.iter().map(RawFailed::from).collect_vec(),
        critical: &notification.critical,
        transmitted: &notification.transmitted,
        unsent: &notification.unsent,
        due: notification.due,
        hop: notification.hop,
        cancelled: notification.cancelled,
        role: notification.role.as_ref().map(|message| (&*message.role, message.kind)),
        released: notification.released,
        resumed: notification
            .resumed
            .as_ref()
            .map(|resumed| (resumed.queue.as_deref(), resumed.destination.as_deref())),
    };
    // It holds no `u64`, so writing cannot fail.
    write(&raw).unwrap_or_default()
}

#[derive(Serialize)]
struct RawNotification<'a> {
    queues: &'a [Rc<str>],
    subjects: Option<&'a [Rc<str>]>,
    failures: bool,
    enqueued: &'a [Rc<str>],
    conversations: bool,
    delayed: bool,
    transmission: bool,
    outgoing: bool,
    archive: bool,
    states: &'a [(Rc<str>, &'static str)],
    dropped: Vec<RawDropped<'a>>,
    disabled: Vec<RawDisabled<'a>>,
    failed: Vec<RawFailed<'a>>,
    critical: &'a [Critical],
    transmitted: &'a [(Rc<str>, Rc<str>)],
    unsent: &'a [(Rc<str>, Rc<str>)],
    due: Option<f64>,
    hop: bool,
    cancelled: bool,
    role: Option<(&'a str, RoleKind)>,
    released: bool,
    resumed: Option<(Option<&'a str>, Option<&'a str>)>,
}

#[derive(Serialize)]
struct RawDropped<'a> {
    cause: DropCause,
    reason: &'a str,
    message: Opaque,
    envelope: Opaque,
}

impl<'a> From<&'a Dropped> for RawDropped<'a> {
    fn from(Dropped { cause, reason, message, envelope }: &'a Dropped) -> Self {
        let message = Opaque(Value::object(message.clone()).0);
        Self { cause: *cause, reason, message, envelope: envelope.as_ref().map(Opaque::from).unwrap_or_default() }
    }
}

#[derive(Serialize)]
struct RawDisabled<'a> {
    queue: &'a str,
    reason: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RawFailed<'a> {
    message_id: &'a str,
    queue: &'a str,
    conversation_handle: &'a str,
    error: &'a Thrown,
    attempts: f64,
    next: &'static str,
    retry_at: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    call: Option<&'a FailedCall>,
}

impl<'a> From<&'a Failed> for RawFailed<'a> {
    fn from(Failed { message_id, queue, handle, error, recovered, call }: &'a Failed) -> Self {
        let (attempts, next, retry_at) = (float(recovered.attempts), recovered.next_name(), recovered.retry_at);
        Self { message_id, queue, conversation_handle: handle, error, attempts, next, retry_at, call: call.as_ref() }
    }
}
