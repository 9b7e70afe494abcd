//! Decimal numbers with a unit, as in `1.5h` or `2.5GiB`.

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
