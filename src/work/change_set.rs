//! The records that a unit of work has read and changed. `undo` takes back the changes of the running verb.

use std::fmt;
use std::rc::Rc;

use litemap::LiteMap;
use uuid::Uuid;

use crate::base::{Body, EndpointId, Error, Map, Role, Value};
use crate::context::cache::IndexChange;
use crate::model::change_log::Changed;
use crate::model::outcome::{Finished, OutcomeChange};
use crate::model::{Conversation, Counts, Lane, MessageRef, Notification, Numbers, Queue, Shift, System, SystemRow};
use crate::store::{Change, Key};
use crate::work::dedupe::{DedupeRecord, Fate};
use crate::work::logged_map::LoggedMap;
use crate::work::pending::Pending;
use crate::work::undo::{Mark, Undo};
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

/// An archive record that is made only when it is written, because thousands at once would block the page.
pub(crate) struct ArchiveCopy {
    pub(crate) rows: u64,
    /// A full disk can defer it, as one of [`ChangeSet::dropped_rows`].
    pub(crate) is_dropped: bool,
    pub(crate) record: Box<dyn Fn() -> (Key, Value)>,
}

impl fmt::Debug for ArchiveCopy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ArchiveCopy")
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
    pub(crate) read: Vec<u64>,
    pub(super) saved: Map<u64, ()>,
    /// Conversations whose records can't be read, and why.
    pub(crate) unreadable: Map<u64, Error>,
    pub(crate) queues: LiteMap<u32, Cached<Queue>>,
    pub(crate) numbers: Option<Numbers>,
    pub(crate) pending: Vec<Pending>,
    pub(crate) taken: LoggedMap<EndpointId, Taken>,
    /// Where a transaction's next receive continues, by queue or group.
    pub(crate) walks: LoggedMap<Key, Walk>,
    /// Endpoints that were ended.
    pub(crate) ended: Vec<EndpointId>,
    /// Endpoints whose ready-index entries sort too early, each with the order of its oldest unread row.
    pub(crate) late: Vec<(EndpointId, u64)>,
    pub(crate) group_states: LoggedMap<Rc<str>, Option<Body>>,
    /// The conversation numbers of new lanes, by [`Lane::name`].
    pub(crate) lanes: LoggedMap<Key, u64>,
    /// The starts and signals of sagas in a transaction, by the names of their locks, and their bodies.
    pub(crate) started: Vec<(Rc<str>, Body)>,
    /// Lanes that a flush keeps even if they are empty, because more verbs of the same transaction follow it.
    pub(crate) spared_lanes: Vec<u64>,
    /// Changed dedupe keys, by their keys in the store `seen`.
    pub(crate) seen: LoggedMap<Key, Noted>,
    /// Changes to delayed messages.
    pub(crate) delayed: LoggedMap<Uuid, Shift>,
    /// The records of [`Work::set_member`](super::Work::set_member). `None`: deleted.
    pub(crate) members: LoggedMap<Key, Option<Value>>,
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
    pub(crate) copies: Vec<ArchiveCopy>,
    /// The archive records of dropped rows. They are apart from `writes`, because a full disk can defer them.
    pub(crate) dropped_rows: Vec<(Key, Value)>,
    /// The flushes leave `dropped_rows` to later commits, for which this one frees the space.
    pub(crate) defers_dropped_rows: bool,
    /// A flush has written some of `dropped_rows`.
    pub(crate) has_dropped_rows: bool,
    /// These are the dry runs of a handler's transaction.
    pub(crate) is_of_handler: bool,
    /// Its flushes store nothing, so its new lanes will not exist.
    pub(crate) is_preview: bool,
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
    pub(super) saved_queues: Vec<u32>,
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
        self.lanes.settle().clear();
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
        self.delayed.settle().clear();
        self.members.settle().clear();
        self.outcomes.clear();
        self.logged.clear();
        self.effects = 0;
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
        self.lanes.insert(lane.name(), number);
    }

    pub(crate) fn note_dedupe_key(&mut self, key: Key, noted: Noted) {
        self.seen.insert(key, noted);
    }

    pub(crate) fn note_delayed(&mut self, id: Uuid, shift: Shift) {
        self.effects += 1;
        self.delayed.insert(id, shift);
    }

    pub(super) fn set_member(&mut self, key: Key, record: Option<Value>) {
        self.effects += 1;
        self.members.insert(key, record);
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
