//! Ties a dedupe key to its message, from `enqueue` until the message ends.
//!
//! | The message | Its key |
//! |---|---|
//! | is delayed, ready, running, retrying or on hold | stays taken, unless `enqueue` was given a window |
//! | is done, or in the error queue | stays taken for the rest of its window |
//! | returns from the error queue | is taken again, unless another message has it |
//! | is cancelled, discarded or replaced | is free |
//!
//! A *holder* is a record of `members` with the key ["dedupe", queue, key or 0, message id, dedupe id, outlasts]. It leads
//! from a message to its dedupe key, wherever the message is. The queue's record counts them, so a queue without any pays no read.

use std::rc::Rc;

use super::DedupeKey;
use crate::base::Value;
use crate::model::message::count;
use crate::model::{Dependency, Fields, MessageRef, Read, record};
use crate::store::{Key, Range};
use crate::work::dedupe::{DedupeRecord, Fate};
use crate::work::{Purpose, VerbResult, Work, for_all, pass_over};

const TAG: &str = "dedupe";

/// A message that was enqueued with a dedupe id, and has not ended.
pub(crate) struct Holder {
    pub(crate) message: MessageRef,
    pub(crate) id: Rc<str>,
    /// It keeps the key after the window too.
    pub(crate) outlasts: bool,
}

impl Holder {
    pub(crate) fn read(key: &Value) -> Read<Self> {
        let mut fields = Fields::part(key)?;
        fields.any();
        Ok(Self { message: MessageRef::read(&mut fields)?, id: fields.text()?, outlasts: fields.number()? > 0 })
    }

    fn key(&self) -> Key {
        let [queue, key, id] = self.message.parts();
        Key::list([TAG.into(), queue, key, id, Key::Text(Rc::clone(&self.id)), u32::from(self.outlasts).into()])
    }

    /// Gives the message its key, whoever has had it. `age`: how long the message was staged.
    pub(crate) fn begin(&self, work: &mut Work<'_>, queue: u32, window: f64, age: f64) -> VerbResult<()> {
        let (message, expires_at) = (self.message.id, work.now + window);
        let record = DedupeRecord { message, expires_at, age, is_pending: self.outlasts, done_in: None };
        DedupeKey { queue, id: Rc::clone(&self.id) }.set(work, Some(record))?;
        work.set_member(self.key(), Some(record::empty()));
        work.change_queue(queue, |queue| queue.dedupe_holders += 1);
        Ok(())
    }

    fn meet(&self, work: &mut Work<'_>, fate: Fate) -> VerbResult<()> {
        let Some((queue, _)) = counted(work, &self.message.queue)? else { return Ok(()) };
        let key = DedupeKey { queue, id: Rc::clone(&self.id) };
        // An unreadable record is repaired by the next `enqueue` with its key, and must not keep a message from ending.
        if let Some(known) = pass_over(key.known(work), &mut None)? {
            self.update(work, &key, known, fate)?;
        }
        if matches!(fate, Fate::Done | Fate::Removed) {
            work.set_member(self.key(), None);
            work.change_queue(queue, |queue| queue.dedupe_holders = queue.dedupe_holders.saturating_sub(1));
        }
        Ok(())
    }

    fn update(&self, work: &mut Work<'_>, key: &DedupeKey, known: Option<DedupeRecord>, fate: Fate) -> VerbResult<()> {
        let (message, now) = (self.message.id, work.now);
        let own = known.filter(|known| known.message == message);
        match (fate, own) {
            (Fate::Returned, _) if !self.outlasts => Ok(()),
            (Fate::Returned, Some(own)) => key.set(work, Some(DedupeRecord { is_pending: true, ..own })),
            (Fate::Returned, None) if known.is_none_or(|other| !other.is_pending && other.expires_at <= now) => key
                .set(work, Some(DedupeRecord { message, expires_at: now, age: 0.0, is_pending: true, done_in: None })),
            (_, None) => Ok(()),
            (Fate::Removed, Some(_)) => key.set(work, None),
            (Fate::Done | Fate::Failed, Some(own)) => {
                let done_in = match work.purpose {
                    Purpose::CommitOf(transaction) if fate == Fate::Done => Some(transaction),
                    _ => None,
                };
                let rest = DedupeRecord { is_pending: false, done_in, ..own };
                key.set(work, (own.expires_at > now).then_some(rest))
            }
        }
    }
}

