//! Numbers, sizes and times as people read them.

use host::clock::now;
use maud::{Html, html};

/// What stands for an unknown value.
pub const UNKNOWN: &str = "–";

/// Formats a number with commas between groups of three digits.
pub fn number(number: i64) -> String {
    let digits = number.unsigned_abs().to_string();
    let mut text = if number < 0 { "−".to_owned() } else { String::new() };
    for (at, digit) in digits.char_indices() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats the length of a list.
pub fn count(count: usize) -> String {
    number(count as i64)
}

/// Formats a count with its noun, such as `1 broker` or `3 brokers`.
pub fn counted(number: usize, noun: &str) -> String {
    format!("{} {noun}{}", count(number), if number == 1 { "" } else { "s" })
}

/// Formats a value that may be unknown.
pub fn known<T>(value: Option<T>, format: impl FnOnce(T) -> String) -> String {
    value.map_or_else(|| UNKNOWN.to_owned(), format)
}

/// Formats a number with about three digits, and without trailing zeros.
fn rounded(value: f64) -> String {
    // The sum of no numbers is -0.0, which would be printed with its sign.
    if value == 0.0 {
        return "0".to_owned();
    }
    let decimals = if value >= 100.0 {
        0
    } else if value >= 1.0 {
        1
    } else {
        2
    };
    let text = format!("{value:.decimals$}");
    if decimals == 0 { text } else { text.trim_end_matches('0').trim_end_matches('.').to_owned() }
}

fn scaled(mut value: f64, base: f64, units: &[&str]) -> String {
    let mut at = 0;
    while value >= base && at + 1 < units.len() {
        (value, at) = (value / base, at + 1);
    }
    rounded(value) + units[at]
}

/// Formats a size, such as `1.5 MiB`.
pub fn bytes(bytes: i64) -> String {
    size(bytes as f64)
}

/// Formats a size that need not be whole.
pub fn size(bytes: f64) -> String {
    scaled(bytes, 1024.0, &[" B", " KiB", " MiB", " GiB", " TiB", " PiB"])
}

/// Formats a rate, such as `1.5 MiB/s`.
pub fn bytes_per_second(bytes: i64) -> String {
    byte_rate(bytes as f64)
}

/// Formats a rate that need not be whole.
pub fn byte_rate(bytes: f64) -> String {
    size(bytes) + "/s"
}

/// Formats an approximate count, such as `1.5k`.
pub fn compact(value: f64) -> String {
    scaled(value, 1000.0, &["", "k", "M", "G", "T"])
}

/// Formats a count per second.
pub fn rate(value: f64) -> String {
    compact(value) + "/s"
}

/// Formats a latency.
pub fn latency(ms: f64) -> String {
    scaled(ms, 1000.0, &[" ms", " s"])
}

/// Formats a duration with its fraction, such as `7 days` or `2.5 h`.
pub fn duration(ms: i64) -> String {
    let (count, unit) = model::in_time_unit(ms);
    format!("{} {unit}", rounded(count))
}

/// Formats a timestamp in UTC, with milliseconds.
pub fn exact_time(ms: i64) -> String {
    tools::queries::format_datetime(ms).replace('T', " ").replace('Z', "")
}

/// Renders a timestamp and its age.
pub fn time(ms: i64) -> Html {
    html! {
        time { (exact_time(ms).split('.').next().unwrap_or_default()) }
        @if let Some(age) = age(ms) { " " span.quiet.age { (age) " ago" } }
    }
}

/// Formats the age of a timestamp (milliseconds since the Unix epoch); `None` if it is in the future.
pub fn age(ms: i64) -> Option<String> {
    let age_ms = now().0.saturating_sub(ms);
    (age_ms >= 0).then(|| model::rough_duration(age_ms))
}

/// Formats node ids as a comma-separated list.
pub fn ids(ids: &[i32]) -> String {
    ids.iter().map(i32::to_string).collect::<Vec<_>>().join(", ")
}

/// Converts the value of a configuration or quota to a readable form, using the unit in its key. Returns `None` if
/// there is nothing to convert.
pub fn meaning(key: &str, value: &str) -> Option<String> {
    let number: i64 = value.parse().ok()?;
    let is_rate = key.ends_with("byte_rate") || key.ends_with(".bytes.per.second") || key.ends_with("throttled.rate");
    let is_size = key.ends_with(".bytes") || key.ends_with("buffer.size");
    let unit = [(".ms", 1), (".seconds", 1_000), (".minutes", 60_000), (".hours", 3_600_000)];
    let unit = unit.into_iter().find(|(suffix, _)| key.ends_with(suffix)).map(|(_, ms)| ms);
    match number {
        // In other keys, -1 may mean a default or "off", so only the key's description can explain it.
        -1 if key.contains("retention.") => Some("unlimited".to_owned()),
        ..=0 => None,
        i64::MAX => Some("unlimited".to_owned()),
        _ if is_rate => Some(byte_rate(number as f64)),
        _ if is_size => Some(bytes(number)),
        _ => Some(duration(number.checked_mul(unit?)?)),
    }
}

/// Renders the value of a configuration or quota: its meaning, and then the exact value.
pub fn setting(key: &str, value: &str) -> Html {
    html! {
        @match meaning(key, value) {
            Some(meaning) => { span.meaning { (meaning) } " " span.quiet.exact { (value) } }
            None if value.is_empty() => span.quiet { "empty" },
            None => span.meaning { (value) },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zero_has_no_sign() {
        assert_eq!([compact(-0.0), rate(-0.0), byte_rate(-0.0)], ["0", "0/s", "0 B/s"]);
    }

    #[test]
    fn settings_are_explained_by_the_unit_in_their_key() {
        let cases = [
            ("retention.ms", "604800000", Some("7 days")),
            ("retention.ms", "-1", Some("unlimited")),
            ("flush.ms", "9223372036854775807", Some("unlimited")),
            ("log.retention.hours", "36", Some("36 h")),
            ("log.retention.hours", "9223372036854775806", None),
            ("segment.bytes", "1610612736", Some("1.5 GiB")),
            ("producer_byte_rate", "102400", Some("100 KiB/s")),
            ("socket.send.buffer.bytes", "-1", None),
            ("num.partitions", "3000", None),
            ("cleanup.policy", "delete", None),
        ];
        for (key, value, expected) in cases {
            assert_eq!(meaning(key, value).as_deref(), expected, "{key}={value}");
        }
    }
}
