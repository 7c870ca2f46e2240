//! The records that a unit of work has read and changed, with an undo log for the running verb.

use std::rc::Rc;

use litemap::LiteMap;
use uuid::Uuid;

use crate::base::{Body, EndpointId, Error, Map, Role, Value};
use crate::context::cache::IndexChange;
use crate::model::change_log::Changed;
use crate::model::outcome::{Finished, OutcomeChange};
use crate::model::{
    Checkpoint, Conversation, Counts, Lane, MessageRef, Notification, Numbers, Queue, Row, Shift, System, SystemRow,
};
use crate::store::{Change, Key};
use crate::work::dedupe::{DedupeRecord, Fate};
use crate::work::pending::Pending;
use crate::work::walk::Walk;

/// A record as it is stored, and as it will be.
#[derive(Clone, Debug)]
pub(crate) struct Cached<T> {
    pub(crate) stored: Option<T>,
    pub(crate) current: Option<T>,
    pub(crate) dirty: bool,
}

impl<T: Clone> Cached<T> {
    /// A record as it was read.
    pub(crate) fn read(value: Option<T>) -> Self {
        Self { stored: value.clone(), current: value, dirty: false }
    }

    fn handed_over(&mut self) {
        if std::mem::take(&mut self.dirty) {
            self.stored.clone_from(&self.current);
        }
    }
}

/// What a transaction has received from an endpoint. It does not receive these rows again, and its commit consumes them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Taken {
    pub(crate) cursor: u64,
    pub(crate) system: Vec<(System, u64)>,
    /// The names of the timers that it has cancelled or replaced.
    pub(crate) cancelled_timers: Vec<Rc<str>>,
    pub(crate) rows: u64,
    /// In a lane: the ids of the messages.
    pub(crate) ids: Vec<Uuid>,
}

impl Taken {
    /// Whether the transaction has received or cancelled this row.
    pub(crate) fn has(&self, row: &SystemRow) -> bool {
        self.system.contains(&(row.kind, row.number))
            || row.timer.as_ref().is_some_and(|name| self.cancelled_timers.contains(name))
    }
}

/// `None`: the key was deleted.
type Noted = Option<DedupeRecord>;