/// The holders whose keys go on with these parts after the tag.
pub(crate) fn range(parts: &[Key]) -> Range {
    Range::prefix([&[TAG.into()], parts].concat())
}

/// A queue's number, and how many holders it has.
fn counted(work: &mut Work<'_>, queue: &str) -> VerbResult<Option<(u32, u64)>> {
    let Some(number) = work.catalog.queues.get(queue).map(|queue| queue.number) else { return Ok(None) };
    // `Work::queue` also waits for unrelated reads, which would keep a caller from collecting those of many messages.
    let read = work.changes.queues.get(&number).and_then(|cached| cached.current.as_ref());
    let holders = match read.map(|queue| queue.dedupe_holders) {
        Some(holders) => holders,
        None => work.queue(number)?.dedupe_holders,
    };
    Ok(Some((number, holders)))
}

/// Whether any message of the queue has a dedupe id. In a dry run, only [`free_key`] and [`free_delayed`] change a key.
pub(crate) fn are_in(work: &mut Work<'_>, queue: &str) -> VerbResult<bool> {
    Ok(!work.is_dry_run() && counted(work, queue)?.is_some_and(|(_, holders)| holders > 0))
}

/// Counts a queue's holders anew.
pub(crate) fn recount(work: &mut Work<'_>, queue: &str) -> VerbResult<u64> {
    Ok(count(work.member_keys(range(&[queue.into()]), None)?.len()))
}

/// Notes what has become of a message. [`apply`] changes the keys later, so that many messages share its reads.
pub(crate) fn note(work: &mut Work<'_>, message: &MessageRef, fate: Fate) -> VerbResult<()> {
    if pass_over(are_in(work, &message.queue), &mut None)?.unwrap_or(true) {
        work.changes.fates.push((message.clone(), fate));
    }
    Ok(())
}

pub(crate) fn apply(work: &mut Work<'_>, fates: &[(MessageRef, Fate)]) -> VerbResult<()> {
    for_all(fates.iter(), &mut |(message, fate)| meet_all(work, &message.parts(), *fate))
}

fn meet_all(work: &mut Work<'_>, parts: &[Key], fate: Fate) -> VerbResult<()> {
    let keys = work.member_keys(range(parts), None)?;
    for_all(keys.iter().filter_map(|key| Holder::read(key).ok()), &mut |holder| holder.meet(work, fate))
}

/// Frees the dedupe keys of all messages with a key.
pub(crate) fn free_key(work: &mut Work<'_>, Dependency { queue, key }: &Dependency) -> VerbResult<()> {
    meet_all(work, &[Key::Text(Rc::clone(queue)), Key::Text(Rc::clone(key))], Fate::Removed)
}

/// Frees the key of a delayed message, which knows its dedupe id. One that format 4 has stored has no holder.
pub(crate) fn free_delayed(work: &mut Work<'_>, message: Option<MessageRef>, id: Option<&Rc<str>>) -> VerbResult<()> {
    let Some((message, id)) = message.zip(id) else { return Ok(()) };
    meet_all(work, &message.parts(), Fate::Removed)?;
    let Some((queue, _)) = counted(work, &message.queue)? else { return Ok(()) };
    DedupeKey { queue, id: Rc::clone(id) }.forget(work, message.id)
}

/// Leaves only the windows of a queue's keys, or of all. Their messages may be gone, and would hold them for ever.
pub(crate) fn release(work: &mut Work<'_>, queue: Option<&str>) -> VerbResult<()> {
    meet_all(work, queue.map(Key::from).as_slice(), Fate::Done)
}
