//! Notifications: what a commit publishes, as hints for other contexts and as events for the application. They also
//! carry critical errors and election messages.

use std::rc::Rc;

use serde::{Deserialize, Serialize};

use crate::base::{CollectVec, Instant, Map, Value};
use crate::model::archive::DropCause;
use crate::model::failure::{FailedCall, Recovered, Thrown};

/// The most states that are published in one task. Each becomes an event, and `cancel` may end thousands of lanes.
pub(crate) const STATES: usize = 1_024;

/// The most subjects of a notification. With more, it concerns everything in its queues. A commit of the poller must fit,
/// or each would wake all calls that wait for the runs of a saga.
const SUBJECTS: usize = 2_048;

/// What a commit changed. Every open broker of the origin receives it once.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Notification {
    /// The queues whose rows or options changed.
    pub queues: Vec<Rc<str>>,
    /// Which of their messages have changed.
    pub subjects: Subjects,
    /// The failed messages may have changed.
    pub failures: bool,
    /// The queues in which something became ready.
    pub enqueued: Vec<Rc<str>>,
    /// Some conversation changed.
    pub conversations: bool,
    /// The delayed store changed.
    pub delayed: bool,
    /// The transmission queue changed.
    pub transmission: bool,
    /// Something became ready to transmit. Wakes the transmitters.
    pub outgoing: bool,
    /// The archive changed.
    pub archive: bool,
    /// Endpoints by handle, with their new state. An endpoint that was removed is reported as CD.
    pub states: Vec<(Rc<str>, &'static str)>,
    /// Messages that were dropped.
    pub dropped: Vec<Dropped>,
    /// Queues that were switched off.
    pub disabled: Vec<(Rc<str>, &'static str)>,
    /// Messages whose handlers failed.
    pub failed: Vec<Failed>,
    /// Messages that remote brokers have acknowledged, by id, and the endpoints that sent them.
    pub transmitted: Vec<(Rc<str>, Rc<str>)>,
    /// Endpoints whose messages can't be transmitted for now, and why.
    pub unsent: Vec<(Rc<str>, Rc<str>)>,
    /// Failures that no message caused. Most do not come from a commit.
    pub critical: Vec<Critical>,
    /// The earliest time at which something new is due. Wakes the pollers of all contexts.
    pub due: Option<Instant>,
    /// A message is waiting to be forwarded to a custom store, or to be removed from it.
    pub hop: bool,
    /// Running messages may have been cancelled. Open transactions then check their own.
    pub cancelled: bool,
    /// A leader election message. Not from a commit, and always sent alone.
    pub role: Option<ElectionMessage>,
    /// A group was released, so waiting contexts may try again. Not from a commit, and sent alone to other contexts.
    pub released: bool,
    /// Back-offs have ended early. Not from a commit, and always sent alone.
    pub resumed: Option<Resumed>,
    /// This context was suspended, and has missed what the others said. It is never sent to them.
    pub restored: bool,
}

/// Which back-offs have ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Resumed {
    /// Those of this queue's activations. `None`: those of all activations and routes.
    pub queue: Option<Rc<str>>,
    /// Only that of a destination which answers again. Without one, the queue's pauses end too.
    pub destination: Option<Rc<str>>,
}

/// The keys, handles and groups that a commit has changed, the ids of its outcomes and the queues of its delayed messages.
/// A call or a watch that concerns one of these sleeps through the commits that do not name it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Subjects {
    /// With repeats.
    names: Vec<Rc<str>>,
    is_incomplete: bool,
}

impl Subjects {
    /// Without names, any may have changed.
    #[cfg(target_arch = "wasm32")]
    pub(crate) fn of(names: Vec<Rc<str>>) -> Self {
        Self { names, is_incomplete: false }
    }

    pub(crate) fn add(&mut self, name: &Rc<str>) {
        self.is_incomplete |= self.names.len() >= SUBJECTS;
        if !self.is_incomplete && !self.names.iter().rev().take(8).any(|other| other == name) {
            self.names.push(Rc::clone(name));
        }
    }

