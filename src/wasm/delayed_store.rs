//! Adapts the application's custom delayed message store to [`DelayedMessageStore`].

use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use wasm_bindgen::JsValue;

use super::given::{self, Rejection};
use super::input;
use super::rows::RawDelayed;
use crate::base::{Error, ErrorCode, Result, Value};
use crate::model::{DelayedFilter, DelayedMessage, DelayedMessageStore, Fetched, TransactionMode};
use crate::web::convert::{Opaque, read, write};

/// The package's wrapper around the store. It checks arguments and results, and omits the methods that the store lacks.
#[derive(Debug)]
pub(super) struct GivenStore(pub(super) JsValue);

impl GivenStore {
    /// Calls a method and reads its result. A method that the store lacks gives undefined.
    fn call<T: DeserializeOwned>(
        &self,
        method: &'static str,
        arguments: &[JsValue],
    ) -> LocalBoxFuture<'static, Result<T>> {
        let call = given::call(&self.0, method, arguments);
        async move { read(&call.await.map_err(|rejection| failed(method, rejection))?.unwrap_or_default(), method) }
            .boxed_local()
    }
}

fn failed(method: &'static str, Rejection { message, unrecoverable, cause }: Rejection) -> Error {
    let problem = if message.is_empty() { "it gave no reason" } else { &message };
    let text = format!("The delayed message store has failed in `{method}`: {problem}");
    let error = Error::new(ErrorCode::DelayedStoreFailed, text).with("method", method).caused_by(cause.into());
    if unrecoverable { error.with("unrecoverable", true) } else { error }
}

fn raw(message: &DelayedMessage) -> JsValue {
    // It holds no `u64`, so writing cannot fail.
    write(&RawDelayed::from(message)).unwrap_or_default()
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RawGivenDelayed {
    message_id: Rc<str>,
    destination: Rc<str>,
    time: f64,
    headers: Option<Opaque>,
    properties: Vec<(Rc<str>, Rc<str>)>,
    retries: u64,
}

fn message(given: &Opaque) -> Result<DelayedMessage> {
    let RawGivenDelayed { message_id, destination, time, headers, properties, retries } = read(&given.0, "message")?;
    let (headers, body) = (headers.map(|headers| Value::from(headers).into()), input::body_of(&given.0, "message")?);
    Ok(DelayedMessage { message_id, destination, time, headers, properties, body, number_of_retries: retries })
}

fn fetched(given: Option<Opaque>) -> Result<Fetched> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct RawFetched {
        message_id: Option<Rc<str>>,
        problem: Option<Rc<str>>,
    }
    let Some(given) = given else { return Ok(Fetched::Nothing) };
    let RawFetched { message_id, problem } = read(&given.0, "message")?;
    Ok(match problem {
        Some(problem) => Fetched::Unreadable { raw: input::body_of(&given.0, "message")?, message_id, problem },
        None => Fetched::Message(message(&given)?),
    })
}

impl DelayedMessageStore for GivenStore {
    fn setup_infrastructure(
        &self,
        endpoint_name: &str,
        mode: TransactionMode,
        instance_id: &str,
    ) -> LocalBoxFuture<'static, Result<()>> {
        self.call("setupInfrastructure", &[endpoint_name.into(), mode.name().into(), instance_id.into()])
    }

    fn initialize(&self, endpoint_name: &str, mode: TransactionMode) -> LocalBoxFuture<'static, Result<()>> {
        self.call("initialize", &[endpoint_name.into(), mode.name().into()])
    }

    fn store(&self, message: DelayedMessage) -> LocalBoxFuture<'static, Result<bool>> {
        self.call("store", &[raw(&message)])
    }

    fn remove(&self, message: DelayedMessage) -> LocalBoxFuture<'static, Result<bool>> {
        self.call("remove", &[raw(&message)])
    }

    fn increment_failure_count(
        &self,
        message: DelayedMessage,
        next_attempt: f64,
    ) -> LocalBoxFuture<'static, Result<bool>> {
        self.call("incrementFailureCount", &[raw(&message), next_attempt.into()])
    }

    fn next(&self) -> LocalBoxFuture<'static, Result<Option<f64>>> {
        self.call("next", &[])
    }

    fn fetch_next_due_timeout(&self, at: f64) -> LocalBoxFuture<'static, Result<Fetched>> {
        self.call("fetchNextDueTimeout", &[at.into()]).map(|given| fetched(given?)).boxed_local()
    }

    fn release(&self, message: DelayedMessage) -> LocalBoxFuture<'static, Result<()>> {
        self.call("release", &[raw(&message)])
    }

    fn select(&self, filter: &DelayedFilter) -> LocalBoxFuture<'static, Result<Option<Vec<DelayedMessage>>>> {
        let arguments = [filter.destination.as_deref().into(), filter.before.into(), filter.limit.into()];
        let call = self.call::<Option<Vec<Opaque>>>("select", &arguments);
        async move { call.await?.map(|rows| rows.iter().map(message).collect()).transpose() }.boxed_local()
    }

    fn can_select(&self) -> bool {
        given::method(&self.0, "select").is_some()
    }

    fn count(&self) -> LocalBoxFuture<'static, Result<Option<u64>>> {
        self.call("count", &[])
    }
}
