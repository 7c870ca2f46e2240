//! The async machinery that runs verbs: storage transactions, group commit, the application's transactions, the poller,
//! heartbeats and elections. It calls higher layers only through the traits in [`ports`] and [`staged`].
//!
//! | Subject | Modules |
//! |---|---|
//! | A commit | [`commit`] queues the verbs and retries, [`batch`] runs them together, and [`driver`] runs one |
//! | A view | [`view`] reads it, from the committed state or from a preview |
//! | Fewer requests | `forecast` requests locks ahead, and `range_deletes` joins deletes |
//! | Quick handlers | [`lookahead`] takes the messages of many keys at once, and `right_of_way` leaves them to one context |
//! | Waiting | [`poller`] sleeps until something is due, and [`wait_for`] until a message may have arrived |
//! | A failed poll | [`poller`] picks one of the [`breakers`] |
//! | A holder that has stopped | [`takeover`] steals its lock when its [`heartbeat`] ends. The time limit is in `context::lease` |
//! | A failure during a navigation | `leaving` excuses it, and `transaction::circumstances` has what the attempt remembers |
//! | A full quota | `reserve` makes room. `store::indexed_db` has the remedies for Chromium |
//! | A message for another release | [`skipper`] gives it back, and `context::skips` remembers it |
//! | An unreadable record | [`repair`] starts `rules::repair` |

pub(crate) mod attempts;
pub(crate) mod batch;
mod body_references;
pub(crate) mod breakers;
pub(crate) mod call;
pub(crate) mod commit;
mod commit_batch;
pub(crate) mod core;
pub(crate) mod driver;
pub(crate) mod election;
mod forecast;
pub(crate) mod heartbeat;
mod leaving;
pub(crate) mod lookahead;
mod poll;
pub(crate) mod poller;
pub(crate) mod ports;
mod range_deletes;
pub(crate) mod repair;
mod reserve;
mod rest;
mod right_of_way;
pub(crate) mod skipper;
pub(crate) mod staged;
pub(crate) mod suspend;
pub(crate) mod sweeper;
pub(crate) mod takeover;
#[cfg(test)]
#[cfg(not(target_arch = "wasm32"))]
mod tests;
pub(crate) mod transaction;
pub(crate) mod transmit;
mod unrouted;
mod upgrade;
pub(crate) mod view;
pub(crate) mod wait_for;
