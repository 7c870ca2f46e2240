//! The phases of an activation, and every transition between them. `pool` does what each phase asks for.

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Phase {
    /// It polls for messages as soon as a reader is free.
    #[default]
    Ready,
    /// A receive that does not wait is under way.
    Polling,
    /// The poll found nothing, and a receive waits for the next message.
    Listening,
    /// The poll found nothing that may be tried. It waits for a probe to be due or, in a drain, for the running readers.
    Waiting,
    /// The readers stay in their groups and no other is free. A poll after each commit would double the storage transactions.
    Throttled,
    /// The queue is off, or its activation.
    Off,
    /// It leaves the storage alone after a failure.
    Paused,
    /// It takes nothing more, and ends with its last reader.
    Stopping,
}

/// What has happened to a queue since it was last read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Activity {
    #[default]
    None,
    /// A commit has touched it, and may have removed a message that others waited behind.
    Change,
    /// A message has become ready, or a reader has left its group.
    Work,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    Poll,
    /// The poll found nothing, and suggests this phase.
    Empty(Phase),
    Activity(Activity),
    /// The last poll is outdated, for a reason that a waiting receive would not notice.
    Recheck,
    /// The time of the present phase is over.
    Elapsed,
    ReaderStarted,
    ReaderKeptGroup,
    ReaderEnded,
    Committed,
    Failed,
    Stop,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct State {
    pub(super) phase: Phase,
    pub(super) readers: u32,
    /// Failures of the storage since the last commit.
    pub(super) failures: u32,
    /// It stops where it would otherwise wait.
    pub(super) is_drain: bool,
    /// Since the last poll began.
    pub(super) activity: Activity,
}

impl State {
    pub(super) fn after(mut self, event: Event) -> Self {
        use Activity::{Change, Work};
        use Phase::{Listening, Off, Paused, Polling, Ready, Stopping, Throttled, Waiting};
        let Self { phase, activity, is_drain, .. } = self;
        match event {
            Event::Poll => self.activity = Activity::None,
            Event::Activity(more) => self.activity = activity.max(more),
            Event::ReaderStarted => self.readers += 1,
            Event::ReaderEnded => self.readers = self.readers.saturating_sub(1),
            Event::Committed => self.failures = 0,
            Event::Failed => self.failures = self.failures.saturating_add(1),
            _ => {}
        }
        self.phase = match (event, phase) {
            (Event::Stop, _) | (_, Stopping) => Stopping,
            (Event::Failed, _) if is_drain => Stopping,
            (Event::Failed, _) => Paused,
            (Event::Elapsed, _) => Ready,
            (_, Paused) => Paused,
            (Event::Poll, _) => Polling,
            // In any other phase, an event has outdated the poll.
            (Event::Empty(next), Polling) if activity == Work || (activity == Change && next == Off) => Ready,
            (Event::Empty(next), Polling) if is_drain && (self.readers == 0 || next == Off) => Stopping,
            (Event::Empty(_), Polling) if is_drain => Waiting,
            (Event::Empty(next), Polling) => next,
            (Event::Activity(_), Off) | (Event::Activity(Work), Waiting | Throttled) => Ready,
            (Event::Recheck | Event::ReaderStarted | Event::ReaderEnded, _) => Ready,
            (Event::ReaderKeptGroup, Polling | Listening | Waiting) if activity == Work => Ready,
            (Event::ReaderKeptGroup, Polling | Listening | Waiting) => Throttled,
            _ => phase,
        };
        self
    }

    /// Whether its last poll found nothing, and none of its handlers runs.
    pub(super) fn is_idle(self) -> bool {
        self.readers == 0 && matches!(self.phase, Phase::Listening | Phase::Waiting | Phase::Off)
    }
}
