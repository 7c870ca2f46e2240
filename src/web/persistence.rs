//! Asks the browser not to evict the origin's storage, where that shows no prompt.

use js_sys::Promise;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;

use crate::base::browser::{spawn, user_agent};

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(js_namespace = ["navigator", "storage"], catch)]
    fn persist() -> Result<Promise, JsValue>;
}

/// Chromium and WebKit decide by themselves, and may agree at a later visit. Firefox asks the user.
/// `pkg/src/shared/eviction.ts` does the same for the entries without the engine.
pub(super) fn ask_silently() {
    // Workers and pages on plain HTTP can't ask, and a refusal changes nothing.
    if user_agent().contains("AppleWebKit")
        && let Ok(answer) = persist()
    {
        spawn(async move { drop(JsFuture::from(answer).await) });
    }
}
