//! The conformance suite in a window, on a real IndexedDB.
#![cfg(target_arch = "wasm32")]

#[macro_use(apply)]
extern crate macro_rules_attribute;

mod conformance;

wasm_bindgen_test::wasm_bindgen_test_configure!(run_in_browser);
