//! Finds an endpoint by the name that remote brokers use: the conversation id, which both endpoints share, and its role.
//!
//! The name is a record in `members`, written at the flush. A target always has one, an initiator from its first
//! transmission.

use std::rc::Rc;

use crate::base::{EndpointId, Role, Value};
use crate::model::record::float;
use crate::model::{Conversation, Fields, Read};
use crate::store::{Change, Key, StoreName};
use crate::work::{VerbResult, Work};

pub(crate) fn key(id: &str, role: Role) -> Key {
    Key::list(["c".into(), id.into(), u32::from(role == Role::Target).into()])
}

/// The key of an endpoint's name, if it has one.
pub(crate) fn name_of(conversation: &Conversation, role: Role) -> Option<Key> {
    let side = conversation.side(role).filter(|_| conversation.local == Some(false))?;
    let is_known = role == Role::Target || side.outgoing.as_ref().is_some_and(|outgoing| outgoing.handed > 0);
    is_known.then(|| key(&conversation.id, role))
}

pub(crate) fn find(work: &mut Work<'_>, id: &str, role: Role) -> VerbResult<Option<Box<Conversation>>> {
    // Changes by this unit of work are not stored yet.
    let name = key(id, role);
    let changed = work.changes.conversations.values().filter_map(|cached| cached.current.as_ref());
    if let Some(known) = changed.into_iter().find(|known| name_of(known, role).as_ref() == Some(&name)) {
        return Ok(Some(known.boxed()));
    }
    let Some(record) = work.get(StoreName::Members, name)? else { return Ok(None) };
    let side = read_side(&record).map_err(|problem| problem.at(StoreName::Members, &key(id, role)))?;
    let conversation = work.conversation(side.conversation)?;
    Ok(conversation.filter(|found| *found.id == *id && name_of(found, role).is_some()))
}

/// Makes a conversation's name records match its current state.
pub(crate) fn flush_names(work: &mut Work<'_>, number: u64) {
    let Some(cached) = work.changes.conversations.get(&number) else { return };
    let mut writes = Vec::new();
    for role in [Role::Initiator, Role::Target] {
        let name = |conversation: &Option<Rc<Conversation>>| name_of(conversation.as_deref()?, role);
        let (old, new) = (name(&cached.stored), name(&cached.current));
        if old != new {
            writes.extend(old.map(|key| Change::Delete(StoreName::Members, key)));
            let side = float(EndpointId { conversation: number, role }.number());
            let record = Value::list(vec![Value::from(1u32), Value::from(side)]);
            writes.extend(new.map(|key| Change::Put(StoreName::Members, key, record)));
        }
    }
    work.changes.writes.extend(writes);
}

pub(crate) fn read_side(record: &Value) -> Read<EndpointId> {
    Fields::open(record)?.number().map(EndpointId::from_number)
}
