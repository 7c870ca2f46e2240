//! The conformance suite natively, on the memory store: no browser, no web API.
#![cfg(not(target_arch = "wasm32"))]

#[macro_use(apply)]
extern crate macro_rules_attribute;

mod conformance;
