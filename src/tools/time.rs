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

/// Parses a duration: `P1DT2H` as in Kafka's tools, or the short form `1d2h`. The units are d, h, m and s. Returns
/// milliseconds.
///
/// # Errors
/// The format is invalid.
pub fn parse_duration(text: &str) -> Result<i64, String> {
    let invalid = || format!("{text} is not a duration such as 2h30m or PT2H30M");
    let mut total = 0_i64;
    let mut number = String::new();
    let mut is_complete = false;
    for character in text.trim_start_matches(['P', 'p']).chars() {
        is_complete = false;
        let unit = match character.to_ascii_lowercase() {
            '0'..='9' => {
                number.push(character);
                continue;
            }
            't' if number.is_empty() => continue,
            'd' => 86_400_000,
            'h' => 3_600_000,
            'm' => 60_000,
            's' => 1_000,
            _ => return Err(invalid()),
        };
        let count: i64 = std::mem::take(&mut number).parse().map_err(|_| invalid())?;
        total = count.checked_mul(unit).and_then(|ms| total.checked_add(ms)).ok_or_else(invalid)?;
        is_complete = true;
    }
    if is_complete { Ok(total) } else { Err(invalid()) }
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
        for invalid in ["", "P", "PT", "5", "h", "soon", "99999999999999999d"] {
            assert!(parse_duration(invalid).is_err(), "{invalid}");
        }
    }
}
