//! What a transaction's verbs have left in a preview. The next preview goes on from it, so that a loop of calls and views
//! runs each verb once.
//!
//! Any commit may outdate it. So after each use, the stored records that it rests on are read again, and if one differs,
//! the result is dropped and all verbs run anew. These records are the sequences, the queues that the verbs have read,
//! and those of their conversations that this use has read. Every arrival or removal of a message changes one of the
//! first two. A change to a conversation alone, such as the mark of an attempt, shows once a call reads that conversation.

use std::rc::Rc;

use super::stages::{self, Enqueued, Removed};
use crate::base::{Instant, Map, Value};
use crate::model::Numbers;
use crate::model::record::float;
use crate::runtime::core::Core;
use crate::runtime::driver::Driver;
use crate::store::{Key, StoreName, Written};
use crate::verbs::commit::Commit;
use crate::work::{ChangeSet, Purpose, Request, Verb, VerbResult};

/// Verbs also depend on the time, so a replay is dropped after so many milliseconds without a use.
const IDLE: f64 = 1_000.0;

#[derive(Default)]
pub(super) struct Replay {
    /// Those that have run.
    verbs: Vec<Rc<dyn Verb>>,
    pub(super) written: Written,
    changes: ChangeSet,
    enqueued: Enqueued,
    /// The stored records that it rests on.
    basis: Map<Request, Vec<Value>>,
    queues: Vec<u32>,
    /// The conversations that the verbs have read in this use.
    conversations: Vec<u64>,
    closings: u64,
    used_at: Instant,
    /// It has removed the emptied lanes, which a later verb may need.
    pub(super) is_finished: bool,
}

impl Replay {
    /// Whether a replay of `verbs` can go on from it.
    pub(super) fn leads_to(&self, verbs: &[Rc<dyn Verb>], core: &Core) -> bool {
        !self.is_finished
            && self.verbs.len() <= verbs.len()
            && self.verbs.iter().zip(verbs).all(|(own, other)| Rc::ptr_eq(own, other))
            && self.closings == core.gate.closings()
            && (core.host.clock.now() - self.used_at).abs() < IDLE
    }

    /// Runs those of `verbs` that have not run. The overlay must have [`Self::written`].
    pub(super) async fn run(
        &mut self,
        driver: &mut Driver<'_>,
        purpose: Purpose,
        verbs: &[Rc<dyn Verb>],
    ) -> VerbResult<Removed> {
        let (is_first, new) = (self.verbs.is_empty(), verbs.get(self.verbs.len()..).unwrap_or_default());
        if !is_first {
            std::mem::swap(driver.changes, &mut self.changes);
            driver.reads.clear();
        }
        self.closings = driver.core.gate.closings();
        Commit { verbs: new.to_vec(), closings: self.closings }.prefetch(driver.core, driver.reads);
        let removed =
            stages::advance(driver, purpose, new, is_first.then_some(self.closings), &mut self.enqueued).await?;
        stages::pause(driver, &mut self.enqueued).await?;
        self.verbs.extend_from_slice(new);
        self.conversations = std::mem::take(&mut driver.changes.read);
        for queue in driver.changes.queues.keys() {
            if !self.queues.contains(queue) {
                self.queues.push(*queue);
            }
        }
        // So that the view's reads are noted too.
        driver.changes.forget_flushed();
        Ok(removed)
    }

    /// Ends a use, and returns whether its result holds. The overlay must be empty again.
    pub(super) async fn is_current(&mut self, driver: &mut Driver<'_>) -> VerbResult<bool> {
        let conversation = |number: &u64| Request::Get(StoreName::Conversations, float(*number).into());
        let mut records = vec![Request::Get(StoreName::Meta, Numbers::key())];
        for queue in &self.queues {
            records.push(Request::Get(StoreName::Queues, Key::from(*queue)));
        }
        for (index, number) in self.conversations.iter().chain(&driver.changes.read).enumerate() {
            if index < self.conversations.len() || self.basis.contains_key(&conversation(number)) {
                records.push(conversation(number));
            }
        }
        *driver.reads = Default::default();
        for record in &records {
            drop(driver.reads.answer(record.clone()));
        }
        driver.reads.fetch(driver.tx, driver.changes).await?;
        for record in records {
            let stored = driver.reads.answer(record.clone())?;
            if self.basis.insert(record, stored.to_vec()).is_some_and(|before| !are_same(&before, stored)) {
                return Ok(false);
            }
        }
        driver.changes.forget_unchanged();
        driver.changes.forget_flushed();
        std::mem::swap(driver.changes, &mut self.changes);
        self.used_at = driver.core.host.clock.now();
        Ok(true)
    }
}

/// Compares by content. In JavaScript, two objects of another kind than a list or bytes count as different.
fn are_same(one: &[Value], other: &[Value]) -> bool {
    one.len() == other.len()
        && one.iter().zip(other).all(|(one, other)| match (one.to_list(), other.to_list()) {
            (Some(one), Some(other)) => are_same(&one, &other),
            _ => one == other || one.bytes().is_some_and(|bytes| Some(bytes) == other.bytes()),
        })
}
