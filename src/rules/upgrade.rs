//! Upgrades the records of an older format, by adding the lookups that it lacks. Messages are not rewritten, and
//! unreadable records are left to repair. `runtime::upgrade` runs these steps.

use num_traits::ToPrimitive;

use crate::base::Value;
use crate::model::archive::Archived;
use crate::model::delayed::run::Run;
use crate::model::pending::delayed_lookups;
use crate::model::{Conversation, record};
use crate::rules::delayed::handoff;
use crate::rules::failures;
use crate::store::{Change, Key, Range, StoreName, VERSION};
use crate::work::{VerbResult, Work, for_all};

/// The object stores whose records have lookups.
pub(crate) const STORES: [StoreName; 3] = [StoreName::Conversations, StoreName::Delayed, StoreName::Archive];

/// The records read at once.
const PAGE: u32 = 128;

/// The last format that added lookups. From it on, an upgrade changes only IndexedDB's version.
const LAST_WITH_NEW_LOOKUPS: u32 = 6;

/// Whether the records lack lookups, given the database's birth record.
pub(crate) fn is_needed(birth: &Value) -> bool {
    format(birth) < LAST_WITH_NEW_LOOKUPS
}

/// The birth record of format 1 has no number.
fn format(birth: &Value) -> u32 {
    birth.item(3).number().and_then(|number| number.to_u32()).unwrap_or(1)
}

/// Records the new format, and returns the old one. `None`: another context has been first.
pub(crate) fn begin(work: &mut Work<'_>) -> VerbResult<Option<u32>> {
    let key = Key::from("birth");
    let Some(birth) = work.get(StoreName::Meta, key.clone())?.filter(is_needed) else { return Ok(None) };
    let record = Value::list(vec![birth.item(0), birth.item(1), birth.item(2), VERSION.into()]);
    work.write(Change::Put(StoreName::Meta, key, record));
    // Up to format 5, they begin with the key instead of the queue.
    work.write(Change::DeleteRange(StoreName::Members, delayed_lookups(&[])));
    Ok(Some(format(&birth)))
}

/// Adds the lookups of the first records in a range. Returns the last key, if there was any.
pub(crate) fn page(work: &mut Work<'_>, format: u32, store: StoreName, range: &Range) -> VerbResult<Option<Key>> {
    work.reads.want_range(store, range.clone(), Some(PAGE));
    let keys = work.get_keys(store, range.clone(), Some(PAGE))?.to_vec();
    let records = work.get_range(store, range.clone(), Some(PAGE))?.to_vec();
    for_all(keys.iter().zip(&records), &mut |(key, stored)| {
        match store {
            StoreName::Conversations => return of_conversation(work, key, stored),
            StoreName::Delayed => of_delayed(work, format, key, stored),
            _ => {
                for lookup in Archived::read(stored).iter().flat_map(Archived::lookups) {
                    work.write(Change::Put(store, lookup, record::empty()));
                }
            }
        }
        Ok(())
    })?;
    Ok(keys.last().and_then(Key::from_value))
}

fn of_conversation(work: &mut Work<'_>, key: &Value, stored: &Value) -> VerbResult<()> {
    let number = record::whole(key).unwrap_or_default();
    let Ok(conversation) = Conversation::from_record(number, stored) else { return Ok(()) };
    if let Some(failed) = conversation.failed() {
        work.set_member(failed.lookup(number), Some(record::empty()));
    }
    failures::update(work, None, Some(&conversation))
}

fn of_delayed(work: &mut Work<'_>, format: u32, key: &Value, stored: &Value) {
    if let Some(lookup) = Run::read(key, stored).ok().and_then(|run| run.lookup()) {
        work.set_member(lookup, Some(record::empty()));
    } else if format == 1
        && let Ok(delayed) = handoff::stamp_of(key).and_then(|stamp| handoff::read(stamp, stored))
    {
        work.set_member(handoff::name(delayed.id), Some(handoff::name_record(&delayed, false)));
    }
}
