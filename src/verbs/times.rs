//! What the present time means for a verb's arguments.

use crate::base::{Instant, Result};
use crate::model::time_units::{check_duration, check_instant};
use crate::model::{Delay, QueueOptions};
use crate::verbs::saga::{ChangeRun, RunAction};
use crate::verbs::{Enqueue, EnqueueOptions, Send, Verb};

impl Verb {
    /// Refuses a time in the wrong unit.
    pub(crate) fn check_units(&self, now: Instant) -> Result<()> {
        match self {
            Self::Send(send) => check_delay(send.delay, now).and(check_duration("timeToLive", send.time_to_live, now)),
            Self::Enqueue(enqueue) => enqueue.check_units(now),
            Self::Reschedule(reschedule) => check_instant("to", Some(reschedule.to), now),
            Self::BeginTimer(timer) => check_duration("timeout", Some(timer.timeout), now),
            Self::Receive(..) | Self::GetConversationGroup(..) => {
                check_duration("timeout", self.wait().map(|wait| wait.timeout), now)
            }
            Self::Redrive(redrive) => check_instant("failedBefore", redrive.filter.failed_before, now),
            Self::PurgeArchive(before) => check_instant("before", Some(*before), now),
            Self::DefineSaga(_, plan) | Self::ChangeRun(ChangeRun { action: RunAction::Start(plan, _), .. }) => {
                plan.check(now)
            }
            Self::AlterQueue(_, options) => check_queue(options, now),
            Self::Define(definitions) => {
                for (_, options) in &definitions.queues {
                    check_queue(options, now)?;
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Whether it has a message whose delay is over at once.
    pub(crate) fn skips_delay(&self, now: Instant) -> bool {
        match self {
            Self::Send(Send { delay, .. }) | Self::Enqueue(Enqueue { options: EnqueueOptions { delay, .. }, .. }) => {
                delay.is_some_and(|delay| delay.is_over(now))
            }
            Self::All(verbs, _) => verbs.iter().any(|verb| verb.skips_delay(now)),
            _ => false,
        }
    }
}

impl Enqueue {
    pub(super) fn check_units(&self, now: Instant) -> Result<()> {
        check_delay(self.options.delay, now)?;
        check_duration("timeToLive", self.options.time_to_live, now)?;
        check_duration("dedupeWindow", self.options.dedupe_window, now)
    }
}

fn check_delay(delay: Option<Delay>, now: Instant) -> Result<()> {
    match delay {
        Some(Delay::After(ms)) => check_duration("delay", Some(ms), now),
        Some(Delay::At(at)) => check_instant("deliverAt", Some(at), now),
        None => Ok(()),
    }
}

fn check_queue(options: &QueueOptions, now: Instant) -> Result<()> {
    check_duration("maxAge", options.max_age, now)?;
    check_duration("timeToLive", options.time_to_live, now)?;
    check_duration("keepOutcomes", options.keep_outcomes, now)
}
