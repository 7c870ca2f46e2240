//! What a relative wait stores beside its due time, so that it keeps its length when the clock is set back.

use crate::base::{BLUR, Instant, Value};

/// The length of a delay or a timer, in milliseconds. See [`crate::rules::clock_skew`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Countdown {
    /// What was left of the wait when it got its stamp.
    left: f64,
    /// How far its due time has been moved back.
    moved: f64,
}

impl Countdown {
    pub(crate) fn new(left: f64) -> Self {
        Self { left, moved: 0.0 }
    }

    /// `None` for an absolute time, and in records of older builds.
    pub(crate) fn read(field: &Value) -> Option<Self> {
        let number = |index| field.item(index).number().filter(|number| number.is_finite());
        Some(Self { left: number(0)?, moved: number(1)? })
    }

    pub(crate) fn record(self) -> Value {
        Value::list(vec![Value::from(self.left), Value::from(self.moved)])
    }

    /// The earlier due time of a wait that is due `at`, if it has grown. It got its stamp no later than `stamped`.
    pub(crate) fn shortened(self, at: Instant, stamped: Instant, now: Instant) -> Option<(Instant, Self)> {
        let due = (stamped + self.left).ceil();
        (at > due + BLUR).then_some((due, Self { left: due - now, moved: self.moved + at - due }))
    }

    /// The original due time of a shortened wait, if the clock has skipped `at` and is back where it was set back from.
    pub(crate) fn restored(self, at: Instant, now: Instant) -> Option<(Instant, Self)> {
        let original = at + self.moved;
        let set_back_from = original - self.left - BLUR;
        (at < set_back_from && (set_back_from..original).contains(&now)).then(|| (original, Self::new(original - now)))
    }
}
