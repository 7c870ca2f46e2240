//! Adapts the application's transport to [`Transport`].

use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use wasm_bindgen::prelude::*;

use super::{given, history, input, output};
use crate::base::ids::text;
use crate::base::{Error, ErrorCode, Part, Result, Value};
use crate::model::record::{optional, value};
use crate::model::{History, MessageEnvelope, Refusal, Reply, Report, SendResult, Transport};

/// The package's wrapper around the transport. It checks arguments and results.
#[derive(Clone, Debug)]
pub(super) struct GivenTransport(pub(super) JsValue);

impl GivenTransport {
    /// Calls a synchronous method without arguments.
    fn ask(&self, method: &str) -> JsValue {
        given::method(&self.0, method).and_then(|method| method.call0(&JsValue::UNDEFINED).ok()).unwrap_or_default()
    }
}

impl Transport for GivenTransport {
    fn send(&self, envelopes: Vec<MessageEnvelope>) -> LocalBoxFuture<'static, Result<Vec<SendResult>>> {
        self.send_with_history(envelopes, History::default()).map(|sent| Ok(sent?.0)).boxed_local()
    }

    fn send_with_history(
        &self,
        envelopes: Vec<MessageEnvelope>,
        earlier: History,
    ) -> LocalBoxFuture<'static, Result<(Vec<SendResult>, Report)>> {
        let envelopes = Value::list(envelopes.iter().map(envelope).collect());
        let call = given::call(&self.0, "send", &[envelopes.0, history::to_js(&earlier).0]);
        async move {
            match call.await {
                Ok(answer) => {
                    let answer = answer.unwrap_or_default();
                    let results = input::field(&answer, "results").items();
                    Ok((results.iter().map(|given| result(&given.0)).collect(), history::report(&answer)))
                }
                Err(thrown) => {
                    let problem = input::field(&thrown, "message").text().filter(|problem| !problem.is_empty());
                    let text = problem.unwrap_or_else(|| "The transport has failed, and gave no reason.".to_owned());
                    Err(Error::new(ErrorCode::RemoteError, text))
                }
            }
        }
        .boxed_local()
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

/// An envelope, with its body as it is stored.
pub(super) fn envelope(envelope: &MessageEnvelope) -> Value {
    Value::object(vec![
        ("messageId", Value::from(&*text(envelope.message_id))),
        ("conversationId", Value::from(&*envelope.conversation_id)),
        ("fromInitiator", Value::from(envelope.from_initiator)),
        ("sequence", value(envelope.sequence)),
        ("fromService", Value::from(&*envelope.from_service)),
        ("fromBroker", Value::from(&*envelope.from_broker)),
        ("toService", Value::from(&*envelope.to_service)),
        ("toBroker", optional(envelope.to_broker.as_deref())),
        ("contract", Value::from(&*envelope.contract)),
        ("messageType", Value::from(&*envelope.message_type)),
        ("lifetime", output::instant(envelope.lifetime)),
        ("headers", envelope.headers.as_ref().map_or_else(Value::null, Part::value)),
        ("body", envelope.body.value.value()),
        ("packing", Value::from(envelope.body.packing)),
    ])
}

/// A result that the package has checked.
fn result(given: &JsValue) -> SendResult {
    match input::text(given, "status").as_deref() {
        Some("acknowledged") => SendResult::Acknowledged {
            up_to: input::whole(given, "upTo"),
            from_broker: input::text(given, "fromBroker"),
            reply: Some(input::field(given, "reply").0).filter(JsValue::is_object).map(|given| reply(&given)),
        },
        Some("accepted") => SendResult::Accepted(input::number(given, "retryAfter").unwrap_or(f64::NAN)),
        Some("refused") => SendResult::Refused(Refusal {
            code: input::number(given, "code").unwrap_or_default(),
            description: input::text(given, "description").unwrap_or_default(),
            ends: input::flag(given, "ends").unwrap_or_default(),
            headers: history::headers(given),
        }),
        _ => SendResult::Retry {
            after: input::number(given, "after"),
            reason: input::text(given, "reason").unwrap_or_else(|| Rc::from("")),
        },
    }
}

fn reply(given: &JsValue) -> Reply {
    Reply {
        message_type: input::text(given, "messageType").unwrap_or_default(),
        body: input::body_of(given),
        problem: input::text(given, "problem"),
    }
}
