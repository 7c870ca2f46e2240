//! A body in the encodings of an envelope. `pkg/src/broker/body/encode.ts` does the same for the npm package.

use std::fmt;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use num_traits::ToPrimitive;
use serde::{Deserialize, Serialize};
use serde_json::{Number, Value as Json};

use super::devalue;
use crate::base::{Body, Value};
use crate::client::format_rules::{MAX_SAFE_INTEGER, WORD, deeper};
use crate::client::shape::Shape;
use crate::model::message::count;
use crate::model::record::float;
use crate::remote::inbound::MAX_BYTES;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Encoding {
    None,
    Json,
    Devalue,
    Base64,
}

/// Why a body can't be encoded or decoded.
#[derive(Debug)]
pub(super) enum Problem {
    Malformed(String),
    /// It is a body, but only for JavaScript.
    Unsupported(String),
    TooLarge,
}

impl Problem {
    pub(super) fn unsupported(kind: &str) -> Self {
        Self::Unsupported(format!("it has a JavaScript {kind}, which Rust can't send or receive"))
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Malformed(problem) | Self::Unsupported(problem) => f.write_str(problem),
            Self::TooLarge => f.write_str("it is larger than 4 MiB"),
        }
    }
}

pub(super) const BYTES: &str = "Uint8Array";

/// An envelope's `bodyEncoding` and `body`.
pub(super) fn encode(body: &Body) -> Result<(Encoding, Option<Json>), Problem> {
    // Only a body with a Blob is packed.
    if body.packing != 0 {
        return Err(Problem::unsupported("Blob"));
    }
    let value = body.value.value();
    if let Some(json) = to_json(value.clone(), 0) {
        return Ok((Encoding::Json, Some(json)));
    }
    Ok(match value.clone().into() {
        Shape::Undefined => (Encoding::None, None),
        Shape::Bytes(bytes) => (Encoding::Base64, Some(BASE64_STANDARD.encode(bytes).into())),
        _ => (Encoding::Devalue, Some(devalue::stringify(value)?.into())),
    })
}

/// `None` if JSON would alter it.
pub(super) fn to_json(value: Value, depth: u32) -> Option<Json> {
    let part = |part| to_json(part, deeper(depth).ok()?);
    match value.into() {
        Shape::Null => Some(Json::Null),
        Shape::Bool(flag) => Some(flag.into()),
        Shape::Number(number) => json_number(number),
        Shape::Text(text) => Some((*text).into()),
        Shape::List(items) => items.into_iter().map(part).collect(),
        Shape::Object(fields) => {
            fields.into_iter().map(|(name, value)| Some((name.to_string(), part(value)?))).collect()
        }
        _ => None,
    }
}

/// `None` for NaN, infinity and -0. A whole number gets no ".0".
pub(super) fn json_number(number: f64) -> Option<Json> {
    match number.to_i64() {
        Some(0) if number == 0.0 && number.is_sign_negative() => None,
        Some(whole) if number.fract() == 0.0 && whole.unsigned_abs() <= MAX_SAFE_INTEGER => Some(whole.into()),
        _ => Number::from_f64(number).map(Json::Number),
    }
}

/// A sender's text, for an error.
pub(super) fn shortened(text: &str) -> String {
    text.chars().take(32).collect()
}

/// Builds a body and measures it. It stops at the limit, because a few bytes of devalue can describe gigabytes.
#[derive(Default)]
pub(super) struct Decoder {
    /// The bytes so far, also after a failure.
    pub(super) size: f64,
}

impl Decoder {
    /// The body of an envelope with this `bodyEncoding`, `bodyType` and `body`.
    pub(super) fn body(
        &mut self,
        encoding: Encoding,
        kind: Option<&str>,
        body: Option<&Json>,
    ) -> Result<Body, Problem> {
        let value = match (encoding, body, kind) {
            (Encoding::None, None, _) => Value::undefined(),
            (Encoding::Json, Some(json), _) => self.json(json, 0)?,
            (Encoding::Devalue, Some(Json::String(text)), _) => devalue::parse(text, self)?,
            (Encoding::Base64, Some(Json::String(text)), Some(kind)) => match kind {
                BYTES | "ArrayBuffer" => Shape::Bytes(self.base64(text)?).into(),
                other => return Err(Problem::unsupported(&shortened(other))),
            },
            _ => return Err(Problem::Malformed("`body` and `bodyType` do not fit `bodyEncoding`".into())),
        };
        Ok(Body { value: value.into(), packing: 0, size: self.size })
    }

    pub(super) fn add(&mut self, bytes: f64) -> Result<(), Problem> {
        self.size += bytes;
        if self.size > MAX_BYTES { Err(Problem::TooLarge) } else { Ok(()) }
    }

    pub(super) fn text<'a>(&mut self, text: &'a str) -> Result<&'a str, Problem> {
        self.add(2.0 * float(count(text.encode_utf16().count())))?;
        Ok(text)
    }

    pub(super) fn base64(&mut self, text: &str) -> Result<Vec<u8>, Problem> {
        self.add(float(count(text.trim_end_matches('=').len()) * 3 / 4))?;
        BASE64_STANDARD.decode(text).map_err(|error| Problem::Malformed(format!("`body` is not base64: {error}")))
    }

    pub(super) fn json(&mut self, json: &Json, depth: u32) -> Result<Value, Problem> {
        self.add(WORD)?;
        let part = |this: &mut Self, part| this.json(part, deeper(depth).map_err(Problem::Unsupported)?);
        Ok(Value::from(match json {
            Json::Null => Shape::Null,
            Json::Bool(flag) => Shape::Bool(*flag),
            Json::Number(number) => number_shape(number),
            Json::String(text) => Shape::Text(self.text(text)?.into()),
            Json::Array(items) => Shape::List(items.iter().map(|item| part(self, item)).collect::<Result<_, _>>()?),
            Json::Object(fields) => {
                let fields = fields.iter().map(|(name, value)| Ok((self.text(name)?.into(), part(self, value)?)));
                Shape::Object(fields.collect::<Result<_, Problem>>()?)
            }
        }))
    }
}

/// An integer is a BigInt if a JavaScript number would change its digits.
fn number_shape(number: &Number) -> Shape {
    let float = number.as_f64().unwrap_or(f64::NAN);
    if number.is_f64() || float.to_string() == number.to_string() {
        Shape::Number(float)
    } else {
        Shape::BigInt(number.to_string().into())
    }
}
