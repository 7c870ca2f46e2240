//! The stored records and other plain data: their fields, keys and encoding.
//!
//! This layer must not do I/O or use a `Work`. It uses only `base`, and the key and name types of `store`.
//!
//! Three ideas shape the records. Runs of messages are immutable ([`message`]). Both endpoints of a conversation share
//! one record ([`conversation`]). Commits maintain an index of pending work ([`ready_index`]) and all counters
//! ([`queue`]), so that reads need not scan.
//!
//! Every commit must keep these invariants, which `engine::audit` checks:
//! - Every ready-index entry has work to do. Every endpoint with messages to receive has an entry, unless it is waiting
//!   for a retry, blocked or on hold.
//! - Exactly one lookup names a lane, and one more if its message has failed. A lane has one endpoint, and holds at least
//!   one row, a timer or a group state.
//! - A message in the error queue, on hold or retrying has its two [lookups](failure_lookup).
//! - Exactly one record refers to each due row, apart from the kinds that [`due`] lists. A timer that fires and a lifetime
//!   that ends are deleted with their due row.
//! - A node leads to its message, and a row is blocked exactly while its node says so.
//! - A large body stays where it was written, and is deleted with the last row that has it. Only the quarantine of a
//!   damaged record copies one.

pub(crate) mod archive;
pub(crate) mod attempts;
pub(crate) mod change_log;
pub(crate) mod columns;
pub mod conversation;
pub(crate) mod countdown;
pub mod definitions;
pub(crate) mod delayed;
pub(crate) mod dependency;
pub(crate) mod due;
pub(crate) mod expiry;
pub(crate) mod failure;
pub(crate) mod failure_lookup;
pub(crate) mod history;
pub(crate) mod lane;
pub mod message;
pub(crate) mod notification;
pub(crate) mod outcome;
pub(crate) mod pending;
pub(crate) mod queue;
pub(crate) mod ready_index;
pub(crate) mod reason;
pub(crate) mod record;
pub(crate) mod relay;
pub(crate) mod row_filter;
pub(crate) mod rows;
pub(crate) mod sequences;
pub(crate) mod series;
pub(crate) mod stats;
pub(crate) mod time_units;
pub(crate) mod visibility;

pub(crate) use attempts::{AttemptCounts, InFlight, Retry};
pub(crate) use columns::Columns;
pub(crate) use conversation::Services;
pub(crate) use conversation::endpoint::EndpointRecord;
pub(crate) use conversation::reorder::Ahead;
pub(crate) use conversation::{Conversation, Held, Interval, Outgoing, State, System, SystemRow, Timer};
pub(crate) use definitions::catalog::{Catalog, Contract, Kind, MessageType, QueueDefinition, ServiceDefinition};
pub(crate) use definitions::own_contracts::OwnContracts;
pub(crate) use definitions::{
    DEFAULT, Definitions, ERROR_QUEUE, FIRST_QUEUE, MAX_NAME, PriorityRule, QueueOptions, SentBy, ServiceChange,
    ServiceOptions, Validation,
};
pub(crate) use delayed::run::RunKey;
pub(crate) use delayed::settings::DelayedSettings;
pub(crate) use delayed::store::{DelayedFilter, DelayedMessage, DelayedMessageStore, Fetched, TransactionMode};
pub(crate) use delayed::{CLAIM, Delay, Delayed, Handoff, Shift, To};
pub(crate) use dependency::{Dependency, MessageRef};
pub(crate) use due::{Due, DueKind};
pub(crate) use expiry::{Expiry, NEVER};
pub(crate) use failure::{
    FailedAt, FailedCall, Failure, FailureKind, Finally, Loss, Next, Recoverability, Recovered, Thrown,
};
pub(crate) use history::{Assessment, History, Outage, Pause, Precedents, RETRY_KEY, Report, was_attempted};
pub(crate) use lane::{Lane, LaneKey};
pub(crate) use message::{Class, OutgoingMessage, RUN_ROWS, Row, Run, Status};
pub(crate) use notification::{
    Checkpoint, Critical, Dropped, ElectionMessage, Failed, Notification, Resumed, RoleKind,
};
pub(crate) use outcome::{Finished, MessageOutcome, OutcomeState};
pub(crate) use pending::{Awaited, Obstacles, PendingFilter, PendingMessage, PendingState};
pub(crate) use queue::{Counters, Queue};
pub(crate) use ready_index::{HeldEntry, OutgoingEntry, ReadyEntry};
pub(crate) use reason::Reason;
pub(crate) use record::{Fields, Read, Unreadable};
pub(crate) use row_filter::{RowFilter, RowQuery};
pub(crate) use rows::{Owner, RowAddress, Rows};
#[cfg(feature = "engine")]
pub(crate) use sequences::DelayedCounts;
pub(crate) use sequences::{CONVERSATIONS, Number, Numbers};
pub(crate) use stats::{Counts, Tally};
