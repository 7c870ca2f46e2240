//! The rules of `after`. [`crate::model::dependency`] describes the records.
//!
//! `link` finds what a new message waits for, `arrival` puts it into its lane, and `release` ends the wait.
//!
//! `hand_over` passes the dependents of a replaced message on, and `cancellations` remembers a cancel for dependents that
//! are not relayed yet. `cancel_calls` does so for the cancelled messages themselves.
//! RECEIVE sees only `model::conversation::links`.
//!
//! These rules must hold:
//! - Dependencies and the order of lanes never form a cycle. Each step that could close one asks `cycles`. A replacement
//!   searches only from the dependencies that it adds.
//! - A call with a key reads only the records of that key and of the keys that `after` links to it. The exception is the
//!   search for a cycle, which reads all nodes once it has passed 16 keys.
//! - Cancelling a message puts its dependents on hold, whether they are enqueued or still staged.
//! - A replaced message gets no further attempt, unless its replacement waits for one of its dependents.
//! - `maxLength` never refuses the replacement of a message that others wait for.

pub(crate) mod arrival;
pub(crate) mod cancel_calls;
pub(crate) mod cancellations;
pub(crate) mod cycles;
pub(crate) mod hand_over;
pub(crate) mod invalid;
pub(crate) mod link;
pub(crate) mod nodes;
pub(crate) mod relayed;
pub(crate) mod release;
