//! A series: a delayed message that carries its rule, and is stored again for the rule's next time whenever it falls due.
//!
//! The rule is in a header, so it passes through a codec, the handoff and a custom store like the rest of the message.
//! Both APIs take these headers out of what a handler sees.

use std::rc::Rc;

use num_traits::ToPrimitive;
use serde::Deserialize;

use crate::base::{BLUR, Clock, CollectVec, Error, Instant, Means, Part, Result, Value};
use crate::model::message::header_object;
use crate::model::record::float;

/// The header with the numbers of [`Series::text`].
pub(crate) const SERIES: &str = "PocketBroker.Series";
/// The header that an occurrence gets when it enters its queue: the time at which it was due.
pub(crate) const SCHEDULED_FOR: &str = "PocketBroker.ScheduledFor";

const DAY: f64 = 86_400_000.0;
/// The shortest and the longest `every`: a second and a hundred years.
const SHORTEST: f64 = 1_000.0;
const LONGEST: f64 = 3_155_760_000_000.0;
/// No daily rule has so long a gap. A time that is further away was planned by a clock that was wrong.
const TOO_FAR: f64 = 14.0 * DAY;
const ALL_WEEKDAYS: u64 = 0b111_1111;

/// The option `repeat` of `enqueue`, as it was given.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
pub struct Repeat {
    /// A local time of day, as "08:00" or "08:00:30".
    pub at: Option<Rc<str>>,
    /// Only with `at`. 1 is Monday and 7 is Sunday. Default: all.
    pub weekdays: Option<Vec<f64>>,
    /// Milliseconds from one occurrence to the next.
    pub every: Option<f64>,
}

impl Repeat {
    pub(crate) fn rule(&self) -> Result<Rule> {
        let refuse = |problem| Err(Error::invalid_argument("repeat", problem));
        match (&self.at, &self.weekdays, self.every) {
            (Some(_), _, Some(_)) => refuse("has both `at` and `every`, which exclude each other. Give one"),
            (None, _, None) => refuse("needs `at`, a time of day, or `every`, a duration"),
            (None, Some(_), Some(_)) => refuse("has `weekdays` with `every`. They work only with `at`"),
            (None, None, Some(every)) if (SHORTEST..=LONGEST).contains(&every) => Ok(Rule::Every(every.ceil())),
            (None, None, Some(_)) => {
                let problem = "is not a duration from a second to a hundred years";
                Err(Error::invalid_argument("repeat.every", problem).by(Means::Duration))
            }
            (Some(at), weekdays, None) => {
                let Some(second) = second_of_day(at) else {
                    let problem = "is not a time of day from \"00:00\" to \"23:59\"";
                    return Err(Error::invalid_argument("repeat.at", problem));
                };
                let Some(weekdays) = weekdays.as_deref().map_or(Some(ALL_WEEKDAYS), weekday_bits) else {
                    let problem = "needs at least one day, each from 1 for Monday to 7 for Sunday";
                    return Err(Error::invalid_argument("repeat.weekdays", problem));
                };
                Ok(Rule::Daily { second, weekdays })
            }
        }
    }
}

fn second_of_day(text: &str) -> Option<u64> {
    let parts: Vec<&str> = text.trim_ascii().split(':').collect_vec();
    let (hour, minute, second) = match *parts {
        [hour, minute] => (hour, minute, "00"),
        [hour, minute, second] => (hour, minute, second),
        _ => return None,
    };
    let below = |part: &str, digits: usize, end: u64| {
        let is_digits = (digits..=2).contains(&part.len()) && part.bytes().all(|byte| byte.is_ascii_digit());
        part.parse::<u64>().ok().filter(|number| is_digits && *number < end)
    };
    Some(below(hour, 1, 24)? * 3_600 + below(minute, 2, 60)? * 60 + below(second, 2, 60)?)
}

fn weekday_bits(weekdays: &[f64]) -> Option<u64> {
    let mut bits = 0;
    for day in weekdays {
        bits |= 1 << (0..7_u32).find(|bit| f64::from(bit + 1) == *day)?;
    }
    (bits > 0).then_some(bits)
}

/// When a series has its occurrences.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Rule {
    /// In milliseconds.
    Every(f64),
    /// At this second of the local day. Bit 0 of `weekdays` is Monday.
    Daily { second: u64, weekdays: u64 },
}

/// A rule, and what it has planned for one occurrence.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Series {
    pub(crate) rule: Rule,
    /// The time that was planned. The next one follows from this, so a `reschedule` moves only its own occurrence.
    pub(crate) slot: Instant,
    /// Of a daily rule: the first local day, counted from 1970, that may have the next occurrence.
    next_day: f64,
    /// `delay` or `deliverAt` has named the time, so the rule never moves it.
    is_named: bool,
}

