//! Whether a topic has been still for longer than it usually is.
//!
//! Its past is sampled at ages that double, so a burst of many records counts no more than a single one.

use sorting::Order as _;

/// The ages at which a topic is sampled: from a second to three days.
pub fn sampled_ages_ms() -> impl Iterator<Item = i64> {
    (0..19).map(|doublings| 1_000 << doublings)
}

/// A pause that each promotion waits for anyway.
const SHORT_MS: i64 = 1_000;
/// With more samples than this, the longest pause is taken for an outage.
const FEW: usize = 4;

/// What the samples have shown of a topic.
#[derive(Clone, Debug, Default)]
pub struct Rhythm {
    silent_ms: i64,
    pauses_ms: Vec<i64>,
}

impl Rhythm {
    /// Notes that the topic has had no record for at least this time.
    pub fn note_silence(&mut self, ms: i64) {
        self.silent_ms = self.silent_ms.max(ms);
    }

    /// Notes a pause of at least this time between two records.
    pub fn note_pause(&mut self, ms: i64) {
        self.pauses_ms.push(ms);
    }

    /// Returns the usual pause, if the silence so far is not longer: a producer may be about to write again.
    pub fn unproven_pause_ms(&self) -> Option<i64> {
        let mut pauses = self.pauses_ms.clone();
        pauses.order();
        if pauses.len() > FEW {
            pauses.pop();
        }
        pauses.pop().filter(|usual| *usual > SHORT_MS.max(self.silent_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silence_proves_nothing_until_it_is_longer_than_the_usual_pause() {
        for (silent_ms, pauses_ms, expected) in [
            (1_000, &[][..], None),
            (0, &[20, 900], None),
            (2_000, &[1_000, 4_000], Some(4_000)),
            (8_000, &[1_000, 4_000], None),
            (1_000, &[5, 9, 3_600_000, 2, 7], None),
        ] {
            let rhythm = Rhythm { silent_ms, pauses_ms: pauses_ms.to_vec() };
            assert_eq!(rhythm.unproven_pause_ms(), expected, "{rhythm:?}");
        }
    }
}
