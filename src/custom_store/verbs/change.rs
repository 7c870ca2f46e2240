//! Cancels and reschedules messages in a custom store. The broker's database decides any race; the store is updated afterwards.

use std::rc::Rc;

use uuid::Uuid;

use crate::base::Instant;
use crate::base::ids::text;
use crate::model::delayed::Place;
use crate::model::{Delay, Delayed, Handoff, Number};
use crate::rules::delayed::change::cancel_handed_off;
use crate::rules::delayed::handoff;
use crate::rules::delayed::schedule::check_lifetime;
use crate::rules::delayed::tombstones::{self, Known, Removal, may_have_expired, recall, remember};
use crate::verbs::change_delayed::{Reschedule, is_gone};
use crate::work::{Needs, ReserveShare, Stores, Then, Verb, VerbResult, Work};

/// Cancels a message that is in neither the built-in store nor the handoff, by writing a tombstone.
pub(crate) struct Withdraw {
    pub(crate) id: Uuid,
    /// When the caller found it in the store. `None`: the caller will ask the store to remove it, and so learn whether
    /// it was there.
    pub(crate) found_at: Option<Instant>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Withdrawn {
    /// It will not be delivered.
    Yes,
    /// It was delivered, or cancelled, before.
    No,
    /// It has a tombstone. The store's `remove` will say whether it was there.
    AskTheStore,
}

impl Verb for Withdraw {
    type Output = Withdrawn;

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Lookups, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<Withdrawn> {
        work.after_others()?;
        let id = self.id;
        if is_withdrawn(work, id) {
            return is_gone(work, &text(id)).map(|_| Withdrawn::No);
        }
        let (known, name) = (recall(work, id), handoff::find_name(work, id));
        let (known, name) = (known?, name?);
        match known {
            Some(Known::Gone(Removal::Asking, _)) => {
                remember(work, id, Removal::Asking, work.now);
                return Ok(Withdrawn::AskTheStore);
            }
            Some(_) => return is_gone(work, &text(id)).map(|_| Withdrawn::No),
            None => {}
        }
        if name.is_some() {
            // It has got a location record since the caller looked for it.
            return Ok(if cancel_handed_off(work, id)? { Withdrawn::Yes } else { Withdrawn::No });
        }
        match self.found_at {
            None => remember(work, id, Removal::Asking, work.now),
            Some(at) if may_have_expired(work, at) => return is_gone(work, &text(id)).map(|_| Withdrawn::No),
            Some(_) => {
                remember(work, id, Removal::Cancelled, work.now);
                work.shift(id, None, None);
            }
        }
        Ok(Withdrawn::AskTheStore)
    }

    fn then(withdrawn: &Withdrawn) -> Then {
        Then::keep_if(*withdrawn != Withdrawn::No)
    }
}

/// Whether this unit of work has cancelled the message, which the records that it read do not show.
fn is_withdrawn(work: &Work<'_>, id: Uuid) -> bool {
    work.changes.delayed.get(&id).is_some_and(|shift| shift.is_gone())
}

/// Reschedules a message that was found in the store. It goes through the handoff again.
pub(crate) struct Recall {
    pub(crate) message: Rc<Delayed>,
    pub(crate) found_at: Instant,
    pub(crate) to: Instant,
}

impl Verb for Recall {
    type Output = bool;

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Lookups, bytes: self.message.body.size, reserve: ReserveShare::Whole }
    }

    /// Returns false if it was dispatched or cancelled meanwhile.
    fn run(&self, work: &mut Work<'_>) -> VerbResult<bool> {
        work.after_others()?;
        let id = self.message.id;
        let (known, name) = (recall(work, id), handoff::find_name(work, id));
        let (known, name) = (known?, name?);
        if work.changes.delayed.contains_key(&id) || name.as_ref().is_some_and(|name| !name.is_in_store) {
            // It was changed since it was found in the store.
            return Reschedule { id: text(id), to: self.to }.run(work);
        }
        // Another sender's message never has a location record. If its tombstone may have expired, assume that it has gone.
        let needs_name = self.message.handle().is_some() || may_have_expired(work, self.found_at);
        if known.is_some() || (name.is_none() && needs_name) {
            return is_gone(work, &text(id));
        }
        let at = Delay::At(self.to).due(work.now);
        if let Some(handle) = self.message.handle() {
            let Some((conversation, role)) = work.find(handle)? else { return is_gone(work, &text(id)) };
            if conversation.side(role).is_none_or(|side| side.delayed == 0) {
                return is_gone(work, &text(id));
            }
            check_lifetime(work, &conversation, handle, at, "The message would be delivered")?;
        }
        let stamp = work.change_numbers(|numbers| {
            numbers.delayed += 1;
            numbers.claim(Number::Stamp, 1)
        })?;
        if let Some(name) = name {
            handoff::forget(work, id, name.side, name.place.stamp);
        }
        let handoff = Some(Handoff::default().moved());
        let moved =
            Delayed { place: Place { at, stamp }, handoff, ..Delayed::clone(&self.message).rescheduled(at, work.now) };
        work.shift(id, None, Some(moved));
        Ok(true)
    }

    fn then(has_changed: &bool) -> Then {
        Then::keep_if(*has_changed)
    }
}

/// Records the result of asking the store to remove a withdrawn message.
pub(crate) struct Settle {
    pub(crate) id: Uuid,
    /// `None` if the store did not answer.
    pub(crate) was_there: Option<bool>,
}

impl Verb for Settle {
    type Output = bool;

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Lookups, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    /// Returns whether the message was there. It was if a dispatch met its tombstone, whatever the store says.
    fn run(&self, work: &mut Work<'_>) -> VerbResult<bool> {
        work.after_others()?;
        match (recall(work, self.id)?, self.was_there) {
            (Some(Known::Gone(Removal::Spared, _)), _) => Ok(true),
            (Some(Known::Gone(Removal::Asking, _)), Some(true)) => {
                tombstones::Removed(vec![self.id]).run(work)?;
                Ok(true)
            }
            (Some(Known::Gone(Removal::Asking, _)), Some(false)) => {
                tombstones::forget(work, self.id);
                Ok(false)
            }
            // Without an answer the tombstone stays: the next cancel asks again, and after a while the leader does.
            (Some(Known::Removed { is_spared }), _) => Ok(is_spared),
            (_, was_there) => Ok(was_there.unwrap_or_default()),
        }
    }
}
