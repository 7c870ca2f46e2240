//! The state of a conversation group: a value that the application stores with it, such as a saga's progress.

use std::rc::Rc;

use crate::base::{Body, CollectVec, Decoded, Role};
use crate::context::Context;
use crate::model::Conversation;
use crate::rules::membership;
use crate::store::StoreName;
use crate::verbs::errors;
use crate::work::{Needs, ReadSet, ReserveShare, Stores, Then, Verb, VerbResult, Work, pass_over};

/// Reads the state of a group, which is given by its id or by the handle of a conversation in it.
pub(crate) struct GetGroupState(pub(crate) Rc<str>);

/// Sets the state. It is deleted with the group's last conversation. A body without a value clears it.
pub(crate) struct SetGroupState(pub(crate) Rc<str>, pub(crate) Body);

/// The revision of a group's state that a transaction read.
#[derive(Clone, Debug)]
pub(crate) struct StateRead {
    group: Rc<str>,
    revision: u64,
}

impl Verb for StateRead {
    type Output = ();

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Plain, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    /// Fails the commit if the state has changed since it was read. The group's lock does not rule that out: it may
    /// have been lost or never granted, and an acknowledgement removes a group without taking it.
    fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        if membership::state_revision(work, &self.group)? == self.revision {
            return Ok(());
        }
        work.reject(errors::group_state_changed(&self.group))
    }

    fn prefetch(&self, _: &Context, reads: &mut ReadSet) {
        reads.want(StoreName::Members, membership::state_key(&self.group));
    }
}

impl Verb for GetGroupState {
    type Output = (Option<Body>, Option<StateRead>);

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Plain, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    /// Returns the state (`None` if it was never set), and its revision unless this unit of work has set it.
    fn run(&self, work: &mut Work<'_>) -> VerbResult<(Option<Body>, Option<StateRead>)> {
        let (group, ..) = locked(work, &self.0)?;
        let state = membership::state(work, &group)?;
        if work.changes.group_states.contains_key(&group) {
            return Ok((state, None));
        }
        let revision = membership::state_revision(work, &group)?;
        Ok((state, Some(StateRead { group, revision })))
    }

    fn then((_, read): &Self::Output) -> Then {
        read.clone().map_or(Then::Forget, |read| Then::Check(Rc::new(read)))
    }

    fn predict_groups(&self, _: &Context) -> Vec<Rc<str>> {
        Decoded::own_group(&self.0).into_iter().collect_vec()
    }
}

impl Verb for SetGroupState {
    type Output = ();

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Plain, bytes: self.1.size, reserve: ReserveShare::unless_it_adds(self.1.size) }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        let Self(group, state) = self;
        let (group, mut conversation, role) = locked(work, group)?;
        // A dry run stores nothing, so it needs no revision.
        let revision = if work.is_dry_run() { 0 } else { membership::state_revision(work, &group)? };
        if state.value.value().is_undefined() && !work.is_dry_run() {
            let_empty_lanes_go(work, &group, &conversation, role)?;
        }
        if let Some(side) =
            conversation.side_mut(role).as_mut().filter(|side| side.group.is_none() && !side.has_group_state)
        {
            side.has_group_state = true;
            work.save(conversation);
        }
        membership::set_state(work, &group, state, revision);
        Ok(())
    }

    fn predict_groups(&self, _: &Context) -> Vec<Rc<str>> {
        Decoded::own_group(&self.0).into_iter().collect_vec()
    }
}

fn locked(work: &mut Work<'_>, name: &str) -> VerbResult<(Rc<str>, Box<Conversation>, Role)> {
    let member = membership::named_member(work, name)?;
    let Some((conversation, role)) = member else { return work.reject(errors::group_not_found(name)) };
    let group = conversation.group(role);
    work.lock(&group)?;
    Ok((group, conversation, role))
}

/// Saves the lanes that only the state has kept, so that the flush removes them. `member` is any of the group's.
fn let_empty_lanes_go(work: &mut Work<'_>, group: &str, member: &Conversation, role: Role) -> VerbResult<()> {
    // Only a queue's own service has lanes. The first line makes sure that the catalog is current.
    work.queue_of(member.require_side(role)?.service)?;
    if !work.catalog.queues.contains_key(member.service(role)) {
        return Ok(());
    }
    let mut numbers = vec![member.number];
    numbers.extend(membership::members(work, group)?.iter().map(|side| side.conversation));
    work.need(numbers.iter().copied(), [])?;
    for number in numbers {
        if let Some(lane) = pass_over(work.conversation(number), &mut None)?.flatten().filter(|it| it.is_empty_lane()) {
            work.save(lane);
        }
    }
    Ok(())
}
