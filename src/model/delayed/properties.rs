//! Conversion between the internal [`Delayed`] and the [`DelayedMessage`] that a custom store sees.

use std::rc::Rc;

use num_traits::ToPrimitive;
use uuid::Uuid;

use super::store::DelayedMessage;
use super::{Delayed, Place, To};
use crate::base::ids::text;
use crate::base::{CollectVec, Decoded};
use crate::model::expiry::NEVER;
use crate::model::lane::{LaneKey, UNORDERED_LANES};
use crate::model::record::float;

const MESSAGE_TYPE: &str = "messageType";
const KEY: &str = "key";
const PRIORITY: &str = "priority";
/// "false": the order of the message does not matter.
const ORDERED: &str = "ordered";
const DEDUPE_ID: &str = "dedupeId";
/// In epoch milliseconds. Not a duration, because the store moves a message's time after a failed dispatch.
const EXPIRES_AT: &str = "expiresAt";
const TIME_TO_LIVE: &str = "timeToLive";

impl From<Delayed> for DelayedMessage {
    fn from(delayed: Delayed) -> Self {
        let mut properties = vec![(MESSAGE_TYPE, Rc::clone(&delayed.message_type))];
        let destination = match &delayed.to {
            To::Conversation(handle) => Rc::clone(handle),
            To::Lane { queue, key, priority } => {
                properties.push((PRIORITY, priority.to_string().into()));
                properties.extend(key.text().map(|key| (KEY, Rc::clone(key))));
                properties.extend(key.is_unordered().then(|| (ORDERED, "false".into())));
                Rc::clone(queue)
            }
        };
        properties.extend(delayed.seen.as_ref().map(|id| (DEDUPE_ID, Rc::clone(id))));
        for (name, ms) in [(EXPIRES_AT, delayed.expires), (TIME_TO_LIVE, delayed.time_to_live)] {
            properties.extend(ms.to_u64().map(|ms| (name, ms.to_string().into())));
        }
        Self {
            message_id: text(delayed.id),
            destination,
            time: delayed.time,
            // In a column of headers, a message without any has `undefined`.
            headers: delayed.headers.filter(|headers| !headers.value().is_undefined()),
            properties: properties.into_iter().map(|(name, value)| (name.into(), value)).collect_vec(),
            body: delayed.body,
            number_of_retries: delayed.waits,
        }
    }
}

impl DelayedMessage {
    /// A property by name. Every message has `messageType`, and may have `expiresAt` and `timeToLive`. One for a queue
    /// also has `priority`, and may have `key`, `ordered` and `dedupeId`.
    pub fn property(&self, name: &str) -> Option<&Rc<str>> {
        self.properties.iter().find(|(other, _)| &**other == name).map(|(_, value)| value)
    }

    /// The key that it was enqueued with.
    pub(crate) fn key(&self) -> Option<&Rc<str>> {
        self.property(KEY)
    }

    /// Converts to the internal form, or says what is invalid.
    pub(crate) fn read(&self) -> Result<Delayed, &'static str> {
        let id = Uuid::try_parse(&self.message_id).map_err(|_| "its `messageId` is no UUID")?;
        if !self.time.is_finite() {
            return Err("its `time` is no instant");
        }
        let message_type = self.property(MESSAGE_TYPE).ok_or("its property `messageType` is missing")?;
        let priority = self.property(PRIORITY).map(|priority| priority.parse::<u32>());
        let is_handle = Decoded::parse(&self.destination).is_some_and(|decoded| !decoded.is_group);
        let to = match priority {
            None if is_handle => To::Conversation(Rc::clone(&self.destination)),
            None => return Err("its property `priority` is missing, or its `destination` is no conversation's handle"),
            Some(Ok(priority @ 1..=10)) => {
                let key = match (self.property(KEY), self.property(ORDERED)) {
                    (Some(key), _) => LaneKey::Text(Rc::clone(key)),
                    (None, Some(_)) => {
                        LaneKey::Number(id.as_bytes().last().copied().map_or(0, u32::from) % UNORDERED_LANES)
                    }
                    (None, None) => LaneKey::DEFAULT,
                };
                To::Lane { queue: Rc::clone(&self.destination), key, priority }
            }
            Some(_) => return Err("its property `priority` is no number from 1 to 10"),
        };
        let ms = |name: &str, default: f64| self.property(name).and_then(|ms| ms.parse().ok()).map_or(default, float);
        let expires = ms(EXPIRES_AT, NEVER);
        Ok(Delayed {
            place: Place { at: self.time, stamp: 0 },
            to,
            id,
            is_named: false,
            message_type: Rc::clone(message_type),
            headers: self.headers.clone(),
            body: self.body.clone(),
            time: self.time,
            countdown: None,
            waits: self.number_of_retries,
            expires,
            time_to_live: ms(TIME_TO_LIVE, expires - self.time),
            seen: self.property(DEDUPE_ID).cloned(),
            handoff: None,
        })
    }
}
