//! Sagas.
//!
//! A saga is a queue with retention, and a run is the lane of its id there. Each row is an [`Event`]. The last one stays
//! unread until the run has ended, so a reader that receives it takes the next step, and its retry state is that step's.
//! A run that waits for a signal has no unread row. The signal or a timer of its lane adds the next one.
//!
//! `rule` says what a run does next, and `attempt` applies that as the [owner](crate::activation::QueueOwner) of the queue.
//! A *release* is the [`Plan`] that a context has defined, which may differ from the one that a run was started with.

mod attempt;
mod event;
mod history;
mod plan;
mod releases;
mod rule;
mod run;
pub(crate) mod runs;
mod signal;
#[cfg(feature = "engine")]
pub(crate) mod test_driver;
pub(crate) mod verbs;

pub(crate) use self::attempt::{Function, MISSING_RESULT, Task, limit_step, settings};
pub(crate) use self::event::{Event, EventKind};
pub(crate) use self::plan::Plan;
pub use self::plan::PlannedStep;
pub(crate) use self::rule::{Next, RunHistory};
pub use self::run::RunState;
pub(crate) use self::run::SagaRun;
