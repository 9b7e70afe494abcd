//! Sizes and durations with units, such as `10GiB` and `7d`, in options and configuration values.

use config::{ConfigType, Scope};

use crate::frame::decimal::scaled;
use crate::frame::error::ToolError;
use crate::frame::time::parse_duration;

/// Parses a number of bytes, with an optional unit: KiB, MiB, GiB and TiB count in 1024s, kB, MB, GB and TB in 1000s.
///
/// # Errors
/// The text is no such size, or is too large for `T`.
pub fn parse_size<T: TryFrom<i64>>(text: &str) -> Result<T, String> {
    let (number, unit) = text.split_at(text.find(|c: char| c.is_ascii_alphabetic()).unwrap_or(text.len()));
    let power = |prefix: &u8| b"kmgt".iter().zip(1..).find(|(it, _)| *it == prefix).map(|(_, power)| power);
    let factor = match unit.to_ascii_lowercase().as_bytes() {
        [] | [b'b'] => Some(1),
        [prefix, b'b'] => power(prefix).map(|power| 1000_i64.pow(power)),
        [prefix, b'i', b'b'] => power(prefix).map(|power| 1024_i64.pow(power)),
        _ => None,
    };
    let size = factor.and_then(|factor| scaled(&plain_number(number), factor)).and_then(|size| size.try_into().ok());
    size.ok_or_else(|| format!("{text} is not a size such as 1048576, 500MB or 10GiB"))
}

/// Parses a number of bytes per second, as [`parse_size`] does. It may end in `/s`.
///
/// # Errors
/// As for [`parse_size`].
pub fn parse_rate<T: TryFrom<i64>>(text: &str) -> Result<T, String> {
    parse_size(text.strip_suffix("/s").unwrap_or(text))
}

/// Turns a number as the console prints it, such as `−1,234`, into `-1234`. A comma is removed only if it separates
/// groups of three digits, so `1,5` stays invalid.
pub fn plain_number(text: &str) -> String {
    let text = text.trim().replace('−', "-");
    let mut groups = text.trim_start_matches(['-', '+']).split(',');
    let is_digits = |group: &str| group.bytes().all(|byte| byte.is_ascii_digit());
    let first = groups.next().unwrap_or_default();
    let is_first_valid = is_digits(first) && (1..=3).contains(&first.len()) && !first.starts_with('0');
    if is_first_valid && groups.all(|group| group.len() == 3 && is_digits(group)) {
        text.replace(',', "")
    } else {
        text
    }
}

/// Parses a duration as [`parse_duration`] does, or as the console prints it: `7 days`, `2.5 h` or `30 min`.
fn parse_printed_duration(text: &str) -> Result<i64, String> {
    let Some((number, unit)) = text.split_once(' ') else { return parse_duration(text) };
    let unit = match unit {
        "day" | "days" => "d",
        "hour" | "hours" => "h",
        "min" | "minute" | "minutes" => "m",
        other => other,
    };
    parse_duration(&format!("{}{unit}", plain_number(number))).or_else(|_| parse_duration(text))
}

/// Formats a number of bytes, such as `512 B` or `1.5 GiB`.
pub fn format_size(bytes: i64) -> String {
    for (unit, shift) in [("TiB", 40), ("GiB", 30), ("MiB", 20), ("KiB", 10)] {
        if bytes >= 1 << shift {
            return format!("{:.1} {unit}", bytes as f64 / (1_i64 << shift) as f64);
        }
    }
    format!("{bytes} B")
}

/// Parses a number of milliseconds, or a duration with units.
///
/// # Errors
/// The text is neither.
pub fn parse_ms(text: &str) -> Result<i64, String> {
    text.parse().or_else(|_| parse_duration(text))
}

/// The ends of the keys that are durations, with their units in milliseconds.
const TIME_KEYS: [(&str, i64); 4] = [(".ms", 1), (".seconds", 1_000), (".minutes", 60_000), (".hours", 3_600_000)];

