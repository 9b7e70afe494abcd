//! Parses times and durations in arguments, and formats times for output.

use chrono::{DateTime, SecondsFormat};
use regex::Regex;

/// A lower number of milliseconds since 1970 lies before March 1973. It is far more likely to be a number of seconds.
const MIN_EPOCH_MS: i64 = 100_000_000_000;

/// A higher number of milliseconds lies after the year 5000. It is far more likely to be a number of microseconds.
const MAX_EPOCH_MS: i64 = 1_000 * MIN_EPOCH_MS;

/// Parses a time, and returns milliseconds since the Unix epoch. Every command and page that takes a time uses this.
///
/// The text is a date such as `2026-01-31`, which a `T` or a space and the time of day may follow: `12:00`, `12:00:00`
/// or `12:00:00.000`. It is in UTC unless it ends with an offset: `+01:00`, `+0100` or `+01`. Or else the text is a
/// number of milliseconds since the epoch.
///
/// # Errors
/// The format is invalid, or the number seems to have another unit.
pub fn parse_datetime(text: &str) -> Result<i64, String> {
    let text = text.trim();
    if let Ok(number) = text.parse::<i64>() {
        return check_epoch_ms(number);
    }
    let time = to_rfc3339(text).and_then(|time| DateTime::parse_from_rfc3339(&time).ok());
    let invalid = || format!("{text} is not a time such as 2026-01-31, 2026-01-31T12:00 or 2026-01-31T12:00:00+01:00");
    // No record is older than the epoch, and in requests a negative time has another meaning.
    Ok(time.ok_or_else(invalid)?.timestamp_millis().max(0))
}

fn check_epoch_ms(number: i64) -> Result<i64, String> {
    match number {
        0 | MIN_EPOCH_MS..MAX_EPOCH_MS => Ok(number),
        1..MIN_EPOCH_MS => {
            let time = format_datetime(number * 1_000);
            Err(format!(
                "{number} is too small for milliseconds since 1970; if it is in seconds, write {number}000 or {time}"
            ))
        }
        _ => Err(format!("{number} is not a time in milliseconds since 1970")),
    }
}

/// Fills in the parts that a time may omit.
fn to_rfc3339(text: &str) -> Option<String> {
    const DATE: &str = "([0-9]{4}-[0-9]{2}-[0-9]{2})";
    const TIME: &str = "[Tt ]([0-9]{2}:[0-9]{2})(:[0-9]{2}(?:[.,][0-9]+)?)?";
    const ZONE: &str = " ?(?:[Zz]|UTC|([+-][0-9]{2})(?::?([0-9]{2}))?)";
    let parts = Regex::new(&format!("^{DATE}(?:{TIME}(?:{ZONE})?)?$")).ok()?.captures(text)?;
    let part = |index: usize, default: &'static str| parts.get(index).map_or(default, |part| part.as_str());
    let seconds = part(3, ":00").replace(',', ".");
    Some(format!("{}T{}{seconds}{}:{}", &parts[1], part(2, "00:00"), part(4, "+00"), part(5, "00")))
}

/// Parses a duration: `P1DT2H` as in Kafka's tools, or the short form `1d2h`. The short units are w, d, h, m, s and ms.
/// Returns milliseconds.
///
/// # Errors
/// The format is invalid. Months and years are invalid too, because they have no fixed length.
pub fn parse_duration(text: &str) -> Result<i64, String> {
    let lower = text.to_ascii_lowercase();
    // In ISO 8601, an M before any T or H means months. In the short form, a capital M probably means months too.
    let first_m = lower.find('m').filter(|at| !lower[..*at].contains(['t', 'h']));
    let is_month =
        first_m.is_some_and(|at| lower.starts_with('p') || text[at..].starts_with('M') && !text.contains('S'));
    let units = lower.strip_prefix('p').unwrap_or(&lower).replacen('t', "", 1);
    let ms = sum(&units, &UNITS).filter(|_| !is_month);
    ms.ok_or_else(|| format!("{text} is not a duration such as 30d, 2h30m or PT2H30M; there are no months or years"))
}

