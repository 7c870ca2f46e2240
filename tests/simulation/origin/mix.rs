//! What a seed exercises.

/// What applications do in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mix {
    /// Conversations, groups, timers.
    Dialogs,
    /// Less of these, and lanes, failing handlers, and definitions that change.
    Lanes,
    /// The same, and delayed messages.
    Later,
    /// The same, in a store of the application's own.
    Elsewhere,
}

impl Mix {
    pub(crate) fn of(seed: u64) -> Self {
        match seed % 8 {
            0 | 4 => Self::Later,
            2 => Self::Lanes,
            6 => Self::Elsewhere,
            _ => Self::Dialogs,
        }
    }

    /// Whether a seed uses the verbs for pending messages. None of these sets the clock.
    pub(crate) fn has_pending(seed: u64) -> bool {
        Self::of(seed).has_lanes() && seed / 8 % 2 == 1
    }

    pub(crate) fn has_lanes(self) -> bool {
        self != Self::Dialogs
    }

    pub(crate) fn has_delays(self) -> bool {
        matches!(self, Self::Later | Self::Elsewhere)
    }
}
