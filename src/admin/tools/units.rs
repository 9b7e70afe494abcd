//! Sizes and durations with units, such as `10GiB` and `7d`, in options and configuration values.

use config::Scope;

use crate::error::ToolError;
use crate::time::parse_duration;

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
    let size = factor.and_then(|factor| scaled(number.trim_end(), factor)).and_then(|size| size.try_into().ok());
    size.ok_or_else(|| format!("{text} is not a size such as 1048576, 500MB or 10GiB"))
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

/// Returns a decimal number times `factor`, rounded down; `None` if it is invalid, negative or too large.
pub fn scaled(number: &str, factor: i64) -> Option<i64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if whole.is_empty() || !whole.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let digits: i128 = [whole, fraction].concat().parse().ok()?;
    let divisor = 10_i128.checked_pow(fraction.len().try_into().ok()?)?;
    (digits.checked_mul(factor.into())? / divisor).try_into().ok()
}

/// Returns a configuration value as Kafka takes it. Converts the units in the value of a key that Kafka counts in bytes
/// or milliseconds, and leaves all other values to the broker.
///
/// # Errors
/// The unit does not fit the key.
pub fn config_value(key: &str, value: &str) -> Result<String, ToolError> {
    let is_iso_duration = key.ends_with(".ms") && value.starts_with(['P', 'p']);
    let has_unit = (is_iso_duration || value.starts_with(|c: char| c.is_ascii_digit()))
        && value.ends_with(|c: char| c.is_ascii_alphabetic());
    let scopes = [Scope::Topic, Scope::Broker, Scope::Group, Scope::ClientMetrics];
    let is_known = scopes.into_iter().any(|scope| config::key(scope, key).is_some());
    let is_rate = key.ends_with(".throttled.rate");
    let number = match key {
        _ if !has_unit || !(is_known || is_rate) => return Ok(value.to_owned()),
        _ if key.ends_with(".ms") => parse_duration(value),
        _ if key.split('.').any(|word| word == "bytes") || is_rate => parse_size(value),
        _ => return Ok(value.to_owned()),
    };
    number.map(|number: i64| number.to_string()).map_err(|reason| ToolError::Usage(format!("{key}: {reason}")))
}

/// Parses the value of a quota. A byte rate may have a unit.
///
/// # Errors
/// The value is no such number.
pub fn quota_value(key: &str, value: &str) -> Result<f64, ToolError> {
    let size = || parse_size::<i64>(value).ok().filter(|_| key.ends_with("_byte_rate")).map(|bytes| bytes as f64);
    let number = value.parse().ok().or_else(size);
    number.ok_or_else(|| ToolError::Usage(format!("the value of {key} is not a number: {value}")))
}

/// Parses a `KEY=VALUE` argument for a configuration, as [`config_value`] does.
///
/// # Errors
/// The `=` is missing, or the unit does not fit the key.
pub fn config_entry(text: &str) -> Result<(String, String), String> {
    let (key, value) = crate::options::key_value(text)?;
    let value = config_value(&key, &value).map_err(|error| error.to_string())?;
    Ok((key, value))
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
    fn only_keys_in_bytes_or_milliseconds_have_their_units_converted() {
        for (entry, expected) in [
            ("retention.ms=7d", Some("604800000")),
            ("retention.ms=PT2H30M", Some("9000000")),
            ("retention.ms=-1", Some("-1")),
            ("retention.bytes=10GiB", Some("10737418240")),
            ("log.cleaner.io.max.bytes.per.second=1MB", Some("1000000")),
            ("leader.replication.throttled.rate=1MiB", Some("1048576")),
            ("ssl.key.password=7d", Some("7d")),
            ("log.retention.hours=7d", Some("7d")),
            ("retention.ms=10GiB", None),
            ("retention.ms=1M", None),
            ("segment.bytes=7d", None),
        ] {
            assert_eq!(config_entry(entry).ok().map(|(_, value)| value).as_deref(), expected, "{entry}");
        }
    }
}
