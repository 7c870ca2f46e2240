//! The second half of RECEIVE: deletes or retains the rows that a reader got. Stored runs are never changed; moving the
//! endpoint's cursor consumes any number of rows, and runs that are no longer needed are deleted by key range.
//!
//! The commit does not rely on locks, because a frozen tab may have lost them. It checks that the endpoint's cursor,
//! group and fence are as they were at the read. If not, it fails with `TransactionClosed` and changes nothing.

use std::rc::Rc;

use uuid::Uuid;

use crate::base::{CollectVec, EndpointId, Error, ErrorCode, Role};
use crate::model::{Class, Conversation, EndpointRecord, Interval, System, message};
use crate::rules::{poison, retry_state, sweep};
use crate::store::{Change, StoreName};
use crate::work::change_set::Taken;
use crate::work::{VerbResult, Work};

/// The rows received from one endpoint, up to its next gap or, for a handler, up to its next DialogTimer or Error.
#[derive(Clone, Debug)]
pub(crate) struct Consume {
    pub(crate) side: EndpointId,
    /// The endpoint's group when the rows were read.
    pub(crate) group: Rc<str>,
    /// Its fence at that time. Repair sets the fence when it rebuilds the endpoint.
    pub(crate) fence: u64,
    /// The cursor before and after consuming the rows in sequence.
    pub(crate) from: u64,
    pub(crate) to: u64,
    pub(crate) system: Vec<(System, u64)>,
    /// In a lane: the ids of the messages.
    pub(crate) ids: Vec<Uuid>,
    /// The runs that the rows were in.
    pub(crate) runs: Vec<ConsumedRun>,
    /// A lower bound for the order of the remaining rows in sequence; `None` if none remain.
    pub(crate) left: Option<u64>,
    /// The rows are in a lane, so they can be cancelled unless they are marked as in flight.
    pub(crate) is_lane: bool,
    /// The endpoint has rows with a time to live, which expire unless they are marked as in flight.
    pub(crate) may_expire: bool,
    /// The lane is one of those for messages whose order does not matter.
    pub(crate) is_unordered: bool,
    /// An earlier attempt at the endpoint never ended.
    pub(crate) was_cut_off: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct ConsumedRun {
    pub(crate) first: u64,
    pub(crate) last: u64,
    pub(crate) first_order: u64,
    pub(crate) last_order: u64,
}

impl Consume {
    /// The endpoint, if these rows may include its timers.
    pub(crate) fn timer_side(&self) -> Option<EndpointId> {
        (!self.is_lane && !self.system.is_empty()).then_some(self.side)
    }

    /// No rows, at the cursor of an endpoint.
    pub(crate) fn at_cursor(conversation: &Conversation, role: Role, side: &EndpointRecord) -> Self {
        Self {
            side: conversation.id_of(role),
            group: conversation.group(role),
            fence: side.fence,
            from: side.cursor,
            to: side.cursor,
            system: Vec::new(),
            ids: Vec::new(),
            runs: Vec::new(),
            left: None,
            is_lane: conversation.lane.is_some(),
            may_expire: side.expiry.is_some(),
            is_unordered: conversation.is_unordered(),
            was_cut_off: side.attempt_counts.unfinished > 0,
        }
    }

    pub(crate) fn count(&self) -> u64 {
        self.to.saturating_sub(self.from) + message::count(self.system.len())
    }

    /// A lower bound for the order of the next row in sequence.
    pub(crate) fn next_order(&self) -> u64 {
        self.runs.last().map_or(0, |run| match self.to {
            to if to <= run.last => run.first_order + to.saturating_sub(run.first),
            _ => run.last_order + 1,
        })
    }

    /// Adds its rows to those that a transaction has received from the endpoint.
    pub(crate) fn add_to(&self, taken: &mut Taken) {
        taken.cursor = self.to;
        taken.rows += self.count();
        taken.system.extend(self.system.iter().copied());
    }

    pub(crate) fn has(&self, (class, number): (Class, u64)) -> bool {
        match class {
            Class::System => self.system.iter().any(|(_, consumed)| *consumed == number),
            _ => (self.from..self.to).contains(&number),
        }
    }

    pub(crate) fn first(&self) -> (Class, u64) {
        self.system.first().map_or((Class::Received, self.from), |(_, number)| (Class::System, *number))
    }

    /// The part for its row at `index`, whose message has this id.
    pub(crate) fn one(&self, index: u64, id: Uuid) -> Self {
        let system = usize::try_from(index).ok().and_then(|index| self.system.get(index)).copied();
        let from = self.from + index.saturating_sub(message::count(self.system.len()));
        let run = self.runs.iter().find(|run| system.is_none() && from <= run.last).copied();
        let is_enqueued = self.is_lane && system.is_none_or(|(kind, _)| kind == System::Returned);
        Self {
            group: Rc::clone(&self.group),
            from,
            to: from + u64::from(system.is_none()),
            system: system.into_iter().collect_vec(),
            ids: if is_enqueued { vec![id] } else { Vec::new() },
            runs: run.into_iter().collect_vec(),
            ..*self
        }
    }

