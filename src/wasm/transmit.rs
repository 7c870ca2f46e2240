//! The methods of `RawBroker` for routes, transmission and ending back-offs.

use std::rc::Rc;

use js_sys::{Array, Promise};
use num_traits::ToPrimitive;
use wasm_bindgen::prelude::*;

use super::broker::RawBroker;
use super::error::{promise, to_js};
use super::transport::GivenTransport;
use crate::base::Result;
use crate::model::record::float;
use crate::rules::resume::Resume;
use crate::runtime::core::Core;
use crate::web::convert::{read, write};

pub(super) async fn resume_transmission(core: Rc<Core>) -> Result<JsValue> {
    core.reset_backoffs().await?;
    core.transmit_by();
    Ok(JsValue::UNDEFINED)
}

#[wasm_bindgen]
impl RawBroker {
    /// Adds a route. Returns its number, for `removeRoute`.
    pub fn route(&self, service: &str, transport: JsValue, batch: f64) -> std::result::Result<f64, JsValue> {
        let (transport, batch) = (Rc::new(GivenTransport(transport)), batch.to_u64().unwrap_or(u64::MAX));
        self.member.route(service, transport, batch).map(float).map_err(|error| to_js(&error))
    }

    /// Removes a route.
    #[wasm_bindgen(js_name = removeRoute)]
    pub fn remove_route(&self, number: f64) {
        if let Some(number) = number.to_u64() {
            self.member.remove_route(number);
        }
    }

    /// Makes a route resend the messages that were accepted but not acknowledged.
    #[wasm_bindgen(js_name = offerAgain)]
    pub fn offer_again(&self, number: f64) -> Promise {
        let member = Rc::clone(&self.member);
        promise(async move {
            if let Some(number) = number.to_u64() {
                member.offer_again(number).await?;
            }
            Ok(JsValue::UNDEFINED)
        })
    }

    /// The services that remote brokers can send to.
    pub fn targets(&self) -> Vec<String> {
        self.member.targets().iter().map(|name| name.to_string()).collect()
    }

    /// Whether a route of this context has a message to send, now or after a back-off.
    #[wasm_bindgen(js_name = isTransmittable)]
    pub fn is_transmittable(&self) -> Promise {
        let member = Rc::clone(&self.member);
        promise(async move { Ok(member.is_transmittable().await?.into()) })
    }

    /// Ends the waits of messages that handlers have postponed or that could not be transmitted.
    pub fn resume(&self) -> Promise {
        self.resume_queues(&Array::new())
    }

    /// As `resume`, and also ends the waits of failed messages in these queues.
    #[wasm_bindgen(js_name = resumeQueues)]
    pub fn resume_queues(&self, queues: &Array) -> Promise {
        let (member, failed_in) = (Rc::clone(&self.member), read(queues, "queues"));
        promise(async move {
            member.end_waits(Resume::All { failed_in: failed_in? }).await?;
            member.reset_backoffs().await?;
            Ok(JsValue::UNDEFINED)
        })
    }

    /// Stores the pause that a destination of a queue has asked for.
    #[wasm_bindgen(js_name = pauseDestination)]
    pub fn pause_destination(&self, queue: String, destination: String, until: f64) -> Promise {
        let member = Rc::clone(&self.member);
        promise(async move { member.pause_destination(&queue, &destination, until).await.map(|()| JsValue::UNDEFINED) })
    }

    /// Ends the waits of messages that could not be transmitted, and wakes this context's routes.
    #[wasm_bindgen(js_name = resumeTransmission)]
    pub fn resume_transmission(&self) -> Promise {
        promise(resume_transmission(Rc::clone(&self.member.core)))
    }

    /// Tries once to transmit every waiting message.
    pub fn transmit(&self) -> Promise {
        let member = Rc::clone(&self.member);
        promise(async move { write(&member.transmit().await?) })
    }
}
