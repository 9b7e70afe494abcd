//! Parses and formats numbers as Java does. The exact format matters: Kafka's tools print config values, and tests
//! compare them as text.

/// Formats a number as `Double.toString` does: always with a decimal point. Zero and magnitudes in `1e-3..1e7` use
/// plain notation; all others use scientific notation.
pub fn java_double(n: f64) -> String {
    if n.is_nan() {
        return "NaN".into();
    }
    if n.is_infinite() {
        return if n > 0.0 { "Infinity".into() } else { "-Infinity".into() };
    }
    let magnitude = n.abs();
    if magnitude == 0.0 || (1e-3..1e7).contains(&magnitude) {
        return format!("{n:?}");
    }
    let text = format!("{n:e}");
    match text.split_once('e') {
        Some((digits, exponent)) if !digits.contains('.') => format!("{digits}.0E{exponent}"),
        Some((digits, exponent)) => format!("{digits}E{exponent}"),
        None => text,
    }
}

/// Formats the minimum or maximum of a config's valid range. Integers get no decimal point.
pub fn plain(n: f64) -> String {
    if n.fract() == 0.0 { format!("{n:.0}") } else { java_double(n) }
}

/// Parses a number in decimal notation as `Double.parseDouble` does.
pub fn parse_double(text: &str) -> Option<f64> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    if unsigned == "NaN" {
        return Some(f64::NAN);
    }
    if unsigned == "Infinity" {
        return Some(if text.starts_with('-') { f64::NEG_INFINITY } else { f64::INFINITY });
    }
    let text = text.strip_suffix(['f', 'F', 'd', 'D']).unwrap_or(text);
    match unsigned.starts_with(|c: char| c.is_ascii_digit() || c == '.') {
        true => text.parse().ok(),
        false => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doubles_print_as_in_java() {
        for (n, text) in [
            (0.5, "0.5"),
            (1.0, "1.0"),
            (0.05, "0.05"),
            (f64::MAX, "1.7976931348623157E308"),
            (1e7, "1.0E7"),
            (0.0001, "1.0E-4"),
            (1234567.5, "1234567.5"),
            (0.0, "0.0"),
            (-2.5e-5, "-2.5E-5"),
        ] {
            assert_eq!(java_double(n), text);
        }
    }

    #[test]
    fn doubles_parse_as_in_java() {
        for (text, n) in
            [("1e3", Some(1000.0)), ("+.5", Some(0.5)), ("2f", Some(2.0)), ("inf", None), ("", None), ("1x", None)]
        {
            assert_eq!(parse_double(text), n, "{text}");
        }
    }
}
