//! The phases of an activation, and every transition between them. `pool` does what each phase asks for.

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Phase {
    /// It looks for messages as soon as a reader is free.
    #[default]
    Ready,
    /// A receive that does not wait is under way.
    Looking,
    /// The look found nothing, and a receive waits for the next message.
    Listening,
    /// The look found nothing that may be tried. It waits for a probe to be due or, in a drain, for the running readers.
    Waiting,
    /// The readers stay in their groups and no other is free. A look after each commit would double the storage transactions.
    Deferred,
    /// The queue is off, or its activation.
    Off,
    /// It leaves the storage alone after a failure.
    Paused,
    /// It takes nothing more, and ends with its last reader.
    Stopping,
}

/// What has happened to a queue since it was last read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum News {
    #[default]
    None,
    /// A commit has touched it, and may have removed a message that others waited behind.
    Change,
    /// A message has become ready, or a reader has left its group.
    Work,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    Look,
    /// The look found nothing, and suggests this phase.
    Empty(Phase),
    News(News),
    /// The last look is outdated, for a reason that a waiting receive would not notice.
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
    /// Since the last look began.
    pub(super) news: News,
}

impl State {
    pub(super) fn after(mut self, event: Event) -> Self {
        use Phase::{Deferred, Listening, Looking, Off, Paused, Ready, Stopping, Waiting};
        let Self { phase, news, is_drain, .. } = self;
        match event {
            Event::Look => self.news = News::None,
            Event::News(more) => self.news = news.max(more),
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
            (Event::Look, _) => Looking,
            // In any other phase, an event has outdated the look.
            (Event::Empty(next), Looking) if news == News::Work || (news == News::Change && next == Off) => Ready,
            (Event::Empty(next), Looking) if is_drain && (self.readers == 0 || next == Off) => Stopping,
            (Event::Empty(_), Looking) if is_drain => Waiting,
            (Event::Empty(next), Looking) => next,
            (Event::News(_), Off) | (Event::News(News::Work), Waiting | Deferred) => Ready,
            (Event::Recheck | Event::ReaderStarted | Event::ReaderEnded, _) => Ready,
            (Event::ReaderKeptGroup, Looking | Listening | Waiting) if news == News::Work => Ready,
            (Event::ReaderKeptGroup, Looking | Listening | Waiting) => Deferred,
            _ => phase,
        };
        self
    }

    /// Whether its last look found nothing, and none of its handlers runs.
    pub(super) fn is_resting(self) -> bool {
        self.readers == 0 && matches!(self.phase, Phase::Listening | Phase::Waiting | Phase::Off)
    }
}
