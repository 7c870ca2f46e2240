//! The short conformance suite in a dedicated worker, on a real IndexedDB.
#![cfg(target_arch = "wasm32")]

#[macro_use(apply)]
extern crate macro_rules_attribute;

#[path = "conformance/short.rs"]
mod conformance;

wasm_bindgen_test::wasm_bindgen_test_configure!(run_in_dedicated_worker);
