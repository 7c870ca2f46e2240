//! What the package needs to check a codec's key.

use wasm_bindgen::prelude::*;

use super::broker::RawBroker;

#[wasm_bindgen]
impl RawBroker {
    /// The encoded sample that the database was created with; undefined without a codec.
    #[wasm_bindgen(getter, js_name = codecSample)]
    pub fn codec_sample(&self) -> JsValue {
        self.member.codec_sample().0
    }
}
