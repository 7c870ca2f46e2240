//! Dependencies: what `after` stores.
//!
//! A message that waits or is waited for has a [`Node`]. When `after` names a key, each of the key's pending messages
//! that has no *rank* gets one, a rising number. The dependent stores only the highest, and waits until the key has no
//! message up to that rank. So m dependents of n messages need m + n records, and a replacement just takes over a rank.
//!
//! | key in `members` | meaning |
//! |---|---|
//! | ["n", queue, key or 0, id] | a node |
//! | ["a", queue, key, rank, id] | a message has this rank |
//! | ["w", queue, key, rank, queue, key or 0, id] | a pending message waits, or has waited, for the key up to this rank |

use std::rc::Rc;

use serde::Deserialize;
use uuid::Uuid;

use crate::base::ids::text;
use crate::base::{CollectVec, EndpointId, ErrorCode, Instant, Value};
use crate::model::expiry::NEVER;
use crate::model::failure::Thrown;
use crate::model::message::Class;
use crate::model::record::{self, Fields, Read, float};
use crate::model::rows::RowAddress;
use crate::store::{Key, Range};

/// A key whose pending messages another message waits for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub struct Dependency {
    /// The name of the key's queue.
    pub queue: Rc<str>,
    /// The key that the messages were enqueued with.
    pub key: Rc<str>,
}

/// The most keys in `after`.
pub(crate) const MAX_DEPENDENCIES: usize = 64;

pub(crate) const NODES: &str = "n";
pub(crate) const RANKS: &str = "a";
pub(crate) const WAITS: &str = "w";

impl Dependency {
    fn prefix(&self, tag: &str) -> Vec<Key> {
        vec![tag.into(), Key::Text(Rc::clone(&self.queue)), Key::Text(Rc::clone(&self.key))]
    }

    /// Its key in a `Map`. Maps with the same key type share their code, which keeps the engine small.
    pub(crate) fn as_key(&self) -> Key {
        Key::List(self.prefix(NODES))
    }

    /// Its records with a tag.
    pub(crate) fn all(&self, tag: &str) -> Range {
        Range::prefix(self.prefix(tag))
    }

    /// Its ranks or waits in `from..to`.
    pub(crate) fn between(&self, tag: &str, from: u64, to: u64) -> Range {
        Range::up_to(self.lookup(tag, from, &[]), self.lookup(tag, to, &[]))
    }

    fn lookup(&self, tag: &str, rank: u64, rest: &[Key]) -> Key {
        Key::List([&self.prefix(tag), &[float(rank).into()][..], rest].concat())
    }

    pub(crate) fn message(&self, id: Uuid) -> MessageRef {
        MessageRef { queue: Rc::clone(&self.queue), key: Some(Rc::clone(&self.key)), id }
    }
}

/// Identifies an enqueued message, wherever it is kept.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct MessageRef {
    pub(crate) queue: Rc<str>,
    pub(crate) key: Option<Rc<str>>,
    pub(crate) id: Uuid,
}

impl MessageRef {
    /// What `after` names to wait for it.
    pub(crate) fn dependency(&self) -> Option<Dependency> {
        Some(Dependency { queue: Rc::clone(&self.queue), key: self.key.clone()? })
    }

    pub(crate) fn parts(&self) -> [Key; 3] {
        [Key::Text(Rc::clone(&self.queue)), Key::text_or_zero(self.key.as_ref()), Key::Text(text(self.id))]
    }

    pub(crate) fn node_key(&self) -> Key {
        let [queue, key, id] = self.parts();
        Key::list([NODES.into(), queue, key, id])
    }

    pub(crate) fn read(fields: &mut Fields) -> Read<Self> {
        Ok(Self { queue: fields.text()?, key: fields.any().text().map(Rc::from), id: fields.id()? })
    }
}

/// The key of a rank or a wait.
pub(crate) struct Lookup {
    pub(crate) dependency: Dependency,
    pub(crate) rank: u64,
    /// The message that has the rank, or that waits.
    pub(crate) message: MessageRef,
}

impl Lookup {
    pub(crate) fn read(key: &Value) -> Read<Self> {
        let mut fields = Fields::part(key)?;
        let is_rank = *fields.text()? == *RANKS;
        let (dependency, rank) = (Dependency { queue: fields.text()?, key: fields.text()? }, fields.number()?);
        let message = if is_rank { dependency.message(fields.id()?) } else { MessageRef::read(&mut fields)? };
        Ok(Self { dependency, rank, message })
    }
}

/// One dependency of a message. It stays after it is met, because it keeps the key's outcomes.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Wait {
    pub(crate) on: Dependency,
    /// The highest rank that it waits for.
    pub(crate) rank: u64,
    pub(crate) is_met: bool,
}

/// Where a message is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Location {
    /// Its node is not stored.
    Nowhere,
    Delayed,
    /// In its queue or the error queue.
    Row(RowAddress),
}

