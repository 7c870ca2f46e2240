//! `RawBroker::deliver`: reads incoming envelopes and returns the outcome of each.

use std::rc::Rc;

use js_sys::{Array, Promise};
use wasm_bindgen::prelude::*;

use super::broker::RawBroker;
use super::error::promise;
use super::input::{self, field, number, text};
use super::transport::envelope;
use crate::base::Value;
use crate::model::record::float;
use crate::model::transmission::inbound::GivenBody;
use crate::model::{Acknowledgement, GivenEnvelope};
use crate::verbs::{DeliverContext, Delivery};

#[wasm_bindgen]
impl RawBroker {
    /// Accepts envelopes from a remote broker. `from` is that broker, if the transport has authenticated it. `via`
    /// names the routes of the delivering transport.
    pub fn deliver(&self, envelopes: &Array, from: Option<String>, via: Option<Array>) -> Promise {
        let (member, given) = (Rc::clone(&self.member), envelopes.iter().map(|envelope| given(&envelope)).collect());
        let context = DeliverContext { from: from.map(Into::into), via: via.map(|via| input::names(&via)) };
        promise(async move { Ok(deliveries(&member.deliver(given, context).await?)) })
    }
}

/// Reads an envelope: its raw fields, and the package's verdict on its body.
fn given(envelope: &JsValue) -> GivenEnvelope {
    let problem = || text(envelope, "problem").unwrap_or_else(|| Rc::from("it can't be read"));
    let body = match text(envelope, "verdict").as_deref() {
        Some("fine") => GivenBody::Fine(input::body_of(envelope)),
        Some("large") => GivenBody::TooLarge(number(envelope, "size").unwrap_or(f64::INFINITY)),
        Some("invalid") => GivenBody::Invalid(problem()),
        Some("unchecked") => GivenBody::Unchecked(problem()),
        _ => GivenBody::Malformed(problem()),
    };
    GivenEnvelope { fields: field(envelope, "fields"), body }
}

fn deliveries(deliveries: &[Delivery]) -> JsValue {
    Value::list(deliveries.iter().map(delivery).collect()).0
}

fn delivery(delivery: &Delivery) -> Value {
    match delivery {
        Delivery::Stored(given) => arrived("stored", given.as_ref()),
        Delivery::Repeated(given) => arrived("repeated", given.as_ref()),
        Delivery::Later { after, reason } => {
            let mut fields = vec![("status", Value::from("later")), ("reason", Value::from(&**reason))];
            fields.extend(after.map(|after| ("after", Value::from(after))));
            Value::object(fields)
        }
        Delivery::Refused { reason, reply } => {
            let mut fields = vec![("status", Value::from("refused")), ("reason", Value::from(&**reason))];
            fields.extend(reply.as_deref().map(|reply| ("reply", envelope(reply))));
            Value::object(fields)
        }
    }
}

fn arrived(status: &str, given: Option<&Acknowledgement>) -> Value {
    let given = given.map_or_else(Value::null, acknowledgement);
    Value::object(vec![("status", Value::from(status)), ("acknowledgement", given)])
}

fn acknowledgement(given: &Acknowledgement) -> Value {
    Value::object(vec![
        ("conversationId", Value::from(&*given.conversation_id)),
        ("fromInitiator", Value::from(given.from_initiator)),
        ("sequence", Value::from(float(given.sequence))),
        ("fromBroker", Value::from(&*given.from_broker)),
        ("toBroker", Value::from(&*given.to_broker)),
    ])
}
