//! The checkpoint of a relay: which records of an application's staging store the last batch has taken.
//!
//! It is one record of `meta` per staging store, under `["relay", source]`: the revision, 24 bytes per receipt, and
//! the placeholders. It is never deleted and has no expiry, so it holds however long a relay is away. Its key is also how
//! the broker remembers the store.

use std::rc::Rc;

use uuid::Uuid;

use crate::base::{CollectVec, Value};
use crate::model::MessageRef;
use crate::model::record::{self, Fields, Read, Unreadable};
use crate::store::{Key, Range};

/// A staged record that the broker has taken. The relay deletes the record under `key` if it still has `id`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Receipt {
    /// The record's key in the staging store. A store that is recreated uses its keys again.
    pub key: f64,
    /// The id of the record's message.
    pub id: Uuid,
}

/// What the broker knows about a staging store. The default is that of a store that has never been relayed.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RelayCheckpoint {
    /// The number of batches that have been committed.
    pub revision: u64,
    /// The records of the last batch, in staging order. They may still be in the staging store.
    pub receipts: Vec<Receipt>,
}

impl RelayCheckpoint {
    pub(crate) fn key(source: &str) -> Key {
        Key::list(["relay".into(), source.into()])
    }

    pub(crate) fn all() -> Range {
        Range::prefix(vec!["relay".into()])
    }

    /// The source of a checkpoint's key. `None` for any other key.
    pub(crate) fn source(key: &Key) -> Option<Rc<str>> {
        let Key::List(parts) = key else { return None };
        let [Key::Text(tag), Key::Text(source)] = parts.as_slice() else { return None };
        (&**tag == "relay").then(|| Rc::clone(source))
    }
}

/// The record of a staging store.
#[derive(Debug, Default)]
pub(crate) struct SourceRecord {
    pub(crate) checkpoint: RelayCheckpoint,
    /// The records that were enqueued without their bodies. Each stays here until it has a receipt, also if its message
    /// is cancelled, so that it is not enqueued again.
    pub(crate) placeholders: Vec<MessageRef>,
}

impl SourceRecord {
    pub(crate) fn record(&self) -> Value {
        let mut bytes = Vec::new();
        for receipt in &self.checkpoint.receipts {
            bytes.extend_from_slice(&receipt.key.to_be_bytes());
            bytes.extend_from_slice(receipt.id.as_bytes());
        }
        let placeholders = self.placeholders.iter().map(|message| Key::list(message.parts()).to_value()).collect_vec();
        let revision = record::value(self.checkpoint.revision);
        Value::list(vec![Value::from(1u32), revision, Value::from_bytes(&bytes), Value::list(placeholders)])
    }

    pub(crate) fn read(record: &Value) -> Read<Self> {
        let mut fields = Fields::open(record)?;
        let revision = fields.number()?;
        let bytes = fields.any().bytes().ok_or(Unreadable::Field("the receipts are missing"))?;
        let receipt = |bytes: &[u8; 24]| {
            let (key, id) = bytes.split_first_chunk()?;
            Some(Receipt { key: f64::from_be_bytes(*key), id: Uuid::from_slice(id).ok()? })
        };
        let checkpoint =
            RelayCheckpoint { revision, receipts: bytes.as_chunks().0.iter().filter_map(receipt).collect_vec() };
        let message = |parts: &Value| MessageRef::read(&mut Fields::part(parts)?);
        Ok(Self { checkpoint, placeholders: fields.list()?.iter().map(message).collect::<Read<_>>()? })
    }
}
