//! RECEIVE.

use std::rc::Rc;

use crate::base::{Error, Result};
use crate::model::{History, QueueDefinition, Rows};
use crate::rules::consume::Consume;
use crate::rules::recoverability;
use crate::verbs::errors;
use crate::verbs::receive_selection::select;
use crate::work::{Outcome, UnitOfWork};

/// What RECEIVE takes.
#[derive(Clone, Debug, Default)]
pub struct ReceiveOptions {
    /// `TOP`: at most this many, whatever their size; a whole number from 1. Default: all that the group has ready, up to 10 000 rows and 64 MiB.
    pub top: Option<f64>,
    /// `WHERE conversation_handle`: only this conversation.
    pub conversation: Option<Rc<str>>,
    /// `WHERE conversation_group_id`: only this group. Conversations in delayed retry are passed over, as without a filter.
    pub group: Option<Rc<str>>,
    /// `WAITFOR … TIMEOUT`: how many milliseconds to wait for something; infinite: until it comes. Default: not at all.
    pub timeout: Option<f64>,
    /// For activation: refused while the queue's activation is off. Default false.
    pub activated: bool,
}

impl ReceiveOptions {
    /// What can be seen without looking anything up.
    pub(crate) fn check(&self) -> Result<()> {
        if self.top.is_some_and(|top| !(top >= 1.0 && top.fract() == 0.0 && top.is_finite())) {
            let problem = "is not a whole number from 1. Leave it out to receive all that one group has ready";
            return Err(Error::invalid_argument("top", problem));
        }
        check_timeout(self.timeout)?;
        if self.conversation.is_some() && self.group.is_some() {
            let problem = "can't be given together with `conversation`: one of the two names what to receive";
            return Err(Error::invalid_argument("group", problem));
        }
        Ok(())
    }
}

/// A time to wait.
pub(crate) fn check_timeout(timeout: Option<f64>) -> Result<()> {
    if timeout.is_some_and(|timeout| timeout.is_nan() || timeout < 0.0) {
        return Err(Error::invalid_argument("timeout", "is not a number of milliseconds from 0, or infinity"));
    }
    Ok(())
}

/// Rows, and what it takes to take them out.
#[derive(Debug, Default)]
pub(crate) struct Received {
    pub(crate) rows: Vec<Rows>,
    pub(crate) consumes: Vec<Consume>,
}

/// Reads the ready rows of one conversation group of a queue (`name`; "": that of `options.conversation`): the first in line that nobody else
/// holds, or the one that is asked for. Conversation by conversation, the higher priority first; in each DialogTimer, Error, then by sequence
/// number.
pub(crate) fn receive(work: &mut UnitOfWork<'_>, name: &str, options: &ReceiveOptions) -> Outcome<Received> {
    // What the verbs before this one did is to be seen.
    work.after_others()?;
    let queue = match (name, &options.conversation) {
        ("", Some(handle)) => own_queue(work, handle)?,
        _ => work.look_up(|catalog| catalog.queue(name))?,
    };
    receivable(work, &queue)?;
    if options.activated && !queue.activation {
        return Err(errors::activation_is_off(&queue.name).into());
    }

    let mut received = select(work, &queue, options)?;
    if options.activated {
        add_history(work, &queue, &mut received)?;
    }
    if work.is_dry_run() {
        received.consumes.iter().for_each(|take| note(work, take));
    }
    Ok(received)
}

/// Refuses a queue that is off.
pub(crate) fn receivable(work: &mut UnitOfWork<'_>, queue: &QueueDefinition) -> Outcome<()> {
    work.queue(queue.number)?;
    if queue.receive_enabled { Ok(()) } else { Err(errors::queue_is_off(&queue.name).into()) }
}

/// Tells a handler about earlier attempts. The records have been read already.
fn add_history(work: &mut UnitOfWork<'_>, queue: &QueueDefinition, received: &mut Received) -> Outcome<()> {
    let (Some(rows), Some(take)) = (received.rows.first_mut(), received.consumes.first()) else { return Ok(()) };
    let conversation = work.stored(take.side.conversation)?;
    let was_begun = conversation
        .is_some_and(|stored| stored.side(take.side.role).is_some_and(|side| side.attempt_counts.was_begun));
    let retry = rows.retry.as_deref();
    let history = History {
        sent: if was_begun { take.count() } else { u64::from(retry.is_some_and(|retry| !retry.is_unsent)) },
        refused_since: retry.and_then(|retry| retry.refused_since),
        pauses: recoverability::pauses(work, queue.number)?,
    };
    rows.history = (history != History::default()).then(|| Box::new(history));
    Ok(())
}

/// What a transaction has received is not given to it again.
fn note(work: &mut UnitOfWork<'_>, take: &Consume) {
    work.changes.taken.update(take.side, |taken| {
        taken.cursor = take.to;
        taken.rows += take.count();
        taken.system.extend(take.system.iter().copied());
    });
}

/// Without a name: the queue of the conversation that is asked for.
fn own_queue(work: &mut UnitOfWork<'_>, handle: &str) -> Outcome<QueueDefinition> {
    let (conversation, role) = work.endpoint(handle)?;
    match conversation.side(role).map(|side| side.service) {
        Some(service) => work.queue_of(service),
        None => Err(work.not_found(handle).into()),
    }
}
