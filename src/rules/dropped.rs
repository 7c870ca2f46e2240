//! Reports and counts messages that cannot be delivered (D13).

use std::rc::Rc;

use crate::base::{Role, Value};
use crate::model::message::count;
use crate::model::{Conversation, Dropped, Row, record};
use crate::work::Work;

/// Reasons for dropping a message.
pub(crate) const HAS_ENDED: &str = "the far side has ended the conversation";
pub(crate) const IS_GONE: &str = "the far endpoint is gone";

/// Reports each of these rows, sent by `role`, as dropped.
pub(crate) fn drop_rows(work: &mut Work<'_>, conversation: &Conversation, role: Role, rows: &[Row], reason: &str) {
    let reason: Rc<str> = reason.into();
    for row in rows {
        let mut message = shared_columns(conversation, role);
        message.extend([
            ("messageId", Value::from(&*crate::base::ids::text(row.id))),
            ("messageTypeName", Value::from(&*row.message_type)),
            ("messageEnqueueTime", Value::from(row.time)),
        ]);
        work.changes.notification.dropped.push(Dropped { reason: Rc::clone(&reason), message, envelope: None });
    }
    work.changes.counts.dropped += count(rows.len());
}

/// Reports `rows` stored rows from number `first` as dropped. One report covers all, so they need not be read.
pub(crate) fn drop_stored(
    work: &mut Work<'_>,
    conversation: &Conversation,
    role: Role,
    (first, rows): (u64, u64),
    reason: &str,
) {
    let reason: Rc<str> = match rows {
        0 => return,
        1 => reason.into(),
        _ => format!("{reason} ({rows} messages)").into(),
    };
    let mut message = shared_columns(conversation, role);
    message.push(("messageSequenceNumber", record::value(first)));
    work.changes.notification.dropped.push(Dropped { reason, message, envelope: None });
    work.changes.counts.dropped += rows;
}

/// The report columns common to all messages that `role` has sent.
pub(crate) fn shared_columns(conversation: &Conversation, role: Role) -> Vec<(&'static str, Value)> {
    vec![
        ("conversationHandle", Value::from(&*conversation.handle(role))),
        ("conversationId", Value::from(&*conversation.id)),
        ("serviceName", Value::from(&**conversation.service(role.other()))),
        ("serviceContractName", Value::from(&*conversation.contract)),
    ]
}
