//! `RawBroker`: opening, closing, and what the package reads without a promise. Other files add methods.

use std::rc::Rc;

use futures_util::FutureExt;
use js_sys::{Function, Promise};
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;

use super::error::{promise, to_js};
use super::settings::{given, size_limit};
use super::transaction::RawTransaction;
use super::{input, output};
use crate::base::{CollectVec, Value};
use crate::model::{OutcomeState, OwnContracts, Thrown};
use crate::outbox::{self, Relay};
use crate::web::convert::{read, read_or_default, write};
use crate::web::registry::{self, Member};
use crate::web::settings::{Callbacks, Settings};

/// Deletes a broker with what is staged for it, and the databases in `others`. Its brokers close first, in every context.
#[wasm_bindgen(js_name = deleteBroker)]
pub fn delete_broker(name: String, others: JsValue) -> Promise {
    promise(async move {
        outbox::delete_broker(&name, Value(others).items().iter().filter_map(Value::text).collect_vec()).await?;
        Ok(JsValue::UNDEFINED)
    })
}

/// A broker.
#[wasm_bindgen]
#[derive(Debug)]
pub struct RawBroker {
    pub(super) member: Rc<Member>,
    pub(super) contracts: Rc<OwnContracts>,
    pub(super) relay: Rc<Relay>,
}

/// Reads a page token: the `next` of the previous page.
pub(super) fn position(token: &JsValue) -> crate::base::Result<Option<Vec<f64>>> {
    read(token, "token")
}

#[wasm_bindgen]
impl RawBroker {
    /// Opens a broker. `on_notification` receives the notifications of commits; `on_close`, once, the reason for closing.
    pub fn open(name: String, options: JsValue, on_notification: Function, on_close: Function) -> Promise {
        promise(async move {
            let (settings, given) = (read_or_default::<Settings>(&options, "options")?, given(&options)?);
            let callbacks = Callbacks { on_notification, on_close, size_limit: size_limit(&options) };
            let member = registry::join(&name, &settings, given, callbacks).await?;
            member.core.staging_clock.get_or_init(|| Box::new(outbox::record::cancel_time));
            let relay = Relay::start(&member, super::relay::hook(Value(options.clone()).field("prepare").0.into()));
            if !Value(options).field("delayed").field("timeToTriggerDispatchCircuitBreaker").is_undefined() {
                member.core.poller.has_dispatch_time.set(true);
            }
            Ok(Self { member, contracts: Rc::default(), relay }.into())
        })
    }

    /// The UUID that the database got when it was created.
    #[wasm_bindgen(getter, js_name = instanceId)]
    pub fn instance_id(&self) -> String {
        self.member.instance_id().to_string()
    }

    /// The encoded sample that the database was created with; undefined without a codec.
    #[wasm_bindgen(getter, js_name = codecSample)]
    pub fn codec_sample(&self) -> JsValue {
        self.member.codec_sample().0
    }

    /// Whether bodies may hold Blobs.
    #[wasm_bindgen(js_name = canStoreBlobs)]
    pub fn can_store_blobs(&self) -> Promise {
        let member = Rc::clone(&self.member);
        promise(async move { Ok(member.connection.can_store_blobs().await.into()) })
    }

    /// The validation of a message type: N, E, J or S; undefined for an unknown type.
    #[wasm_bindgen(js_name = validationOf)]
    pub fn validation_of(&self, message_type: &str) -> JsValue {
        self.member.validation_of(message_type).map_or(JsValue::UNDEFINED, |validation| validation.letter().into())
    }

    /// The validation of a queue's `enqueue`: N, E, J or S; undefined for an unknown queue.
    #[wasm_bindgen(js_name = bodyOf)]
    pub fn body_of(&self, queue: &str) -> JsValue {
        self.member.body_of(queue).map_or(JsValue::UNDEFINED, |validation| validation.letter().into())
    }

    /// The validators of message types and queues, shared by all brokers on this connection. The package fills the map.
    #[wasm_bindgen(getter)]
    pub fn validators(&self) -> js_sys::Map {
        self.member.connection.validators.clone()
    }

    /// Gives the engine a function that resolves in a later task, and never fails. Only the first call has an effect.
    #[wasm_bindgen(js_name = setNextTask)]
    pub fn set_next_task(&self, next_task: Function) {
        let next_task = move || {
            let next = Promise::resolve(&next_task.call0(&JsValue::UNDEFINED).unwrap_or_default());
            JsFuture::from(next).map(drop).boxed_local()
        };
        self.member.core.commits.next_task.get_or_init(|| Rc::new(next_task));
    }

