//! Durations in messages.

/// Formats milliseconds as a whole number of a suitable unit, rounded down: `90 s`, `36 h`, `7 days`.
pub fn rough_duration(ms: i64) -> String {
    let (count, unit) = in_time_unit(ms);
    format!("{} {unit}", count as i64)
}

/// Converts milliseconds to a suitable unit. Minutes, hours and days are used from two on.
pub fn in_time_unit(ms: i64) -> (f64, &'static str) {
    let (unit_ms, unit) = match ms {
        ..1_000 => (1, "ms"),
        1_000..120_000 => (1_000, "s"),
        120_000..7_200_000 => (60_000, "min"),
        7_200_000..172_800_000 => (3_600_000, "h"),
        _ => (86_400_000, "days"),
    };
    (ms as f64 / f64::from(unit_ms), unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_rounded_down_in_its_unit() {
        let texts = [999, 119_999, 120_000, 7_200_000, 172_799_999, 172_800_000].map(rough_duration);
        assert_eq!(texts, ["999 ms", "119 s", "2 min", "2 h", "47 h", "2 days"]);
    }
}
