//! What is remembered about earlier attempts to send a message, and about servers that asked for a pause.
//!
//! An HTTP answer can mean different things on a first attempt and on a repeated one. A handler or a transport gets a
//! [`History`] with its messages, and gives a [`Report`] with a failure. Both are stored, so they hold across reloads and tabs.

use std::rc::Rc;

use serde::{Deserialize, Serialize};

use crate::base::{BLUR, Instant, Part, Value};
use crate::model::failure::FailedCall;
use crate::model::reason::Reason;
use crate::model::record::{Fields, Read};

/// The header of a [`Report`] that gives a refused request a new idempotency key.
pub(crate) const RETRY_KEY: &str = "HttpRetryKey";
/// The header that a failure has if a server has answered.
pub(crate) const HTTP_STATUS: &str = "HttpStatus";

/// Whether a message's headers say that the application sent its request before storing it.
pub(crate) fn was_attempted(headers: Option<&Part>) -> bool {
    headers.and_then(|headers| headers.value().field("HttpAttempted").text()).is_some_and(|text| text == "true")
}

/// What is known about earlier attempts, for messages that are handed to a handler or a transport.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct History {
    /// How many of the messages, counted from the first, may have been sent before.
    pub sent: u64,
    /// Since when the server has refused the first message in a way that may pass.
    pub refused_since: Option<Instant>,
    /// The destinations that must not be contacted yet.
    pub pauses: Vec<Pause>,
}

/// What a handler or a transport says about a failed attempt, besides the error.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Report {
    /// The next [`History::sent`]. `None`: every message that was handed over may have been sent.
    pub sent: Option<u64>,
    /// The next [`History::refused_since`].
    pub refused_since: Option<Instant>,
    /// A destination and the end of the pause that it asked for. The pause applies to the message's whole queue.
    pub pause: Option<(Rc<str>, Instant)>,
    /// For handlers: a server asked for this wait, so [`Broker::resume`](crate::broker::Broker::resume) does not end it.
    pub is_firm: bool,
    /// For handlers: the fraction, from 0 to 1, by which the default wait is shortened.
    pub jitter: f64,
    /// For handlers: headers that the message gets if it moves to the error queue.
    pub headers: Vec<(&'static str, Rc<str>)>,
}

/// What a handler knows about its attempt, beyond the [`Report`]: see
/// [`Transaction::assess`](crate::runtime::transaction::Transaction::assess).
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct Assessment {
    /// On how many of its messages, counted from the first, the attempt may have taken effect. `None`: on all.
    pub applied: Option<u64>,
    /// The attempt counts in [`Precedents::server_failures`].
    pub is_server_failure: bool,
    /// The next [`Precedents::has_timed_out`].
    pub has_timed_out: bool,
    /// The message is postponed although no request has failed.
    pub is_deferral: bool,
    /// The queue's other messages for a destination are held back.
    pub outage: Option<Outage>,
    /// Why the attempt has failed. Default: [`Reason::ERROR`].
    pub reason: Option<Reason>,
    /// A wait for a retry ends at this time at the latest.
    #[serde(skip)]
    pub retry_by: Option<Instant>,
    /// Of a saga's run: what was due.
    #[serde(skip)]
    pub call: Option<FailedCall>,
    /// Of a saga's run: the number of its lane's next row when the attempt began.
    #[serde(skip)]
    pub next_row: Option<u64>,
}

/// What earlier attempts and their [`Assessment`]s mean for the messages of a receive.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Precedents {
    /// The indices of the messages on which an earlier attempt may have taken effect.
    pub applied: Vec<usize>,
    /// Of the first message, since [`Broker::retry_now`](crate::broker::Broker::retry_now).
    pub server_failures: u64,
    /// The last request that was sent for the first message ran out of time.
    pub has_timed_out: bool,
    /// If the latest attempts never ended and the queue has poison handling: how many more may begin, this one included.
    pub attempts_left: Option<u64>,
    /// The destinations that have an [`Outage`].
    pub outages: Vec<Rc<str>>,
}

/// A destination that is down. It is stored only so that every context can say why its messages wait.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Outage {
    /// As in [`Pause`]. Empty: all messages of the queue.
    pub destination: Rc<str>,
    /// The text to show on those messages.
    pub reason: Rc<str>,
}

impl Outage {
    pub(crate) fn record(&self) -> Value {
        Value::list(vec![Value::from(&*self.destination), Value::from(&*self.reason)])
    }

    pub(crate) fn read(value: &Value) -> Read<Self> {
        let mut fields = Fields::part(value)?;
        Ok(Self { destination: fields.text()?, reason: fields.text()? })
    }
}

/// A time during which a destination gets no message of a queue.
#[derive(Clone, Debug, PartialEq)]
pub struct Pause {
    /// The destination, as the sender names it: an origin, for HTTP.
    pub destination: Rc<str>,
    /// When the pause began.
    pub since: Instant,
    /// When it ends.
    pub until: Instant,
}

impl Pause {
    /// A pause that began in the future is over: the clock was set back.
    pub(crate) fn lasts_at(&self, now: Instant) -> bool {
        self.since <= now + BLUR && now < self.until
    }

    pub(crate) fn record(&self) -> Value {
        Value::list(vec![Value::from(&*self.destination), Value::from(self.since), Value::from(self.until)])
    }

    pub(crate) fn read(value: &Value) -> Read<Self> {
        let mut fields = Fields::part(value)?;
        Ok(Self { destination: fields.text()?, since: fields.float()?, until: fields.float()? })
    }
}
