//! The conformance suite in a window, on a real IndexedDB.
#![cfg(target_arch = "wasm32")]

#[macro_use(apply)]
extern crate macro_rules_attribute;

mod conformance;

// `make test-browser` compiles the suite once, from this file, and tells the runner the context.
#[cfg(not(any_context))]
wasm_bindgen_test::wasm_bindgen_test_configure!(run_in_browser);