/// What has been read and changed. A transaction keeps it from call to call; every other unit of work begins with an empty one.
#[derive(Debug, Default)]
pub(crate) struct ChangeSet {
    pub(crate) conversations: Map<u64, Cached<Rc<Conversation>>>,
    /// The numbers of those that were read since [`Self::forget_unchanged`], and of those saved since the last flush. With
    /// them, a call or a flush does not visit the conversations of all others.
    read: Vec<u64>,
    saved: Map<u64, ()>,
    /// Conversations whose records can't be read, and why.
    pub(crate) unreadable: Map<u64, Error>,
    pub(crate) queues: LiteMap<u32, Cached<Queue>>,
    pub(crate) numbers: Option<Numbers>,
    pub(crate) pending: Vec<Pending>,
    pub(crate) taken: Map<EndpointId, Taken>,
    /// Where a transaction's next receive continues, by queue or group.
    pub(crate) walks: Map<Key, Walk>,
    /// Endpoints that were ended.
    pub(crate) ended: Vec<EndpointId>,
    /// Endpoints whose ready-index entries sort too early, each with the order of its oldest unread row.
    pub(crate) late: Vec<(EndpointId, u64)>,
    pub(crate) group_states: Map<Rc<str>, Option<Body>>,
    /// The conversation numbers of new lanes, by [`Lane::name`].
    pub(crate) lanes: Map<Key, u64>,
    /// The runs of sagas that a transaction has started, by the names of their locks, and their inputs.
    pub(crate) started: Vec<(Rc<str>, Body)>,
    /// Lanes that a flush keeps even if they are empty, because more verbs of the same transaction follow it.
    pub(crate) spared_lanes: Vec<u64>,
    /// Changed dedupe keys, by their keys in the store `seen`.
    pub(crate) seen: Map<Key, Noted>,
    /// Changes to delayed messages.
    pub(crate) delayed: Map<Uuid, Shift>,
    /// The records of [`Work::set_member`](super::Work::set_member). `None`: deleted.
    pub(crate) members: Map<Key, Option<Value>>,
    /// For each group: the member at which `rules::membership` begins to look. It is only a hint, so it is never undone.
    pub(crate) member_pages: Map<Rc<str>, EndpointId>,
    pub(crate) finished: Vec<Finished>,
    pub(crate) fates: Vec<(MessageRef, Fate)>,
    pub(crate) outcomes: Vec<OutcomeChange>,
    /// For the change logs, each with its queue.
    pub(crate) logged: Vec<(Rc<str>, Changed)>,
    /// The rest of a claimed block of conversation numbers: the next number and the end.
    pub(crate) block: (u64, u64),
    /// Writes that concern no cached record.
    pub(crate) writes: Vec<Change>,
    /// The archive records of dropped rows. They are apart from `writes`, because a full disk can defer them.
    pub(crate) dropped_rows: Vec<(Key, Value)>,
    /// The flushes leave `dropped_rows` to later commits, for which this one frees the space.
    pub(crate) defers_dropped_rows: bool,
    /// A flush has written some of `dropped_rows`.
    pub(crate) has_dropped_rows: bool,
    /// These are the dry runs of a handler's transaction.
    pub(crate) is_of_handler: bool,
    /// What the flushes have done to the ready index, for the cache.
    pub(crate) index_changes: Vec<IndexChange>,
    pub(crate) notification: Notification,
    /// What the running verb adds to the statistics.
    pub(crate) counts: Counts,
    /// The number of effects since the last flush.
    pub(crate) effects: u64,
    /// How many of a transaction's verbs have run, and the savepoint after them. A missing record undoes only the rest.
    pub(crate) progress: Option<(usize, Mark)>,
    pub(super) undo: Vec<Undo>,
    /// The queues that `undo` has since the latest savepoint.
    saved_queues: Vec<u32>,
}

/// How to undo one effect.
#[derive(Debug)]
pub(super) enum Undo {
    Conversation {
        number: u64,
        current: Option<Rc<Conversation>>,
        dirty: bool,
    },
    NewConversation(u64),
    Queue {
        number: u32,
        current: Option<Queue>,
        dirty: bool,
    },
    /// An index into `pending`, and how many rows it had.
    Rows(usize, usize),
    /// An index into `pending`, and the rows dropped from it.
    Dropped(usize, Vec<Row>),
    Lane(Key, Option<u64>),
    DedupeKey(Key, Option<Noted>),
    Delayed(Uuid, Option<Shift>),
    Member(Key, Option<Option<Value>>),
}

/// A savepoint for [`ChangeSet::back_to`].
#[derive(Debug)]
pub(crate) struct Mark {
    undo: usize,
    finished: usize,
    fates: usize,
    outcomes: usize,
    logged: usize,
    effects: u64,
    numbers: Option<Numbers>,
    block: (u64, u64),
    pending: usize,
    ended: usize,
    late: usize,
    writes: usize,
    dropped_rows: usize,
    checkpoint: Checkpoint,
    counts: Counts,
}

impl ChangeSet {
    /// Caches a conversation's stored record, or the error if it is unreadable.
    pub(crate) fn read_conversation(&mut self, number: u64, record: Option<&Value>) {
        self.read.push(number);
        match record.map(|record| Conversation::from_record(number, record)).transpose() {
            Ok(conversation) => _ = self.conversations.insert(number, Cached::read(conversation.map(Rc::from))),
            Err(error) => _ = self.unreadable.insert(number, error),
        }
    }

    /// Whether a conversation need not be read any more.
    pub(crate) fn has_read(&self, number: u64) -> bool {
        self.conversations.contains_key(&number) || self.unreadable.contains_key(&number)
    }

