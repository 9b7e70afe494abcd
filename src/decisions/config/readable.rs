//! Formats config values with units, as people would write them.

/// Formats milliseconds or bytes in the largest unit that gives a whole number, such as `7d` or `8MiB`. Returns any
/// other value unchanged.
pub fn readable(key: &str, value: &str) -> String {
    let units: &[(i64, &str)] = match key.rsplit('.').next() {
        Some("ms") => &[(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1_000, "s")],
        Some("bytes") => &[(1 << 40, "TiB"), (1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")],
        _ => &[],
    };
    let Ok(number @ 1..) = value.parse::<i64>() else { return value.to_owned() };
    match units.iter().find(|(size, _)| number % size == 0) {
        Some((size, unit)) => format!("{}{unit}", number / size),
        None => value.to_owned(),
    }
}
