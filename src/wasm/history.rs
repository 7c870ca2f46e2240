//! [`History`] and [`Report`] as plain objects.

use std::rc::Rc;

use wasm_bindgen::JsValue;

use super::input::{field, flag, number, text, whole};
use super::output;
use crate::base::Value;
use crate::model::record::value;
use crate::model::{History, Pause, Report};

/// The headers that the package may add to a message in the error queue.
const HEADERS: [&str; 3] = ["HttpStatus", "HttpBody", "HttpRetryKey"];

pub(super) fn to_js(history: &History) -> Value {
    Value::object(vec![
        ("sent", value(history.sent)),
        ("refusedSince", output::instant(history.refused_since)),
        ("pauses", Value::list(history.pauses.iter().map(Pause::record).collect())),
    ])
}

pub(super) fn report(given: &JsValue) -> Report {
    Report {
        sent: whole(given, "sent"),
        refused_since: number(given, "refusedSince"),
        pause: text(given, "destination").zip(number(given, "pausedUntil")),
        is_firm: flag(given, "isFirm").unwrap_or_default(),
        jitter: number(given, "jitter").unwrap_or_default(),
        headers: headers(given),
    }
}

/// The field `headers` of a report or a refusal.
pub(super) fn headers(given: &JsValue) -> Vec<(&'static str, Rc<str>)> {
    let headers = field(given, "headers").0;
    HEADERS.into_iter().filter_map(|name| Some((name, text(&headers, name)?))).collect()
}