    /// What has changed among them since a version.
    #[wasm_bindgen(js_name = outcomeChanges)]
    pub fn outcome_changes(&self, queue: String, key: Option<String>, since: JsValue) -> Promise {
        let member = Rc::clone(&self.member);
        promise(async move {
            let changes =
                member.outcome_changes(&queue, key.as_deref(), &position(&since)?.unwrap_or_default()).await?;
            output::outcome_changes(&changes)
        })
    }

    /// Stores the outcome of a request that has ended in the fetch entry. `result` is plain data, or undefined for one
    /// that was cancelled.
    #[wasm_bindgen(js_name = recordOutcome)]
    pub fn record_outcome(
        &self,
        queue: String,
        key: Option<String>,
        id: String,
        result: JsValue,
        may_be_applied: bool,
    ) -> Promise {
        let member = Rc::clone(&self.member);
        let state = match result.is_undefined() {
            true => OutcomeState::Cancelled { may_be_applied },
            false => OutcomeState::Done { result: Value(result), packing: 0 },
        };
        promise(
            async move { member.record_outcome(&queue, key.as_deref(), &id, state).await.map(|()| JsValue::UNDEFINED) },
        )
    }

    /// Whether a queue has `keepOutcomes`, by the cached definitions.
    #[wasm_bindgen(js_name = keepsOutcomes)]
    pub fn keeps_outcomes(&self, queue: &str) -> bool {
        self.member.core.catalog().keeps_outcomes(queue)
    }

    /// Cancels pending messages, with `running` also those that a handler has. Resolves to how many. `at` is the time of
    /// the call by the staging clock.
    #[wasm_bindgen(js_name = cancelPending)]
    pub fn cancel_pending(&self, queue: String, filter: JsValue, running: bool, at: f64) -> Promise {
        let member = Rc::clone(&self.member);
        promise(async move {
            let (filter, state) = input::pending_filter(&filter)?;
            write(&member.cancel_as_of(&queue, (&filter, state), running, Some(at)).await?)
        })
    }

    /// Makes retrying and failed messages ready. Resolves to how many.
    #[wasm_bindgen(js_name = retryNow)]
    pub fn retry_now(&self, queue: String, filter: JsValue) -> Promise {
        let member = Rc::clone(&self.member);
        promise(async move {
            let (filter, state) = input::pending_filter(&filter)?;
            write(&member.retry_now(&queue, &filter, state).await?)
        })
    }

    /// Moves messages from the error queue back to where they failed, or with `discard` deletes them. Resolves to how many.
    pub fn redrive(&self, filter: JsValue, discard: bool) -> Promise {
        let member = Rc::clone(&self.member);
        promise(async move {
            let input::Selection { key, ids, .. } = input::selection(&filter)?;
            write(&member.redrive(&read_or_default(&filter, "filter")?, key, ids.map(Rc::new), discard).await?)
        })
    }

    /// The time by the broker's clock, in epoch milliseconds.
    pub fn now(&self) -> f64 {
        self.member.core.host.clock.now()
    }

    /// Publishes a critical error to every open broker of the database.
    pub fn warn(&self, source: &str, name: &str, message: &str, code: Option<String>) {
        let error = Thrown { name: name.into(), message: message.into(), code: code.map(Into::into) };
        self.member.warn(source, error);
    }

    /// Sets the function that logs warnings.
    #[wasm_bindgen(js_name = onWarning)]
    pub fn on_warning(&self, log: Function) {
        // The package's function never throws.
        self.member.on_warning(move |text| _ = log.call1(&JsValue::UNDEFINED, &text.into()));
    }

    /// Logs a warning, unless one of this kind was logged before.
    #[wasm_bindgen(js_name = warnOnce)]
    pub fn warn_once(&self, kind: &str, text: &str) {
        self.member.core.warnings.once(kind, text);
    }

    /// Begins a transaction.
    pub fn begin(&self) -> Result<RawTransaction, JsValue> {
        self.member.begin().map(|transaction| RawTransaction { transaction }).map_err(|error| to_js(&error))
    }

    /// Closes the broker. Idempotent.
    pub fn close(&self) -> Promise {
        let member = Rc::clone(&self.member);
        promise(async move {
            member.close().await;
            Ok(JsValue::UNDEFINED)
        })
    }
}
