//! Corrects Chromium's count of the origin's usage after a refused write.
//!
//! On SQLite, Chromium may measure the usage while a transaction is open, and then add that transaction's size again. So
//! it refuses a write that fits. It also keeps the figure after the rollback, and may refuse every write of the origin
//! until a transaction commits. `pkg/src/shared/recount.ts` does the same for the package's other databases.

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{Either, select};
use js_sys::Promise;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;

use super::super::{Change, Key, Mode, Session, StoreName};
use super::connection::Connection;
use super::session::IndexedDbSession;
use crate::base::body::Value;
use crate::base::browser::{sleep, user_agent};
use crate::base::error::{ErrorCode, Result};

/// How long to wait for the browser's estimate.
const PATIENCE: Duration = Duration::from_secs(5);

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(catch, js_namespace = ["navigator", "storage"])]
    fn estimate() -> std::result::Result<Promise, JsValue>;
}

impl Connection {
    /// Passes on the outcome of a commit. If a wrong count has refused it, its work is to run once more.
    pub(super) async fn recounted(self: &Rc<Self>, outcome: Result<()>) -> Result<()> {
        let is_repeat = self.is_repeating.take();
        let Err(error) = outcome else { return Ok(()) };
        // Firefox lets only the first writer after a quota error delete without room, and that must be the reserve's.
        if error.code() != ErrorCode::QuotaExceeded || !user_agent().contains("Chrome/") {
            return Err(error);
        }
        let before = usage().await;
        // The caller gets the first error, and the next refusal tries this again.
        _ = self.commit_nothing().await;
        // Chromium keeps this measurement too, so it does not measure during the repeat.
        let was_wrong = usage().await.zip(before).is_some_and(|(after, before)| after < before);
        self.is_repeating.set(was_wrong && !is_repeat);
        Err(if self.is_repeating.get() { error.marked_to_repeat() } else { error })
    }

    /// Deletes a key that is never stored, which needs no room.
    async fn commit_nothing(self: &Rc<Self>) -> Result<()> {
        let session = IndexedDbSession::begin(Rc::clone(self), &[StoreName::Meta], Mode::Relaxed)?;
        session.write(Change::Delete(StoreName::Meta, Key::from("recount")))?;
        session.finish().await
    }
}

/// `None` where the browser does not say, as on plain HTTP.
async fn usage() -> Option<f64> {
    match select(JsFuture::from(estimate().ok()?), pin!(sleep(PATIENCE))).await {
        Either::Left((estimate, _)) => Value(estimate.ok()?).field("usage").number(),
        Either::Right(_) => None,
    }
}
