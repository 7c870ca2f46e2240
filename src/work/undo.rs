//! The savepoints of a [`ChangeSet`], which undo the effects of a verb that was interrupted or has failed.

use std::rc::Rc;

use super::ChangeSet;
use crate::model::{Checkpoint, Conversation, Counts, Numbers, Queue, Row};

/// How to undo one change of a cached record or of the pending rows.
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
}

/// A savepoint for [`ChangeSet::back_to`]. It has the length of each list and undo log, and a copy of each small value.
#[derive(Debug)]
pub(crate) struct Mark {
    undo: usize,
    taken: usize,
    walks: usize,
    group_states: usize,
    lanes: usize,
    seen: usize,
    delayed: usize,
    members: usize,
    pending: usize,
    ended: usize,
    late: usize,
    started: usize,
    finished: usize,
    fates: usize,
    outcomes: usize,
    logged: usize,
    writes: usize,
    copies: usize,
    dropped_rows: usize,
    index_changes: usize,
    has_dropped_rows: bool,
    numbers: Option<Numbers>,
    block: (u64, u64),
    notification: Checkpoint,
    counts: Counts,
    effects: u64,
}

impl ChangeSet {
    /// Sets the first savepoint of a verb. Earlier ones become invalid, unless nothing has changed since.
    pub(crate) fn mark(&mut self) -> Mark {
        self.undo.clear();
        self.taken.settle();
        self.walks.settle();
        self.group_states.settle();
        self.lanes.settle();
        self.seen.settle();
        self.delayed.settle();
        self.members.settle();
        self.progress = None;
        self.savepoint()
    }

    /// Sets a savepoint within a verb.
    pub(crate) fn savepoint(&mut self) -> Mark {
        self.saved_queues.clear();
        Mark {
            undo: self.undo.len(),
            taken: self.taken.savepoint(),
            walks: self.walks.savepoint(),
            group_states: self.group_states.savepoint(),
            lanes: self.lanes.savepoint(),
            seen: self.seen.savepoint(),
            delayed: self.delayed.savepoint(),
            members: self.members.savepoint(),
            pending: self.pending.len(),
            ended: self.ended.len(),
            late: self.late.len(),
            started: self.started.len(),
            finished: self.finished.len(),
            fates: self.fates.len(),
            outcomes: self.outcomes.len(),
            logged: self.logged.len(),
            writes: self.writes.len(),
            copies: self.copies.len(),
            dropped_rows: self.dropped_rows.len(),
            index_changes: self.index_changes.len(),
            has_dropped_rows: self.has_dropped_rows,
            numbers: self.numbers.clone(),
            block: self.block,
            notification: self.notification.checkpoint(),
            counts: self.counts,
            effects: self.effects,
        }
    }

    /// Undoes the effects since the savepoint.
    pub(crate) fn back_to(&mut self, mark: &Mark) {
        self.undo_records(mark.undo);
        // No `..`, so that a new field does not compile until it is handled here.
        let Self {
            // `undo_records` has restored these.
            conversations: _,
            queues: _,
            undo: _,
            // What was read stays, and so do hints.
            read: _,
            saved: _,
            unreadable: _,
            member_pages: _,
            // The runtime sets these, between verbs.
            spared_lanes: _,
            defers_dropped_rows: _,
            is_of_handler: _,
            is_preview: _,
            progress: _,
            saved_queues,
            taken,
            walks,
            group_states,
            lanes,
            seen,
            delayed,
            members,
            pending,
            ended,
            late,
            started,
            finished,
            fates,
            outcomes,
            logged,
            writes,
            copies,
            dropped_rows,
            index_changes,
            has_dropped_rows,
            numbers,
            block,
            notification,
            counts,
            effects,
        } = self;
        saved_queues.clear();
        taken.back_to(mark.taken);
        walks.back_to(mark.walks);
        group_states.back_to(mark.group_states);
        lanes.back_to(mark.lanes);
        seen.back_to(mark.seen);
        delayed.back_to(mark.delayed);
        members.back_to(mark.members);
        pending.truncate(mark.pending);
        ended.truncate(mark.ended);
        late.truncate(mark.late);
        started.truncate(mark.started);
        finished.truncate(mark.finished);
        fates.truncate(mark.fates);
        outcomes.truncate(mark.outcomes);
        logged.truncate(mark.logged);
        writes.truncate(mark.writes);
        copies.truncate(mark.copies);
        dropped_rows.truncate(mark.dropped_rows);
        index_changes.truncate(mark.index_changes);
        *has_dropped_rows = mark.has_dropped_rows;
        numbers.clone_from(&mark.numbers);
        *block = mark.block;
        notification.back_to(mark.notification);
        *counts = mark.counts;
        *effects = mark.effects;
    }

    fn undo_records(&mut self, savepoint: usize) {
        while self.undo.len() > savepoint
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
            }
        }
    }
}
