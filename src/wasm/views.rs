//! The views that [`RawBroker`] and [`RawTransaction`] both export (`RawViews` in `pkg/src/wasm/raw.ts`).

use std::rc::Rc;

use js_sys::Promise;
use wasm_bindgen::prelude::*;

use super::broker::position;
use super::error::{checked, promise};
use super::{RawBroker, RawTransaction, input, output, pending};
use crate::base::Result;
use crate::features::views::pending::PendingQuery;
use crate::features::views::{Extent, QueryResult, View};
use crate::web::convert::read_or_default;

fn pending_query(queue: &str, filter: &JsValue) -> Result<PendingQuery> {
    let (filter, state) = input::pending_filter(filter)?;
    Ok(PendingQuery::new(queue, &filter, state))
}

/// Implements the views for `$class`, whose field `$inner` is an `Rc` that dereferences to a broker or a transaction.
macro_rules! shared_views {
    ($class:ident, $inner:ident) => {
        impl $class {
            /// Runs a view: all of it, or the page after `token`.
            pub(super) fn see(&self, view: View, token: JsValue, all: bool) -> Promise {
                let inner = Rc::clone(&self.$inner);
                promise(async move {
                    let extent = if all { Extent::All } else { Extent::Page };
                    match inner.see(&view, position(&token)?.as_deref(), extent).await? {
                        QueryResult::Pending(page) => pending::page(page, &inner.core).await,
                        result => output::result(Some(&view), &result),
                    }
                })
            }
        }

        #[wasm_bindgen]
        impl $class {
            /// The rows of a queue; without one, of all error queues.
            pub fn select(&self, queue: Option<String>, filter: JsValue, token: JsValue, all: bool) -> Promise {
                checked(|| {
                    let query = input::row_query(&filter)?;
                    let view = match queue {
                        Some(queue) => View::Select(queue.into(), query),
                        None => View::SelectFailed(query, read_or_default(&filter, "filter")?),
                    };
                    Ok(self.see(view, token, all))
                })
            }

            /// How many rows `select` would return.
            pub fn count(&self, queue: String, filter: JsValue) -> Promise {
                checked(|| Ok(self.see(View::Count(queue.into(), input::row_query(&filter)?), JsValue::NULL, true)))
            }

            /// The outcomes of a queue's messages.
            pub fn outcomes(&self, queue: String, filter: JsValue, token: JsValue, all: bool) -> Promise {
                checked(|| Ok(self.see(View::Outcomes(queue.into(), read_or_default(&filter, "filter")?), token, all)))
            }

            /// A page of a saga's runs.
            pub fn runs(&self, saga: &str, filter: JsValue, token: JsValue) -> Promise {
                checked(|| Ok(self.see(View::Runs(saga.into(), read_or_default(&filter, "filter")?), token, false)))
            }

            /// Every queue.
            pub fn queues(&self) -> Promise {
                self.see(View::Queues, JsValue::NULL, true)
            }

            /// What this broker has done, and what the database holds.
            pub fn stats(&self) -> Promise {
                self.see(View::Stats, JsValue::NULL, true)
            }

            /// Endpoints of conversations.
            pub fn conversations(&self, filter: JsValue, token: JsValue, all: bool) -> Promise {
                checked(|| Ok(self.see(View::Conversations(read_or_default(&filter, "filter")?), token, all)))
            }

            /// Conversation groups.
            pub fn groups(&self, filter: JsValue, token: JsValue, all: bool) -> Promise {
                checked(|| Ok(self.see(View::Groups(input::selection(&filter)?.service), token, all)))
            }

            /// One endpoint, or null.
            pub fn info(&self, handle: String) -> Promise {
                self.see(View::Info(handle.into()), JsValue::NULL, true)
            }

            /// The messages that wait to be transmitted.
            #[wasm_bindgen(js_name = transmissionQueue)]
            pub fn transmission_queue(&self, filter: JsValue, token: JsValue, all: bool) -> Promise {
                checked(|| Ok(self.see(View::TransmissionQueue(input::selection(&filter)?.conversation), token, all)))
            }

            /// The archived rows.
            pub fn archive(&self, filter: JsValue, token: JsValue, all: bool) -> Promise {
                checked(|| Ok(self.see(View::Archive(input::row_query(&filter)?), token, all)))
            }

            /// The delayed messages.
            pub fn delayed(&self, filter: JsValue, token: JsValue, all: bool) -> Promise {
                checked(|| Ok(self.see(View::Delayed(read_or_default(&filter, "filter")?, Vec::new()), token, all)))
            }

            /// How many messages are delayed.
            #[wasm_bindgen(js_name = countDelayed)]
            pub fn count_delayed(&self) -> Promise {
                self.see(View::CountDelayed, JsValue::NULL, true)
            }

            /// When the first delayed message is due, or null.
            #[wasm_bindgen(js_name = nextDelayed)]
            pub fn next_delayed(&self) -> Promise {
                self.see(View::NextDelayed, JsValue::NULL, true)
            }

            /// The messages of a queue that are not done.
            pub fn pending(&self, queue: &str, filter: JsValue, token: JsValue, all: bool) -> Promise {
                checked(|| Ok(self.see(View::ListPending(pending_query(queue, &filter)?), token, all)))
            }

            /// Their number.
            #[wasm_bindgen(js_name = countPending)]
            pub fn count_pending(&self, queue: &str, filter: JsValue) -> Promise {
                checked(|| Ok(self.see(View::CountPending(pending_query(queue, &filter)?), JsValue::NULL, true)))
            }
        }
    };
}

shared_views!(RawBroker, member);
shared_views!(RawTransaction, transaction);
