//! The rule of a series.

use std::time::{Duration, SystemTime};

use num_traits::ToPrimitive;

use super::time::{millis, system_time};
use crate::base::Value;
use crate::model::record::float;
use crate::model::series::{self, Rule, SCHEDULED_FOR, SERIES, Series};

/// When a message [repeats](super::Enqueue::repeat).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Repeat {
    /// The local time of day, as "08:00" or "08:00:30".
    pub at: Option<String>,
    /// The days on which `at` counts. `None` is every day.
    pub weekdays: Option<Vec<u8>>,
    /// The time from one occurrence to the next.
    pub every: Option<Duration>,
}

impl Repeat {
    /// Every day when the device's clock shows this time, from "00:00" to "23:59". Outside a browser, that clock shows UTC.
    pub fn at(time: impl Into<String>) -> Self {
        Self { at: Some(time.into()), weekdays: None, every: None }
    }

    /// In a steady rhythm, of a second or longer.
    pub fn every(time: Duration) -> Self {
        Self { at: None, weekdays: None, every: Some(time) }
    }

    /// Limits [`at`](Self::at) to these days. 1 is Monday, and 7 is Sunday.
    #[must_use]
    pub fn weekdays(self, days: impl IntoIterator<Item = u8>) -> Self {
        Self { weekdays: Some(days.into_iter().collect()), ..self }
    }

    pub(super) fn into_option(self) -> series::Repeat {
        let weekdays = self.weekdays.map(|days| days.into_iter().map(f64::from).collect());
        series::Repeat { at: self.at.map(Into::into), weekdays, every: self.every.map(millis) }
    }

    /// That of the series to which a message with these headers belongs.
    pub(super) fn of(headers: &Value) -> Option<Self> {
        Some(match Series::read(&headers.field(SERIES))?.rule {
            Rule::Every(every) => Self::every(Duration::from_millis(every.to_u64()?)),
            Rule::Daily { second, weekdays } => {
                let time = format!("{:02}:{:02}:{:02}", second / 3_600, second / 60 % 60, second % 60);
                let days: Vec<u8> = (1..=7).filter(|day| weekdays >> (day - 1) & 1 == 1).collect();
                Self {
                    weekdays: (days.len() < 7).then_some(days),
                    ..Self::at(time.strip_suffix(":00").unwrap_or(&time))
                }
            }
        })
    }
}

pub(super) fn scheduled_for(headers: &Value) -> Option<SystemTime> {
    headers.field(SCHEDULED_FOR).text()?.parse().ok().map(float).map(system_time)
}
