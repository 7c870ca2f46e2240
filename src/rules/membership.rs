//! Conversation group membership and group state.
//!
//! An endpoint starts alone in its own group, whose id is computed, not stored. Once another endpoint joins it, or it
//! joins another group, that group has one record per member in the store `members`.

use std::rc::Rc;

use num_traits::ToPrimitive;

use crate::base::{Body, CollectVec, Decoded, EndpointId, Error, ErrorCode, Result, Role, Value};
use crate::model::message::count;
use crate::model::record::{float, value};
use crate::model::{Conversation, Fields, Read};
use crate::store::{Bound, Change, Key, Range, StoreName};
use crate::work::{ReadSet, Request, VerbResult, Work, pass_over};

/// The member records per read.
const PAGE: u32 = 16;
/// No endpoint sorts before it.
const FIRST: EndpointId = EndpointId { conversation: 0, role: Role::Initiator };

pub(crate) fn member_key(group: &str, side: EndpointId) -> Key {
    Key::list(["g".into(), group.into(), float(side.number()).into()])
}

/// The member records of a group, from an endpoint on.
fn members_from(group: &str, first: EndpointId) -> Range {
    Range { lower: Bound::Including(member_key(group, first)), ..Range::prefix(vec!["g".into(), group.into()]) }
}

/// The range of all stored member records.
pub(crate) fn all_members() -> Range {
    Range::prefix(vec!["g".into()])
}

/// Parses a member key into its group and endpoint.
pub(crate) fn read_member(key: &Key) -> Option<(Rc<str>, EndpointId)> {
    let Key::List(parts) = key else { return None };
    match parts.as_slice() {
        [_, Key::Text(group), Key::Number(side)] => Some((Rc::clone(group), EndpointId::from_number(side.to_u64()?))),
        _ => None,
    }
}

pub(crate) fn state_key(group: &str) -> Key {
    Key::list(["s".into(), group.into()])
}

pub(crate) fn join(work: &mut Work<'_>, group: &str, side: EndpointId) {
    let number = Value::from(float(side.number()));
    work.set_member(member_key(group, side), Some(Value::list(vec![Value::from(1u32), number])));
}

/// Prepares an endpoint's group for more members: an endpoint still alone in its own group gets a member record.
pub(crate) fn open(
    work: &mut Work<'_>,
    group: &Rc<str>,
    mut conversation: Box<Conversation>,
    role: Role,
) -> VerbResult<()> {
    let id = conversation.id_of(role);
    let Some(side) = conversation.side_mut(role).as_mut().filter(|side| side.group.is_none()) else { return Ok(()) };
    side.group = Some(Rc::clone(group));
    // Loads the queue's record, which the flush updates when it adds the endpoint's per-group ready entry.
    work.count(side.service, |_| {})?;
    join(work, group, id);
    work.save(conversation);
    Ok(())
}

/// Requests what [`leave`] and [`any_member`] read first of a group with member records.
pub(crate) fn want(reads: &mut ReadSet, group: &str) {
    drop(reads.answer(Request::Keys(StoreName::Members, members_from(group, FIRST), Some(PAGE))));
}

/// Removes an endpoint from its group when it ends or moves. The last member to leave deletes the group's state.
pub(crate) fn leave(work: &mut Work<'_>, conversation: &Conversation, role: Role) -> VerbResult<()> {
    let side = conversation.require_side(role)?;
    let id = conversation.id_of(role);
    match &side.group {
        None if side.has_group_state => forget_state(work, &conversation.own_group(role)),
        None => {}
        Some(group) => {
            work.set_member(member_key(group, id), None);
            if some_members(work, group)?.is_empty() {
                forget_state(work, group);
            }
        }
    }
    Ok(())
}

fn forget_state(work: &mut Work<'_>, group: &str) {
    work.changes.group_states.insert(group.into(), None);
    work.write(Change::Delete(StoreName::Members, state_key(group)));
}

