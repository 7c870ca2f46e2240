//! For `#[serde(with)]`: an optional duration as milliseconds.

use std::time::Duration;

use num_traits::ToPrimitive;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::client::format_rules::MAX_SAFE_INTEGER;
use crate::client::time::millis;

pub(super) fn serialize<S: Serializer>(time: &Option<Duration>, serializer: S) -> Result<S::Ok, S::Error> {
    time.map(|time| millis(time).to_u64().unwrap_or(MAX_SAFE_INTEGER)).serialize(serializer)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    let Some(millis) = Option::<f64>::deserialize(deserializer)? else { return Ok(None) };
    let time = duration(millis).ok_or_else(|| de::Error::custom(format!("{millis} is not a time in milliseconds")))?;
    Ok(Some(time))
}

pub(super) fn duration(millis: f64) -> Option<Duration> {
    millis.ceil().to_u64().map(Duration::from_millis)
}