/// The units of a duration, in milliseconds.
const UNITS: [(&str, i64); 6] =
    [("w", 604_800_000), ("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];

/// Adds up numbers with units, such as `2h30m`. There must be at least one.
fn sum(mut text: &str, units: &[(&str, i64)]) -> Option<i64> {
    let mut total = 0_i64;
    loop {
        let (number, rest) = text.split_at(text.find(|c: char| c.is_ascii_alphabetic())?);
        let (unit, rest) = rest.split_at(rest.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(rest.len()));
        let (_, factor) = units.iter().find(|(name, _)| *name == unit)?;
        total = total.checked_add(crate::frame::decimal::scaled(number, *factor)?)?;
        if rest.is_empty() {
            return Some(total);
        }
        text = rest;
    }
}

/// Formats milliseconds since the Unix epoch as a UTC time. Returns an empty string if `ms` is out of range.
pub fn format_datetime(ms: i64) -> String {
    DateTime::from_timestamp_millis(ms).map_or_else(String::new, |at| at.to_rfc3339_opts(SecondsFormat::Millis, true))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_in_utc_unless_they_have_a_time_zone_offset() {
        let noon = 1_769_860_800_000;
        assert_eq!(parse_datetime("2026-01-31T12:00:00.000"), Ok(noon));
        assert_eq!(parse_datetime("2026-01-31T12:00:00Z"), Ok(noon));
        assert_eq!(parse_datetime("2026-01-31T17:00:00.000+05:00"), Ok(noon));
        assert_eq!(parse_datetime("2026-01-31"), Ok(noon - 12 * 3_600_000));
        assert!(parse_datetime("yesterday").is_err());
        assert_eq!(format_datetime(noon), "2026-01-31T12:00:00.000Z");
    }

    #[test]
    fn a_time_is_taken_as_pages_and_logs_print_it() {
        for text in [
            "2026-01-31T12:00",
            "2026-01-31 12:00",
            "2026-01-31 12:00:00,000",
            "2026-01-31 12:00:00 UTC",
            "2026-01-31T13:00+01",
            "2026-01-31 06:30:00 -0530",
            "1769860800000",
        ] {
            assert_eq!(parse_datetime(text), Ok(1_769_860_800_000), "{text}");
        }
        assert_eq!(parse_datetime("1969-12-31T23:59:59.999"), Ok(0));
        for invalid in
            ["", "2026-02-30", "2026-01-31T25:00", "2026-01-31T12", "2026-01-31-12:00", "2026-01-31 12:00 CET"]
        {
            assert!(parse_datetime(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn a_number_must_be_in_milliseconds() {
        let error = parse_datetime("1769860800").unwrap_err();
        assert!(error.ends_with("write 1769860800000 or 2026-01-31T12:00:00.000Z"), "{error}");
        for invalid in ["20260131", "-1", "1769860800000000"] {
            assert!(parse_datetime(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn durations_have_units() {
        assert_eq!(parse_duration("P1DT2H3M4S"), Ok(93_784_000));
        assert_eq!(parse_duration("90m"), Ok(5_400_000));
        assert_eq!(parse_duration("PT0S"), Ok(0));
        assert_eq!(
            ["PT1M", "PT0.5S", "1w", "250ms", "1.5h"].map(|it| parse_duration(it).unwrap()),
            [60_000, 500, 604_800_000, 250, 5_400_000]
        );
        let months = ["P1M", "p1m", "P1Y", "P1M1D", "1M", "1mo", "P1MT1H"];
        for (text, seconds) in [("P1H", 3_600), ("P30S", 30), ("P2h30m", 9_000), ("T5M", 300), ("1dT2h", 93_600)] {
            assert_eq!(parse_duration(text), Ok(seconds * 1_000), "{text}");
        }
        for invalid in ["", "P", "PT", "5", "h", "-1h", "1h5", "soon", "99999999999999999d"].iter().chain(&months) {
            assert!(parse_duration(invalid).is_err(), "{invalid}");
        }
    }
}