    /// Whether it takes more names.
    pub(crate) fn is_open(&self) -> bool {
        !self.is_incomplete
    }

    /// Notes a change that has no name.
    pub(crate) fn add_all(&mut self) {
        self.is_incomplete = true;
    }

    /// `None`: any may have changed.
    pub fn names(&self) -> Option<&[Rc<str>]> {
        (!self.is_incomplete && !self.names.is_empty()).then_some(&self.names)
    }
}

impl Notification {
    pub(crate) fn checkpoint(&self) -> Checkpoint {
        let (queues, enqueued) = (self.queues.len(), self.enqueued.len());
        let (transmitted, unsent) = (self.transmitted.len(), self.unsent.len());
        let (critical, subjects) = (self.critical.len(), self.subjects.names.len());
        let (states, dropped) = (self.states.len(), self.dropped.len());
        let (disabled, failed) = (self.disabled.len(), self.failed.len());
        Checkpoint {
            lengths: [queues, enqueued, states, dropped, disabled, failed, transmitted, unsent, critical],
            flags: [
                self.conversations,
                self.delayed,
                self.transmission,
                self.outgoing,
                self.archive,
                self.hop,
                self.cancelled,
            ],
            subjects: (subjects, self.subjects.is_incomplete, self.failures),
            due: self.due,
        }
    }

    /// Removes what was added since the checkpoint, so that a verb that runs again reports nothing twice.
    pub(crate) fn back_to(&mut self, checkpoint: Checkpoint) {
        let [queues, enqueued, states, dropped, disabled, failed, transmitted, unsent, critical] = checkpoint.lengths;
        self.queues.truncate(queues);
        self.enqueued.truncate(enqueued);
        self.states.truncate(states);
        self.dropped.truncate(dropped);
        self.disabled.truncate(disabled);
        self.failed.truncate(failed);
        self.transmitted.truncate(transmitted);
        self.unsent.truncate(unsent);
        self.critical.truncate(critical);
        [self.conversations, self.delayed, self.transmission, self.outgoing, self.archive, self.hop, self.cancelled] =
            checkpoint.flags;
        self.subjects.names.truncate(checkpoint.subjects.0);
        (_, self.subjects.is_incomplete, self.failures) = checkpoint.subjects;
        self.due = checkpoint.due;
    }

    /// Keeps only the last state of each endpoint and queue. Called before publishing.
    pub(crate) fn settle(&mut self) {
        for list in [&mut self.states, &mut self.disabled] {
            keep_last(list);
        }
    }

    /// Moves the states beyond [`STATES`] to further notifications.
    pub(crate) fn split_off_states(&mut self) -> Vec<Self> {
        let rest = self.states.split_off(self.states.len().min(STATES));
        rest.chunks(STATES).map(|states| Self { states: states.to_vec(), ..Self::default() }).collect_vec()
    }

    /// Reports a change that may concern any message of a queue.
    pub(crate) fn touch_all(&mut self, queue: &Rc<str>) {
        self.touch(queue);
        self.subjects.add_all();
        self.failures = true;
    }

    /// Reports a change of a queue whose subjects the flush or the caller names.
    pub(crate) fn touch(&mut self, queue: &Rc<str>) {
        if !self.queues.contains(queue) {
            self.queues.push(Rc::clone(queue));
        }
    }

    pub(crate) fn enqueue(&mut self, queue: &Rc<str>) {
        if !self.enqueued.contains(queue) {
            self.enqueued.push(Rc::clone(queue));
        }
    }

    /// Lowers `due` to `at`.
    pub(crate) fn due_by(&mut self, at: Instant) {
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
    }

