//! The boundary: one class for a broker and one for a transaction, plain objects in and out. It owns no rule.
//!
//! Every method takes `&self` and gives a promise that holds what it needs, so calls may overlap and an object may be let go of at any
//! time. The hand-written TypeScript in `pkg/src` is their only user; Rust applications use [`BrowserBroker`].

mod broker;
mod browser_broker;
mod codec;
mod delayed_store;
mod deliver;
mod error;
mod given;
mod history;
mod input;
mod notification;
mod outgoing;
mod output;
mod page;
mod registry;
mod settings;
mod signal;
mod transaction;
mod transmit;
mod transport;
mod verbs;

pub use broker::{RawBroker, delete_broker};
pub use browser_broker::BrowserBroker;
pub use transaction::RawTransaction;
