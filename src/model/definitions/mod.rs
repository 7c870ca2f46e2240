//! Definitions: message types, contracts, queues, services and priorities, as the application gives them.
//!
//! One idempotent call does the work of `CREATE MESSAGE TYPE`, `CREATE CONTRACT`, `CREATE QUEUE`, `CREATE SERVICE` and
//! `CREATE BROKER PRIORITY`. This module must not read or write storage: `rules::definitions` does.

pub(crate) mod catalog;
mod names;
pub(crate) mod own_contracts;

pub use names::{MAX_NAME, check_name};

use std::rc::Rc;

use serde::Deserialize;

use crate::base::{Instant, Result, Role};
use crate::model::time_units::check_duration;

/// The number of the queue "error". It always exists, so verbs read its record to check that the catalog is current.
pub(crate) const FIRST_QUEUE: u32 = 1;

/// The message type and the contract that are always there.
pub const DEFAULT: &str = "DEFAULT";
/// The queue that is always there.
pub const ERROR_QUEUE: &str = "error";

/// What [`crate::broker::Broker::define`] takes. Lists keep the application's order; names are unique within a list.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Definitions {
    /// Name and what a body of this type must be.
    pub message_types: Vec<(String, Validation)>,
    /// Name and entries: a message type and the side that may send it.
    pub contracts: Vec<(String, Vec<(String, SentBy)>)>,
    /// Name and options.
    pub queues: Vec<(String, QueueOptions)>,
    /// Name and options.
    pub services: Vec<(String, ServiceOptions)>,
    /// Name and rule.
    pub priorities: Vec<(String, PriorityRule)>,
}

/// What a body must be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub enum Validation {
    /// Anything.
    #[default]
    #[serde(rename = "N")]
    None,
    /// No body.
    #[serde(rename = "E")]
    Empty,
    /// What survives JSON unchanged.
    #[serde(rename = "J")]
    Json,
    /// What a Standard Schema validator accepts.
    #[serde(rename = "S")]
    Schema,
}

impl Validation {
    /// The letter in a queue row's column `validation`.
    pub fn letter(self) -> &'static str {
        match self {
            Self::None => "N",
            Self::Empty => "E",
            Self::Json => "J",
            Self::Schema => "S",
        }
    }

    /// As an application writes it in its definitions.
    pub(crate) fn words(self) -> &'static str {
        match self {
            Self::None => "\"none\"",
            Self::Empty => "\"empty\"",
            Self::Json => "\"json\"",
            Self::Schema => "a validator",
        }
    }

    pub(crate) fn from_letter(letter: &str) -> Option<Self> {
        [Self::None, Self::Empty, Self::Json, Self::Schema].into_iter().find(|validation| validation.letter() == letter)
    }
}

/// `SENT BY`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SentBy {
    /// Only the side that began the dialog.
    Initiator,
    /// Only the other side.
    Target,
    /// Both.
    Any,
}

impl SentBy {
    /// As in the definitions.
    pub fn name(self) -> &'static str {
        match self {
            Self::Initiator => "initiator",
            Self::Target => "target",
            Self::Any => "any",
        }
    }

    /// Whether a side of a conversation may send it.
    pub(crate) fn lets(self, role: Role) -> bool {
        match self {
            Self::Initiator => role == Role::Initiator,
            Self::Target => role == Role::Target,
            Self::Any => true,
        }
    }

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        [Self::Initiator, Self::Target, Self::Any].into_iter().find(|sent_by| sent_by.name() == name)
    }
}

/// On or off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// On.
    On,
    /// Off.
    Off,
}

/// Options of a queue. What is absent is left as it is, or takes its default when the queue is created.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct QueueOptions {
    /// `STATUS`. Default on. `define` sets it only when it creates the queue.
    pub status: Option<Status>,
    /// `RETENTION`. Default false. Setting it also replaces both bounds: an absent one is removed.
    pub retention: Option<bool>,
    /// The most rows to retain. The oldest are deleted first. Default: no bound.
    pub max_rows: Option<f64>,
    /// Retained rows older than this many milliseconds are deleted. Default: no bound.
    pub max_age: Option<f64>,
    /// `POISON_MESSAGE_HANDLING`. Default true.
    pub poison_message_handling: Option<bool>,
    /// Whether all that the queue receives and sends is archived: when it leaves retention, or else at once. Default false.
    pub archive: Option<bool>,
    /// `ACTIVATION (STATUS)`. Default on.
    pub activation: Option<Status>,
    /// The validation of bodies given to `enqueue`. Default: none.
    pub body: Option<Validation>,
    /// The default of [`EnqueueOptions::time_to_live`](crate::verbs::EnqueueOptions::time_to_live). Default: infinity.
    pub time_to_live: Option<f64>,
    /// `enqueue` fails with `QueueFull` rather than exceed this many rows of status 1. Default: infinity.
    pub max_length: Option<f64>,
    /// Keeps the outcome of each enqueued message for so many milliseconds, and longer while a pending message has its key
    /// or names that in `after`. Default 0, which keeps none.
    pub keep_outcomes: Option<f64>,
}

/// Options of a service.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ServiceOptions {
    /// The queue's name.
    pub queue: Option<String>,
    /// The contracts that it accepts as a target.
    pub contracts: Vec<String>,
}

/// `ALTER SERVICE`. An absent field changes nothing.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ServiceChange {
    /// The queue to move the service to, with all its messages.
    pub queue: Option<Rc<str>>,
    /// Contracts that it accepts as a target from now on.
    pub add_contracts: Vec<Rc<str>>,
    /// Contracts that it does not accept any more. Conversations that are under way go on.
    pub drop_contracts: Vec<Rc<str>>,
}

/// `CREATE BROKER PRIORITY`: an absent name matches any.
#[derive(Clone, Debug, Deserialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct PriorityRule {
    /// The conversation's contract.
    pub contract: Option<Rc<str>>,
    /// The service of the endpoint that gets the priority.
    pub local_service: Option<Rc<str>>,
    /// The service at its other end.
    pub remote_service: Option<Rc<str>>,
    /// 1 to 10, higher first.
    pub level: f64,
}

impl QueueOptions {
    /// Refuses a time in the wrong unit.
    pub(crate) fn check_units(&self, now: Instant) -> Result<()> {
        check_duration("maxAge", self.max_age, now)?;
        check_duration("timeToLive", self.time_to_live, now)?;
        check_duration("keepOutcomes", self.keep_outcomes, now)
    }
}
