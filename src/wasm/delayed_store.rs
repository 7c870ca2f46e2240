//! Adapts the application's custom delayed message store to [`DelayedMessageStore`].

use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use wasm_bindgen::prelude::*;

use super::{given, input, output};
use crate::base::{Error, ErrorCode, Result, Value};
use crate::model::{DelayedFilter, DelayedMessage, DelayedMessageStore, Fetched, TransactionMode};

/// The package's wrapper around the store. It checks arguments and results, and omits the methods that the store lacks.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct GivenStore(pub(super) JsValue);

impl GivenStore {
    /// Calls a method. `None`: the store does not have it.
    fn call(&self, method: &'static str, arguments: &[JsValue]) -> LocalBoxFuture<'static, Result<Option<JsValue>>> {
        let call = given::call(&self.0, method, arguments);
        async move { call.await.map_err(|thrown| failed(method, &thrown)) }.boxed_local()
    }

    fn call_and_read<T: 'static>(
        &self,
        method: &'static str,
        arguments: &[JsValue],
        read: impl FnOnce(JsValue) -> T + 'static,
    ) -> LocalBoxFuture<'static, Result<T>> {
        let call = self.call(method, arguments);
        async move { Ok(read(call.await?.unwrap_or_default())) }.boxed_local()
    }
}

/// The error for a call that the wrapper rejected with `thrown`.
fn failed(method: &'static str, thrown: &JsValue) -> Error {
    let problem = input::field(thrown, "message").text().filter(|problem| !problem.is_empty());
    let problem = problem.unwrap_or_else(|| "it gave no reason".to_owned());
    let text = format!("The delayed message store has failed in `{method}`: {problem}");
    let error = Error::new(ErrorCode::DelayedStoreFailed, text).with("method", method);
    let error = error.caused_by(input::field(thrown, "cause"));
    if input::flag(thrown, "unrecoverable") == Some(true) { error.with("unrecoverable", true) } else { error }
}

fn raw(message: &DelayedMessage) -> JsValue {
    output::delayed(message).0
}

/// Reads a message that the wrapper has checked.
fn message(given: &JsValue) -> DelayedMessage {
    let text = |name: &'static str| input::text(given, name).unwrap_or_default();
    let headers = input::field(given, "headers");
    let mut properties = Vec::new();
    let mut texts = input::field(given, "properties").items().into_iter().filter_map(|text| text.text());
    while let (Some(name), Some(value)) = (texts.next(), texts.next()) {
        properties.push((Rc::from(name), Rc::from(value)));
    }
    DelayedMessage {
        message_id: text("messageId"),
        destination: text("destination"),
        time: input::number(given, "time").unwrap_or(f64::NAN),
        headers: (!headers.is_null() && !headers.is_undefined()).then(|| headers.into()),
        properties,
        body: input::body_of(given),
        number_of_retries: input::whole(given, "retries").unwrap_or_default(),
    }
}

fn fetched(given: &JsValue) -> Fetched {
    if given.is_null() || given.is_undefined() {
        return Fetched::Nothing;
    }
    match input::text(given, "problem") {
        Some(problem) => {
            Fetched::Unreadable { raw: input::body_of(given), message_id: input::text(given, "messageId"), problem }
        }
        None => Fetched::Message(message(given)),
    }
}

impl DelayedMessageStore for GivenStore {
    fn setup_infrastructure(
        &self,
        endpoint_name: &str,
        mode: TransactionMode,
        instance_id: &str,
    ) -> LocalBoxFuture<'static, Result<()>> {
        self.call_and_read("setupInfrastructure", &[endpoint_name.into(), mode.name().into(), instance_id.into()], drop)
    }

    fn initialize(&self, endpoint_name: &str, mode: TransactionMode) -> LocalBoxFuture<'static, Result<()>> {
        self.call_and_read("initialize", &[endpoint_name.into(), mode.name().into()], drop)
    }

    fn store(&self, message: DelayedMessage) -> LocalBoxFuture<'static, Result<bool>> {
        self.call_and_read("store", &[raw(&message)], |answer| answer.is_truthy())
    }

    fn remove(&self, message: DelayedMessage) -> LocalBoxFuture<'static, Result<bool>> {
        self.call_and_read("remove", &[raw(&message)], |answer| answer.is_truthy())
    }

    fn increment_failure_count(
        &self,
        message: DelayedMessage,
        next_attempt: f64,
    ) -> LocalBoxFuture<'static, Result<bool>> {
        self.call_and_read("incrementFailureCount", &[raw(&message), next_attempt.into()], |answer| answer.is_truthy())
    }

    fn next(&self) -> LocalBoxFuture<'static, Result<Option<f64>>> {
        self.call_and_read("next", &[], |answer| answer.as_f64())
    }

    fn fetch_next_due_timeout(&self, at: f64) -> LocalBoxFuture<'static, Result<Fetched>> {
        self.call_and_read("fetchNextDueTimeout", &[at.into()], |answer| fetched(&answer))
    }

    fn release(&self, message: DelayedMessage) -> LocalBoxFuture<'static, Result<()>> {
        self.call_and_read("release", &[raw(&message)], drop)
    }

    fn select(&self, filter: &DelayedFilter) -> LocalBoxFuture<'static, Result<Option<Vec<DelayedMessage>>>> {
        let optional = |number: Option<f64>| number.map_or(JsValue::UNDEFINED, JsValue::from);
        let destination = filter.destination.as_deref().map_or(JsValue::UNDEFINED, JsValue::from);
        let call = self.call("select", &[destination, optional(filter.before), optional(filter.limit)]);
        async move {
            let rows = call.await?;
            Ok(rows.map(|rows| Value(rows).items().iter().map(|row| message(&row.0)).collect()))
        }
        .boxed_local()
    }

    fn can_select(&self) -> bool {
        given::method(&self.0, "select").is_some()
    }

    fn count(&self) -> LocalBoxFuture<'static, Result<Option<u64>>> {
        let call = self.call("count", &[]);
        async move {
            let count = call.await?.map(|count| count.as_f64());
            Ok(count.map(|count| count.and_then(|count| num_traits::ToPrimitive::to_u64(&count)).unwrap_or_default()))
        }
        .boxed_local()
    }
}
