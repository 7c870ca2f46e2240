//! Puts messages at the head of an endpoint, as system rows.

use crate::base::{Decoded, EndpointId, Role};
use crate::model::dependency::Node;
use crate::model::{Class, Conversation, FailedAt, Retry, Row, RowAddress};
use crate::rules::dependencies::nodes;
use crate::rules::expiry::EXPIRED;
use crate::rules::run_reader::read_row;
use crate::rules::{arrival, removal};
use crate::work::{VerbResult, Work};

/// A message on its way to the head of an endpoint.
pub(crate) struct Returning {
    pub(crate) row: Row,
    pub(crate) node: Option<Node>,
    pub(crate) sequence: u64,
    pub(crate) may_be_applied: bool,
}

impl Returning {
    /// It goes before the rows in sequence, and behind those that have returned earlier.
    pub(crate) fn put_first(self, work: &mut Work<'_>, mut target: Box<Conversation>, role: Role) -> VerbResult<()> {
        let returned = (Class::System, target.side(role).map_or(0, |side| side.next_system));
        nodes::follow(work, self.node, &mut target, returned)?;
        arrival::give_back(work, &mut target, role, self.row, self.sequence)?;
        if let Some(side) = target.side_mut(role)
            && self.may_be_applied
        {
            side.set_may_be_applied(returned);
        }
        work.save(target);
        Ok(())
    }
}

/// A copy of an unread row, with the headers that it got when it failed.
pub(crate) fn copy_of(work: &mut Work<'_>, conversation: &Conversation, (id, at): RowAddress) -> VerbResult<Returning> {
    let (row, sequence, _) = read_row(work, id, at.0, at.1)?;
    let side = conversation.side(id.role);
    let headers = side.and_then(|side| side.retry_of(at)).map(|retry| retry.headers.clone()).unwrap_or_default();
    Ok(Returning {
        node: nodes::of_row(work, conversation, row.id)?,
        row: row.with_headers(&headers),
        sequence,
        may_be_applied: side.is_some_and(|side| side.may_be_applied(at)),
    })
}

/// Makes unread rows return, in this order.
pub(crate) fn move_to_head(
    work: &mut Work<'_>,
    id: EndpointId,
    rows: Vec<((Class, u64), Returning)>,
) -> VerbResult<()> {
    // They were counted when they first arrived.
    let counts = work.changes.counts;
    for ((class, number), row) in rows {
        removal::remove(work, id, class, number, number + 1)?;
        let conversation = work.require_conversation(id.conversation)?;
        row.put_first(work, conversation, id.role)?;
    }
    work.changes.counts = counts;
    Ok(())
}

/// A message that has expired behind a held one must not return ahead of it. So that one returns first, still on hold.
pub(super) fn keep_hold_ahead(
    work: &mut Work<'_>,
    mut target: Box<Conversation>,
    role: Role,
    failed: &FailedAt,
) -> VerbResult<Box<Conversation>> {
    let id = target.id_of(role);
    let has_expired = !failed.was_delayed && *failed.error.name == *EXPIRED;
    let was_here = has_expired && Decoded::parse(&failed.handle).is_some_and(|handle| handle.side == id);
    let is_earlier = |(class, number): (Class, u64)| was_here && class == Class::Received && number < failed.sequence;
    let side = target.require_side_mut(role)?;
    let Some(hold) = side.retry.take_if(|retry| retry.is_on_hold() && is_earlier(retry.row)) else { return Ok(target) };
    let row = (Class::System, side.next_system);
    let held = copy_of(work, &target, (id, hold.row))?;
    work.save(target);
    move_to_head(work, id, vec![(hold.row, held)])?;
    let mut target = work.require_conversation(id.conversation)?;
    target.require_side_mut(role)?.retry = Some(Box::new(Retry { row, ..*hold }));
    Ok(target)
}
