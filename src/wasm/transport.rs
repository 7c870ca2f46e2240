//! Adapts the application's transport to [`Transport`].

use std::rc::Rc;

use futures_util::FutureExt;
use serde::{Deserialize, Serialize};
use wasm_bindgen::JsValue;

use super::history::{self, FailureHeaders, RawHistory};
use super::{given, input};
use crate::base::ids::text;
use crate::base::{CollectVec, Error, ErrorCode, Result};
use crate::model::History;
use crate::model::record::float;
use crate::remote::envelope::MessageEnvelope;
use crate::remote::transport::{Refusal, Reply, SendResult, Sending, Transport};
use crate::web::convert::{Opaque, read, write};

/// The package's wrapper around the transport. It checks arguments and results.
#[derive(Clone, Debug)]
pub(super) struct GivenTransport(pub(super) JsValue);

impl GivenTransport {
    /// Calls a synchronous method without arguments.
    fn ask(&self, method: &str) -> JsValue {
        given::method(&self.0, method).and_then(|method| method.call0(&JsValue::UNDEFINED).ok()).unwrap_or_default()
    }

    fn call(&self, method: &'static str, envelopes: &[MessageEnvelope], earlier: &History) -> Sending {
        let envelopes: Vec<_> = envelopes.iter().map(RawEnvelope::from).collect_vec();
        let arguments = write(&envelopes).and_then(|envelopes| Ok([envelopes, write(&RawHistory::from(earlier))?]));
        let call = arguments.map(|arguments| given::call(&self.0, method, &arguments));
        async move {
            let answer = call?.await.map_err(|rejection| failed(rejection.message))?.unwrap_or_default();
            let RawAnswer { results } = read(&answer, "answer")?;
            let results = results.into_iter().map(SendResult::try_from).collect::<Result<_>>()?;
            Ok((results, history::report(&answer, "answer")?))
        }
        .boxed_local()
    }
}

impl Transport for GivenTransport {
    fn send(&self, envelopes: Vec<MessageEnvelope>, earlier: History) -> Sending {
        self.call("send", &envelopes, &earlier)
    }

    fn takes_early(&self) -> bool {
        self.ask("takesEarly").is_truthy()
    }

    fn send_early(&self, envelopes: Vec<MessageEnvelope>, earlier: History) -> Sending {
        self.call("sendEarly", &envelopes, &earlier)
    }

    fn wants_pauses(&self) -> bool {
        true
    }

    fn back_off(&self) -> f64 {
        self.ask("backOff").as_f64().unwrap_or_default()
    }

    fn needs_more_time(&self) -> bool {
        self.ask("needsMoreTime").is_truthy()
    }

    fn is_slow(&self) -> bool {
        self.ask("isSlow").is_truthy()
    }
}

fn failed(problem: String) -> Error {
    let text = if problem.is_empty() { "The transport has failed, and gave no reason.".to_owned() } else { problem };
    Error::new(ErrorCode::RemoteError, text)
}

/// An envelope, with its body as it is stored.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RawEnvelope<'a> {
    message_id: Rc<str>,
    conversation_id: &'a str,
    from_initiator: bool,
    sequence: f64,
    from_service: &'a str,
    from_broker: &'a str,
    to_service: &'a str,
    to_broker: Option<&'a str>,
    contract: &'a str,
    message_type: &'a str,
    lifetime: Option<f64>,
    headers: Option<Opaque>,
    body: Opaque,
    packing: u32,
}

impl<'a> From<&'a MessageEnvelope> for RawEnvelope<'a> {
    fn from(envelope: &'a MessageEnvelope) -> Self {
        Self {
            message_id: text(envelope.message_id),
            conversation_id: &envelope.conversation_id,
            from_initiator: envelope.from_initiator,
            sequence: float(envelope.sequence),
            from_service: &envelope.from_service,
            from_broker: &envelope.from_broker,
            to_service: &envelope.to_service,
            to_broker: envelope.to_broker.as_deref(),
            contract: &envelope.contract,
            message_type: &envelope.message_type,
            lifetime: envelope.lifetime,
            headers: envelope.headers.as_ref().map(Opaque::from),
            body: (&envelope.body.value).into(),
            packing: envelope.body.packing,
        }
    }
}

#[derive(Deserialize)]
struct RawAnswer {
    results: Vec<RawSendResult>,
}

/// The fields of every kind of result. A tagged enum would convert the body of a reply.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RawSendResult {
    status: SendStatus,
    up_to: Option<u64>,
    from_broker: Option<Rc<str>>,
    reply: Option<Opaque>,
    #[serde(default)]
    retry_after: f64,
    after: Option<f64>,
    #[serde(default)]
    reason: Rc<str>,
    #[serde(default)]
    code: f64,
    #[serde(default)]
    description: Rc<str>,
    #[serde(default)]
    ends: bool,
    headers: Option<FailureHeaders>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum SendStatus {
    Acknowledged,
    Accepted,
    Retry,
    Refused,
}

impl TryFrom<RawSendResult> for SendResult {
    type Error = Error;

    fn try_from(raw: RawSendResult) -> Result<Self> {
        let RawSendResult { up_to, from_broker, after, reason, code, description, ends, .. } = raw;
        Ok(match raw.status {
            SendStatus::Acknowledged => {
                Self::Acknowledged { up_to, from_broker, reply: raw.reply.map(|raw| reply(&raw.0)).transpose()? }
            }
            SendStatus::Accepted => Self::Accepted(raw.retry_after),
            SendStatus::Retry => Self::Retry { after, reason },
            SendStatus::Refused => {
                let refusal =
                    Refusal { code, description, ends, headers: raw.headers.unwrap_or_default().into_pairs() };
                if after == Some(f64::INFINITY) { Self::Held(refusal) } else { Self::Refused(refusal) }
            }
        })
    }
}

fn reply(given: &JsValue) -> Result<Reply> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct RawReply {
        message_type: Rc<str>,
        problem: Option<Rc<str>>,
    }
    let RawReply { message_type, problem } = read(given, "reply")?;
    Ok(Reply { message_type, body: input::body_of(given, "reply")?, problem })
}
