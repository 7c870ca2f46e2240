//! Deduplication for `enqueue`: a second message with the same dedupe key is not stored (D38).
//!
//! A record in the store `seen` holds the first message's id and the expiry time. Exactly one due row deletes it
//! shortly after that. Queue number 0 is used for delayed-message tombstones and finished remote conversations.
//!
//! A relayed message has an *age*: the time since it was staged. Its window begins that much earlier, but its record
//! expires as late as any other, so that the next batch still finds it.
//!
//! A duplicate with `replace` replaces nothing. A cancelled message's key stays taken for its window, unless the message
//! was still delayed.

use std::rc::Rc;

use num_traits::ToPrimitive;
use uuid::Uuid;

use crate::base::{Instant, Value};
use crate::model::{Due, DueKind, Fields, Read, Unreadable};
use crate::store::{Change, Key, StoreName};
use crate::work::change_set::DedupeRecord;
use crate::work::{VerbResult, Work};

/// Expired keys are deleted in batches, at multiples of this many milliseconds.
const STEP: f64 = 60_000.0;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct DedupeKey {
    pub(crate) queue: u32,
    pub(crate) id: Rc<str>,
}

impl DedupeKey {
    /// Parses a key of the store `seen`.
    pub(crate) fn of(key: &Key) -> Option<Self> {
        let Key::List(parts) = key else { return None };
        let [_, Key::Number(queue), Key::Text(id)] = parts.as_slice() else { return None };
        Some(Self { queue: queue.to_u32()?, id: Rc::clone(id) })
    }

    pub(crate) fn key(&self) -> Key {
        Key::list([0u32.into(), self.queue.into(), Key::Text(Rc::clone(&self.id))])
    }

    /// The due row that deletes the record.
    fn due(&self, expires_at: Instant) -> Due {
        let at = ((expires_at / STEP).floor() + 1.0) * STEP;
        Due { at, stamp: 0, kind: DueKind::Dedupe(Rc::clone(&self.id)), number: self.queue.into() }
    }

    /// The message that holds this key, unless the key has expired.
    pub(crate) fn find(&self, work: &mut Work<'_>) -> VerbResult<Option<Uuid>> {
        self.find_for(work, 0.0)
    }

    /// The message that held this key `age` milliseconds ago.
    pub(crate) fn find_for(&self, work: &mut Work<'_>, age: f64) -> VerbResult<Option<Uuid>> {
        let holder = self.known(work)?;
        Ok(holder.filter(|holder| holder.expires_at - holder.age > work.now - age).map(|holder| holder.message))
    }

    /// The record, including changes by this unit of work that are not stored yet.
    fn known(&self, work: &mut Work<'_>) -> VerbResult<Option<DedupeRecord>> {
        if let Some(noted) = work.changes.seen.get(&self.key()) {
            return Ok(*noted);
        }
        let record = work.get(StoreName::Seen, self.key())?;
        Ok(record
            .map(|record| read(&record))
            .transpose()
            .map_err(|problem| problem.at(StoreName::Seen, &self.key()))?)
    }

    /// Frees the key if `message` holds it.
    pub(crate) fn forget(&self, work: &mut Work<'_>, message: Uuid) -> VerbResult<()> {
        let Some(holder) = self.known(work)?.filter(|holder| holder.message == message) else { return Ok(()) };
        work.drop_due(&self.due(holder.expires_at));
        work.write(Change::Delete(StoreName::Seen, self.key()));
        work.changes.note_dedupe_key(self.key(), None);
        Ok(())
    }

    /// Returns the message that already holds the key. If there is none, gives it to `message` for `window` milliseconds.
    pub(crate) fn take(&self, work: &mut Work<'_>, message: Uuid, window: f64) -> VerbResult<Option<Uuid>> {
        self.take_for(work, message, window, 0.0)
    }

    /// The same for a message of an age.
    pub(crate) fn take_for(
        &self,
        work: &mut Work<'_>,
        message: Uuid,
        window: f64,
        age: f64,
    ) -> VerbResult<Option<Uuid>> {
        if let Some(first) = self.find_for(work, age)? {
            return Ok(Some(first));
        }
        if let Some(expired) = self.known(work)? {
            work.drop_due(&self.due(expired.expires_at));
        }
        let expires_at = work.now + window;
        work.changes.note_dedupe_key(self.key(), Some(DedupeRecord { message, expires_at, age }));
        let mut record = vec![Value::from(1u32), Value::from_bytes(message.as_bytes()), Value::from(expires_at)];
        record.extend((age > 0.0).then(|| Value::from(age)));
        work.write(Change::Put(StoreName::Seen, self.key(), Value::list(record)));
        work.put_due(&self.due(expires_at), Value::list(vec![Value::from(1u32)]));
        Ok(None)
    }
}

pub(crate) fn read(record: &Value) -> Read<DedupeRecord> {
    let mut fields = Fields::open(record)?;
    let message = fields.any().bytes().and_then(|bytes| Uuid::from_slice(&bytes).ok());
    let message = message.ok_or(Unreadable::Field("the id of a message is missing"))?;
    Ok(DedupeRecord { message, expires_at: fields.float()?, age: fields.any().number().unwrap_or_default() })
}

/// The key of the due row that belongs to a record, for the audit.
#[cfg(feature = "audit")]
pub(crate) fn due_key(key: &Key, record: &Value) -> Option<Key> {
    Some(DedupeKey::of(key)?.due(read(record).ok()?.expires_at).key())
}

/// Deletes the record of an expired key when its due row fires.
pub(crate) fn expire(work: &mut Work<'_>, due: &Due) {
    if let (DueKind::Dedupe(id), Ok(queue)) = (&due.kind, u32::try_from(due.number)) {
        let key = DedupeKey { queue, id: Rc::clone(id) }.key();
        work.write(Change::Delete(StoreName::Seen, key));
    }
}
