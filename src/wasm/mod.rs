//! The JavaScript boundary: the classes `RawBroker` and `RawTransaction`, which take and return plain objects. Only the
//! TypeScript in `pkg/src` ("the package") uses them; the Cargo feature `npm` holds them. This layer converts
//! values. It must not contain broker rules, and no other layer may use it.
//!
//! - Calls become a `Verb` or a `View`. `exports` is the table of the plain ones.
//! - Methods take `&self` and return promises that own what they need, so calls may overlap and an object may be freed
//!   at any time. No `RefCell` borrow lives across an await.
//! - Options, definitions and results cross through serde (`web::convert`). `tests/boundary.rs` generates their
//!   TypeScript types. The signatures of the methods outside the table are written by hand in `pkg/src/broker/wasm/raw.ts`.
//! - No application code runs inside a call, except a test clock's `now` and the abort listeners of an abandoned call.
//!   Both run outside any `RefCell` borrow.
//! - The package validates and clones bodies. They cross as `JsValue` and are never converted to Rust values.
//! - The garbage collector can't see a cycle through wasm memory, so `pkg/src/broker/wasm/release.ts` frees a `RawBroker` when it
//!   has closed and a `RawTransaction` when it has ended.

mod activation;
mod backoffs;
#[expect(unreachable_pub, reason = "JavaScript calls its function")]
mod broker;
mod delayed_store;
mod deliver;
mod error;
mod exports;
mod given;
mod history;
mod input;
mod outgoing;
mod output;
#[expect(unreachable_pub, reason = "JavaScript calls its function")]
mod panic;
mod pending;
mod relay;
mod rows;
mod saga;
mod scope;
mod settings;
mod signal;
mod transaction;
mod transmit;
mod transport;
mod verbs;
mod views;

pub use broker::RawBroker;
pub use transaction::RawTransaction;
