//! Tombstones of dispatched and cancelled messages. If the custom store returns such a message, it is removed, not delivered.
//!
//! | object store | key | meaning |
//! |---|---|---|
//! | delayed | ["gone", message id] | the custom store has yet to remove it; holds a [`Removal`] and the due time |
//! | seen | queue 0, message id | the custom store has removed it; expires after [`KNOWN`] or [`KNOWN_CANCELLED`] |

use std::rc::Rc;

use uuid::Uuid;

use crate::base::ids::text;
use crate::base::{CollectVec, Instant, Value};
use crate::model::archive::{DropCause, Origin};
use crate::model::{Fields, Read, Unreadable};
use crate::rules::dedupe::DedupeKey;
use crate::store::{Change, Key, Range, StoreName};
use crate::work::{Needs, ReserveShare, Stores, Verb, VerbResult, Work};

/// How long a tombstone lasts after the removal or the due time, whichever is later, in milliseconds.
const KNOWN: f64 = 1_800_000.0;
/// The same for a cancelled message. A slow `store` call may arrive after `remove`, and the app may then stay closed for days.
pub(crate) const KNOWN_CANCELLED: f64 = 30.0 * 86_400_000.0;

/// What became of a message that the custom store may still have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Removal {
    Dispatched,
    Cancelled,
    /// Cancelled, and the caller is asking the custom store whether it had the message.
    Asking,
    /// Cancelled, and a dispatch has since skipped it, which proves that the custom store had it.
    Spared,
    /// Its endpoint has ended. It stays in the custom store until it is due, and is archived then.
    Dropped,
}

/// The range of tombstones whose messages the custom store has yet to remove.
pub(crate) fn gone() -> Range {
    Range::prefix(vec!["gone".into()])
}

fn key(id: Uuid) -> Key {
    Key::list(["gone".into(), Key::Text(text(id))])
}

/// No queue has number 0, so this cannot collide with a key of `enqueue`.
fn dedupe_key(id: Uuid) -> DedupeKey {
    DedupeKey { queue: 0, id: text(id) }
}

pub(crate) fn remember(work: &mut Work<'_>, id: Uuid, removal: Removal, time: Instant) {
    put(work, id, removal, time, Vec::new());
}

/// The tombstone also has what the archive needs to know about the message's endpoint.
pub(crate) fn remember_dropped(work: &mut Work<'_>, id: Uuid, time: Instant, (origin, cause): (&Origin, DropCause)) {
    let mut fields = origin.fields();
    fields.extend([cause.record(), Value::from(origin.is_kept)]);
    put(work, id, Removal::Dropped, time, fields);
}

/// What [`remember_dropped`] has stored. `None` for any other tombstone.
pub(crate) fn recall_dropped(work: &mut Work<'_>, id: Uuid) -> VerbResult<Option<(Origin, DropCause)>> {
    let record = work.get(StoreName::Delayed, key(id))?.unwrap_or_default();
    let mut fields = Fields::of(record.items().into_iter().skip(3).collect_vec());
    let fate = Origin::read(&mut fields).ok().zip(DropCause::read(&fields.any()));
    let is_kept = fields.any().boolean().unwrap_or(false);
    Ok(fate.map(|(origin, cause)| (Origin { is_kept, ..origin }, cause)))
}

fn put(work: &mut Work<'_>, id: Uuid, removal: Removal, time: Instant, more: Vec<Value>) {
    let removal: u32 = match removal {
        Removal::Dispatched => 0,
        Removal::Cancelled => 1,
        Removal::Spared => 2,
        Removal::Asking => 3,
        Removal::Dropped => 4,
    };
    let mut record = vec![Value::from(1u32), Value::from(removal), Value::from(time)];
    record.extend(more);
    work.write(Change::Put(StoreName::Delayed, key(id), Value::list(record)));
    work.changes.notification.hop = true;
}

/// A message's tombstone.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Known {
    /// The custom store has yet to remove the message.
    Gone(Removal, Instant),
    /// It has removed the message. `is_spared`: the message was not delivered.
    Removed { is_spared: bool },
}

/// Reads a message's tombstone, if it has one.
pub(crate) fn recall(work: &mut Work<'_>, id: Uuid) -> VerbResult<Option<Known>> {
    // Request both in one read phase.
    let gone = work.get(StoreName::Delayed, key(id));
    let removed = dedupe_key(id).find(work);
    let (gone, removed) = (gone?, removed?);
    let gone =
        gone.map(|record| read(&record)).transpose().map_err(|problem| problem.at(StoreName::Delayed, &key(id)))?;
    Ok(gone
        .map(|(removal, time)| Known::Gone(removal, time))
        .or(removed.map(|message| Known::Removed { is_spared: message.is_nil() })))
}

/// Whether a message that the custom store had at `found_at` may have been dispatched, and its tombstone expired since.
pub(crate) fn may_have_expired(work: &Work<'_>, found_at: Instant) -> bool {
    (work.now - found_at).abs() >= KNOWN
}

pub(crate) fn read(record: &Value) -> Read<(Removal, Instant)> {
    let mut fields = Fields::open(record)?;
    let removal = match fields.number()? {
        0 => Removal::Dispatched,
        1 => Removal::Cancelled,
        2 => Removal::Spared,
        3 => Removal::Asking,
        4 => Removal::Dropped,
        _ => return Err(Unreadable::Field("the fate of a message is none")),
    };
    Ok((removal, fields.float()?))
}

/// The message id in a "gone" key.
pub(crate) fn id_of(key: &Value) -> Option<Rc<str>> {
    key.item(1).text().map(Rc::from)
}

/// Deletes a "gone" record.
pub(crate) fn forget(work: &mut Work<'_>, id: Uuid) {
    work.write(Change::Delete(StoreName::Delayed, key(id)));
}

/// Messages that the custom store has removed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Removed(pub(crate) Vec<Uuid>);

impl Verb for Removed {
    type Output = ();

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Lookups, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    /// Makes their tombstones expire, but not before their due time: a cancelled message may still be on its way to the
    /// store.
    fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        for id in &self.0 {
            work.reads.want(StoreName::Delayed, key(*id));
            work.reads.want(StoreName::Seen, dedupe_key(*id).key());
        }
        for id in &self.0 {
            let Some(Known::Gone(removal, time)) = recall(work, *id)? else { continue };
            forget(work, *id);
            let (message, known) =
                if removal == Removal::Dispatched { (*id, KNOWN) } else { (Uuid::nil(), KNOWN_CANCELLED) };
            let window = (time - work.now).max(0.0) + known;
            dedupe_key(*id).take(work, message, window)?;
        }
        Ok(())
    }
}
