//! What the records of an older format lack: lookups, which are derived from those records. An upgrade adds nothing
//! else and rewrites no message, so a broker can work while it does not fit. `runtime::upgrade` applies these steps.
//!
//! A later format that needs new lookups adds a variant to [`Lookups`]. Unreadable records are left to repair.

use std::rc::Rc;

use num_traits::ToPrimitive;

use crate::base::ids::text;
use crate::base::{Body, CollectVec, Result, Value};
use crate::model::archive::{self, Archived};
use crate::model::failure_lookup::FailureLookup;
use crate::model::message::{self, ABOVE_ALL_ROWS};
use crate::model::pending::{delayed_lookups, failed_lookups};
use crate::model::{Conversation, Run, delayed, record};
use crate::rules::delayed::handoff;
use crate::store::{Bound, Change, Direction, Key, Range, Session, StoreName, VERSION};

/// The records read at once.
const PAGE: u32 = 128;

/// The lookups that one kind of record calls for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lookups {
    Failures,
    Delayed,
    Handoffs,
    Archive,
}

/// Those that a database lacks, given its birth record.
pub(crate) fn missing(birth: &Value) -> Vec<Lookups> {
    // The birth record of format 1 has no number.
    let format = birth.item(3).number().and_then(|number| number.to_u32()).unwrap_or(1);
    let since = [(Lookups::Handoffs, 2), (Lookups::Failures, 6), (Lookups::Delayed, 6), (Lookups::Archive, 6)];
    since.into_iter().filter(|(_, since)| format < *since).map(|(lookups, _)| lookups).collect_vec()
}

/// The birth record of a database that lacks nothing.
pub(crate) fn upgraded(birth: &Value) -> Value {
    Value::list(vec![birth.item(0), birth.item(1), birth.item(2), VERSION.into()])
}

impl Lookups {
    /// The object store that has them.
    pub(crate) fn store(self) -> StoreName {
        if self == Self::Archive { StoreName::Archive } else { StoreName::Members }
    }

    /// Where they are in that store.
    pub(crate) fn ranges(self) -> Vec<Range> {
        match self {
            Self::Failures => {
                vec![failed_lookups(None), Range::prefix(vec!["e".into()]), Range::prefix(vec!["m".into()])]
            }
            Self::Delayed => vec![delayed_lookups(&[])],
            Self::Handoffs => vec![handoff::all_names()],
            Self::Archive => vec![Range { lower: Bound::Including(Key::list(["".into()])), upper: Bound::Open }],
        }
    }

    /// Whether [`Self::derive`] gives all that belongs in the ranges. A name outlasts its row in the handoff.
    pub(crate) fn fill_their_ranges(self) -> bool {
        self != Self::Handoffs
    }

    /// The writes that add them. Some may be stored already, because a broker has worked without the upgrade.
    pub(crate) async fn derive(self, stored: &dyn Session) -> Result<Vec<Change>> {
        let (store, mut rest) = match self {
            Self::Failures => (StoreName::Conversations, Range::all()),
            Self::Delayed => (StoreName::Delayed, Range::all()),
            Self::Handoffs => (StoreName::Delayed, handoff::rows()),
            Self::Archive => (StoreName::Archive, archive::all_records()),
        };
        let mut changes = Vec::new();
        if self == Self::Delayed {
            // Up to format 5, they begin with the key instead of the queue.
            changes.push(Change::DeleteRange(StoreName::Members, delayed_lookups(&[])));
        }
        loop {
            let keys = stored.get_keys(store.into(), &rest, Some(PAGE)).await?;
            let Some(last) = keys.last() else { return Ok(changes) };
            let records = stored.get_range(store.into(), &rest, Some(PAGE), Direction::Forward).await?;
            for (key, record) in keys.iter().map(Key::to_value).zip(&records) {
                let lookups = match self {
                    Self::Failures => of_conversation(stored, &key, record).await?,
                    Self::Delayed => empty(delayed::run::Run::read(&key, record).ok().and_then(|run| run.lookup())),
                    Self::Handoffs => of_handoff(&key, record).into_iter().collect_vec(),
                    Self::Archive => empty(Archived::read(record).iter().flat_map(Archived::lookups)),
                };
                changes.extend(lookups.into_iter().map(|(key, value)| Change::Put(self.store(), key, value)));
            }
            rest = rest.behind(last.clone());
        }
    }
}

fn empty(keys: impl IntoIterator<Item = Key>) -> Vec<(Key, Value)> {
    keys.into_iter().map(|key| (key, record::empty())).collect_vec()
}

async fn of_conversation(stored: &dyn Session, key: &Value, record: &Value) -> Result<Vec<(Key, Value)>> {
    let number = record::whole(key).unwrap_or_default();
    let Ok(conversation) = Conversation::from_record(number, record) else { return Ok(Vec::new()) };
    let mut lookups = empty(conversation.failed().map(|failed| failed.lookup(number)));
    for failure in FailureLookup::all(Some(&conversation)) {
        let id = message_id(stored, &failure).await?;
        lookups.extend(empty(id.as_deref().map(|id| failure.by_id(id))));
        lookups.push((failure.by_source(), FailureLookup::record(id.as_deref())));
    }
    Ok(lookups)
}

/// `None` if its run is missing or unreadable.
async fn message_id(stored: &dyn Session, failure: &FailureLookup) -> Result<Option<Rc<str>>> {
    let (class, number) = failure.row;
    let range = message::keys_between(failure.side, class, number, ABOVE_ALL_ROWS);
    let records = stored.get_range(StoreName::Messages.into(), &range, Some(1), Direction::Forward).await?;
    let Some(Ok(run)) = records.first().map(Run::read) else { return Ok(None) };
    let index = number.checked_sub(run.first()).and_then(|index| index.to_usize()).filter(|index| *index < run.count);
    Ok(index.map(|index| text(run.row_with(index, Body::none()).id)))
}

/// The names of format 1 lack the queue and the key.
fn of_handoff(key: &Value, record: &Value) -> Option<(Key, Value)> {
    let delayed = handoff::read(handoff::stamp_of(key).ok()?, record).ok()?;
    Some((handoff::name(delayed.id), handoff::name_record(&delayed, false)))
}
