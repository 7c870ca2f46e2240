//! The methods of `RawBroker` for warnings.

use js_sys::{Function, Promise};
use wasm_bindgen::prelude::*;

use super::broker::RawBroker;
use crate::verbs::unrouted::WhyUnrouted;
use crate::web::convert::write;

#[wasm_bindgen]
impl RawBroker {
    /// Sets the function that logs warnings.
    #[wasm_bindgen(js_name = onWarning)]
    pub fn on_warning(&self, log: Function) {
        // The package's function never throws.
        self.member.on_warning(move |text| _ = log.call1(&JsValue::UNDEFINED, &text.into()));
    }

    /// Logs a warning, unless one of this kind was logged before.
    #[wasm_bindgen(js_name = warnOnce)]
    pub fn warn_once(&self, kind: &str, text: &str) {
        self.member.core.warnings.once(kind, text);
    }

    /// Resolves to a text if an endpoint's messages wait because there is no route for them.
    #[wasm_bindgen(js_name = whyUnrouted)]
    pub fn why_unrouted(&self, handle: String) -> Promise {
        self.scope().call(WhyUnrouted(handle.into()), None, |text| write(&text))
    }
}