    /// Adds the notification of another commit.
    pub fn merge(&mut self, other: &Self) {
        for name in &other.subjects.names {
            self.subjects.add(name);
        }
        let has_changes = !other.queues.is_empty() || other.delayed || other.conversations;
        self.subjects.is_incomplete |= has_changes && other.subjects.names().is_none();
        self.failures |= other.failures;
        for queue in &other.queues {
            self.touch(queue);
        }
        for queue in &other.enqueued {
            self.enqueue(queue);
        }
        self.conversations |= other.conversations;
        self.delayed |= other.delayed;
        self.transmission |= other.transmission;
        self.outgoing |= other.outgoing;
        self.archive |= other.archive;
        self.hop |= other.hop;
        self.cancelled |= other.cancelled;
        self.states.extend(other.states.iter().cloned());
        self.dropped.extend(other.dropped.iter().cloned());
        self.disabled.extend(other.disabled.iter().cloned());
        self.failed.extend(other.failed.iter().cloned());
        self.transmitted.extend(other.transmitted.iter().cloned());
        self.unsent.extend(other.unsent.iter().cloned());
        self.critical.extend(other.critical.iter().cloned());
        if let Some(at) = other.due {
            self.due_by(at);
        }
    }

    /// Whether it is of a kind that may be merged, and that listeners get.
    pub(crate) fn is_of_commit(&self) -> bool {
        !self.released && self.role.is_none() && self.resumed.is_none()
    }

    /// Whether there is nothing to publish.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// The state of a notification, for [`Notification::back_to`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Checkpoint {
    lengths: [usize; 9],
    flags: [bool; 7],
    subjects: (usize, bool, bool),
    due: Option<Instant>,
}

fn keep_last(entries: &mut Vec<(Rc<str>, &'static str)>) {
    let mut later = Map::default();
    // Reversed, so that `retain` meets the last entry of each name first.
    entries.reverse();
    entries.retain(|(name, _)| later.insert(Rc::clone(name), ()).is_none());
    entries.reverse();
}

/// A message between contexts about a leader role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ElectionMessage {
    /// The name of the leader role: "poller", or "route:" and the name of the remote service. Sagas ask for a step in the
    /// same way, by a name that begins with "saga:".
    pub role: Rc<str>,
    /// The kind of message.
    pub kind: RoleKind,
}

/// The kinds of [`ElectionMessage`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum RoleKind {
    /// The leader's page is hidden, so a visible candidate may ask for the role.
    Hidden,
    /// A visible candidate asks for the role. The leader hands it over if its own page is hidden.
    Wanted,
    /// A candidate asks whether the leader is still running.
    Ping,
    /// The leader's answer.
    Pong,
}

/// A message whose handler failed, and what comes next.
#[derive(Clone, Debug, PartialEq)]
pub struct Failed {
    /// The message.
    pub message_id: Rc<str>,
    /// Its queue.
    pub queue: Rc<str>,
    /// Its endpoint.
    pub handle: Rc<str>,
    /// What the handler threw.
    pub error: Thrown,
    /// What happens to the message next.
    pub recovered: Recovered,
    /// If the message is an event of a saga's run.
    pub call: Option<FailedCall>,
}

/// A failure that no message caused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Critical {
    /// What was being done.
    pub source: Rc<str>,
    /// What it failed with.
    pub error: Thrown,
}

/// A dropped message, or several of one conversation that were dropped together.
#[derive(Clone, Debug, PartialEq)]
pub struct Dropped {
    /// The kind of reason.
    pub cause: DropCause,
    /// The reason, with the count if there are several.
    pub reason: Rc<str>,
    /// The message's columns. For several messages: those of the first.
    pub message: Vec<(&'static str, Value)>,
    /// What can be shown of the envelope that it came in, without the body.
    pub envelope: Option<Value>,
}

impl Dropped {
    /// The report of messages that are unreadable.
    pub(crate) fn corrupt() -> Self {
        Self { cause: DropCause::Corrupt, reason: "corrupt".into(), message: Vec::new(), envelope: None }
    }
}
