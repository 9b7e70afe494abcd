//! Compares JSON numbers by their exact values, however many digits they have.

/// The value of a decimal number: `digits` times ten to the power of `exponent`. Each value has only one form, so
/// `19.90`, `19.9` and `1.99e1` are equal.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Number {
    is_negative: bool,
    /// Has no zeros at either end, and so is empty for zero.
    digits: String,
    exponent: i64,
}

impl Number {
    /// Returns `None` if the text is no number.
    pub fn parse(text: &str) -> Option<Self> {
        let unsigned = text.strip_prefix('-').unwrap_or(text);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        if whole.is_empty() || !whole.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let exponent: i32 = exponent.parse().ok()?;
        let all = [whole, fraction].concat();
        let trimmed = all.trim_end_matches('0');
        if trimmed.is_empty() {
            return Some(Self::default());
        }
        Some(Self {
            is_negative: text.starts_with('-'),
            digits: trimmed.trim_start_matches('0').to_owned(),
            exponent: i64::from(exponent) + whole.len() as i64 - trimmed.len() as i64,
        })
    }
}
