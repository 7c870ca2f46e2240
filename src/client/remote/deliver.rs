//! Takes envelopes from outside. This file decodes and validates their bodies, and the engine checks all else.

use std::rc::Rc;

use serde::Deserialize;
use serde_json::Value as Json;

use super::envelope::{Acknowledgement, Envelope, MessageEnvelope};
use super::millis;
use super::results::Delivery;
use super::validation::validate;
use super::wire_body::{Decoder, Encoding, Problem};
use crate::base::{Body, Error, Value};
use crate::broker::Broker;
use crate::client::connection::Connection;
use crate::client::error::Result;
use crate::client::handle::Client;
use crate::client::platform::format;
use crate::model::Definitions;
use crate::model::message::system;
use crate::remote;
use crate::remote::deliver::delivery::DeliverContext;
use crate::remote::inbound::{GivenBody, GivenEnvelope, Verdict};
use crate::rules::definitions::define::Define;
use crate::runtime::call::Execute;

const MAX_ENVELOPES: usize = 10_000;
/// The bytes that the devalue bodies of one call may expand to.
const ROOM: f64 = 67_108_864.0;

impl Client {
    /// Stores envelopes from another broker. Awaiting this gives a [`Delivery`] for each, in order, after the commit.
    pub fn deliver(&self, envelopes: impl IntoIterator<Item = impl Into<Envelope>>) -> Deliver {
        let envelopes = envelopes.into_iter().map(Into::into).collect();
        Deliver { connection: Rc::clone(&self.connection), envelopes, sender: None }
    }
}

/// Envelopes from outside, which need not be trusted. See [`Client::deliver`].
///
/// | An envelope | Is |
/// |---|---|
/// | Is malformed, above 4 MiB, or for a service or contract that is not defined here | Refused |
/// | Has a body that serde has no type for, such as a JavaScript `Date`, `Set` or `Blob` | Answered with an Error, which fails its conversation |
/// | Has a message type with a JavaScript validator | Left for later |
/// | Comes after 10 000 others or 64 MiB of expanded bodies, or would be its queue's 10 001st open conversation from outside | Left for later |
///
/// # Errors
/// Only `Closed`. If the storage fails, the envelopes are left for later.
#[derive(Debug)]
#[must_use = "it does nothing until it is awaited"]
pub struct Deliver {
    connection: Rc<Connection>,
    envelopes: Vec<Envelope>,
    sender: Option<Rc<str>>,
}

awaitable!(Deliver => Vec<Delivery>);

impl Deliver {
    /// Refuses the envelopes of all brokers but this one. Give the [`instance_id`](Client::instance_id) that your
    /// channel has authenticated, never one that an envelope states.
    pub fn sender(mut self, instance_id: impl AsRef<str>) -> Self {
        self.sender = Some(instance_id.as_ref().into());
        self
    }

    async fn run(self) -> Result<Vec<Delivery>> {
        let Self { connection, mut envelopes, sender } = self;
        let count = envelopes.len();
        envelopes.truncate(MAX_ENVELOPES);
        let deliver = async move |broker: &Broker| {
            // All of them have only strings as keys, so they convert.
            let envelopes: Vec<_> = envelopes.iter().map(|one| serde_json::to_value(one).unwrap_or_default()).collect();
            let types: Vec<_> = envelopes.iter().filter_map(|one| text(one, "messageType")).collect();
            // If this fails, the messages of unknown types are left for later.
            let _ = load_types(broker, &types).await;
            let mut room = ROOM;
            let given = envelopes.into_iter().map(|envelope| given(broker, envelope, &mut room)).collect();
            broker.deliver(given, DeliverContext { from: sender, via: None }).await
        };
        let mut deliveries: Vec<_> = connection.run(deliver).await?.into_iter().map(delivery).collect();
        let reason = format!("one call takes at most {MAX_ENVELOPES} envelopes");
        deliveries.resize(count, Delivery::Later { after: None, reason });
        Ok(deliveries)
    }
}

/// Reads the definitions again if a message type is unknown. Another context may have defined it.
pub(super) async fn load_types(broker: &Broker, types: &[impl AsRef<str>]) -> Result<(), Error> {
    let catalog = broker.core.catalog();
    if !types.iter().map(AsRef::as_ref).all(|name| system::is_system(name) || catalog.message_types.contains_key(name))
    {
        broker.call(Define(Definitions::default())).await?;
    }
    Ok(())
}

pub(super) fn verdict(broker: &Broker, message_type: &str, body: &Body) -> Verdict {
    match broker.core.catalog().message_types.get(message_type) {
        _ if system::is_system(message_type) => Verdict::Fine,
        Some(known) => validate(message_type, known.validation, &body.value.value()),
        None => Verdict::Unchecked(format!("the message type {message_type:?} is not known here").into()),
    }
}

fn text<'a>(envelope: &'a Json, field: &str) -> Option<&'a str> {
    envelope.get(field)?.as_str()
}

fn given(broker: &Broker, mut envelope: Json, room: &mut f64) -> GivenEnvelope {
    let encoded = envelope.as_object_mut().and_then(|fields| fields.remove("body"));
    let body = match text(&envelope, "kind") {
        Some("message") => given_body(broker, &envelope, encoded.as_ref(), room),
        _ => GivenBody::Fine(Body::none()),
    };
    match format::serialize(&envelope) {
        Ok((fields, _)) => GivenEnvelope { fields, body },
        Err(problem) => GivenEnvelope { fields: Value::undefined(), body: GivenBody::Malformed(problem.into()) },
    }
}

fn given_body(broker: &Broker, envelope: &Json, encoded: Option<&Json>, room: &mut f64) -> GivenBody {
    let Some(Ok(encoding)) = envelope.get("bodyEncoding").map(Encoding::deserialize) else {
        return GivenBody::Malformed("`bodyEncoding` must be \"none\", \"json\", \"devalue\" or \"base64\"".into());
    };
    let expands = encoding == Encoding::Devalue;
    if expands && *room <= 0.0 {
        return GivenBody::Unchecked(format!("the bodies of one call may take at most {ROOM} bytes").into());
    }
    let mut decoder = Decoder::default();
    let body = decoder.body(encoding, text(envelope, "bodyType"), encoded);
    if expands {
        *room -= decoder.size;
    }
    match body {
        Ok(body) => match verdict(broker, text(envelope, "messageType").unwrap_or_default(), &body) {
            Verdict::Fine => GivenBody::Fine(body),
            Verdict::Invalid(problem) => GivenBody::Invalid(problem),
            Verdict::Unchecked(problem) => GivenBody::Unchecked(problem),
        },
        Err(Problem::Malformed(problem)) => GivenBody::Malformed(problem.into()),
        Err(Problem::Unsupported(problem)) => GivenBody::Invalid(problem.into()),
        Err(Problem::TooLarge) => GivenBody::TooLarge(decoder.size),
    }
}

fn delivery(delivery: remote::Delivery) -> Delivery {
    match delivery {
        remote::Delivery::Stored(stored) => Delivery::Stored { acknowledgement: stored.map(Acknowledgement::new) },
        remote::Delivery::Repeated(stored) => Delivery::Repeated { acknowledgement: stored.map(Acknowledgement::new) },
        remote::Delivery::Later { after, reason } => {
            Delivery::Later { after: after.and_then(millis::duration), reason: reason.to_string() }
        }
        remote::Delivery::Refused { reason, reply } => {
            // An Error has a code and a description, which can always be encoded.
            let reply = reply.and_then(|error| MessageEnvelope::new(&error).ok()).map(Box::new);
            Delivery::Refused { reason: reason.to_string(), reply }
        }
    }
}
