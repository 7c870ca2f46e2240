//! The short conformance suite in a dedicated worker, on a real IndexedDB.
#![cfg(target_arch = "wasm32")]

#[macro_use(apply)]
extern crate macro_rules_attribute;

#[path = "conformance/short.rs"]
mod conformance;

// `make test-browser QUICK=1` compiles the short suite once, from this file, and tells the runner the context.
#[cfg(not(any_context))]
wasm_bindgen_test::wasm_bindgen_test_configure!(run_in_dedicated_worker);
