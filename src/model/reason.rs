//! Why an attempt has failed, in a form that programs can decide by. The text of a failure is only for people.

use std::rc::Rc;

use serde::Deserialize;

use crate::base::Value;
use crate::model::record::{self, Fields, Read};

/// The kind of a failure. It is stored and forgotten together with the failure's text.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Reason {
    /// One of the constants below, or a name of the handler's. Only a saga decides by it.
    pub kind: Rc<str>,
    /// The HTTP status that the attempt got.
    pub status: Option<u64>,
    /// The header `HttpBody` is the start of an HTML page.
    pub is_page: Option<bool>,
}

impl Reason {
    /// The handler has failed without giving a reason.
    pub const ERROR: &str = "error";
    /// The message is on hold because one that it waited for was cancelled.
    pub const DEPENDENCY_CANCELLED: &str = "dependencyCancelled";
    /// Other attempts at the same destination are failing too.
    pub(crate) const OUTAGE: &str = "outage";

    /// A reason without an HTTP response.
    pub fn new(kind: &str) -> Self {
        Self { kind: kind.into(), status: None, is_page: None }
    }

    pub(crate) fn is_outage(&self) -> bool {
        *self.kind == *Self::OUTAGE
    }

    pub(crate) fn record(&self) -> Value {
        Value::list(vec![
            Value::from(&*self.kind),
            self.status.map_or_else(Value::null, record::value),
            self.is_page.map_or_else(Value::null, Value::from),
        ])
    }

    /// Older records have none.
    pub(crate) fn read(value: &Value) -> Read<Option<Self>> {
        if !value.is_list() {
            return Ok(None);
        }
        let mut fields = Fields::part(value)?;
        Ok(Some(Self { kind: fields.text()?, status: fields.optional_number()?, is_page: fields.any().boolean() }))
    }
}
