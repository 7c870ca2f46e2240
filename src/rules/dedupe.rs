//! Deduplication for `enqueue`: a second message with the same dedupe key is not stored (D38).
//!
//! A record in the store `seen` holds the first message's id and the expiry time. Exactly one due row deletes it
//! shortly after that, unless it is marked as pending: see [`holders`].
//! Queue number 0 is used for delayed-message tombstones and finished remote conversations.
//!
//! A relayed message has an *age*: the time since it was staged. Its window begins that much earlier, but its record
//! expires as late as any other, so that the next batch still finds it.
//!
//! A duplicate with `replace` replaces nothing.

pub(crate) mod holders;

use std::rc::Rc;

use num_traits::ToPrimitive;
use uuid::Uuid;

use crate::base::Value;
use crate::model::{Due, DueKind, Fields, Read, Unreadable};
use crate::rules::delayed::handoff;
use crate::store::{Change, Key, StoreName};
use crate::work::dedupe::DedupeRecord;
use crate::work::{Purpose, VerbResult, Work};

/// Expired keys are deleted in batches, at multiples of this many milliseconds.
const STEP: f64 = 60_000.0;
/// A message that is overdue for so many milliseconds in a custom store may have gone to another device.
const OVERDUE: f64 = 300_000.0;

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
    fn due(&self, record: &DedupeRecord) -> Option<Due> {
        let at = ((record.expires_at / STEP).floor() + 1.0) * STEP;
        let due = Due { at, stamp: 0, kind: DueKind::Dedupe(Rc::clone(&self.id)), number: self.queue.into() };
        (!record.is_pending).then_some(due)
    }

    /// The message that holds this key, unless the key has expired.
    pub(crate) fn find(&self, work: &mut Work<'_>) -> VerbResult<Option<Uuid>> {
        self.find_for(work, 0.0)
    }

    /// The message that holds this key, or whose window was open `age` milliseconds ago. A transaction may use the key
    /// of a message that it has received, so that a handler can schedule its next run.
    pub(crate) fn find_for(&self, work: &mut Work<'_>, age: f64) -> VerbResult<Option<Uuid>> {
        let Some(record) = self.known(work)? else { return Ok(None) };
        let is_in_hand = match work.purpose {
            Purpose::CommitOf(transaction) => record.done_in == Some(transaction),
            _ => work.changes.taken.values().any(|taken| taken.ids.contains(&record.message)),
        };
        let is_in_window = record.expires_at - record.age > work.now - age;
        let is_held = !is_in_hand && (is_in_window || (record.is_pending && !may_be_elsewhere(work, record.message)?));
        Ok(is_held.then_some(record.message))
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
    fn forget(&self, work: &mut Work<'_>, message: Uuid) -> VerbResult<()> {
        let is_own = self.known(work)?.is_some_and(|record| record.message == message);
        if is_own { self.set(work, None) } else { Ok(()) }
    }

    /// Returns the message that already holds the key. If there is none, gives it to `message` for `window` milliseconds.
    pub(crate) fn take(&self, work: &mut Work<'_>, message: Uuid, window: f64) -> VerbResult<Option<Uuid>> {
        if let Some(first) = self.find(work)? {
            return Ok(Some(first));
        }
        let record =
            DedupeRecord { message, expires_at: work.now + window, age: 0.0, is_pending: false, done_in: None };
        self.set(work, Some(record)).map(|()| None)
    }

    /// Replaces or deletes the record, with its due row.
    fn set(&self, work: &mut Work<'_>, new: Option<DedupeRecord>) -> VerbResult<()> {
        let old = self.known(work)?;
        work.changes.note_dedupe_key(self.key(), new);
        let stored = |record: DedupeRecord| DedupeRecord { done_in: None, ..record };
        if old.map(stored) == new.map(stored) {
            return Ok(());
        }
        if let Some(due) = old.and_then(|old| self.due(&old)) {
            work.drop_due(&due);
        }
        let Some(new) = new else {
            work.write(Change::Delete(StoreName::Seen, self.key()));
            return Ok(());
        };
        let mut record =
            vec![Value::from(1u32), Value::from_bytes(new.message.as_bytes()), Value::from(new.expires_at)];
        record.extend((new.age > 0.0 || new.is_pending).then(|| Value::from(new.age)));
        record.extend(new.is_pending.then(|| Value::from(true)));
        work.write(Change::Put(StoreName::Seen, self.key(), Value::list(record)));
        if let Some(due) = self.due(&new) {
            work.put_due(&due, Value::list(vec![Value::from(1u32)]));
        }
        Ok(())
    }
}

/// Whether another device may have taken the message from a custom store. This database would never learn of its end.
fn may_be_elsewhere(work: &mut Work<'_>, message: Uuid) -> VerbResult<bool> {
    let name = if work.context.host.delayed_store.is_some() { handoff::find_name(work, message)? } else { None };
    Ok(name.is_some_and(|name| name.is_in_store && name.place.at + OVERDUE < work.now))
}

pub(crate) fn read(record: &Value) -> Read<DedupeRecord> {
    let mut fields = Fields::open(record)?;
    let message = fields.any().bytes().and_then(|bytes| Uuid::from_slice(&bytes).ok());
    Ok(DedupeRecord {
        message: message.ok_or(Unreadable::Field("the id of a message is missing"))?,
        expires_at: fields.float()?,
        age: fields.any().number().unwrap_or_default(),
        is_pending: fields.any().boolean().unwrap_or(false),
        done_in: None,
    })
}

/// A record and the key of its due row, for the audit. `None` if it can't be read.
#[cfg(feature = "engine")]
pub(crate) fn audited(key: &Key, record: &Value) -> Option<(DedupeRecord, Option<Key>)> {
    let record = read(record).ok()?;
    Some((record, DedupeKey::of(key)?.due(&record).map(|due| due.key())))
}

/// Deletes the record of an expired key when its due row fires.
pub(crate) fn expire(work: &mut Work<'_>, due: &Due) {
    if let (DueKind::Dedupe(id), Ok(queue)) = (&due.kind, u32::try_from(due.number)) {
        let key = DedupeKey { queue, id: Rc::clone(id) }.key();
        work.write(Change::Delete(StoreName::Seen, key));
    }
}
