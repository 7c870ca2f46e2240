//! The unit of work, through which a verb reads records and states its effects. It builds on `context` and the layers
//! below, and must not use `rules` or any later layer. Only [`ReadSet::fetch`] and the reads of [`bodies`] await.
//!
//! A verb is a synchronous function, so it cannot close an IndexedDB transaction by awaiting something else. When it
//! asks for a record that is not read yet, it returns [`Interrupt::NeedsRead`]. The driver reads everything missing at
//! once, undoes the verb's effects and runs it again. A verb must therefore be safe to repeat: every change to stored
//! state goes through [`Work`], which can undo it. In a transaction's commit, only the interrupted verb runs again.
//!
//! Effects stay in memory until `rules::flush`. Verbs that share a storage transaction see each other's effects there.

pub(crate) mod bodies;
pub(crate) mod change_set;
pub(crate) mod dedupe;
mod first_runs;
pub(crate) mod interrupt;
mod locking;
mod logged_map;
mod members;
mod pending;
mod pipeline;
pub(crate) mod read_set;
pub(crate) mod sequences;
mod timers;
mod undo;
mod unread;
mod verb;
mod walk;

pub(crate) use change_set::{Cached, ChangeSet};
pub(crate) use interrupt::{Expired, Interrupt, VerbResult, for_all, pass_over};
pub(crate) use pending::Pending;
pub(crate) use pipeline::pipeline;
pub(crate) use read_set::{ReadSet, Request};
pub(crate) use verb::{Addressee, Needs, Ran, ReserveShare, Stores, Then, Verb, Wait, typed};
pub(crate) use walk::Walk;

use std::rc::Rc;

use litemap::LiteMap;
use num_traits::ToPrimitive;
use uuid::Uuid;

use crate::base::{CollectVec, Decoded, EndpointId, Error, ErrorCode, Instant, Result, Role, Value};
use crate::context::Context;
use crate::model::Class;
use crate::model::conversation::{Conversation, State};
use crate::model::definitions::catalog::{Catalog, QueueDefinition};
use crate::model::delayed::{Delayed, Place, Shift};
use crate::model::queue::{Counters, Queue, read_services};
use crate::model::record::{Read, read_all};
use crate::store::{Change, Direction, Key, Range, Source, StoreName};

/// Why a unit of work runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A call outside a transaction, committed at once.
    Commit,
    /// The commit of this transaction. Its preconditions are checked again, since they may no longer hold.
    CommitOf(u64),
    /// A relay's batch. As in a transaction, the messages already have their ids, and no flush comes between them.
    Relay,
    /// A call inside this transaction, or a view. Nothing is written.
    DryRun(u64),
    /// The first receive of this transaction, in the storage transaction that commits its reader's previous one.
    Successor(u64),
}

/// What one run of a verb reads and changes.
pub(crate) struct Work<'a> {
    pub(crate) context: &'a Context,
    pub(crate) catalog: Rc<Catalog>,
    /// The catalogue was read in this storage transaction, so it is current.
    pub(crate) is_fresh: bool,
    pub(crate) now: Instant,
    pub(crate) purpose: Purpose,
    /// The call that the verb is run for.
    pub(crate) call: u64,
    pub(crate) reads: &'a mut ReadSet,
    pub(crate) changes: &'a mut ChangeSet,
}

