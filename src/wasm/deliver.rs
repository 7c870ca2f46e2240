//! `RawBroker::deliver`: reads incoming envelopes and returns the outcome of each.

use std::rc::Rc;

use js_sys::{Array, Promise};
use serde::{Deserialize, Serialize};
use wasm_bindgen::prelude::*;

use super::broker::RawBroker;
use super::error::{checked, promise};
use super::input;
use super::transport::RawEnvelope;
use crate::base::{CollectVec, Result};
use crate::remote::deliver::delivery::{DeliverContext, Delivery};
use crate::remote::envelope::Acknowledgement;
use crate::remote::inbound::{GivenBody, GivenEnvelope};
use crate::web::convert::{Opaque, read, write};

#[wasm_bindgen]
impl RawBroker {
    /// Accepts envelopes from a remote broker. `from` is that broker, if the transport has authenticated it. `via`
    /// names the routes of the delivering transport.
    pub fn deliver(&self, envelopes: &Array, from: Option<String>, via: Option<Array>) -> Promise {
        checked(|| {
            let given = envelopes.iter().map(|envelope| given(&envelope)).collect::<Result<_>>()?;
            let via = via.map(|via| read(&via, "via")).transpose()?;
            let (member, context) = (Rc::clone(&self.member), DeliverContext { from: from.map(Into::into), via });
            Ok(promise(async move {
                let deliveries = member.deliver(given, context).await?;
                write(&deliveries.iter().map(RawDelivery::from).collect_vec())
            }))
        })
    }
}

/// An envelope's fields as the remote broker sent them, and the package's verdict on its body.
#[derive(Deserialize)]
struct RawGivenEnvelope {
    fields: Opaque,
    verdict: Verdict,
    size: Option<f64>,
    #[serde(default)]
    problem: Rc<str>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Verdict {
    Fine,
    Large,
    Invalid,
    Unchecked,
    Malformed,
}

fn given(envelope: &JsValue) -> Result<GivenEnvelope> {
    let RawGivenEnvelope { fields, verdict, size, problem } = read(envelope, "envelope")?;
    let body = match verdict {
        Verdict::Fine => GivenBody::Fine(input::body_of(envelope, "envelope")?),
        Verdict::Large => GivenBody::TooLarge(size.unwrap_or(f64::INFINITY)),
        Verdict::Invalid => GivenBody::Invalid(problem),
        Verdict::Unchecked => GivenBody::Unchecked(problem),
        Verdict::Malformed => GivenBody::Malformed(problem),
    };
    Ok(GivenEnvelope { fields: fields.into(), body })
}

#[derive(Serialize)]
#[serde(tag = "status", rename_all = "lowercase")]
enum RawDelivery<'a> {
    Stored {
        acknowledgement: &'a Option<Acknowledgement>,
    },
    Repeated {
        acknowledgement: &'a Option<Acknowledgement>,
    },
    Later {
        reason: &'a str,
        #[serde(skip_serializing_if = "Option::is_none")]
        after: Option<f64>,
    },
    Refused {
        reason: &'a str,
        #[serde(skip_serializing_if = "Option::is_none")]
        reply: Option<RawEnvelope<'a>>,
    },
}

impl<'a> From<&'a Delivery> for RawDelivery<'a> {
    fn from(delivery: &'a Delivery) -> Self {
        match delivery {
            Delivery::Stored(acknowledgement) => Self::Stored { acknowledgement },
            Delivery::Repeated(acknowledgement) => Self::Repeated { acknowledgement },
            Delivery::Later { after, reason } => Self::Later { reason, after: *after },
            Delivery::Refused { reason, reply } => Self::Refused { reason, reply: reply.as_deref().map(Into::into) },
        }
    }
}
