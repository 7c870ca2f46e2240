//! An endpoint's transmission state, and its stored form.

use std::rc::Rc;

use crate::base::{Instant, Value};
use crate::model::NEVER;
use crate::model::record::{self, Fields, Read};

/// An endpoint's transmission state. The numbers are sequence numbers of the messages that it has sent.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Outgoing {
    /// The next number that is not acknowledged.
    pub(crate) acknowledged: u64,
    /// When the wait began, as in its outgoing entry. `None`: it has no entry, because nothing waits or may be sent.
    pub(crate) entry: Option<Instant>,
    /// Consecutive failed attempts to transmit the next message.
    pub(crate) attempts: u64,
    /// The reason for the last failure, and the end of the back-off. A hold ends at [`NEVER`].
    pub(crate) reason: Rc<str>,
    pub(crate) retry_at: Option<Instant>,
    /// The number after the highest that was ever handed over.
    pub(crate) handed: u64,
    /// A transport has accepted the messages below this number. Unless acknowledged, they are sent again at that time.
    pub(crate) accepted: u64,
    pub(crate) offer_again_at: Option<Instant>,
    /// The remote broker has acknowledged something, so its identity is known.
    pub(crate) is_confirmed: bool,
    /// The route that was used last.
    pub(crate) via: Option<Rc<str>>,
    /// The waiting message is the endpoint's final Error. It is transmitted even in state ER, and after END in DO.
    pub(crate) is_last_word: bool,
    /// How many of the last messages that were handed over are known not to have been sent.
    pub(crate) unsent: u64,
    /// See [`History::refused_since`](crate::model::history::History::refused_since). On hold: when that began.
    pub(crate) refused_since: Option<Instant>,
    /// The route that was used last [takes early messages](crate::model::Transport::takes_early).
    pub(crate) sends_early: bool,
    /// On hold: the code of the refusal.
    pub(crate) code: Option<Rc<str>>,
}

/// The most messages of a conversation that are handed over and not acknowledged.
const WINDOW: u64 = 10_000;

impl Outgoing {
    /// The first number that is to be handed over next.
    pub(crate) fn next(&self) -> u64 {
        self.acknowledged.max(self.accepted)
    }

    /// Whether the next message was refused, and waits for the application instead of a time.
    pub(crate) fn is_on_hold(&self) -> bool {
        self.entry.is_some() && self.retry_at == Some(NEVER)
    }

    /// Returns whether there was a hold.
    pub(crate) fn end_hold(&mut self) -> bool {
        let was_on_hold = self.retry_at.take_if(|at| *at == NEVER).is_some();
        if was_on_hold {
            (self.attempts, self.reason, self.refused_since, self.code) = (0, "".into(), None, None);
        }
        was_on_hold
    }

    /// When the back-off ends. A hold has no such time.
    pub(crate) fn next_attempt(&self) -> Option<Instant> {
        self.retry_at.filter(|at| *at < NEVER)
    }

    /// Whether the next messages are early: the first is accepted but not acknowledged, and they need not wait for that.
    pub(crate) fn is_early(&self) -> bool {
        self.sends_early && !self.is_confirmed && self.accepted > self.acknowledged
    }

    /// The number after the last that may be handed over before more is acknowledged. The first message goes alone;
    /// after that, the window bounds how much one acknowledgement has to read and delete.
    pub(crate) fn window_end(&self, next_send: u64) -> u64 {
        next_send.min(self.acknowledged + if self.is_confirmed || self.is_early() { WINDOW } else { 1 })
    }

    /// Has the unacknowledged messages offered again at this time at the latest.
    pub(crate) fn offer_again_by(&mut self, at: Instant) {
        self.offer_again_at = Some(self.offer_again_at.map_or(at, |other| other.min(at)));
    }

    /// The earliest time to transmit, given the back-off and the window. 0: now.
    pub(crate) fn ready_at(&self, next_send: u64) -> Instant {
        if let Some(at) = self.retry_at {
            return at;
        }
        if self.next() < self.window_end(next_send) { 0.0 } else { self.offer_again_at.unwrap_or(0.0) }
    }

    /// Builds without `sends_early` ignore it, but must compute the same [`ready_at`](Self::ready_at), which is part of
    /// an index key. For them, early messages that are ready are stored as a retry at time 0.
    pub(super) fn record(&self, next_send: u64) -> Value {
        let has_early = self.is_early() && self.next() < self.window_end(next_send);
        let time = |time: Option<Instant>| time.map_or_else(Value::null, Value::from);
        let mut fields = vec![
            record::value(self.acknowledged),
            time(self.entry),
            record::value(self.attempts),
            time(self.retry_at.or(has_early.then_some(0.0))),
            Value::from(&*self.reason),
            record::value(self.handed),
            record::value(self.accepted),
            time(self.offer_again_at),
            Value::from(self.is_confirmed),
            record::optional(self.via.as_deref()),
            Value::from(self.is_last_word),
            record::value(self.unsent),
            time(self.refused_since),
        ];
        if self.sends_early || self.code.is_some() {
            fields.push(Value::from(self.sends_early));
        }
        fields.extend(self.code.as_deref().map(Value::from));
        Value::list(fields)
    }

    pub(super) fn read(value: &Value) -> Read<Option<Self>> {
        if !value.is_list() {
            return Ok(None);
        }
        let mut fields = Fields::part(value)?;
        let mut outgoing = Self {
            acknowledged: fields.number()?,
            entry: fields.any().number(),
            attempts: fields.number()?,
            retry_at: fields.any().number(),
            reason: fields.text()?,
            handed: fields.optional_number()?.unwrap_or_default(),
            accepted: fields.optional_number()?.unwrap_or_default(),
            offer_again_at: fields.any().number(),
            is_confirmed: fields.any().boolean() == Some(true),
            via: fields.optional_text()?,
            is_last_word: fields.any().boolean() == Some(true),
            unsent: fields.optional_number()?.unwrap_or_default(),
            refused_since: fields.any().number(),
            sends_early: fields.any().boolean() == Some(true),
            code: fields.optional_text()?,
        };
        if outgoing.is_early() {
            outgoing.retry_at = outgoing.retry_at.filter(|at| *at > 0.0);
        }
        Ok(Some(outgoing))
    }
}

/// The remote services that a route is for.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Services {
    One(Rc<str>),
    /// All that have no route of their own here.
    AllBut(Vec<Rc<str>>),
}

impl Services {
    pub(crate) fn has(&self, service: &str) -> bool {
        match self {
            Self::One(one) => **one == *service,
            Self::AllBut(others) => others.iter().all(|other| **other != *service),
        }
    }
}
