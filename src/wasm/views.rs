//! The views that [`RawBroker`] and [`RawTransaction`] both export (`RawViews` in `pkg/src/broker/wasm/raw.ts`).

use js_sys::Promise;
use wasm_bindgen::prelude::*;

use super::error::{checked, promise};
use super::{RawBroker, RawTransaction, input, output, pending};
use crate::base::Result;
use crate::model::DelayedFilter;
use crate::model::record::float;
use crate::saga::runs::Runs;
use crate::views::archived::Archive;
use crate::views::endpoints::EndpointFilter;
use crate::views::failed::SelectFailed;
use crate::views::groups::Groups;
use crate::views::outcomes::Outcomes;
use crate::views::pending::{ListPending, PendingQuery};
use crate::views::pending_count::CountPending;
use crate::views::queues::Count;
use crate::views::select::Select;
use crate::views::stats::Stats;
use crate::views::transmission::TransmissionQueue;
use crate::wasm::output::{RawOutcome, RawStats};
use crate::wasm::rows::{RawDelayed, RawTransmissionRow};
use crate::wasm::saga::RawRun;
use crate::web::convert::{read_or_default, write};

fn pending_query(queue: &str, filter: &JsValue) -> Result<PendingQuery> {
    let (filter, state) = input::pending_filter(filter)?;
    Ok(PendingQuery::new(queue, &filter, state))
}

/// A custom store's count plus our own can exceed 2^53.
fn count(count: &u64) -> Result<JsValue> {
    write(&float(*count))
}

macro_rules! shared_views {
    ($class:ident) => {
        #[wasm_bindgen]
        impl $class {
            /// The rows of a queue; without one, of all error queues.
            pub fn select(&self, queue: Option<String>, filter: JsValue, token: JsValue, all: bool) -> Promise {
                checked(|| {
                    let query = input::row_query(&filter)?;
                    Ok(match queue {
                        Some(queue) => self.scope().list(Select(queue.into(), query), token, all, output::rows),
                        None => {
                            let view = SelectFailed(query, read_or_default(&filter, "filter")?);
                            self.scope().list(view, token, all, output::rows)
                        }
                    })
                })
            }

            /// How many rows `select` would return.
            pub fn count(&self, queue: String, filter: JsValue) -> Promise {
                checked(|| Ok(self.scope().see(Count(queue.into(), input::row_query(&filter)?), count)))
            }

            /// The outcomes of a queue's messages.
            pub fn outcomes(&self, queue: String, filter: JsValue, token: JsValue, all: bool) -> Promise {
                checked(|| {
                    Ok(self.scope().list(
                        Outcomes(queue.into(), read_or_default(&filter, "filter")?),
                        token,
                        all,
                        |page| output::page(page, RawOutcome::from),
                    ))
                })
            }

            /// A page of a saga's runs.
            pub fn runs(&self, saga: &str, filter: JsValue, token: JsValue, all: bool) -> Promise {
                checked(|| {
                    Ok(self.scope().list(Runs(saga.into(), read_or_default(&filter, "filter")?), token, all, |page| {
                        output::page(page, RawRun::from)
                    }))
                })
            }

            /// What this broker has done, and what the database holds.
            pub fn stats(&self) -> Promise {
                self.scope().see(Stats, |stats| write(&RawStats::from(stats)))
            }

            /// Endpoints of conversations.
            pub fn conversations(&self, filter: JsValue, token: JsValue, all: bool) -> Promise {
                checked(|| {
                    Ok(self.scope().list(read_or_default::<EndpointFilter>(&filter, "filter")?, token, all, write))
                })
            }

            /// Conversation groups.
            pub fn groups(&self, filter: JsValue, token: JsValue, all: bool) -> Promise {
                checked(|| Ok(self.scope().list(Groups(input::selection(&filter)?.service), token, all, write)))
            }

            /// The messages that wait to be transmitted.
            #[wasm_bindgen(js_name = transmissionQueue)]
            pub fn transmission_queue(&self, filter: JsValue, token: JsValue, all: bool) -> Promise {
                checked(|| {
                    Ok(self.scope().list(
                        TransmissionQueue(input::selection(&filter)?.conversation),
                        token,
                        all,
                        |page| output::page(page, RawTransmissionRow::from),
                    ))
                })
            }

            /// The archived rows.
            pub fn archive(&self, filter: JsValue, token: JsValue, all: bool) -> Promise {
                checked(|| Ok(self.scope().list(Archive(input::row_query(&filter)?), token, all, output::rows)))
            }

            /// The delayed messages.
            pub fn delayed(&self, filter: JsValue, token: JsValue, all: bool) -> Promise {
                checked(|| {
                    Ok(self.scope().list(read_or_default::<DelayedFilter>(&filter, "filter")?, token, all, |page| {
                        output::page(page, RawDelayed::from)
                    }))
                })
            }

            /// The messages of a queue that are not done.
            pub fn pending(&self, queue: &str, filter: JsValue, token: JsValue, all: bool) -> Promise {
                let scope = self.scope();
                let view = pending_query(queue, &filter).map(ListPending);
                promise(async move {
                    pending::page(scope.read(Box::new(view?), &token, all).await?.page()?, scope.get().core()).await
                })
            }

            /// Their number.
            #[wasm_bindgen(js_name = countPending)]
            pub fn count_pending(&self, queue: &str, filter: JsValue) -> Promise {
                checked(|| Ok(self.scope().see(CountPending(pending_query(queue, &filter)?), count)))
            }
        }
    };
}

shared_views!(RawBroker);
shared_views!(RawTransaction);
