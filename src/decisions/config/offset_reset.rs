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
    /// Parses `earliest`, `latest` or `by_duration:PnDTnHnMn.nS`, in any letter case.
    pub fn parse(text: &str) -> Option<Self> {
        match text.to_ascii_uppercase().as_str() {
            "EARLIEST" => Some(Self::Earliest),
            "LATEST" => Some(Self::Latest),
            other => duration_ms(other.strip_prefix("BY_DURATION:")?).map(|ms| Self::ByDuration { ms }),
        }
    }

    /// Rewrites `text` so that Kafka accepts it: corrects its letter case, and shortens a duration that would overflow.
    /// Returns `None` if `text` needs no change, or is invalid.
    pub(crate) fn respelled(text: &str) -> Option<String> {
        let spelled = match Self::parse(text)? {
            Self::Earliest | Self::Latest => text.to_ascii_lowercase(),
            Self::ByDuration { ms: i64::MAX } => format!("by_duration:PT{}S", i64::MAX / 1000),
            Self::ByDuration { .. } => format!("by_duration:{}", text.split_once(':')?.1),
        };
        (spelled != text).then_some(spelled)
    }
}

const NANOS_PER_MS: i128 = 1_000_000;

/// Parses what `java.time.Duration.parse` accepts as a non-negative duration, such as `P2DT3H4M5.6S`.
fn duration_ms(text: &str) -> Option<i64> {
    let (sign, text) = split_sign(text);
    let rest = text.strip_prefix('P').filter(|rest| !rest.is_empty())?;
    let (days, time) = match rest.split_once('T') {
        Some((_, "")) => return None,
        split => split.unwrap_or((rest, "")),
    };
    let nanos = sum_nanos(sign, days, &[('D', 86_400)])? + sum_nanos(sign, time, &[('H', 3600), ('M', 60), ('S', 1)])?;
    (nanos >= 0).then(|| i64::try_from(nanos / NANOS_PER_MS).unwrap_or(i64::MAX))
}

/// Parses a part of a duration, such as `3H4M5.6S`, and returns it in nanoseconds. `units` gives each unit's letter and
/// its length in seconds. The units must appear in that order, each at most once. Only seconds may have a fraction.
fn sum_nanos(sign: i128, mut text: &str, units: &[(char, i128)]) -> Option<i128> {
    let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let mut sum = 0;
    for (unit, seconds) in units {
        let Some((number, rest)) = text.split_once(*unit) else { continue };
        let (own_sign, number) = split_sign(number);
        let (whole, fraction) = number.split_once(['.', ',']).filter(|_| *unit == 'S').unwrap_or((number, ""));
        if !is_digits(whole) || !is_digits(fraction) || fraction.len() > 9 {
            return None;
        }
        let (whole, fraction): (i64, i128) = (whole.parse().ok()?, format!("{fraction:0<9}").parse().ok()?);
        let nanos = sign * own_sign * (i128::from(whole) * seconds * 1000 * NANOS_PER_MS + fraction);
        // Reject a huge negative component. Otherwise it could cancel out a huge positive one, and we would accept a
        // duration that overflows when Java parses it.
        if nanos / NANOS_PER_MS < i64::MIN.into() {
            return None;
        }
        sum += nanos;
        text = rest;
    }
    text.is_empty().then_some(sum)
}

fn split_sign(text: &str) -> (i128, &str) {
    (if text.starts_with('-') { -1 } else { 1 }, text.strip_prefix(['+', '-']).unwrap_or(text))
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
        assert_eq!([ms("PT1,5S"), ms("PT1M-0.5S"), ms("-PT-1S")], [Some(1500), Some(59_500), Some(1000)]);
        for invalid in ["", "P", "PT", "P1DT", "PT1S1M", "PT1H1H", "PT1.5M", "-PT1S", "PT-1S", "PT.5S", "P1W", "1H"] {
            assert_eq!(ms(invalid), None, "{invalid}");
        }
    }
}
