//! Saves a storage transaction its read phase if it needs only records that the last ones have read or written.
//!
//! The verbs run against the cached records at once. The reads are still made, ahead of the writes, and the storage
//! transaction commits only if their results equal the cache. Otherwise it is rolled back, and runs again without the cache.

use std::cell::Cell;
use std::rc::Rc;

use litemap::LiteMap;

use crate::base::Result;
use crate::model::{Conversation, Numbers, Queue};
use crate::store::{StoreName, Tx};
use crate::work::{Cached, ChangeSet, ReadSet};

/// The most conversations that are cached, and the most bytes of bodies that a rollback may waste.
const CONVERSATIONS: usize = 48;
const BYTES: f64 = 262_144.0;
/// After a rollback, so many storage transactions read first. Another context is probably working on the same records.
const PAUSE: u32 = 64;

/// Records as the last commits have left them.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct Records {
    conversations: LiteMap<u64, Rc<Conversation>>,
    queues: LiteMap<u32, Queue>,
    numbers: Option<Numbers>,
}

impl Records {
    /// Adds the stored records of `changes`.
    fn with(mut self, changes: &ChangeSet) -> Self {
        for (number, cached) in changes.conversations.iter() {
            if let Some(stored) = &cached.stored {
                self.conversations.insert(*number, stored.clone());
            }
        }
        for (number, cached) in changes.queues.iter() {
            if let Some(stored) = &cached.stored {
                self.queues.insert(*number, stored.clone());
            }
        }
        Self { numbers: changes.numbers.clone(), ..self }
    }

    /// Makes `reads`, and returns whether the store has exactly these records. Must be polled before the first write.
    pub(crate) async fn are_stored(&self, tx: &Tx, mut reads: ReadSet) -> Result<bool> {
        let mut stored = ChangeSet::default();
        reads.fetch_once(tx, &mut stored).await?;
        if let Ok(record) = reads.value(StoreName::Meta, Numbers::key()) {
            stored.numbers = Some(Numbers::read(record.as_ref())?);
        }
        Ok(Self::default().with(&stored) == *self)
    }
}

/// The cache of one context.
#[derive(Default)]
pub(crate) struct Speculation {
    records: Cell<Records>,
    /// The cached conversations that the running storage transaction does not need.
    spare: Cell<LiteMap<u64, Rc<Conversation>>>,
    pause: Cell<u32>,
}

impl Speculation {
    /// Caches the records of a commit.
    pub(crate) fn keep(&self, changes: &ChangeSet) {
        self.pause.set(self.pause.get().saturating_sub(1));
        let mut conversations = self.spare.take();
        conversations.retain(|number, _| !changes.has_read(*number));
        if self.pause.get() == 0 && conversations.len() + changes.conversations.len() <= CONVERSATIONS {
            self.records.set(Records { conversations, ..Records::default() }.with(changes));
        }
    }

    /// Something else has changed the database.
    pub(crate) fn forget(&self) {
        self.records.take();
    }

    /// The cache was outdated.
    pub(crate) fn missed(&self) {
        self.pause.set(PAUSE);
    }

    /// If the cache has everything that `reads` asks for, puts that into `changes` and returns it. Empties the cache.
    pub(crate) fn assume(&self, reads: &ReadSet, bytes: f64, changes: &mut ChangeSet) -> Option<Records> {
        let (mut cached, mut records) = (self.records.take(), Records::default());
        self.spare.take();
        let (conversations, queues, needs_numbers) =
            reads.only_records().filter(|(_, queues, _)| !queues.is_empty() && bytes <= BYTES)?;
        for number in conversations {
            records.conversations.insert(*number, cached.conversations.remove(number)?);
        }
        for number in queues {
            records.queues.insert(*number, cached.queues.remove(number)?);
        }
        if needs_numbers {
            records.numbers = Some(cached.numbers?);
        }
        self.spare.set(cached.conversations);
        changes.numbers.clone_from(&records.numbers);
        for (number, conversation) in records.conversations.iter() {
            changes.conversations.insert(*number, Cached::read(Some(conversation.clone())));
        }
        for (number, queue) in records.queues.iter() {
            changes.queues.insert(*number, Cached::read(Some(queue.clone())));
        }
        Some(records)
    }
}
