//! Sagas.
//!
//! A saga is a queue with retention, and a run is the lane of its id there. Each row is an [`Event`]. The last one stays
//! unread until the run has ended, so a reader that receives it takes the next step, and its retry state is that step's.
//!
//! `rule` says what a run does next, and `attempt` applies that as the [owner](crate::activation::QueueOwner) of the queue.

mod attempt;
mod event;
mod history;
mod rule;
pub(crate) mod runs;
#[cfg(feature = "engine")]
pub(crate) mod test_driver;
pub(crate) mod verbs;

pub(crate) use self::attempt::{Task, limit_step, settings};
pub(crate) use self::event::{Event, EventKind};
pub use self::rule::RunState;
pub(crate) use self::rule::{Next, Plan, PlannedStep, RunHistory, SagaRun};
