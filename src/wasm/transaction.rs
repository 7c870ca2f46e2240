//! `RawTransaction`: a transaction, as the package's TypeScript sees it.

use std::rc::Rc;

use js_sys::{Function, Promise};
use wasm_bindgen::prelude::*;
use web_sys::AbortSignal;

use super::error::{promise, to_js};
use super::{history, input, output};
use crate::base::ErrorCode;
use crate::runtime::call::Call;
use crate::runtime::transaction::Transaction;
use crate::verbs::Verb;

/// A transaction.
#[wasm_bindgen]
#[derive(Debug)]
pub struct RawTransaction {
    pub(super) transaction: Rc<Transaction>,
}

#[wasm_bindgen]
impl RawTransaction {
    /// Whether it ended by nobody's doing: its locks were taken away, or its broker was closed under it.
    #[wasm_bindgen(getter, js_name = isLost)]
    pub fn is_lost(&self) -> bool {
        self.transaction.is_lost()
    }

    /// Whether its commit failed by the storage.
    #[wasm_bindgen(getter, js_name = isUnstored)]
    pub fn is_unstored(&self) -> bool {
        self.transaction.is_unstored()
    }

    /// GET CONVERSATION GROUP. Gives null when there is none.
    #[wasm_bindgen(js_name = getConversationGroup)]
    pub fn get_conversation_group(&self, queue: String, timeout: Option<f64>, signal: Option<AbortSignal>) -> Promise {
        self.call(Ok(Call::Verb(Verb::GetConversationGroup(queue.into(), timeout))), signal, JsValue::UNDEFINED)
    }

    /// Commits.
    pub fn commit(&self) -> Promise {
        let transaction = Rc::clone(&self.transaction);
        promise(async move { transaction.commit().await.map(|()| JsValue::UNDEFINED) })
    }

    /// Rolls back because the work on the messages failed; `code`: that of the broker's error that it failed with.
    pub fn fail(&self, code: Option<String>) -> Promise {
        let transaction = Rc::clone(&self.transaction);
        promise(async move {
            transaction.fail(code.as_deref().and_then(ErrorCode::named)).await;
            Ok(JsValue::UNDEFINED)
        })
    }

    /// Rolls back because a handler failed, and counts it. Gives what comes next, or null: it is lost, or its commit failed by the storage.
    pub fn recover(&self, failure: JsValue, policy: JsValue) -> Promise {
        let transaction = Rc::clone(&self.transaction);
        promise(async move {
            let (policy, report) = (input::recoverability(&policy), history::report(&failure));
            let recovered = transaction.recover_with(input::failure(&failure), policy, report).await?;
            Ok(recovered.map_or(JsValue::NULL, |recovered| output::recovered(&recovered).0))
        })
    }

    /// Calls `lost` with the reason when the transaction was rolled back because it can't commit any more.
    #[wasm_bindgen(js_name = onLost)]
    pub fn on_lost(&self, lost: Function) {
        // The package throws nothing there.
        self.transaction.on_lost(move |error| _ = lost.call1(&JsValue::UNDEFINED, &to_js(error)));
    }

    /// Rolls back.
    pub fn rollback(&self) {
        self.transaction.rollback();
    }
}
