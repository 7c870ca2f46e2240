//! [`History`] and [`Report`] as plain objects.

use std::rc::Rc;

use serde::{Deserialize, Serialize};
use wasm_bindgen::JsValue;

use crate::base::{CollectVec, Result};
use crate::model::history::HTTP_STATUS;
use crate::model::record::float;
use crate::model::{History, RETRY_KEY, Report};
use crate::web::convert::read;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RawHistory<'a> {
    sent: f64,
    refused_since: Option<f64>,
    pauses: Vec<(&'a str, f64, f64)>,
}

impl<'a> From<&'a History> for RawHistory<'a> {
    fn from(history: &'a History) -> Self {
        let pauses = history.pauses.iter().map(|pause| (&*pause.destination, pause.since, pause.until)).collect_vec();
        Self { sent: float(history.sent), refused_since: history.refused_since, pauses }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RawReport {
    sent: Option<u64>,
    refused_since: Option<f64>,
    is_firm: Option<bool>,
    jitter: Option<f64>,
    headers: Option<FailureHeaders>,
}

/// Reads the report among the fields of a failure or of a transport's answer.
pub(super) fn report(given: &JsValue, name: &str) -> Result<Report> {
    let raw: RawReport = read(given, name)?;
    Ok(Report {
        sent: raw.sent,
        refused_since: raw.refused_since,
        pause: None,
        is_firm: raw.is_firm.unwrap_or_default(),
        jitter: raw.jitter.unwrap_or_default(),
        headers: raw.headers.unwrap_or_default().into_pairs(),
    })
}

/// The headers that the package may add to a message in the error queue.
#[derive(Default, Deserialize)]
pub(super) struct FailureHeaders {
    #[serde(rename = "HttpStatus")]
    status: Option<Rc<str>>,
    #[serde(rename = "HttpBody")]
    body: Option<Rc<str>>,
    #[serde(rename = "HttpRetryKey")]
    retry_key: Option<Rc<str>>,
    #[serde(rename = "HttpKeepKey")]
    keep_key: Option<Rc<str>>,
    #[serde(rename = "HttpAttempted")]
    attempted: Option<Rc<str>>,
}

impl FailureHeaders {
    pub(super) fn into_pairs(self) -> Vec<(&'static str, Rc<str>)> {
        let all = [
            (HTTP_STATUS, self.status),
            ("HttpBody", self.body),
            (RETRY_KEY, self.retry_key),
            ("HttpKeepKey", self.keep_key),
            ("HttpAttempted", self.attempted),
        ];
        all.into_iter().filter_map(|(name, value)| Some((name, value?))).collect_vec()
    }
}
