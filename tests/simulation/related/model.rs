//! What dependencies and outcomes mean. Each message has the plain set of the messages that it waits for.

use std::collections::{BTreeMap, BTreeSet};

use pocket_broker::engine::PendingState;

use super::calls::{Enqueue, Filter, Id, LIMITED, Lane, MAX_LENGTH, Name, Seconds};

pub(super) const DEPENDENCY_CANCELLED: &str = "DependencyCancelled";
pub(super) const EXPIRED: &str = "The message expired";
pub(super) const REFUSED: &str = "Refused";

/// A situation that the runs must reach for their checks to mean anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Case {
    Released,
    Inherited,
    WaitsForReplacement,
    Cycle,
    Overtaking,
    IndirectOvertaking,
    DependencyCancelled,
    HeldWhenDue,
    ExpiredAfterRelease,
    InvalidHeld,
    DuplicateDropped,
    OutcomeProtected,
    CancelledWhileRunning,
    CommitBeforeCancel,
    CancelBeforeCommit,
    PartOfBatchCancelled,
    DependentOfRunningHeld,
    FailureAfterCancel,
    LostByCheck,
    ReplacedWhileRunning,
    BatchPostponed,
    DoneBesideVerdict,
    HeldUpByVerdict,
    UnansweredCommit,
}

impl Case {
    pub(super) const COUNT: usize = Self::UnansweredCommit as usize + 1;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place {
    Delayed(Seconds),
    Queued,
    Running,
    Retrying(Seconds),
    /// Its handler has failed for good.
    OnHold,
    ErrorQueue,
    /// In the error queue, where a relay has put it.
    Rejected,
}

/// Who enqueues. A transaction and a relay have given out the id already.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Caller {
    Broker,
    Transaction,
    Relay,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Message {
    pub(super) id: Id,
    pub(super) lane: Lane,
    pub(super) place: Place,
    pub(super) waits_for: BTreeSet<Id>,
    /// The keys whose outcomes it protects, besides its own.
    pub(super) after: BTreeSet<Name>,
    /// A message that it waited for was cancelled, or it is invalid.
    pub(super) is_orphan: bool,
    /// A relay has put it on hold, and no retry ends that.
    pub(super) is_invalid: bool,
    /// It came back from the error queue, so it goes before the rest of its lane.
    pub(super) is_returned: bool,
    /// If it has expired: the messages that were before it.
    pub(super) behind: Vec<Id>,
    pub(super) was_started: bool,
    /// Its transaction has vanished. The broker may still take it for running.
    pub(super) is_abandoned: bool,
    /// It was replaced while it ran: by which message, and the replacements that are not done.
    pub(super) replaced: Option<(Id, Vec<Id>)>,
    /// It was cancelled while it ran, so this attempt is its last.
    pub(super) is_cancelled: bool,
    /// Until it starts.
    pub(super) time_to_live: Option<Seconds>,
    pub(super) expires: Option<Seconds>,
    pub(super) released_at: Option<Seconds>,
}

impl Message {
    pub(super) fn is_in_error_queue(&self) -> bool {
        matches!(self.place, Place::ErrorQueue | Place::Rejected)
    }

    pub(super) fn is_in_lane(&self) -> bool {
        !self.is_in_error_queue() && !matches!(self.place, Place::Delayed(_))
    }

    pub(super) fn is_free(&self) -> bool {
        self.place == Place::Queued && self.waits_for.is_empty() && !self.is_orphan
    }

    pub(super) fn state(&self) -> PendingState {
        match self.place {
            Place::Delayed(_) => PendingState::Delayed,
            Place::Retrying(_) => PendingState::Retrying,
            Place::Queued | Place::Running if !self.is_orphan => PendingState::Ready,
            _ => PendingState::Failed,
        }
    }

