//! Numbers as Java prints them.

use super::Json;

/// Prints a number as Java's `Double.toString` does. NaN and the infinities become strings, because JSON has no numbers
/// for them.
pub fn double(value: f64) -> Json {
    if !value.is_finite() {
        return Json::String(value.to_string().replace("inf", "Infinity"));
    }
    if value == 0.0 || (1e-3..1e7).contains(&value.abs()) {
        return Json::Number(format!("{value:?}"));
    }
    let shortest = format!("{value:E}");
    Json::Number(if shortest.contains('.') { shortest } else { format!("{value:.1E}") })
}

/// Prints a JSON number as `BigDecimal.toString`; `None` if its exponent is out of range.
pub fn decimal(text: &str) -> Option<Json> {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let scale = fraction.len() as i64 - i64::from(exponent.parse::<i32>().ok()?);
    let digits = format!("{whole}{fraction}");
    let (sign, digits) = match digits.trim_start_matches(['-', '0']) {
        "" => ("", "0"),
        digits => (if text.starts_with('-') { "-" } else { "" }, digits),
    };
    let exponent = i32::try_from(digits.len() as i64 - 1 - scale).ok()?;
    Some(Json::Number(if scale == 0 {
        format!("{sign}{digits}")
    } else if scale < 0 || exponent < -6 {
        let (first, rest) = digits.split_at(1);
        format!("{sign}{first}{}{rest}E{exponent:+}", if rest.is_empty() { "" } else { "." })
    } else if exponent < 0 {
        format!("{sign}0.{}{digits}", "0".repeat((-exponent - 1) as usize))
    } else {
        let (whole, fraction) = digits.split_at(exponent as usize + 1);
        format!("{sign}{whole}.{fraction}")
    }))
}
