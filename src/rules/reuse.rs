//! Dialog reuse: beginning a dialog with the same services, contract and `reuse` key returns the open one.
//!
//! A record in the store `members` maps these to the conversation, which stores the key in turn. Both last until the
//! initiator ENDs or another dialog takes over the key.

use crate::base::Value;
use crate::model::{Conversation, Fields, Read, record};
use crate::store::{Key, StoreName};
use crate::work::{VerbResult, Work};

/// What identifies a reusable dialog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Reuse<'a> {
    pub(crate) from: &'a str,
    pub(crate) to: &'a str,
    pub(crate) contract: &'a str,
    pub(crate) reuse: &'a str,
}

impl<'a> Reuse<'a> {
    pub(crate) fn of(conversation: &'a Conversation) -> Option<Self> {
        Some(Self {
            from: &conversation.initiator_service,
            to: &conversation.target_service,
            contract: &conversation.contract,
            reuse: conversation.reuse.as_deref()?,
        })
    }

    pub(crate) fn key(&self) -> Key {
        Key::list(["r".into(), self.from.into(), self.to.into(), self.contract.into(), self.reuse.into()])
    }

    /// The conversation registered under this key, in any state.
    pub(crate) fn find(&self, work: &mut Work<'_>) -> VerbResult<Option<Box<Conversation>>> {
        let Some(record) = work.member(self.key())? else { return Ok(None) };
        let number = named(&record).map_err(|problem| problem.at(StoreName::Members, &self.key()))?;
        Ok(work.conversation(number)?.filter(|conversation| Reuse::of(conversation) == Some(*self)))
    }

    /// Registers a conversation under this key, replacing any other.
    pub(crate) fn name(&self, work: &mut Work<'_>, number: u64) {
        let record = Value::list(vec![Value::from(1u32), record::value(number)]);
        work.set_member(self.key(), Some(record));
    }
}

/// Parses the conversation number in a reuse record.
pub(crate) fn named(record: &Value) -> Read<u64> {
    Fields::open(record)?.number()
}

/// Unregisters a dialog when its initiator ENDs.
pub(crate) fn forget(work: &mut Work<'_>, conversation: &mut Conversation) {
    if let Some(key) = Reuse::of(conversation).map(|reuse| reuse.key()) {
        work.set_member(key, None);
        conversation.reuse = None;
    }
}