impl Series {
    /// For the first occurrence, which is at `named` or else at the rule's next time.
    pub(crate) fn begin(rule: Rule, named: Option<Instant>, now: Instant, clock: &dyn Clock) -> Self {
        let slot = named.map_or(now, |named| named.max(now)).ceil();
        let first = Self { rule, slot, next_day: 0.0, is_named: true };
        if named.is_some() { first } else { first.following(now, clock) }
    }

    /// For the occurrence after this one. It leaves out those that are already past.
    pub(crate) fn following(self, now: Instant, clock: &dyn Clock) -> Self {
        match self.rule {
            Rule::Every(every) => {
                let missed = ((now - self.slot) / every).floor().max(0.0);
                Self { slot: self.slot + (missed + 1.0) * every, is_named: false, ..self }
            }
            Rule::Daily { second, weekdays } => {
                let mut day = self.next_day.max(local_day(now, clock));
                // Today and a week.
                for _ in 0..7 {
                    if weekdays >> weekday(day) & 1 == 1 && instant_of(day, second, clock) > now {
                        break;
                    }
                    day += 1.0;
                }
                Self { slot: instant_of(day, second, clock), next_day: day + 1.0, is_named: false, ..self }
            }
        }
    }

    /// The same occurrence by today's time zone and clock, if that moves it. `time` is when its message is due.
    pub(crate) fn adjusted(self, time: Instant, now: Instant, clock: &dyn Clock) -> Option<Self> {
        if self.is_named || time != self.slot {
            return None;
        }
        let adjusted = match self.rule {
            Rule::Every(every) if self.slot > now + every + BLUR => Self { slot: (now + every).ceil(), ..self },
            Rule::Every(_) => self,
            Rule::Daily { .. } if self.slot > now + TOO_FAR => Self { next_day: 0.0, ..self }.following(now, clock),
            Rule::Daily { second, .. } => {
                let day = self.next_day - 1.0;
                let slot = instant_of(day, second, clock);
                // The new zone is in a later day, which has an occurrence of its own.
                let is_skipped = slot < now && now < self.slot && day < local_day(now, clock);
                if is_skipped { self.following(now, clock) } else { Self { slot, ..self } }
            }
        };
        (adjusted != self).then_some(adjusted)
    }

    /// Whole numbers: `every` or 0, the second, the weekdays, the slot, the next day, and 1 if the time is named.
    pub(crate) fn text(self) -> Rc<str> {
        let [every, second, weekdays] = match self.rule {
            Rule::Every(every) => [whole(every), 0, 0],
            Rule::Daily { second, weekdays } => [0, second, weekdays],
        };
        let [slot, next_day, is_named] = [whole(self.slot), whole(self.next_day), self.is_named.into()];
        format!("{every} {second} {weekdays} {slot} {next_day} {is_named}").into()
    }

    pub(crate) fn read(text: &Value) -> Option<Self> {
        let text = text.text()?;
        let mut numbers = text.split(' ').map(|number| number.parse::<u64>().ok());
        let mut next = || numbers.next().flatten();
        let rule = match (float(next()?), next()?, next()?) {
            (0.0, second, weekdays) => Rule::Daily { second, weekdays },
            (every, ..) => Rule::Every(every.max(SHORTEST)),
        };
        Some(Self { rule, slot: float(next()?), next_day: float(next()?), is_named: next()? == 1 })
    }

    /// The one that a message with these headers belongs to.
    pub(crate) fn of(headers: Option<&Part>) -> Option<Self> {
        Self::read(&headers?.value().field(SERIES))
    }

    /// A message's headers with this series.
    pub(crate) fn added_to(self, headers: Option<&Part>) -> Option<Part> {
        with_header(headers, SERIES, self.text())
    }
}

/// The headers with which a message of a series enters its queue.
pub(crate) fn as_occurrence(headers: Option<&Part>, due: Instant) -> Option<Part> {
    with_header(headers, SCHEDULED_FOR, whole(due).to_string().into())
}

fn with_header(headers: Option<&Part>, name: &'static str, value: Rc<str>) -> Option<Part> {
    Some(headers.map(Part::value).unwrap_or_default().merged(&header_object(&[(name, value)])).into())
}

fn whole(number: f64) -> u64 {
    number.to_u64().unwrap_or_default()
}

fn local_day(at: Instant, clock: &dyn Clock) -> f64 {
    ((at + clock.utc_offset(at)) / DAY).floor()
}

/// 0 is Monday. The first day of 1970 was a Thursday.
fn weekday(day: f64) -> u64 {
    whole(day + 3.0) % 7
}

/// A local time that the clock shows twice is the earlier one. One that it skips is as much later as the clock has jumped.
fn instant_of(day: f64, second: u64, clock: &dyn Clock) -> Instant {
    let local = day * DAY + float(second) * 1_000.0;
    let candidates = [local - DAY, local + DAY].map(|near| local - clock.utc_offset(near));
    let [before, _] = candidates;
    candidates.into_iter().find(|at| at + clock.utc_offset(*at) == local).unwrap_or(before)
}

#[cfg(test)]
mod tests;
