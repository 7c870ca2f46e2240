//! The state of a conversation group: what the application knows about it, such as where a saga stands.

use std::rc::Rc;

use crate::base::{Body, Role};
use crate::model::Conversation;
use crate::rules::membership;
use crate::verbs::errors;
use crate::work::{Outcome, UnitOfWork};

/// A group, by its id or by the handle of a conversation in it.
pub(crate) struct GroupState<'a>(pub(crate) &'a Rc<str>);

/// Which state of a group was read from the store.
#[derive(Clone, Debug)]
pub(crate) struct StateRead {
    pub(crate) group: Rc<str>,
    revision: u64,
}

impl StateRead {
    /// Refuses a commit that rests on a state that is no more: the browser failed to give the group's lock, or the group has gone with an
    /// acknowledgement, which takes none.
    pub(crate) fn check(&self, work: &mut UnitOfWork<'_>) -> Outcome<()> {
        if membership::state_revision(work, &self.group)? == self.revision {
            return Ok(());
        }
        work.reject(errors::group_state_changed(&self.group))
    }
}

impl GroupState<'_> {
    /// What was set last (`None` when nothing ever was), and which state that is, unless this unit of work has set it.
    pub(crate) fn get(&self, work: &mut UnitOfWork<'_>) -> Outcome<(Option<Body>, Option<StateRead>)> {
        let (group, ..) = self.locked(work)?;
        let state = membership::state(work, &group)?;
        if work.changes.group_states.contains_key(&group) {
            return Ok((state, None));
        }
        let revision = membership::state_revision(work, &group)?;
        Ok((state, Some(StateRead { group, revision })))
    }

    /// Sets it. It goes with the group's last conversation.
    pub(crate) fn set(&self, work: &mut UnitOfWork<'_>, state: &Body) -> Outcome<()> {
        let (group, mut conversation, role) = self.locked(work)?;
        // Nothing of a view is stored.
        let revision = if work.is_dry_run() { 0 } else { membership::state_revision(work, &group)? };
        if let Some(side) =
            conversation.side_mut(role).as_mut().filter(|side| side.group.is_none() && !side.has_group_state)
        {
            side.has_group_state = true;
            work.save(conversation);
        }
        membership::set_state(work, &group, state, revision);
        Ok(())
    }

    fn locked(&self, work: &mut UnitOfWork<'_>) -> Outcome<(Rc<str>, Box<Conversation>, Role)> {
        let member = match work.find(self.0)? {
            Some(member) => Some(member),
            None => membership::any_member(work, &self.0.to_ascii_lowercase())?,
        };
        let Some((conversation, role)) = member else { return work.reject(errors::group_not_found(self.0)) };
        let group = conversation.group(role);
        work.lock(&group)?;
        Ok((group, conversation, role))
    }
}