    /// A conversation that was only read.
    pub(crate) fn unchanged(&self, number: u64) -> Option<&Cached<Rc<Conversation>>> {
        self.conversations.get(&number).filter(|cached| !cached.dirty)
    }

    /// The conversations that the next flush writes, by ascending number.
    pub(crate) fn changed(&self) -> impl Iterator<Item = (&u64, &Cached<Rc<Conversation>>)> {
        self.saved.keys().filter_map(|number| Some((number, self.conversations.get(number).filter(|one| one.dirty)?)))
    }

    /// Forgets records that were only read, because other commits may have changed them since.
    pub(crate) fn forget_unchanged(&mut self) {
        self.unreadable.clear();
        while let Some(number) = self.read.pop() {
            if self.unchanged(number).is_some() {
                self.conversations.remove(&number);
            }
        }
        self.queues.clear();
        self.late.clear();
    }

    /// Forgets the conversations after a flush, so that a verb with many pages needs the memory of only one.
    pub(crate) fn forget_flushed(&mut self) {
        self.conversations.clear();
        self.lanes.clear();
    }

    /// Marks all changes as stored, after they were applied to the storage transaction.
    pub(crate) fn handed_over(&mut self) {
        for number in std::mem::take(&mut self.saved).keys() {
            if let Some(cached) = self.conversations.get_mut(number) {
                cached.handed_over();
            }
        }
        for (_, cached) in self.queues.iter_mut() {
            cached.handed_over();
        }
        self.delayed.clear();
        self.members.clear();
        self.outcomes.clear();
        self.logged.clear();
        self.effects = 0;
    }

    /// Sets the first savepoint of a verb. Earlier ones become invalid.
    pub(crate) fn mark(&mut self) -> Mark {
        self.undo.clear();
        self.progress = None;
        self.savepoint()
    }

    /// Sets a savepoint within a verb.
    pub(crate) fn savepoint(&mut self) -> Mark {
        self.saved_queues.clear();
        Mark {
            undo: self.undo.len(),
            finished: self.finished.len(),
            fates: self.fates.len(),
            outcomes: self.outcomes.len(),
            logged: self.logged.len(),
            effects: self.effects,
            numbers: self.numbers.clone(),
            block: self.block,
            pending: self.pending.len(),
            ended: self.ended.len(),
            late: self.late.len(),
            writes: self.writes.len(),
            dropped_rows: self.dropped_rows.len(),
            checkpoint: self.notification.checkpoint(),
            counts: self.counts,
        }
    }

    /// Undoes the effects since the savepoint.
    pub(crate) fn back_to(&mut self, mark: &Mark) {
        self.saved_queues.clear();
        while self.undo.len() > mark.undo
            && let Some(undo) = self.undo.pop()
        {
            match undo {
                Undo::Conversation { number, current, dirty } => {
                    if let Some(cached) = self.conversations.get_mut(&number) {
                        (cached.current, cached.dirty) = (current, dirty);
                    }
                }
                Undo::NewConversation(number) => _ = self.conversations.remove(&number),
                Undo::Queue { number, current, dirty } => {
                    if let Some(cached) = self.queues.get_mut(&number) {
                        (cached.current, cached.dirty) = (current, dirty);
                    }
                }
                Undo::Rows(index, length) => {
                    if let Some(pending) = self.pending.get_mut(index) {
                        pending.rows.truncate(length);
                    }
                }
                Undo::Dropped(index, rows) => {
                    if let Some(pending) = self.pending.get_mut(index) {
                        pending.rows = rows;
                    }
                }
                Undo::Lane(lane, Some(number)) => _ = self.lanes.insert(lane, number),
                Undo::Lane(lane, None) => _ = self.lanes.remove(&lane),
                Undo::DedupeKey(key, Some(before)) => _ = self.seen.insert(key, before),
                Undo::DedupeKey(key, None) => _ = self.seen.remove(&key),
                Undo::Delayed(id, Some(before)) => _ = self.delayed.insert(id, before),
                Undo::Delayed(id, None) => _ = self.delayed.remove(&id),
                Undo::Member(key, Some(before)) => _ = self.members.insert(key, before),
                Undo::Member(key, None) => _ = self.members.remove(&key),
            }
        }
        self.effects = mark.effects;
        self.numbers.clone_from(&mark.numbers);
        self.block = mark.block;
        self.pending.truncate(mark.pending);
        self.ended.truncate(mark.ended);
        self.late.truncate(mark.late);
        self.finished.truncate(mark.finished);
        self.fates.truncate(mark.fates);
        self.outcomes.truncate(mark.outcomes);
        self.logged.truncate(mark.logged);
        self.writes.truncate(mark.writes);
        self.dropped_rows.truncate(mark.dropped_rows);
        self.notification.back_to(mark.checkpoint);
        self.counts = mark.counts;
    }