/// The endpoints with a member record in the group.
pub(crate) fn members(work: &mut Work<'_>, group: &str) -> VerbResult<Vec<EndpointId>> {
    let range = members_from(group, FIRST);
    let stored = sides(work.get_keys(StoreName::Members, range.clone(), None)?);
    Ok(with_changes(work, group, stored, &range, usize::MAX))
}

/// Some members; none only if the group has none. It continues at the page where it last found some, so that ending all
/// members does not pass the ended ones again and again.
fn some_members(work: &mut Work<'_>, group: &str) -> VerbResult<Vec<EndpointId>> {
    loop {
        let first = work.changes.member_pages.get(group).copied().unwrap_or(FIRST);
        let mut range = members_from(group, first);
        let stored = sides(work.get_keys(StoreName::Members, range.clone(), Some(PAGE))?);
        let next = stored.last().copied().filter(|_| count(stored.len()) == u64::from(PAGE));
        if let Some(next) = next {
            range.upper = Bound::Including(member_key(group, next));
        }
        let mut found = with_changes(work, group, stored, &range, 1);
        if !found.is_empty() || (next.is_none() && first == FIRST) {
            return Ok(found);
        }
        if next.is_none() {
            // An undo, a move or another commit may have added members to the earlier pages.
            found = members(work, group)?;
        }
        work.changes.member_pages.insert(group.into(), next.unwrap_or(FIRST));
        if next.is_none() {
            return Ok(found);
        }
    }
}

fn sides(keys: &[Value]) -> Vec<EndpointId> {
    keys.iter().filter_map(|key| Some(read_member(&Key::from_value(key)?)?.1)).collect_vec()
}

/// Applies the leaves of this unit of work to stored members, and adds up to `most` of its joins.
fn with_changes(
    work: &Work<'_>,
    group: &str,
    mut found: Vec<EndpointId>,
    range: &Range,
    most: usize,
) -> Vec<EndpointId> {
    found.retain(|side| !has_changed(work, group, *side));
    let joined = range.entries_of(&work.changes.members).filter(|(_, record)| record.is_some());
    found.extend(joined.filter_map(|(key, _)| Some(read_member(key)?.1)).take(most));
    found
}

/// Whether an endpoint has joined or left the group in this unit of work.
pub(crate) fn has_changed(work: &Work<'_>, group: &str, side: EndpointId) -> bool {
    work.changes.members.contains_key(&member_key(group, side))
}

/// The endpoints that have joined the group in this unit of work.
pub(crate) fn joined(work: &Work<'_>, group: &str) -> Vec<EndpointId> {
    with_changes(work, group, Vec::new(), &members_from(group, FIRST), usize::MAX)
}

/// The endpoint that is stored as alone in this group. Ignores members that the transaction has added.
pub(crate) fn stored_alone(work: &mut Work<'_>, group: &str) -> VerbResult<Option<EndpointId>> {
    let Some(own) = Decoded::parse(group).filter(|own| own.is_group) else { return Ok(None) };
    // If it is unreadable, the caller has already skipped it for another member.
    let conversation = pass_over(work.stored(own.side.conversation), &mut None)?.flatten();
    Ok(conversation.filter(|conversation| is_alone(conversation, own)).map(|_| own.side))
}

fn is_alone(conversation: &Conversation, own: Decoded) -> bool {
    conversation.bits == own.bits && conversation.side(own.side.role).is_some_and(|side| side.group.is_none())
}

/// Any readable member: the endpoint whose own group this is, or one that has joined it.
pub(crate) fn any_member(work: &mut Work<'_>, group: &str) -> VerbResult<Option<(Box<Conversation>, Role)>> {
    let mut problem = None;
    if let Some(own) = Decoded::parse(group).filter(|own| own.is_group) {
        let conversation = pass_over(work.conversation(own.side.conversation), &mut problem)?.flatten();
        if let Some(conversation) = conversation.filter(|conversation| is_alone(conversation, own)) {
            return Ok(Some((conversation, own.side.role)));
        }
    }
    for side in some_members(work, group)? {
        if let Some(conversation) = pass_over(work.conversation(side.conversation), &mut problem)?.flatten()
            && conversation.side(side.role).is_some()
        {
            return Ok(Some((conversation, side.role)));
        }
    }
    problem.map_or(Ok(None), |problem| Err(problem.into()))
}