/// A message that has `after`, that another waits for, or that replaces a running one.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Node {
    pub(crate) message: MessageRef,
    pub(crate) location: Location,
    pub(crate) rank: Option<u64>,
    pub(crate) waits: Vec<Wait>,
    /// Counts from its release.
    pub(crate) time_to_live: f64,
    /// Why it is on hold.
    pub(crate) hold: Option<Rc<str>>,
    /// When a dependency of a delayed message last ended. That may be after it was due.
    pub(crate) waited_until: Option<Instant>,
    /// It replaces a message that was in flight, whose lane must learn when it is done.
    pub(crate) replaces_running: bool,
    /// It is a placeholder: its body is still in a staging store.
    pub(crate) lacks_body: bool,
    /// The code of the error, if it is on hold because a relay has found it invalid.
    pub(crate) invalid: Option<Rc<str>>,
}

impl Node {
    pub(crate) fn new(message: MessageRef) -> Self {
        Self {
            message,
            location: Location::Nowhere,
            rank: None,
            waits: Vec::new(),
            time_to_live: NEVER,
            hold: None,
            waited_until: None,
            replaces_running: false,
            lacks_body: false,
            invalid: None,
        }
    }

    pub(crate) fn hold_as_invalid(&mut self, Thrown { name, message, code }: &Thrown) {
        let code = code.as_ref().unwrap_or(name);
        (self.hold, self.invalid) = (Some(format!("{code}: {message}").into()), Some(Rc::clone(code)));
    }

    /// Whether a retry may end its hold. An invalid message needs another body.
    pub(crate) fn may_retry(&self) -> bool {
        self.hold.is_some() && self.invalid.as_deref().is_none_or(|code| code == ErrorCode::MessageTooLarge.name())
    }

    pub(crate) fn unmet(&self) -> impl Iterator<Item = &Wait> {
        self.waits.iter().filter(|wait| !wait.is_met)
    }

    pub(crate) fn is_released(&self) -> bool {
        self.hold.is_none() && !self.lacks_body && self.unmet().next().is_none()
    }

    /// Its lane and number, if it is a row in sequence. Only those can be blocked.
    pub(crate) fn row(&self) -> Option<(EndpointId, u64)> {
        match self.location {
            Location::Row((id, (Class::Received, number))) => Some((id, number)),
            _ => None,
        }
    }

    pub(crate) fn rank_lookup(&self) -> Option<Key> {
        Some(self.message.dependency()?.lookup(RANKS, self.rank?, &[Key::Text(text(self.message.id))]))
    }

    pub(crate) fn lookups(&self) -> impl Iterator<Item = Key> {
        let waits = self.waits.iter().map(|wait| wait.on.lookup(WAITS, wait.rank, &self.message.parts()));
        waits.chain(self.rank_lookup())
    }

    pub(crate) fn record(&self) -> Value {
        let wait = |Wait { on, rank, is_met }: &Wait| {
            Value::list(vec![
                Value::from(&*on.queue),
                Value::from(&*on.key),
                record::value(*rank),
                Value::from(*is_met),
            ])
        };
        let mut record = vec![Value::from(1u32)];
        record.extend(self.message.parts().iter().map(Key::to_value));
        record.extend([
            self.rank.map_or_else(Value::null, record::value),
            Value::list(self.waits.iter().map(wait).collect_vec()),
            Value::from(self.time_to_live),
            record::optional(self.hold.as_deref()),
        ]);
        if let Location::Row((id, (class, number))) = self.location {
            record.extend([record::value(id.number()), Value::from(class == Class::System), record::value(number)]);
        } else {
            record.push(Value::null());
        }
        let waited_until = self.waited_until.filter(|_| self.location == Location::Delayed);
        record.push(waited_until.map_or_else(Value::null, Value::from));
        record.extend([self.replaces_running, self.lacks_body].map(Value::from));
        record.extend(self.invalid.as_deref().map(Value::from));
        Value::list(record)
    }

    pub(crate) fn read(record: &Value) -> Read<Self> {
        let wait = |wait: &Value| {
            let mut fields = Fields::part(wait)?;
            let on = Dependency { queue: fields.text()?, key: fields.text()? };
            Ok(Wait { on, rank: fields.number()?, is_met: fields.flag()? })
        };
        let mut fields = Fields::open(record)?;
        Ok(Self {
            message: MessageRef::read(&mut fields)?,
            rank: fields.optional_number()?,
            waits: fields.list()?.iter().map(wait).collect::<Read<_>>()?,
            time_to_live: fields.float()?,
            hold: fields.optional_text()?,
            location: match fields.optional_number()? {
                Some(side) => {
                    let class = if fields.flag()? { Class::System } else { Class::Received };
                    Location::Row((EndpointId::from_number(side), (class, fields.number()?)))
                }
                None => Location::Delayed,
            },
            waited_until: fields.any().number(),
            replaces_running: fields.flag()?,
            lacks_body: fields.flag()?,
            invalid: fields.any().text().map(Rc::from),
        })
    }
}