    /// Applies this unit of work's group moves to a conversation that was just read.
    pub(crate) fn regroup(&self, stored: &mut Conversation) {
        let own = self.conversations.get(&stored.number).filter(|cached| cached.dirty);
        let Some(own) = own.and_then(|cached| cached.current.as_ref()) else { return };
        for role in [Role::Initiator, Role::Target] {
            if let (Some(side), Some(own)) = (stored.side_mut(role).as_mut(), own.side(role)) {
                side.group.clone_from(&own.group);
            }
        }
    }

    pub(crate) fn set_conversation(&mut self, number: u64, current: Option<Rc<Conversation>>) {
        self.effects += 1;
        self.saved.insert(number, ());
        match self.conversations.get_mut(&number) {
            Some(cached) => {
                let current = std::mem::replace(&mut cached.current, current);
                self.undo.push(Undo::Conversation { number, current, dirty: cached.dirty });
                cached.dirty = true;
            }
            None => {
                self.conversations.insert(number, Cached { stored: None, current, dirty: true });
                self.undo.push(Undo::NewConversation(number));
            }
        }
    }

    pub(crate) fn change_queue(&mut self, number: u32, change: impl FnOnce(&mut Queue)) {
        if let Some(queue) = self.queue_to_change(number) {
            change(queue);
        }
    }

    fn queue_to_change(&mut self, number: u32) -> Option<&mut Queue> {
        self.effects += 1;
        let cached = self.queues.get_mut(&number)?;
        if !self.saved_queues.contains(&number) {
            self.saved_queues.push(number);
            self.undo.push(Undo::Queue { number, current: cached.current.clone(), dirty: cached.dirty });
        }
        cached.dirty = true;
        cached.current.as_mut()
    }

    /// Records a new lane.
    pub(crate) fn name_lane(&mut self, lane: &Lane, number: u64) {
        let before = self.lanes.insert(lane.name(), number);
        self.undo.push(Undo::Lane(lane.name(), before));
    }

    pub(crate) fn note_dedupe_key(&mut self, key: Key, noted: Noted) {
        let before = self.seen.insert(key.clone(), noted);
        self.undo.push(Undo::DedupeKey(key, before));
    }

    pub(crate) fn note_delayed(&mut self, id: Uuid, shift: Shift) {
        self.effects += 1;
        let before = self.delayed.insert(id, shift);
        self.undo.push(Undo::Delayed(id, before));
    }

    pub(super) fn set_member(&mut self, key: Key, record: Option<Value>) {
        self.effects += 1;
        let before = self.members.insert(key.clone(), record);
        self.undo.push(Undo::Member(key, before));
    }

    pub(crate) fn note_finished(&mut self, finished: Finished) {
        self.effects += 1;
        self.finished.push(finished);
    }

    pub(crate) fn note_outcome(&mut self, change: OutcomeChange) {
        self.effects += 1;
        self.outcomes.push(change);
    }

    pub(crate) fn remove_queue(&mut self, number: u32) {
        self.change_queue(number, |_| {});
        if let Some(cached) = self.queues.get_mut(&number) {
            cached.current = None;
        }
    }
}
