//! The methods of `RawBroker` that list and correct pending messages.

use std::rc::Rc;

use futures_util::FutureExt;
use js_sys::{Array, Float64Array, Promise};
use serde::Serialize;
use wasm_bindgen::prelude::*;

use super::broker::{RawBroker, position};
use super::error::promise;
use super::input;
use super::rows::{RawObstacles, RawPending};
use crate::base::{CollectVec, Result};
use crate::model::PendingMessage;
use crate::model::change_log::Changed;
use crate::model::record::float;
use crate::runtime::core::Core;
use crate::verbs::pending::Action;
use crate::views::Page;
use crate::web::convert::{Opaque, write};

/// The most messages that are converted in one task.
const ROWS: usize = 1_024;

#[derive(Serialize)]
struct RawPage {
    rows: Opaque,
    next: Option<Vec<f64>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RawChanges<'a> {
    rows: Opaque,
    /// Four numbers for each row.
    places: Opaque,
    is_whole: bool,
    conversations: Vec<[f64; 3]>,
    stamps: Vec<f64>,
    heads: Vec<(f64, &'a str)>,
    obstacles: Option<RawObstacles<'a>>,
    version: Vec<f64>,
}

#[wasm_bindgen]
impl RawBroker {
    /// Resolves when a live value whose read has just taken `cost` milliseconds may be read again.
    pub fn rest(&self, cost: f64, is_outdated: bool) -> Promise {
        let rest = self.member.core.rest(cost, is_outdated);
        promise(rest.map(|()| Ok(JsValue::UNDEFINED)))
    }

    /// Resolves to the key and the message type of a failed message, or to null.
    #[wasm_bindgen(js_name = findFailed)]
    pub fn find_failed(&self, queue: String, filter: JsValue) -> Promise {
        let member = Rc::clone(&self.member);
        promise(async move {
            let found = member.find_failed(&queue, &input::pending_filter(&filter)?.0).await?;
            write(&found.map(|message| [message.key, message.message_type]))
        })
    }

    /// Gives a failed message another body, and retries it.
    #[wasm_bindgen(js_name = retryWith)]
    pub fn retry_with(&self, queue: String, filter: JsValue, value: JsValue, packing: u32, size: f64) -> Promise {
        let member = Rc::clone(&self.member);
        promise(async move {
            let (filter, _) = input::pending_filter(&filter)?;
            Ok(member.retry_matching(&queue, filter, input::body(value, packing, size)).await?.into())
        })
    }

    /// Cancels the pending messages with the `ids` of `filter`, or with `retry` makes them ready. Resolves to how many.
    #[wasm_bindgen(js_name = changeListed)]
    pub fn change_listed(&self, queue: String, filter: JsValue, retry: bool) -> Promise {
        let member = Rc::clone(&self.member);
        promise(async move {
            let ids = input::selection(&filter)?.ids.unwrap_or_default();
            let (filter, state) = input::pending_filter(&filter)?;
            let action = if retry { Action::Retry } else { Action::CancelRunning };
            write(&member.change_listed(&queue, (&filter, state), ids, action).await?)
        })
    }

    /// What has changed among them since a version.
    #[wasm_bindgen(js_name = pendingChanges)]
    pub fn pending_changes(&self, queue: String, filter: JsValue, since: JsValue) -> Promise {
        let member = Rc::clone(&self.member);
        promise(async move {
            let ((filter, state), since) = (input::pending_filter(&filter)?, position(&since)?.unwrap_or_default());
            let changes = member.pending_changes(&queue, &filter, state, &since).await?;
            let (version, mut conversations, mut stamps) = (changes.version(), Vec::new(), Vec::new());
            for changed in changes.changed.iter().flatten() {
                match changed {
                    Changed::Conversation(number, same) => conversations.push([*number, same.from, same.to].map(float)),
                    Changed::Delayed(place) => stamps.push(float(place.stamp)),
                    Changed::Outcome(_) | Changed::Anywhere => {}
                }
            }
            let places = changes.rows.iter().map(|row| row.place);
            let places: Vec<f64> = places
                .flat_map(|at| [at.part.into(), at.order, float(at.source), at.row.map_or(-1.0, float)])
                .collect_vec();
            write(&RawChanges {
                rows: in_slices(&mut written(changes.rows), &member.core).await?,
                places: Opaque(Float64Array::from(places.as_slice()).into()),
                is_whole: changes.changed.is_none(),
                conversations,
                stamps,
                heads: changes.heads.iter().map(|(lane, id)| (float(*lane), &**id)).collect_vec(),
                obstacles: changes.obstacles.as_deref().map(RawObstacles::from),
                version,
            })
        })
    }
}

/// A page of `pending`.
pub(super) async fn page(page: Page<PendingMessage>, core: &Core) -> Result<JsValue> {
    long_page(&mut written(page.rows), page.next, core).await
}

fn written(messages: Vec<PendingMessage>) -> impl Iterator<Item = Result<JsValue>> {
    messages.into_iter().map(|message| write(&RawPending::from(&message)))
}

type Written<'a> = &'a mut dyn Iterator<Item = Result<JsValue>>;

/// A page that may have all rows of a view.
pub(super) async fn long_page(rows: Written<'_>, next: Option<Vec<f64>>, core: &Core) -> Result<JsValue> {
    write(&RawPage { rows: in_slices(rows, core).await?, next })
}

/// An array of the rows. A long one is made over several tasks, so that the page can paint meanwhile.
async fn in_slices(written: Written<'_>, core: &Core) -> Result<Opaque> {
    let rows = Array::new();
    for (index, row) in written.enumerate() {
        if index > 0 && index % ROWS == 0 {
            core.next_task().await;
        }
        rows.push(&row?);
    }
    Ok(Opaque(rows.into()))
}