    /// Whether all of its rows are still unread.
    pub(crate) fn is_unread(&self, side: &EndpointRecord) -> bool {
        self.unread(side) == self.count()
    }

    /// How many of its rows are still unread.
    pub(crate) fn unread(&self, side: &EndpointRecord) -> u64 {
        let system = side.system.iter().filter(|row| self.system.contains(&(row.kind, row.number)));
        side.count_between(self.from.max(side.cursor), self.to) + message::count(system.count())
    }

    /// Its conversation. Fails if the endpoint has changed since the read, so no row is received twice.
    pub(crate) fn unchanged(&self, work: &mut Work<'_>) -> VerbResult<Box<Conversation>> {
        let conversation = work.conversation(self.side.conversation)?;
        let Some(conversation) = conversation.filter(|conversation| conversation.side(self.side.role).is_some()) else {
            let ended = "A conversation that messages were received from was ended before the transaction committed. It was rolled back.";
            // A lane goes with its last message, so this is the same conflict as a moved cursor.
            let taken = "Another reader has received the messages meanwhile, or they were cancelled. The transaction was rolled back; run it again and it gets what is there now.";
            let error = match self.is_lane {
                true => Error::new(ErrorCode::TransactionClosed, taken),
                false => Error::new(ErrorCode::ConversationNotFound, ended),
            };
            return Err(work.at_commit(error).into());
        };
        let (handle, group) = (conversation.handle(self.side.role), conversation.group(self.side.role));
        // Rows behind a system row may be cancelled while it is handled, which moves the cursor.
        let is_unchanged = conversation.side(self.side.role).is_some_and(|side| {
            group == self.group
                && (side.cursor == self.from || self.from == self.to)
                && side.fence == self.fence
                && self.is_unread(side)
        });
        if !is_unchanged {
            let error = Error::new(
                ErrorCode::TransactionClosed,
                format!(
                    "Another reader has received from the conversation {handle} meanwhile or moved it to another group, or the messages were cancelled. The transaction was rolled back; run it again and it gets what is there now."
                ),
            );
            return Err(work.at_commit(error.with("handle", &*handle)).into());
        }
        Ok(conversation)
    }

    /// Moves the cursor.
    pub(crate) fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        let mut conversation = self.unchanged(work)?;
        let side = conversation.require_side_mut(self.side.role)?;
        let service = side.service;
        let consumed = self.count();
        work.changes.counts.receives += consumed;
        retry_state::remove(work, self.side, side, &|row| self.has(row));
        side.advance(self.to.max(side.cursor));
        side.system.retain(|row| !self.system.contains(&(row.kind, row.number)));
        if !side.is_replaced(side.first_message()) && !side.is_replaced((Class::Received, side.cursor)) {
            side.attempted.replaced = None;
        }
        poison::settle(work, side)?;
        side.unread = side.unread.saturating_sub(consumed);
        let retains = work.queue_of(service)?.retention;
        if retains {
            side.kept += consumed;
            EndpointRecord::add_interval(&mut side.kept_intervals, self.from, self.to);
        } else {
            self.delete(work, side);
        }
        work.count(service, |counters| {
            counters.ready = counters.ready.saturating_sub(consumed);
            counters.kept += if retains { consumed } else { 0 };
        })?;
        work.save(conversation);
        Ok(())
    }

    /// Deletes the runs whose rows are all received and not retained.
    fn delete(&self, work: &mut Work<'_>, side: &mut EndpointRecord) {
        for (_, number) in &self.system {
            work.write(Change::Delete(StoreName::Messages, message::key(self.side, Class::System, *number)));
            if side.has_bodies {
                work.write(Change::Delete(StoreName::Bodies, message::key(self.side, Class::System, *number)));
            }
            side.runs = side.runs.saturating_sub(1);
        }
        let is_kept = |run: &ConsumedRun| {
            side.kept_intervals.iter().any(|Interval { from, to }| *from <= run.last && run.first < *to)
        };
        let gone: Vec<&ConsumedRun> =
            self.runs.iter().filter(|run| run.last < side.cursor && !is_kept(run)).collect_vec();
        let (Some(first), Some(last)) = (gone.first(), gone.last()) else { return };
        // One range covers them, unless a retained run lies between them.
        let ranges = if gone.len() == self.runs.len() || side.kept_intervals.is_empty() {
            vec![(first.first, last.last)]
        } else {
            gone.iter().map(|run| (run.first, run.last)).collect_vec()
        };
        for (from, to) in ranges {
            work.write(if gone.len() == 1 {
                Change::Delete(StoreName::Messages, message::key(self.side, Class::Received, to))
            } else {
                Change::DeleteRange(StoreName::Messages, message::keys_between(self.side, Class::Received, from, to))
            });
            if side.has_bodies {
                work.write(Change::DeleteRange(
                    StoreName::Bodies,
                    message::keys_between(self.side, Class::Received, from, to),
                ));
            }
        }
        side.runs = side.runs.saturating_sub(message::count(gone.len()));
        sweep::note(work, side.service, first.first_order, last.last_order, message::count(gone.len()));
    }
}
