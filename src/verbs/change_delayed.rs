//! Cancels and reschedules delayed messages. Both remove the message from its run, as dispatch does, so only one can win.

use std::rc::Rc;

use uuid::Uuid;

use crate::base::ids::is_id;
use crate::base::{Error, Instant, Result};
use crate::model::time_units::check_instant;
use crate::model::{Delay, Delayed, Handoff, To};
use crate::rules::dedupe::holders;
use crate::rules::delayed::change::{cancel_handed_off, find};
use crate::rules::delayed::handoff;
use crate::rules::delayed::schedule::check_lifetime;
use crate::rules::finish;
use crate::store::{Change, StoreName};
use crate::verbs::errors;
use crate::work::{Needs, Purpose, ReserveShare, Stores, Then, Verb, VerbResult, Work};

/// Cancels a delayed message.
pub(crate) struct Cancel {
    pub(crate) id: Rc<str>,
}

/// Moves a delayed message to another time.
pub(crate) struct Reschedule {
    pub(crate) id: Rc<str>,
    pub(crate) to: Instant,
}

fn check_id(id: &str) -> Result<()> {
    if is_id(id) {
        Ok(())
    } else {
        Err(Error::invalid_argument("id", "must be the UUID that the message got when it was sent or enqueued"))
    }
}

impl Verb for Cancel {
    type Output = bool;

    fn check(&self, _: Instant) -> Result<()> {
        check_id(&self.id)
    }

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Lookups, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    /// Returns whether the message was found.
    fn run(&self, work: &mut Work<'_>) -> VerbResult<bool> {
        let Some(found) = find(work, &self.id)? else {
            return match Uuid::try_parse(&self.id) {
                Ok(id) if cancel_handed_off(work, id)? => Ok(true),
                _ => is_gone(work, &self.id),
            };
        };
        let delayed = &found.delayed;
        work.uncount_delayed(1)?;
        if let To::Conversation(handle) = &delayed.to
            && let Some((mut conversation, role)) = work.find(handle)?
        {
            if let Some(side) = conversation.side_mut(role) {
                side.delayed = side.delayed.saturating_sub(1);
            }
            work.save(conversation);
        }
        holders::free_delayed(work, delayed.message(), delayed.seen.as_ref())?;
        if delayed.handoff.is_some() {
            handoff::withdraw(work, delayed, true);
        } else if delayed.is_named {
            work.write(Change::Delete(StoreName::Members, Delayed::name(delayed.id)));
        }
        if found.stored.is_some() && delayed.is_large() {
            work.write(Change::Delete(StoreName::Bodies, delayed.body_key()));
        }
        work.shift(delayed.id, found.in_run(), None);
        finish::cancelled_delayed(work, delayed.message(), delayed.headers.as_ref())?;
        Ok(true)
    }

    fn then(has_changed: &bool) -> Then {
        Then::keep_if(*has_changed)
    }
}

impl Verb for Reschedule {
    type Output = bool;

    fn check(&self, now: Instant) -> Result<()> {
        check_id(&self.id)?;
        match Delay::At(self.to).check(0.0) {
            Ok(()) => check_instant("to", Some(self.to), now),
            Err(_) => Err(Error::invalid_instant("to")),
        }
    }

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Lookups, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    /// Returns whether the message was found.
    fn run(&self, work: &mut Work<'_>) -> VerbResult<bool> {
        let Some(found) = find(work, &self.id)? else {
            return if handoff::is_in_store(work, &self.id)? {
                is_handed_over(work, &self.id)
            } else {
                is_gone(work, &self.id)
            };
        };
        let at = Delay::At(self.to).due(work.now);
        if let To::Conversation(handle) = &found.delayed.to
            && let Some((conversation, _)) = work.find(handle)?
        {
            check_lifetime(work, &conversation, handle, at, "The message would be delivered")?;
        }
        let moved = found.delayed_to(work, at)?;
        if moved.handoff.is_some() {
            handoff::withdraw(work, &found.delayed, false);
        }
        // The custom store may already have the message under its old time.
        let handoff = moved.handoff.map(Handoff::moved);
        work.shift(moved.id, found.in_run(), Some(Delayed { handoff, ..moved.rescheduled(at, work.now) }));
        Ok(true)
    }

    fn then(has_changed: &bool) -> Then {
        Then::keep_if(*has_changed)
    }
}

/// The result for a missing message: false, or a conflict in the commit of a transaction that had found it.
pub(crate) fn is_gone(work: &Work<'_>, id: &str) -> VerbResult<bool> {
    let is_commit = matches!(work.purpose, Purpose::CommitOf(_));
    if is_commit { Err(errors::delayed_is_gone(work, id).into()) } else { Ok(false) }
}

/// The same for a message that has moved from the handoff into the custom store.
fn is_handed_over(work: &Work<'_>, id: &str) -> VerbResult<bool> {
    let is_commit = matches!(work.purpose, Purpose::CommitOf(_));
    if is_commit { Err(errors::delayed_was_handed_over(work, id).into()) } else { Ok(false) }
}
