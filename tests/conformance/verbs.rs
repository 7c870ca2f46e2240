//! The core verbs, by the behaviours (b…) and decisions (d…) of the specification.

mod archive;
mod begin_dialog;
mod budgets;
mod commit;
mod dedupe;
mod end_conversation;
mod enqueue;
mod events;
mod groups;
mod lanes;
mod large;
mod large_moves;
mod lifetimes;
mod move_conversation;
pub(crate) mod poller;
mod receive;
mod restart;
mod retention;
mod retention_bounds;
mod reuse;
mod send;
mod speculation;
mod successor;
mod sweep;
mod timers;
mod transactions;
mod waiting;
