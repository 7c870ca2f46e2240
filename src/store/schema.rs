//! The object stores, their keys and their one index.
//!
//! The steps are numbered and append-only: a step that has been released never changes. New queues, services and conversations never
//! need a step.

/// The version that this build writes. IndexedDB's version number is the number of the last step.
///
/// Step 1 creates the object stores. The later steps change only records, and their numbers keep older builds out.
/// `spec/storage-format.md` says what each adds, and `rules::upgrade` writes the lookups that an older format lacks.
pub const VERSION: u32 = 9;

/// An object store of the broker's database. `spec/storage-format.md` lists the keys and values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum StoreName {
    /// The reserve: filler that is deleted when the quota is full.
    Journal,
    /// The instance id, sequences, pending sweeps, leases and references to large bodies.
    Meta,
    /// What `define` made.
    Definitions,
    /// Each queue's counters.
    Queues,
    /// Both sides of each conversation.
    Conversations,
    /// Lookups: group members and state, lanes, reusable dialogs, delayed and failed messages, and remote conversations.
    /// Also dependencies and outcomes.
    Members,
    /// Runs of messages.
    Messages,
    /// Large bodies.
    Bodies,
    /// The ready index: the endpoints that have something to receive or to transmit.
    Turns,
    /// Scheduled work, by time.
    Due,
    /// Runs of delayed messages, and the handoffs and tombstones for a custom store.
    Delayed,
    /// Archived rows.
    Archive,
    /// Dedupe keys, and the ids of removed delayed messages and finished conversations.
    Seen,
}

impl StoreName {
    /// Every store.
    pub const ALL: [Self; 13] = [
        Self::Journal,
        Self::Meta,
        Self::Definitions,
        Self::Queues,
        Self::Conversations,
        Self::Members,
        Self::Messages,
        Self::Bodies,
        Self::Turns,
        Self::Due,
        Self::Delayed,
        Self::Archive,
        Self::Seen,
    ];

    /// The name in IndexedDB.
    pub fn name(self) -> &'static str {
        match self {
            Self::Journal => "journal",
            Self::Meta => "meta",
            Self::Definitions => "definitions",
            Self::Queues => "queues",
            Self::Conversations => "conversations",
            Self::Members => "members",
            Self::Messages => "messages",
            Self::Bodies => "bodies",
            Self::Turns => "turns",
            Self::Due => "due",
            Self::Delayed => "delayed",
            Self::Archive => "archive",
            Self::Seen => "seen",
        }
    }

    /// Whether IndexedDB gives the keys (1, 2, 3 …).
    pub fn gives_keys(self) -> bool {
        self == Self::Journal
    }
}

/// The index `order` of the store `messages`: key path ["s", "o"], that is [service number, order of the first row].
/// A run without a field "s" is not in it.
pub const ORDER_INDEX: &str = "order";
/// The key path of [`ORDER_INDEX`].
pub const ORDER_INDEX_PATH: [&str; 2] = ["s", "o"];
