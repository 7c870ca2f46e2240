//! MOVE CONVERSATION.

use std::rc::Rc;

use crate::base::ids::is_id;
use crate::base::{CollectVec, Decoded, Error, Instant, Result, Role};
use crate::context::Context;
use crate::model::Conversation;
use crate::rules::{membership, receive_order};
use crate::verbs::errors;
use crate::work::{Needs, ReadSet, ReserveShare, Stores, Then, Verb, VerbResult, Work};

/// Where a conversation is moved to.
#[derive(Clone, Debug)]
pub enum Destination {
    /// The group of the conversation with this handle.
    Conversation(Rc<str>),
    /// A text that is looked up as a handle first, then as a group id. An unknown group is created.
    Named(Rc<str>),
}

/// MOVE of the endpoint with a handle.
#[derive(Clone, Debug)]
pub(crate) struct Move {
    pub(crate) handle: Rc<str>,
    pub(crate) to: Destination,
}

/// A group and one of its members, or `None` if the group does not exist yet.
type Found = (Rc<str>, Option<(Box<Conversation>, Role)>);

impl Verb for Move {
    type Output = Self;

    fn check(&self, _: Instant) -> Result<()> {
        match &self.to {
            Destination::Named(name) if !is_id(name) => {
                Err(Error::invalid_argument("to", "is neither a handle nor a group id: both are UUIDs"))
            }
            _ => Ok(()),
        }
    }

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Plain, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    /// Moves the endpoint, with its unread rows, into the group. The peer is not notified. Returns the move with its
    /// destination resolved: a name that was a conversation's handle must still be one at the commit.
    fn run(&self, work: &mut Work<'_>) -> VerbResult<Self> {
        let (conversation, role) = work.endpoint(&self.handle)?;
        let Some(side) = conversation.side(role) else { return Err(work.not_found(&self.handle).into()) };
        work.catalog.check_ordinary(side.service)?;
        let (understood, (to, member)) = self.find(work)?;
        match &member {
            Some((other, other_role)) => check_service(work, side.service, &to, other, *other_role)?,
            None => membership::check_new(work, &to)?,
        }
        let from = conversation.group(role);
        work.lock_all(&[&from, &to])?;
        if !side.state.may_move() {
            return work.reject(errors::may_not_move(&conversation, role, side.state));
        }
        if from == to {
            return Ok(understood);
        }

        // Marks the queue as changed although no counter is, because its ready-index entries get another group.
        work.count(side.service, |_| {})?;
        membership::leave(work, &conversation, role)?;
        if let Some((other, other_role)) = member {
            membership::open(work, &to, other, other_role)?;
        }
        // Read again: the steps above may have changed either end of this conversation.
        let mut conversation = work.require_conversation(conversation.number)?;
        membership::join(work, &to, conversation.id_of(role));
        receive_order::forget_walk(work, &to);
        let side = conversation.require_side_mut(role)?;
        side.group = Some(to);
        side.has_group_state = false;
        work.save(conversation);
        Ok(understood)
    }

    fn then(resolved: &Self) -> Then {
        Then::KeepInstead(Rc::new(resolved.clone()))
    }

    fn prefetch(&self, context: &Context, reads: &mut ReadSet) {
        let (Destination::Conversation(to) | Destination::Named(to)) = &self.to;
        for decoded in [&self.handle, to].into_iter().filter_map(|handle| Decoded::parse(handle)) {
            reads.want_endpoint(context, decoded.side);
        }
    }

    /// The destination is locked once it has been read: a handle does not say which group its conversation is in now.
    fn predict_groups(&self, _: &Context) -> Vec<Rc<str>> {
        Decoded::own_group(&self.handle).into_iter().collect_vec()
    }
}

impl Move {
    fn find(&self, work: &mut Work<'_>) -> VerbResult<(Self, Found)> {
        let (name, found) = match &self.to {
            Destination::Conversation(handle) => (handle, Some(work.endpoint(handle)?)),
            Destination::Named(name) => (name, work.find(name)?),
        };
        match found {
            Some((conversation, role)) => {
                let understood = Self { to: Destination::Conversation(Rc::clone(name)), ..self.clone() };
                Ok((understood, (conversation.group(role), Some((conversation, role)))))
            }
            None => {
                let group: Rc<str> = name.to_ascii_lowercase().into();
                let member = membership::any_member(work, &group)?;
                Ok((self.clone(), (group, member)))
            }
        }
    }
}

/// A group belongs to one service, and so to one queue.
fn check_service(work: &mut Work<'_>, service: u32, group: &str, member: &Conversation, role: Role) -> VerbResult<()> {
    let Some(other) = member.side(role).map(|side| side.service).filter(|other| *other != service) else {
        return Ok(());
    };
    let (own_queue, other_queue) = (work.queue_of(service)?, work.queue_of(other)?);
    work.reject(errors::moved_to_foreign_group(group, member.service(role), &own_queue, &other_queue))
}
