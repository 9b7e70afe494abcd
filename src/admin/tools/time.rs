//! Parses times and durations in arguments, and formats times for output.

use chrono::{DateTime, SecondsFormat};

/// Parses a time as Kafka's tools do: `2026-01-31T12:00:00.000`, in UTC unless a time zone offset follows. The time of
/// day is optional. Returns milliseconds since the Unix epoch.
///
/// # Errors
/// The format is invalid.
pub fn parse_datetime(text: &str) -> Result<i64, String> {
    let (date, time) = text.split_once('T').unwrap_or((text, "00:00:00"));
    let zone = if time.contains(['+', '-', 'Z']) { "" } else { "Z" };
    let time = DateTime::parse_from_rfc3339(&format!("{date}T{time}{zone}"));
    time.map(|time| time.timestamp_millis()).map_err(|_| format!("{text} is not a time such as 2026-01-31T12:00:00"))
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
        total = total.checked_add(crate::units::scaled(number, *factor)?)?;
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