    pub(super) fn matches(&self, filter: &Filter) -> bool {
        self.lane.queue == filter.queue
            && filter.key.is_none_or(|key| self.lane.key == Some(key))
            && filter.id.is_none_or(|id| self.id == id)
            && filter.state.is_none_or(|state| self.state() == state)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fate {
    /// A handler's result is its message's number.
    Done(Option<Id>),
    /// With the start of the error's text.
    Failed(&'static str),
    Cancelled {
        may_be_applied: bool,
    },
    Replaced(Id),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Outcome {
    pub(super) queue: usize,
    pub(super) key: Option<char>,
    pub(super) at: Seconds,
    pub(super) fate: Fate,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Model {
    pub(super) now: Seconds,
    /// The pending messages. Those of one lane, of the error queue or of one due time are in their order.
    pub(super) messages: Vec<Message>,
    /// The messages that were cancelled while they ran, until their transaction ends. It still holds their lane.
    pub(super) revoked: BTreeMap<Id, Lane>,
    pub(super) outcomes: BTreeMap<Id, Outcome>,
    /// The outcomes that have been too old and unprotected at some moment of this round.
    pub(super) deletable: BTreeSet<Id>,
    pub(super) keep: [Seconds; 3],
    pub(super) is_off: [bool; 3],
    pub(super) dedupe: BTreeMap<(usize, u8), Id>,
    pub(super) cases: BTreeSet<Case>,
    /// Where the broker has two options, the next bit says which it takes. The search tries all.
    pub(super) choices: u32,
    pub(super) choices_made: u32,
}

impl Model {
    pub(super) fn find(&self, id: Id) -> Option<&Message> {
        self.messages.iter().find(|message| message.id == id)
    }

    pub(super) fn get_mut(&mut self, id: Id) -> &mut Message {
        self.messages.iter_mut().find(|message| message.id == id).expect("it is pending")
    }

    pub(super) fn take(&mut self, id: Id) -> Message {
        self.messages.extract_if(.., |message| message.id == id).next().expect("it is pending")
    }

    pub(super) fn ids(&self, is_meant: impl Fn(&Message) -> bool) -> Vec<Id> {
        self.messages.iter().filter(|message| is_meant(message)).map(|message| message.id).collect()
    }

    pub(super) fn reach(&mut self, case: Case, is_reached: bool) {
        self.cases.extend(is_reached.then_some(case));
    }

    pub(super) fn choose(&mut self) -> bool {
        self.choices_made += 1;
        self.choices >> (self.choices_made - 1) & 1 == 1
    }

    /// The messages that go before this one in its lane.
    pub(super) fn ahead_of(&self, message: &Message) -> Vec<Id> {
        if !message.lane.is_ordered || !message.is_in_lane() {
            return Vec::new();
        }
        let lane = self.messages.iter().filter(|other| other.lane == message.lane && other.is_in_lane());
        let lane = lane.clone().filter(|other| other.is_returned).chain(lane.filter(|other| !other.is_returned));
        lane.map(|other| other.id).take_while(|id| *id != message.id).collect()
    }

    /// Whether `from` can't run before `target`, through dependencies and the order of lanes.
    pub(super) fn depends_on(&self, from: Id, target: Id) -> bool {
        let (mut seen, mut open) = (BTreeSet::new(), vec![from]);
        while let Some(id) = open.pop() {
            let Some(message) = self.find(id) else { continue };
            let before = message.waits_for.iter().copied().chain(self.ahead_of(message));
            open.extend(before.filter(|id| seen.insert(*id)));
        }
        seen.contains(&target)
    }

    pub(super) fn record(&mut self, id: Id, Lane { queue, key, .. }: Lane, fate: Fate) {
        if self.keep[queue] > 0 {
            self.outcomes.insert(id, Outcome { queue, key, at: self.now, fate });
        }
    }

    /// Ends a message, and returns those that waited for it.
    pub(super) fn end(&mut self, id: Id, fate: Fate) -> Vec<Id> {
        let message = self.take(id);
        if !matches!(fate, Fate::Done(_)) {
            self.dedupe.retain(|_, holder| *holder != id);
        }
        self.record(id, message.lane, fate);
        self.messages.iter_mut().filter_map(|other| other.waits_for.remove(&id).then_some(other.id)).collect()
    }

    pub(super) fn finish(&mut self, id: Id, result: Option<Id>) {
        self.messages.iter_mut().flat_map(|it| &mut it.replaced).for_each(|(_, new)| new.retain(|new| *new != id));
        for dependent in self.end(id, Fate::Done(result)) {
            self.get_mut(dependent).released_at = Some(self.now);
            self.cases.insert(Case::Released);
        }
    }

    pub(super) fn cancel(&mut self, ids: &[Id]) {
        for id in ids {
            let may_be_applied = self.get_mut(*id).was_started;
            for dependent in self.end(*id, Fate::Cancelled { may_be_applied }) {
                let is_held = self.orphan(dependent);
                self.reach(Case::DependencyCancelled, is_held && !ids.contains(&dependent));
            }
        }
    }

    /// Notes that a dependency was cancelled. Returns whether the message goes on hold now.
    pub(super) fn orphan(&mut self, id: Id) -> bool {
        let message = self.get_mut(id);
        let (lane, is_held) = (message.lane, !std::mem::replace(&mut message.is_orphan, true) && message.is_in_lane());
        if is_held {
            self.record(id, lane, Fate::Failed(DEPENDENCY_CANCELLED));
        }
        is_held
    }

    /// Before `cancel` removes these messages: dooms the transactions of those that are running.
    pub(super) fn revoke(&mut self, ids: &[Id]) {
        for id in self.ids(|message| ids.contains(&message.id) && message.place == Place::Running) {
            let lane = self.get_mut(id).lane;
            self.revoked.insert(id, lane);
            self.cases.insert(Case::CancelledWhileRunning);
            let is_awaited = self.messages.iter().any(|it| it.waits_for.contains(&id) && !ids.contains(&it.id));
            self.reach(Case::DependentOfRunningHeld, is_awaited);
        }
    }

    pub(super) fn is_any_revoked(&self, ids: &[Id]) -> bool {
        ids.iter().any(|id| self.revoked.contains_key(id))
    }

    /// The matching messages that `cancel` and `replace` remove.
    pub(super) fn removable(&mut self, filter: &Filter) -> Vec<Id> {
        let mut ids = self.ids(|message| message.matches(filter) && message.place != Place::Running);
        ids.retain(|id| !(self.get_mut(*id).is_abandoned && self.choose()));
        ids
    }

    /// Puts a delayed or rejected message into its lane: last, or ahead of the first that depends on it.
    pub(super) fn arrive(&mut self, id: Id) {
        let message = Message { place: Place::Queued, ..self.take(id) };
        let is_overtaken = |other: &Message| {
            other.lane == message.lane && other.lane.is_ordered && other.is_in_lane() && self.depends_on(other.id, id)
        };
        let index = self.messages.iter().position(is_overtaken);
        if let Some(index) = index {
            let is_direct = self.messages[index].waits_for.contains(&id);
            self.cases.insert(if is_direct { Case::Overtaking } else { Case::IndirectOvertaking });
        }
        if message.is_orphan {
            self.record(id, message.lane, Fate::Failed(DEPENDENCY_CANCELLED));
            self.cases.insert(Case::HeldWhenDue);
        }
        self.messages.insert(index.unwrap_or(self.messages.len()), message);
    }

    /// Returns the ids that the caller gets, or `None` if the queue is full.
    pub(super) fn enqueue(&mut self, call: &Enqueue, caller: Caller) -> Option<Vec<Id>> {
        let queue = call.lane.queue;
        let dedupe = call.dedupe.map(|id| (queue, id));
        if let Some(first) = dedupe.and_then(|id| self.dedupe.get(&id).copied()) {
            if caller != Caller::Broker {
                self.record(call.ids[0], call.lane, Fate::Replaced(first));
                self.cases.insert(Case::DuplicateDropped);
            }
            return Some(vec![first]);
        }
        let place = call.delay.map_or(Place::Queued, |delay| Place::Delayed(self.now + delay));
        let replaced = call.replace.then(|| self.replaced(call, place)).flatten();
        let is_exempt = caller == Caller::Relay || replaced.as_ref().is_some_and(|next| self.needs_no_room(call, next));
        let mut next = replaced.unwrap_or_else(|| {
            let mut next = self.clone();
            next.add(call, place);
            next
        });
        let length = next.ids(|message| message.lane.queue == queue && message.is_in_lane()).len();
        if queue == LIMITED && !is_exempt && length + usize::from(call.delay.is_some()) > MAX_LENGTH {
            return None;
        }
        next.dedupe.extend(dedupe.map(|id| (id, call.ids[0])));
        *self = next;
        Some(call.ids.clone())
    }

    pub(super) fn add(&mut self, call: &Enqueue, place: Place) {
        let waits_for = self.ids(|other| other.lane.name().is_some_and(|name| call.after.contains(&name)));
        self.messages.extend(call.ids.iter().map(|id| Message {
            id: *id,
            lane: call.lane,
            place,
            waits_for: waits_for.iter().copied().collect(),
            after: call.after.iter().copied().collect(),
            is_orphan: false,
            is_invalid: false,
            is_returned: false,
            behind: Vec::new(),
            was_started: false,
            is_abandoned: false,
            replaced: None,
            is_cancelled: false,
            time_to_live: call.time_to_live.filter(|_| place != Place::Rejected),
            expires: None,
            released_at: None,
        }));
    }

    /// The state after a replacement, or `None` if it would close a cycle.
    fn replaced(&mut self, call: &Enqueue, place: Place) -> Option<Self> {
        let filter = Filter { queue: call.lane.queue, key: call.lane.key, ..Filter::default() };
        let old = self.removable(&filter);
        let is_left = |message: &Message| !old.contains(&message.id);
        let dependents = self.ids(|other| is_left(other) && old.iter().any(|id| other.waits_for.contains(id)));
        let awaited = old.iter().filter_map(|id| self.find(*id)).flat_map(|message| &message.waits_for);
        let inherited: Vec<_> = awaited.filter_map(|id| self.find(*id)).filter(|other| is_left(other)).collect();
        let mut next = self.clone();
        old.iter().for_each(|id| _ = next.end(*id, Fate::Replaced(call.ids[0])));
        // One that is cancelled already stays so.
        for running in next.messages.iter_mut().filter(|it| it.matches(&filter) && !it.is_cancelled) {
            running.replaced = Some((call.ids[0], call.ids.clone()));
            next.dedupe.retain(|_, holder| *holder != running.id);
        }
        next.add(call, place);
        for id in &call.ids {
            next.get_mut(*id).waits_for.extend(inherited.iter().map(|other| other.id));
            next.get_mut(*id).after.extend(inherited.iter().filter_map(|other| other.lane.name()));
        }
        dependents.iter().for_each(|id| next.get_mut(*id).waits_for.extend(&call.ids));
        next.reach(Case::Inherited, !inherited.is_empty());
        next.reach(Case::WaitsForReplacement, !dependents.is_empty());
        let is_own = |id: &Id| next.find(*id).is_some_and(|other| other.matches(&filter));
        // The broker may take the wait for a running message of the same key for a cycle.
        let may_be_cycle = !old.is_empty() && next.find(call.ids[0])?.waits_for.iter().any(is_own);
        let is_cycle = call.ids.iter().any(|id| next.depends_on(*id, *id));
        self.reach(Case::Cycle, is_cycle);
        let is_ignored = is_cycle || (may_be_cycle && self.choose());
        (!is_ignored).then_some(Self { choices_made: self.choices_made, ..next })
    }

    /// After each change: starts the time to live of released messages, and notes which outcomes may go.
    pub(super) fn settle(&mut self) {
        for message in self.messages.iter_mut().filter(|message| message.is_free()) {
            message.expires = message.expires.or(message.time_to_live.take().map(|time| self.now + time));
        }
        for (id, outcome) in &self.outcomes {
            if matches!(outcome.fate, Fate::Failed(_)) || self.now < outcome.at + self.keep[outcome.queue] {
                continue;
            }
            let name = outcome.key.map(|key| (outcome.queue, key));
            let protects = |by: &Message| name.is_some_and(|it| by.lane.name() == name || by.after.contains(&it));
            if self.messages.iter().any(protects) {
                self.cases.insert(Case::OutcomeProtected);
            } else {
                self.deletable.insert(*id);
            }
        }
    }
}
