//! Upgrades the records of format 1 to format 2, by adding the lookups of [`crate::model::pending`].
//!
//! It is one storage transaction that also records the new format, so an upgrade that is cut short starts over at the
//! next open. Messages are not rewritten. Unreadable records are left to repair.

use num_traits::ToPrimitive;

use crate::base::{Result, Value};
use crate::model::delayed::run::Run;
use crate::model::{Conversation, record};
use crate::rules::delayed::handoff;
use crate::store::{Direction, Key, Range, StoreName, Tx, VERSION};

/// The object stores that [`upgrade`] uses.
pub(crate) const SCOPE: [StoreName; 4] =
    [StoreName::Meta, StoreName::Conversations, StoreName::Members, StoreName::Delayed];

/// The records read at once.
const PAGE: u32 = 128;

/// Whether the records have an older format, given the database's birth record. That of format 1 has no number.
pub(crate) fn is_needed(birth: &Value) -> bool {
    birth.item(3).number().is_none()
}

pub(crate) async fn upgrade(tx: &Tx) -> Result<()> {
    let key = Key::from("birth");
    // Another context may have been first.
    let Some(birth) = tx.get(StoreName::Meta, &key).await?.filter(is_needed) else { return Ok(()) };
    for store in [StoreName::Conversations, StoreName::Delayed] {
        let mut range = Range::all();
        loop {
            let keys = tx.get_keys(store, &range, Some(PAGE)).await?;
            let records = tx.get_range(store, &range, Some(PAGE), Direction::Forward).await?;
            let lookups = keys.iter().zip(&records).filter_map(|(key, record)| lookup(&key.to_value(), record));
            for (key, record) in lookups {
                tx.put(StoreName::Members, key, record);
            }
            let Some(last) = keys.last() else { break };
            range = range.behind(last.clone());
        }
    }
    tx.put(StoreName::Meta, key, Value::list(vec![birth.item(0), birth.item(1), birth.item(2), VERSION.into()]));
    Ok(())
}

/// The record of `members` that a conversation, a delayed run or a handoff row needs.
fn lookup(key: &Value, stored: &Value) -> Option<(Key, Value)> {
    if let Some(number) = key.number().and_then(|number| number.to_u64()) {
        let lookup = Conversation::from_record(number, stored).ok()?.failed()?.lookup(number);
        return Some((lookup, record::empty()));
    }
    if let Ok(run) = Run::read(key, stored) {
        return Some((run.lookup()?, record::empty()));
    }
    let delayed = handoff::stamp_of(key).and_then(|stamp| handoff::read(stamp, stored)).ok()?;
    Some((handoff::name(delayed.id), handoff::name_record(&delayed, false)))
}