/// Returns a configuration value as Kafka takes it. For a known key that is a number, converts units, `unlimited` and
/// commas between groups of digits. Leaves all other values to the broker.
///
/// # Errors
/// The unit does not fit the key.
pub fn config_value(key: &str, value: &str) -> Result<String, ToolError> {
    let scopes = [Scope::Topic, Scope::Broker, Scope::Group, Scope::ClientMetrics];
    let kind = scopes.into_iter().find_map(|scope| config::key(scope, key)).map(|key| key.kind);
    let is_rate = key.ends_with(".throttled.rate") || key.ends_with(".bytes.per.second");
    if !matches!(kind, Some(ConfigType::Short | ConfigType::Int | ConfigType::Long | ConfigType::Double)) {
        return Ok(value.to_owned());
    }
    if value == "unlimited" {
        // Only a retention has -1 for this. In other keys, -1 may mean a default or "off".
        return Ok(match kind {
            _ if key.contains("retention.") && !key.contains("delete.") => "-1".to_owned(),
            Some(ConfigType::Long) => i64::MAX.to_string(),
            _ => value.to_owned(),
        });
    }
    let time_unit = TIME_KEYS.into_iter().find(|(end, _)| key.ends_with(end));
    let is_iso_duration = time_unit.is_some() && value.starts_with(['P', 'p']);
    let has_unit = (is_iso_duration || value.starts_with(|c: char| c.is_ascii_digit()))
        && value.ends_with(|c: char| c.is_ascii_alphabetic());
    let number = match time_unit {
        _ if !has_unit => return Ok(plain_number(value)),
        Some((end, unit_ms)) => parse_printed_duration(value).and_then(|ms| match ms % unit_ms {
            0 => Ok(ms / unit_ms),
            _ => Err(format!("{value} is not a whole number of {}", &end[1..])),
        }),
        None if is_rate => parse_rate(value),
        None if key.split('.').any(|word| word == "bytes") || key.ends_with("buffer.size") => parse_size(value),
        None => return Ok(value.to_owned()),
    };
    number.map(|number: i64| number.to_string()).map_err(|reason| ToolError::Usage(format!("{key}: {reason}")))
}

/// Parses the value of a quota. A byte rate may have a unit.
///
/// # Errors
/// The value is no such number.
pub fn quota_value(key: &str, value: &str) -> Result<f64, ToolError> {
    let size = || parse_rate::<i64>(value).ok().filter(|_| key.ends_with("_byte_rate")).map(|bytes| bytes as f64);
    let number = plain_number(value).parse().ok().or_else(size);
    number.ok_or_else(|| ToolError::Usage(format!("the value of {key} is not a number: {value}")))
}

/// Parses a `KEY=VALUE` argument for a configuration, as [`config_value`] does.
///
/// # Errors
/// The `=` is missing, or the unit does not fit the key.
pub fn config_entry(text: &str) -> Result<(String, String), String> {
    let (key, value) = key_value(text)?;
    let value = config_value(&key, &value).map_err(|error| error.to_string())?;
    Ok((key, value))
}

/// Parses a `KEY=VALUE` argument.
///
/// # Errors
/// The `=` is missing.
pub fn key_value(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("it must be KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_binary_or_decimal_units() {
        let sizes = ["17", "17B", "1kB", "1.5KiB", "10 GiB", "2tb"].map(|text| parse_size::<u64>(text).unwrap());
        assert_eq!(sizes, [17, 17, 1_000, 1_536, 10 << 30, 2_000_000_000_000]);
        for invalid in ["", "GiB", "-1", "10G", "1e3", "1.2.3MB", "99999999TiB"] {
            assert!(parse_size::<u64>(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn only_keys_that_are_sizes_or_durations_have_their_units_converted() {
        for (entry, expected) in [
            ("retention.ms=7d", Some("604800000")),
            ("retention.ms=PT2H30M", Some("9000000")),
            ("retention.ms=-1", Some("-1")),
            ("retention.bytes=10GiB", Some("10737418240")),
            ("log.cleaner.io.max.bytes.per.second=1MB", Some("1000000")),
            ("leader.replication.throttled.rate=1MiB", Some("1048576")),
            ("ssl.key.password=7d", Some("7d")),
            ("log.retention.hours=7d", Some("168")),
            ("log.retention.hours=90m", None),
            ("retention.ms=7 days", Some("604800000")),
            ("retention.ms=30 min", Some("1800000")),
            ("retention.ms=unlimited", Some("-1")),
            ("flush.ms=unlimited", Some("9223372036854775807")),
            ("follower.replication.throttled.rate=10 MiB/s", Some("10485760")),
            ("flush.messages=1,234", Some("1234")),
            ("flush.messages=1,5", Some("1,5")),
            ("retention.bytes=0,500 GiB", None),
            ("leader.replication.throttled.replicas=1,234", Some("1,234")),
            ("retention.ms=10GiB", None),
            ("retention.ms=1M", None),
            ("segment.bytes=7d", None),
        ] {
            assert_eq!(config_entry(entry).ok().map(|(_, value)| value).as_deref(), expected, "{entry}");
        }
    }
}
