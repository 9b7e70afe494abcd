//! Formats config values with units, as people would write them.

/// Returns a number of milliseconds or bytes in the largest unit that is exact, such as `7d` or `8MiB`. Any other value
/// stays as it is.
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