impl Work<'_> {
    // ── reading ──

    /// One value of a store.
    pub(crate) fn get(&mut self, store: StoreName, key: Key) -> VerbResult<Option<Value>> {
        self.reads.value(store, key)
    }

    /// A range of a store, in the order of its keys.
    pub(crate) fn get_range(&mut self, store: StoreName, range: Range, limit: Option<u32>) -> VerbResult<&[Value]> {
        self.reads.answer(Request::Range(Source::Store(store), range, limit, Direction::Forward))
    }

    /// The first records of a range of a store or its index.
    pub(crate) fn get_page(&mut self, source: Source, range: Range, limit: u32) -> VerbResult<Vec<Value>> {
        Ok(self.reads.answer(Request::Range(source, range, Some(limit), Direction::Forward))?.to_vec())
    }

    /// Reads and decodes a range. The error for an unreadable record takes its key from the store, not from the record.
    pub(crate) fn read_range<T>(
        &mut self,
        store: StoreName,
        range: Range,
        limit: Option<u32>,
        read: impl Fn(&Value) -> Read<T>,
    ) -> VerbResult<Vec<T>> {
        match read_all(self.get_range(store, range.clone(), limit)?, read) {
            Ok(found) => Ok(found),
            Err((index, problem)) => {
                let key = self.get_keys(store, range, limit)?.get(index).and_then(Key::from_value);
                Err(problem.at(store, &key.unwrap_or(Key::Number(-1.0))).into())
            }
        }
    }

    /// The keys of a range of a store, in their order.
    pub(crate) fn get_keys(&mut self, store: StoreName, range: Range, limit: Option<u32>) -> VerbResult<&[Value]> {
        self.reads.answer(Request::Keys(store, range, limit))
    }

    /// The stored endpoints of a service. Scans all conversations.
    pub(crate) fn sides_of(&mut self, service: u32) -> VerbResult<Vec<EndpointId>> {
        let numbers = self.reads.answer(Request::Sides(service))?.iter().filter_map(Value::number);
        Ok(numbers.filter_map(|number| number.to_u64()).map(EndpointId::from_number).collect_vec())
    }

    /// Recomputes each service's counters from its endpoints. Scans all conversations, and skips unreadable ones.
    pub(crate) fn recount(&mut self) -> VerbResult<LiteMap<u32, Counters>> {
        let counted = read_services(self.reads.answer(Request::Recount)?);
        Ok(counted.map_err(|problem| problem.at(StoreName::Queues, &Key::Number(0.0)))?)
    }

    /// Interrupts until all of these are read, so that they share one read phase. An unreadable conversation is not an
    /// error here. It fails the verb that later reads it.
    pub(crate) fn need(
        &mut self,
        conversations: impl IntoIterator<Item = u64>,
        queues: impl IntoIterator<Item = u32>,
    ) -> VerbResult<()> {
        let mut has_all = true;
        for number in conversations.into_iter().filter(|number| !self.changes.has_read(*number)) {
            self.reads.want_conversation(number);
            has_all = false;
        }
        for number in queues.into_iter().filter(|number| !self.changes.queues.contains_key(number)) {
            self.reads.want_queue(number);
            has_all = false;
        }
        if has_all && (self.reads.is_collecting || self.reads.is_complete()) {
            Ok(())
        } else {
            Err(Interrupt::NeedsRead)
        }
    }

    /// [`for_all`] for steps that are whole verbs. There, each verb after an interrupted one would stop at its first
    /// [`need`](Self::need), and take read phases of its own. Here they run on to collect their reads. They see
    /// unfinished effects, so their errors do not count.
    pub(crate) fn for_all_verbs<T>(
        &mut self,
        mut items: impl Iterator<Item = T>,
        verb: &mut dyn FnMut(&mut Self, T) -> VerbResult<()>,
    ) -> VerbResult<()> {
        let result = items.try_for_each(|item| verb(self, item));
        if matches!(result, Err(Interrupt::NeedsRead)) {
            self.reads.is_collecting = true;
            items.for_each(|item| drop(verb(self, item)));
            self.reads.is_collecting = false;
        }
        result
    }

    /// A conversation by its number.
    pub(crate) fn conversation(&mut self, number: u64) -> VerbResult<Option<Box<Conversation>>> {
        // A cached conversation never interrupts, so the verb can go on collecting the reads that it needs.
        if !self.changes.has_read(number) {
            self.need([number], [])?;
        }
        if let Some(error) = self.changes.unreadable.get(&number) {
            return Err(error.clone().into());
        }
        Ok(self
            .changes
            .conversations
            .get(&number)
            .and_then(|cached| cached.current.as_deref())
            .map(Conversation::boxed))
    }

    /// A conversation that this verb has already found or saved. Its absence is an [internal error](Error::internal).
    pub(crate) fn require_conversation(&mut self, number: u64) -> VerbResult<Box<Conversation>> {
        self.conversation(number)?
            .ok_or_else(|| Error::internal("a conversation exists while a verb changes it").into())
    }

    /// In a dry run, the conversation as it is stored now, with this transaction's group moves applied. A receive in a
    /// transaction must see what has arrived since the transaction's last call.
    pub(crate) fn stored(&mut self, number: u64) -> VerbResult<Option<Box<Conversation>>> {
        if !self.is_dry_run() || self.changes.unchanged(number).is_some() {
            return self.conversation(number);
        }
        let key = Key::from(crate::model::record::float(number));
        match self.get(StoreName::Conversations, key)? {
            Some(record) => {
                let mut conversation = Conversation::from_record(number, &record)?;
                self.changes.regroup(&mut conversation);
                Ok(Some(conversation))
            }
            None => Ok(None),
        }
    }

    /// The conversation and the end that a handle names.
    pub(crate) fn endpoint(&mut self, handle: &str) -> VerbResult<(Box<Conversation>, Role)> {
        self.find(handle)?.ok_or_else(|| self.not_found(handle).into())
    }

    /// Like [`Self::endpoint`], but `None` for an unknown handle.
    pub(crate) fn find(&mut self, handle: &str) -> VerbResult<Option<(Box<Conversation>, Role)>> {
        let Some(decoded) = Decoded::parse(handle).filter(|decoded| !decoded.is_group) else { return Ok(None) };
        let conversation = self.conversation(decoded.side.conversation).map_err(|interrupt| interrupt.about(handle))?;
        Ok(conversation
            .filter(|conversation| conversation.has(decoded))
            .map(|conversation| (conversation, decoded.side.role)))
    }

    /// The error for a handle without an endpoint.
    pub(crate) fn not_found(&self, handle: &str) -> Error {
        let shown: String = handle.chars().take(64).collect();
        let error = Error::new(
            ErrorCode::ConversationNotFound,
            format!("No conversation here has the handle \"{shown}\": it was ended or cleaned up, is another broker's, or is not committed yet. Begin a new dialog, or make the call on the transaction that has begun it."),
        )
        .with("handle", shown.as_str());
        self.at_commit(error)
    }

    /// Adds `at: "commit"` to an error that arises in a transaction's commit.
    pub(crate) fn at_commit(&self, error: Error) -> Error {
        if matches!(self.purpose, Purpose::CommitOf(_)) { error.with("at", "commit") } else { error }
    }

    /// Fails the verb with an error that [`Self::at_commit`] marks.
    pub(crate) fn reject<T>(&self, error: Error) -> VerbResult<T> {
        Err(self.at_commit(error).into())
    }

    /// A queue's record. If it is missing or its stamp differs from the catalogue's, the catalogue is stale. If the
    /// catalogue is known to be current, the record is corrupt instead.
    pub(crate) fn queue(&mut self, number: u32) -> VerbResult<&Queue> {
        self.need([], [number])?;
        let is_fresh = self.is_fresh;
        match self.changes.queues.get(&number).and_then(|cached| cached.current.as_ref()) {
            Some(queue) if queue.stamp == self.catalog.stamp => Ok(queue),
            _ if !is_fresh => Err(Interrupt::StaleCatalog),
            known => {
                let problem = if known.is_some() {
                    "it belongs to other definitions than those that are stored"
                } else {
                    "it is missing"
                };
                Err(Error::corrupt(StoreName::Queues.name(), &Key::from(number), problem).into())
            }
        }
    }

    /// The definition of a service's queue, checked to be current.
    pub(crate) fn queue_of(&mut self, service: u32) -> VerbResult<QueueDefinition> {
        let Some(definition) = self.catalog.queue_of(service).cloned() else {
            // Either the catalogue is stale, or the service was dropped after this transaction read the conversation.
            self.queue(crate::model::definitions::FIRST_QUEUE)?;
            let text = "The service of the conversation was dropped meanwhile, and the conversation with it.";
            return Err(self.at_commit(Error::new(ErrorCode::ServiceNotFound, text)).into());
        };
        self.queue(definition.number)?;
        Ok(definition)
    }

    /// Looks up a definition, and checks that the catalogue is current before it reports one as missing.
    pub(crate) fn look_up<T: Clone>(&mut self, find: impl Fn(&Catalog) -> Result<&T>) -> VerbResult<T> {
        let catalog = Rc::clone(&self.catalog);
        match find(&catalog) {
            Ok(definition) => Ok(definition.clone()),
            Err(error) => {
                // Interrupts if another context has changed the definitions.
                self.queue(crate::model::definitions::FIRST_QUEUE)?;
                Err(self.at_commit(error).into())
            }
        }
    }

    /// Whether nothing will be written.
    pub(crate) fn is_dry_run(&self) -> bool {
        matches!(self.purpose, Purpose::DryRun(_))
    }

    /// Interrupts with [`Interrupt::NeedsFlush`] if earlier verbs have effects that are not in the store yet.
    pub(crate) fn after_others(&self) -> VerbResult<()> {
        if self.purpose == Purpose::Commit && self.changes.effects > 0 { Err(Interrupt::NeedsFlush) } else { Ok(()) }
    }

    // ── effects ──

    /// Saves a changed conversation, or deletes it if both endpoints are gone.
    pub(crate) fn save(&mut self, conversation: Box<Conversation>) {
        self.changes.notification.conversations = true;
        let number = conversation.number;
        self.changes.set_conversation(number, (!conversation.is_gone()).then(|| conversation.into()));
    }

    /// Changes the counters of a service in its queue's record.
    pub(crate) fn count(&mut self, service: u32, change: impl FnOnce(&mut Counters)) -> VerbResult<()> {
        let queue = self.touch_queue_of(service)?;
        self.change_queue(queue, |record| record.count(service, change));
        Ok(())
    }

    /// Reports a change of a service's queue, and returns the queue's number.
    fn touch_queue_of(&mut self, service: u32) -> VerbResult<u32> {
        let queue = self.queue_of(service)?;
        self.changes.notification.touch(&queue.name);
        Ok(queue.number)
    }

    /// Changes a queue's record that has been read.
    pub(crate) fn change_queue(&mut self, number: u32, change: impl FnOnce(&mut Queue)) {
        self.changes.change_queue(number, change);
    }

    /// Counts and reports an endpoint's change of state.
    pub(crate) fn move_state(
        &mut self,
        conversation: &Conversation,
        role: Role,
        service: u32,
        from: Option<State>,
        to: Option<State>,
    ) -> VerbResult<()> {
        if from == to {
            return Ok(());
        }
        self.count(service, |counters| counters.moved(from, to))?;
        if from.is_some() {
            let to = to.unwrap_or(State::Closed);
            self.changes.notification.states.push((conversation.handle(role), to.letters()));
        }
        Ok(())
    }

    /// Adds rows to an endpoint, after those added before.
    pub(crate) fn append(&mut self, pending: Pending) {
        self.changes.effects += 1;
        if !self.is_dry_run() {
            // A saga undoes its retained sends in reverse order, across its dialogs.
            let keeps_order = self.purpose == Purpose::Relay || (pending.class == Class::Sent && pending.is_visible);
            self.changes.append(pending, keeps_order);
        }
    }

    /// A write that concerns no cached record.
    pub(crate) fn write(&mut self, change: Change) {
        self.changes.effects += 1;
        if !self.is_dry_run() {
            self.changes.writes.push(change);
        }
    }

    /// Adds, moves or removes a delayed message. `from`: its place in the store, if it was found there.
    pub(crate) fn shift(&mut self, id: Uuid, from: Option<Place>, to: Option<Delayed>) {
        if let Some(delayed) = to.as_ref().filter(|delayed| delayed.handoff.is_none()) {
            self.changes.notification.due_by(delayed.place.at);
        }
        self.changes.notification.delayed = true;
        let from = self.changes.delayed.get(&id).and_then(|known| known.from).or(from);
        self.changes.note_delayed(id, Shift { from, to: to.map(Rc::new) });
    }
}
