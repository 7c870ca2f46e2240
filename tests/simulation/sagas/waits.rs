//! Judges a run's waits by the signals that were sent, and by what their senders were told.

use pocket_broker::engine::TestRun;

use super::check::require;
use super::notes::{Notes, Signal, SignalOutcome, Start};
use super::releases::{Role, first_name};
use super::world::{Case, World};
use crate::origin::{Kind, Violation};

/// The result of a wait after its timeout.
pub(super) const OTHERWISE: f64 = -1.0;

/// The value of the signal with this index. No receipt has it.
pub(super) fn value_of(number: usize) -> f64 {
    number as f64 + 0.5
}

/// The notes on one run's waits.
pub(super) struct Waits<'a> {
    pub(super) notes: &'a Notes,
    pub(super) start: &'a Start,
}

impl Waits<'_> {
    /// Each with its value.
    fn signals(&self, step: &str) -> impl Iterator<Item = (f64, &Signal)> {
        let all = self.notes.signals.iter().enumerate().map(|(number, signal)| (value_of(number), signal));
        all.filter(move |(_, signal)| signal.id == self.start.id && *signal.step == *first_name(step))
    }

    pub(super) fn accepted(&self, step: &str) -> Option<f64> {
        self.signals(step).find(|(_, signal)| signal.outcome == SignalOutcome::Accepted).map(|(value, _)| value)
    }

    /// When the first signal was sent that may be stored.
    fn signalled_at(&self, step: &str) -> Option<f64> {
        self.signals(step).find(|(_, signal)| signal.may_be_stored()).map(|(_, signal)| signal.sent_at)
    }

    /// The earliest time at which so many steps can have been done. Infinite if they are not.
    fn done_at(&self, count: usize) -> f64 {
        let done_at = |(step, _): &(&str, Role)| {
            let succeeded_at = self.notes.step(&self.start.id, step).and_then(|step| step.succeeded_at);
            succeeded_at.or(self.signalled_at(step)).unwrap_or(f64::INFINITY)
        };
        self.start.release.steps[..count].iter().map(done_at).fold(self.start.at, f64::max)
    }

    /// The earliest time at which the step with this index can have timed out. An accepted signal rules that out.
    pub(super) fn timeout_at(&self, index: usize) -> f64 {
        let (step, role) = self.start.release.steps[index];
        // After the pivot, a retry begins an expired wait again.
        let is_repeatable = role.can_expire() && self.start.release.is_after_pivot(step);
        let timeout = role.timeout().filter(|_| is_repeatable || self.accepted(step).is_none());
        self.done_at(index) + timeout.unwrap_or(f64::INFINITY)
    }

    /// Whether the step with this index can have timed out without a result by then.
    pub(super) fn has_expired(&self, index: usize, by: f64) -> bool {
        self.start.release.steps.get(index).is_some_and(|(_, role)| role.can_expire() && self.timeout_at(index) <= by)
    }

    pub(super) fn is_result(&self, step: &str, result: f64) -> bool {
        if let Some(accepted) = self.accepted(step) {
            return result == accepted;
        }
        let has_timed_out = self.notes.step(&self.start.id, step).is_some_and(|step| step.succeeded_at.is_some());
        if has_timed_out {
            return result == OTHERWISE;
        }
        self.signals(step).any(|(value, signal)| value == result && signal.may_be_stored())
    }

    /// Each answer to a signal has a reason.
    pub(super) fn check(&self, world: &World, run: &TestRun) -> Result<(), Violation> {
        for signal in self.notes.signals.iter().filter(|signal| signal.id == run.id) {
            match signal.outcome {
                SignalOutcome::Accepted => self.check_accepted(world, signal)?,
                SignalOutcome::Declined => {
                    require(self.may_decline(world, signal), Kind::Lost, &format!("{signal:?} was in time"))?;
                }
                SignalOutcome::Unknown | SignalOutcome::Void => {}
            }
        }
        let is_in_vain = run.waiting_for.as_ref().is_some_and(|step| self.accepted(step).is_some());
        require(!is_in_vain, Kind::Lost, "it waits for a signal that was accepted")
    }

    fn check_accepted(&self, world: &World, signal: &Signal) -> Result<(), Violation> {
        let release = self.start.release;
        let step = &signal.step;
        let count = self.signals(step).filter(|(_, other)| other.outcome == SignalOutcome::Accepted).count();
        require(count == 1, Kind::Twice, &format!("{count} signals for {step} were accepted"))?;
        let Some(index) = release.index(step) else {
            return require(false, Kind::Unexplained, &format!("it has no step for {signal:?}"));
        };
        let role = release.steps[index].1;
        let notes = self.notes.step(&signal.id, step);
        let has_timed_out = notes.is_some_and(|notes| notes.calls > 0);
        require(!has_timed_out, Kind::Lost, &format!("`otherwise` was called in spite of {signal:?}"))?;
        let prompted_at = notes.and_then(|notes| notes.prompted_at);
        if prompted_at.zip(role.timeout()).is_some_and(|(at, timeout)| at + timeout < signal.sent_at) {
            let is_repeated =
                role.can_expire() && release.is_after_pivot(step) && self.notes.runs[&signal.id].was_retried;
            require(is_repeated, Kind::Late, &format!("{signal:?} came after the timeout"))?;
        }
        if signal.answered_at < self.done_at(index) {
            world.reach(Case::EarlySignal);
        }
        if signal.is_in_transaction {
            world.reach(Case::SignalInTransaction);
        }
        Ok(())
    }

    fn may_decline(&self, world: &World, signal: &Signal) -> bool {
        let steps = self.start.release.steps;
        let by = signal.answered_at;
        let index = self.start.release.index(&signal.step);
        let is_second = self.signalled_at(&signal.step).is_some_and(|at| at <= by);
        let is_late = index.is_some_and(|index| self.timeout_at(index) <= by);
        if is_second {
            world.reach(Case::SecondSignal);
        } else if is_late {
            world.reach(Case::LateSignal);
        }
        let has_expired =
            |index: usize| self.has_expired(index, by) && !self.start.release.is_after_pivot(steps[index].0);
        let is_overdue = self.start.deadline.is_some_and(|deadline| deadline <= by);
        let is_over = signal.was_turned || is_overdue || self.done_at(steps.len()) <= by;
        is_second || is_late || is_over || (0..steps.len()).any(has_expired)
    }
}
