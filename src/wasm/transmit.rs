//! The methods of `RawBroker` for routes, transmission and ending back-offs.

use std::rc::Rc;

use js_sys::{Array, Promise};
use num_traits::ToPrimitive;
use wasm_bindgen::prelude::*;

use super::broker::RawBroker;
use super::error::{promise, to_js};
use super::transport::GivenTransport;
use crate::base::{CollectVec, Result};
use crate::model::record::float;
use crate::rules::resume::Resume;
use crate::runtime::core::Core;
use crate::web::convert::read;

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

    /// The services that remote brokers can send to.
    pub fn targets(&self) -> Vec<String> {
        self.member.targets().iter().map(|name| name.to_string()).collect_vec()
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

    /// Ends the waits of messages that could not be transmitted, and wakes this context's routes.
    #[wasm_bindgen(js_name = resumeTransmission)]
    pub fn resume_transmission(&self) -> Promise {
        promise(resume_transmission(Rc::clone(&self.member.core)))
    }
}
