//! The arguments that have no Rust type of the same shape. The others derive `Deserialize` where they are defined.

use std::rc::Rc;

use serde::Deserialize;
use wasm_bindgen::JsValue;

use crate::base::{Body, Result, Value};
use crate::model::{Failure, FailureKind, Finally, PendingFilter, PendingState, Recoverability, RowQuery, Thrown};
use crate::web::convert::{Opaque, read, read_or_default};

/// A body that the package has packed and measured.
pub(super) fn body(value: JsValue, packing: u32, size: f64) -> Body {
    Body { value: Value(value).into(), packing, size }
}

/// Reads the fields `body`, `packing` and `size` of an object.
pub(super) fn body_of(given: &JsValue, name: &str) -> Result<Body> {
    #[derive(Deserialize)]
    struct RawBody {
        #[serde(default)]
        body: Opaque,
        packing: u32,
        size: f64,
    }
    let raw: RawBody = read(given, name)?;
    Ok(body(raw.body.0, raw.packing, raw.size))
}

/// The fields of a filter that the Rust filter types take as separate parameters.
#[derive(Default, Deserialize)]
pub(super) struct Selection {
    pub(super) key: Option<Rc<str>>,
    pub(super) service: Option<Rc<str>>,
    pub(super) conversation: Option<Rc<str>>,
    /// Message ids, in ascending order.
    pub(super) ids: Option<Vec<Rc<str>>>,
}

pub(super) fn selection(filter: &JsValue) -> Result<Selection> {
    read_or_default(filter, "filter")
}

pub(super) fn row_query(filter: &JsValue) -> Result<RowQuery> {
    Ok(RowQuery { filter: read_or_default(filter, "filter")?, key: selection(filter)?.key })
}

pub(super) fn pending_filter(filter: &JsValue) -> Result<(PendingFilter, Option<PendingState>)> {
    #[derive(Default, Deserialize)]
    struct InState {
        state: Option<PendingState>,
    }
    let InState { state } = read_or_default(filter, "filter")?;
    Ok((read_or_default(filter, "filter")?, state))
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RawFailure {
    kind: RawFailureKind,
    after: Option<f64>,
    name: Rc<str>,
    message: Rc<str>,
    code: Option<Rc<str>>,
    message_id: Rc<str>,
    queue: Rc<str>,
    stack: Rc<str>,
    endpoint: Rc<str>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum RawFailureKind {
    Ordinary,
    Unrecoverable,
    Later,
}

pub(super) fn failure(failure: &JsValue) -> Result<Failure> {
    let RawFailure { kind, after, name, message, code, message_id, queue, stack, endpoint } = read(failure, "failure")?;
    let kind = match kind {
        RawFailureKind::Ordinary => FailureKind::Ordinary,
        RawFailureKind::Unrecoverable => FailureKind::Unrecoverable,
        RawFailureKind::Later => FailureKind::Later(after),
    };
    Ok(Failure { kind, error: Thrown { name, message, code }, message_id, queue, stack, endpoint })
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct RawRecoverability {
    immediate_retries: Option<u64>,
    delayed_retries: Option<u64>,
    time_increase: Option<f64>,
    finally: Option<RawFinally>,
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum RawFinally {
    ErrorQueue,
    RetryForever,
    Rollback,
    Hold,
}

/// Reads a policy, and whether it puts a message on hold after the last retry.
pub(super) fn recoverability(policy: &JsValue) -> Result<(Recoverability, bool)> {
    let raw: RawRecoverability = read_or_default(policy, "recoverability")?;
    let default = Recoverability::default();
    let policy = Recoverability {
        immediate_retries: raw.immediate_retries.unwrap_or(default.immediate_retries),
        delayed_retries: raw.delayed_retries.unwrap_or(default.delayed_retries),
        time_increase: raw.time_increase.unwrap_or(default.time_increase),
        finally: match raw.finally {
            Some(RawFinally::Rollback) => Finally::Rollback,
            Some(RawFinally::RetryForever) => Finally::RetryForever,
            Some(RawFinally::ErrorQueue | RawFinally::Hold) => Finally::ErrorQueue,
            None => default.finally,
        },
    };
    Ok((policy, raw.finally == Some(RawFinally::Hold)))
}
