use super::*;

const HOUR: f64 = 3_600_000.0;
/// Monday, 7 January 2030, at midnight UTC.
const MONDAY: Instant = 21_921.0 * DAY;

/// A zone whose offset, in hours, changes on Wednesday at 01:00 UTC.
struct Zone(f64, f64);

impl Clock for Zone {
    fn now(&self) -> Instant {
        MONDAY
    }

    fn utc_offset(&self, at: Instant) -> f64 {
        HOUR * if at < MONDAY + 49.0 * HOUR { self.0 } else { self.1 }
    }
}

const UTC: Zone = Zone(0.0, 0.0);

fn daily(at: &str, weekdays: Option<&[f64]>) -> Result<Rule> {
    Repeat { at: Some(at.into()), weekdays: weekdays.map(Vec::from), every: None }.rule()
}

fn first(at: &str, zone: &Zone) -> Series {
    Series::begin(daily(at, None).unwrap(), None, MONDAY, zone)
}

/// The first occurrences, in hours from [`MONDAY`].
fn hours(rule: Rule, zone: &Zone) -> Vec<f64> {
    let first = Series::begin(rule, None, MONDAY, zone);
    let all = std::iter::successors(Some(first), |series| Some(series.following(series.slot, zone)));
    all.take(4).map(|series| (series.slot - MONDAY) / HOUR).collect()
}

#[test]
fn a_daily_rule_follows_the_local_calendar() {
    assert_eq!(hours(daily("08:00", None).unwrap(), &Zone(-5.0, -5.0)), [13.0, 37.0, 61.0, 85.0]);
    assert_eq!(hours(daily("00:00", Some(&[1.0])).unwrap(), &UTC), [168.0, 336.0, 504.0, 672.0]);
    assert_eq!(hours(daily("02:00", Some(&[7.0, 2.0])).unwrap(), &Zone(9.0, 9.0)), [17.0, 137.0, 185.0, 305.0]);
}

#[test]
fn a_time_that_daylight_saving_skips_or_repeats_comes_once() {
    assert_eq!(hours(daily("02:30", None).unwrap(), &Zone(1.0, 2.0)), [1.5, 25.5, 49.5, 72.5]);
    assert_eq!(hours(daily("02:30", None).unwrap(), &Zone(2.0, 1.0)), [0.5, 24.5, 48.5, 73.5]);
}

#[test]
fn a_zone_that_is_already_in_a_later_day_gets_one_occurrence_that_day() {
    let series = first("23:00", &Zone(-10.0, -10.0)).following(MONDAY + 9.0 * HOUR, &Zone(-10.0, -10.0));
    assert_eq!(series.slot, MONDAY + 33.0 * HOUR);
    let moved = series.adjusted(series.slot, MONDAY + 20.0 * HOUR, &Zone(12.0, 12.0)).unwrap();
    assert_eq!(moved.slot, MONDAY + 35.0 * HOUR);
}

#[test]
fn a_clock_that_is_set_back_repeats_no_day_unless_it_was_far_off() {
    let series = first("08:00", &UTC);
    assert_eq!(series.adjusted(series.slot, MONDAY - 3.0 * DAY, &UTC), None);
    let corrected = series.adjusted(series.slot, MONDAY - 365.0 * DAY, &UTC).unwrap();
    assert_eq!(corrected.slot, series.slot - 365.0 * DAY);

    let series = Series::begin(Rule::Every(HOUR), None, MONDAY, &UTC);
    assert_eq!(series.adjusted(series.slot, MONDAY - DAY, &UTC).unwrap().slot, MONDAY - DAY + HOUR);
}

#[test]
fn a_time_of_day_may_be_spelt_in_the_usual_ways() {
    for spelling in ["8:00", " 08:00\n", "08:00:00"] {
        assert_eq!(daily(spelling, None).unwrap(), daily("08:00", None).unwrap());
    }
    for wrong in ["24:00", "08:60", "8", "8:0", "08:00:60", "+8:00", "8:00 pm", "08.00", ""] {
        assert!(daily(wrong, None).is_err(), "{wrong}");
    }
}

#[test]
fn a_series_survives_its_header() {
    let named = Series::begin(Rule::Every(HOUR), Some(MONDAY + 5.0), MONDAY, &UTC);
    for series in [first("23:59:59", &UTC), named] {
        assert_eq!(Series::of(series.added_to(None).as_ref()), Some(series));
    }
}
