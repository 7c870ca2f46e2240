//! The typed API, natively and in a browser. The conformance suite tests the rules below it.

// A test that panics says where and why: that is what it is for.
#![allow(clippy::indexing_slicing, clippy::panic, clippy::panic_in_result_fn, clippy::unwrap_used)]

#[macro_use(apply)]
extern crate macro_rules_attribute;

#[macro_use]
mod support;

mod archive;
mod backlog;
mod batches;
mod bodies;
#[cfg(target_arch = "wasm32")]
mod browser;
mod cancel_safety;
mod contracts;
mod conversations;
mod delayed;
mod delayed_records;
mod errors;
mod expiring_sends;
mod failed;
mod failing_events;
mod failures;
#[cfg(target_arch = "wasm32")]
mod first_example;
mod formats;
mod groups;
mod list_store;
mod lists;
#[cfg(not(target_arch = "wasm32"))]
mod logging;
#[cfg(not(target_arch = "wasm32"))]
mod native;
#[cfg(target_arch = "wasm32")]
mod outbox;
mod queues;
mod reader_cases;
mod releases;
mod remote;
#[cfg(not(target_arch = "wasm32"))]
mod sagas;
mod series;
mod slow_fakes;
#[cfg(not(target_arch = "wasm32"))]
mod tabs;
mod workers;

#[cfg(target_arch = "wasm32")]
wasm_bindgen_test::wasm_bindgen_test_configure!(run_in_browser);
