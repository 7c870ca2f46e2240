//! Synchronous steps on a unit of work that several verbs share: sending, arrival, receive order, retries, retention,
//! repair and the final flush. Ids such as D13 or L19 refer to tests/conformance/behaviours.md.
//!
//! Rules must not use `verbs` or any later layer, and must not await, except to read a storage transaction
//! outside a unit of work: in `definitions::load`, `upgrade`, `clock_skew::next` and `message_reader::with_large_bodies`.
//!
//! These subjects span several modules:
//! - **Cancelling and replacing.** [`by_key`] finds a key's messages, and [`removal`] takes their rows out of a lane.
//!   [`replaced`] handles those that are running. If a running message is cancelled, `runtime::transaction::cancellation`
//!   stops its transaction early, and [`consume`] refuses the commit.
//! - **Retries.** [`recoverability`] decides, with the defaults of `model::failure`, and [`resume`] ends the wait. If a
//!   message has to go behind the ready ones (`Retry::goes_last`), [`resume`] moves its ready-index entry, and
//!   [`index_entries`] moves it back. [`verdicts`] applies the failures that `tx.fail` has collected. After the last
//!   attempt, a message is in [`holds`] or in the [`error_queue`].
//! - **Time.** [`expiry`] ends a time to live, and [`lifetime`] a conversation's lifetime. [`clock_skew`] keeps waits from
//!   growing when the clock is set back. `model::countdown` has a wait's length, and `context::stamp_ages` its age.
//! - **Warnings** come from [`mistakes`] and `runtime::unrouted`.
//!
//! A step that moves an enqueued message must move its node. A step that removes one must call [`finish`], unless it hands
//! the dependents over, as [`replaced`] does.

pub(crate) mod archive;
pub(crate) mod arrival;
pub(crate) mod by_key;
pub(crate) mod change_log;
pub(crate) mod clock_skew;
pub(crate) mod consume;
pub(crate) mod dedupe;
pub(crate) mod definitions;
pub(crate) mod delayed;
pub(crate) mod dependencies;
pub(crate) mod discard;
pub(crate) mod dropped;
pub(crate) mod error_queue;
pub(crate) mod expiry;
pub(crate) mod failures;
pub(crate) mod finish;
pub(crate) mod flush;
pub(crate) mod holds;
pub(crate) mod index_entries;
pub(crate) mod lane;
pub(crate) mod lane_rows;
pub(crate) mod leftovers;
pub(crate) mod lifetime;
pub(crate) mod local_delivery;
pub(crate) mod membership;
pub(crate) mod message_reader;
pub(crate) mod mistakes;
pub(crate) mod outcomes;
pub(crate) mod pauses;
pub(crate) mod placeholder;
pub(crate) mod poison;
pub(crate) mod reading_order;
mod ready_page;
pub(crate) mod receive_order;
pub(crate) mod recoverability;
pub(crate) mod remote;
pub(crate) mod removal;
pub(crate) mod repair;
pub(crate) mod replaced;
pub(crate) mod resume;
pub(crate) mod retention;
pub(crate) mod retry_state;
pub(crate) mod reuse;
pub(crate) mod run_reader;
pub(crate) mod send;
pub(crate) mod skips;
mod subjects;
pub(crate) mod sweep;
pub(crate) mod turn;
pub(crate) mod upgrade;
pub(crate) mod verdicts;
