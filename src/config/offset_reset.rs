//! The values of `share.auto.offset.reset` (`ShareGroupAutoOffsetResetStrategy`, KIP-1106).

/// Where a share group starts in a partition that is new to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetReset {
    /// At the log start offset.
    Earliest,
    /// At the high watermark.
    Latest,
    /// At the first record that is no older than this.
    ByDuration {
        /// The age in milliseconds.
        ms: i64,
    },
}

impl OffsetReset {
    /// Parses `earliest`, `latest` or `by_duration:PnDTnHnMn.nS`.
    pub fn parse(text: &str) -> Option<Self> {
        match text.to_ascii_uppercase().as_str() {
            "EARLIEST" => Some(Self::Earliest),
            "LATEST" => Some(Self::Latest),
            other => duration_ms(other.strip_prefix("BY_DURATION:")?).map(|ms| Self::ByDuration { ms }),
        }
    }
}

/// Parses what `java.time.Duration.parse` accepts as a non-negative duration, such as `P2DT3H4M5.6S`.
fn duration_ms(text: &str) -> Option<i64> {
    let rest = text.strip_prefix('P').or_else(|| text.strip_prefix("+P")).filter(|rest| !rest.is_empty())?;
    let (days, time) = match rest.split_once('T') {
        Some((_, "")) => return None,
        split => split.unwrap_or((rest, "")),
    };
    let days = sum_ms(days, &[('D', 86_400_000)])?;
    Some(days.saturating_add(sum_ms(time, &[('H', 3_600_000), ('M', 60_000), ('S', 1000)])?))
}

/// Adds up numbers with units. The units must appear in the order of `units`, each at most once. Only seconds may have
/// a fraction.
fn sum_ms(mut text: &str, units: &[(char, i64)]) -> Option<i64> {
    let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let mut sum: i64 = 0;
    for (unit, unit_ms) in units {
        let Some((number, rest)) = text.split_once(*unit) else { continue };
        let number = number.strip_prefix('+').unwrap_or(number);
        let (whole, fraction) = number.split_once('.').filter(|_| *unit == 'S').unwrap_or((number, ""));
        if !is_digits(whole) || !is_digits(fraction) || fraction.len() > 9 {
            return None;
        }
        let fraction_ms: i64 = format!("{fraction:0<3.3}").parse().ok()?;
        sum = sum.saturating_add(whole.parse::<i64>().ok()?.saturating_mul(*unit_ms)).saturating_add(fraction_ms);
        text = rest;
    }
    text.is_empty().then_some(sum)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_parsed_as_in_java() {
        let ms = |text: &str| match OffsetReset::parse(&format!("by_duration:{text}"))? {
            OffsetReset::ByDuration { ms } => Some(ms),
            other => panic!("{other:?} is no duration"),
        };
        assert_eq!(ms("P2DT3H4M5.6S"), Some(2 * 86_400_000 + 3 * 3_600_000 + 4 * 60_000 + 5600));
        assert_eq!([ms("pt0.0129s"), ms("+PT+1M"), ms("P1D")], [Some(12), Some(60_000), Some(86_400_000)]);
        for invalid in ["", "P", "PT", "P1DT", "PT1S1M", "PT1H1H", "PT1.5M", "-PT1S", "PT-1S", "PT.5S", "P1W", "1H"] {
            assert_eq!(ms(invalid), None, "{invalid}");
        }
    }
}
