//! The lookups in `members` of the messages whose handlers have failed: those in the error queue, on hold or retrying.
//! Other messages have none, so they cost nothing.
//!
//! | key | value |
//! |---|---|
//! | ["e", source, side, class, row] | the message id, unless its run was unreadable |
//! | ["m", message id, side, source] | empty |
//!
//! The *source* is the name of the queue where a message in the error queue has failed, or else the number of the
//! service whose endpoint has the message.

use std::rc::Rc;

use crate::base::{EndpointId, Role, Value};
use crate::model::record::{float, optional, whole};
use crate::model::{Class, Conversation};
use crate::store::{Key, Range};

/// A message that has these lookups.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct FailureLookup {
    source: Key,
    pub(crate) side: EndpointId,
    pub(crate) row: (Class, u64),
}

impl FailureLookup {
    /// Those that a conversation's record calls for.
    pub(crate) fn all(conversation: Option<&Conversation>) -> Vec<Self> {
        let mut found = Vec::new();
        for role in [Role::Initiator, Role::Target] {
            let Some((conversation, side)) = conversation.and_then(|one| Some((one, one.side(role)?))) else {
                continue;
            };
            let moved =
                conversation.failed().map(|at| (Key::Text(Rc::clone(&at.queue)), (Class::Received, side.cursor)));
            let retried = side.active_retries().map(|retry| (Key::from(side.service), retry.row));
            for (source, row) in moved.into_iter().chain(retried).filter(|(_, row)| side.is_unread(*row)) {
                found.push(Self { source, side: conversation.id_of(role), row });
            }
        }
        found
    }

    pub(crate) fn by_source(&self) -> Key {
        let (side, (class, row)) = (float(self.side.number()), self.row);
        Key::list(["e".into(), self.source.clone(), side.into(), class.number().into(), float(row).into()])
    }

    /// The value of the lookup by source.
    pub(crate) fn record(id: Option<&str>) -> Value {
        Value::list(vec![Value::from(1u32), optional(id)])
    }

    pub(crate) fn by_id(&self, id: &str) -> Key {
        Key::list(["m".into(), id.into(), float(self.side.number()).into(), self.source.clone()])
    }
}

pub(crate) fn of_source(source: Key) -> Range {
    Range::prefix(vec!["e".into(), source])
}

pub(crate) fn of_id(id: &str) -> Range {
    Range::prefix(vec!["m".into(), id.to_ascii_lowercase().as_str().into()])
}

/// The conversation that the key of either lookup leads to.
pub(crate) fn conversation(key: &Value) -> Option<u64> {
    Some(EndpointId::from_number(whole(&key.item(2)).ok()?).conversation)
}