/// Any member of the group that `name` stands for: its id, or the handle of a conversation in it.
pub(crate) fn named_member(work: &mut Work<'_>, name: &str) -> VerbResult<Option<(Box<Conversation>, Role)>> {
    match work.find(name)? {
        Some(member) => Ok(Some(member)),
        None => any_member(work, &name.to_ascii_lowercase()),
    }
}

/// Checks the id of a new group. Refuses the own group of a target that does not exist yet, which must start alone in it.
pub(crate) fn check_new(work: &mut Work<'_>, group: &str) -> VerbResult<()> {
    let Some(own) = Decoded::parse(group).filter(|own| own.is_group && own.side.role == Role::Target) else {
        return Ok(());
    };
    let conversation = pass_over(work.conversation(own.side.conversation), &mut None)?.flatten();
    let is_to_come = |conversation: &Conversation| {
        conversation.bits == own.bits && conversation.target.is_none() && conversation.local != Some(true)
    };
    if !conversation.is_some_and(|conversation| is_to_come(&conversation)) {
        return Ok(());
    }
    Err(is_kept(work, group).into())
}

/// The error for a group id that is reserved for a future endpoint.
pub(crate) fn is_kept(work: &Work<'_>, group: &str) -> Error {
    let text = format!(
        "The id {group} is kept for the group of an endpoint that is still to come. Take a random UUID for a new group."
    );
    work.at_commit(Error::new(ErrorCode::GroupInvalid, text).with("group", group))
}

pub(crate) fn state(work: &mut Work<'_>, group: &Rc<str>) -> VerbResult<Option<Body>> {
    if let Some(state) = work.changes.group_states.get(group) {
        // Return a copy, so that the caller cannot change the pending value.
        return Ok(state.as_ref().map(copy).transpose()?);
    }
    let Some(record) = work.get(StoreName::Members, state_key(group))? else { return Ok(None) };
    Ok(Some(read_state(&record).map_err(|problem| problem.at(StoreName::Members, &state_key(group)))?))
}

/// Whether the group has a state that was not cleared.
pub(crate) fn has_state(work: &mut Work<'_>, group: &Rc<str>) -> VerbResult<bool> {
    if let Some(state) = work.changes.group_states.get(group) {
        return Ok(state.as_ref().is_some_and(|state| !state.value.value().is_undefined()));
    }
    Ok(work.get(StoreName::Members, state_key(group))?.is_some_and(|record| !record.item(1).is_undefined()))
}

pub(crate) fn read_state(record: &Value) -> Read<Body> {
    let mut fields = Fields::open(record)?;
    Ok(Body { value: fields.any().into(), packing: fields.small()?, size: fields.float()? })
}

fn copy(body: &Body) -> Result<Body> {
    Ok(Body { value: body.value.value().copy()?.into(), ..body.clone() })
}

/// The number of commits that have set the group's state; 0 if it has none.
pub(crate) fn state_revision(work: &mut Work<'_>, group: &str) -> VerbResult<u64> {
    let record = work.get(StoreName::Members, state_key(group))?;
    Ok(record.and_then(|record| record.item(4).number()?.to_u32()).map_or(0, u64::from))
}

/// Sets the group's state. `revision` is that of the state it replaces.
pub(crate) fn set_state(work: &mut Work<'_>, group: &Rc<str>, state: &Body, revision: u64) {
    work.changes.group_states.insert(Rc::clone(group), Some(state.clone()));
    let record =
        vec![Value::from(1u32), state.value.value(), state.packing.into(), state.size.into(), value(revision + 1)];
    work.write(Change::Put(StoreName::Members, state_key(group), Value::list(record)));
}
