//! `RawTransaction`: how a transaction ends, and the calls that only it has. The shared ones are in `verbs` and `views`.

use std::rc::Rc;

use js_sys::{Function, Promise};
use wasm_bindgen::prelude::*;
use web_sys::AbortSignal;

use super::broker::position;
use super::error::{promise, to_js};
use super::rows::Batch;
use super::{input, pending};
use crate::base::{ErrorCode, Result};
use crate::model::record::float;
use crate::runtime::transaction::Transaction;
use crate::verbs::get_conversation_group::GetConversationGroup;
use crate::verbs::pending::Action;
use crate::views::previews;
use crate::web::convert::{read_or_default, write};

/// A transaction.
#[wasm_bindgen]
#[derive(Debug)]
pub struct RawTransaction {
    pub(super) transaction: Rc<Transaction>,
}

#[wasm_bindgen]
impl RawTransaction {
    /// Whether it ended for an outside reason: it lost its locks or a race to commit, or its broker was closed.
    #[wasm_bindgen(getter, js_name = isLost)]
    pub fn is_lost(&self) -> bool {
        self.transaction.is_lost()
    }

    /// Whether it still accepts calls.
    #[wasm_bindgen(getter, js_name = isOpen)]
    pub fn is_open(&self) -> bool {
        self.transaction.is_open()
    }

    /// Whether what it has received is marked as in flight.
    #[wasm_bindgen(getter, js_name = isMarked)]
    pub fn is_marked(&self) -> bool {
        self.transaction.is_marked()
    }

    /// The number that `pending` gives as `reader` for the messages that it has received.
    #[wasm_bindgen(getter)]
    pub fn reader(&self) -> f64 {
        float(self.transaction.reader())
    }

    /// Reports how far the work on its messages has come.
    pub fn progress(&self, amount: f64) {
        self.transaction.progress(amount);
    }

    /// GET CONVERSATION GROUP. Resolves to null if there is none.
    #[wasm_bindgen(js_name = getConversationGroup)]
    pub fn get_conversation_group(&self, queue: String, timeout: Option<f64>, signal: Option<AbortSignal>) -> Promise {
        self.scope().call(GetConversationGroup { queue: queue.into(), timeout }, signal, |group| write(&group))
    }

    /// The retained rows that it would leave. With the `next` of an earlier result as `token`, it leaves out the calls since.
    pub fn retained(&self, filter: JsValue, token: JsValue) -> Promise {
        let transaction = Rc::clone(&self.transaction);
        promise(async move {
            let (filter, position) = (read_or_default(&filter, "filter")?, position(&token)?);
            let page = previews::retained(&transaction, &filter, position.as_deref()).await?;
            let mut batches = page.rows.into_iter().map(|rows| write(&Batch::from(&rows)));
            pending::long_page(&mut batches, page.next, &transaction.core).await
        })
    }

    /// Cancels pending messages at the commit, with `running` also those that a reader has. Resolves to how many.
    #[wasm_bindgen(js_name = cancelPending)]
    pub fn cancel_pending(&self, queue: String, filter: JsValue, running: bool) -> Promise {
        let transaction = Rc::clone(&self.transaction);
        promise(async move {
            let (filter, state) = input::pending_filter(&filter)?;
            let action = if running { Action::CancelRunning } else { Action::Cancel };
            write(&previews::cancel(&transaction, &queue, &filter, state, action).await?)
        })
    }

    /// Sets the result in the outcome of a received message.
    #[wasm_bindgen(js_name = setResult)]
    pub fn set_result(&self, message_id: &str, value: JsValue, packing: u32, size: f64) -> Result<(), JsValue> {
        self.transaction.set_result(message_id, input::body(value, packing, size)).map_err(|error| to_js(&error))
    }

    /// Rolls back and counts a failure. `code` is that of the broker error that caused it, if any.
    pub fn fail(&self, code: Option<String>) -> Promise {
        let transaction = Rc::clone(&self.transaction);
        promise(async move {
            transaction.fail(code.as_deref().and_then(ErrorCode::named)).await;
            Ok(JsValue::UNDEFINED)
        })
    }

    /// Rolls back and counts no failure.
    pub fn withdraw(&self) -> Promise {
        let transaction = Rc::clone(&self.transaction);
        promise(async move {
            transaction.withdraw().await;
            transaction.core.leases_given_back().await;
            Ok(JsValue::UNDEFINED)
        })
    }

    /// How many of the messages that follow one in its batch have to wait if it fails.
    #[wasm_bindgen(js_name = heldUpBy)]
    pub fn held_up_by(&self, message_id: &str) -> Result<usize, JsValue> {
        self.transaction.held_up_by(message_id).map_err(|error| to_js(&error))
    }

    /// Says that a message behind a failed one has not reached the handler.
    #[wasm_bindgen(js_name = skipMessage)]
    pub fn skip_message(&self, message_id: &str) {
        self.transaction.skip_message(message_id);
    }

    /// Calls `lost` with the reason if the transaction is rolled back because it lost its locks or its messages.
    #[wasm_bindgen(js_name = onLost)]
    pub fn on_lost(&self, lost: Function) {
        self.transaction.heed_cancels();
        // The package's callback never throws.
        self.transaction.on_lost(move |error| _ = lost.call1(&JsValue::UNDEFINED, &to_js(error)));
    }

    /// Rolls back.
    pub fn rollback(&self) {
        self.transaction.rollback();
    }
}
