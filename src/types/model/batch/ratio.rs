//! Estimates the size of a batch's records, which a compressed batch does not state, from a producer's earlier batches.

/// The unit of the stored ratio: 48 means that records are three times the size of their batch.
const SIXTEENTHS: usize = 16;
/// The ratio that is assumed until a producer has sent a large batch.
const USUAL_RATIO: usize = 3;
/// Batches with fewer bytes of records do not raise the ratio, because they are quick in any case.
const MIN_TELLING_BYTES: usize = 32 << 10;
/// A batch does not lower the ratio if its estimated decompressed size is below this. Small batches compress worse than
/// large ones, and overestimating such a small batch does not delay it.
const MAX_HARMLESS_ESTIMATE: usize = 4 << 10;
/// One batch lowers the ratio by at most this fraction of it.
const FALL_DIVISOR: usize = 16;

/// The compression ratio of a producer's recent batches.
///
/// The ratio rises at once and falls slowly, because the two errors differ in cost. If the estimate is too high, a
/// batch changes threads without need. If it is too low, a batch is decompressed twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompressionRatio(usize);

impl Default for CompressionRatio {
    fn default() -> Self {
        Self(USUAL_RATIO * SIXTEENTHS)
    }
}

impl CompressionRatio {
    /// Returns the expected size of the records in a compressed batch of `batch_bytes`.
    pub fn expand(self, batch_bytes: usize) -> usize {
        batch_bytes.saturating_mul(self.0) / SIXTEENTHS
    }

    /// Learns from a batch. `decompressed_bytes` is 0 if the batch is uncompressed, or was not read.
    pub fn note(&mut self, batch_bytes: usize, decompressed_bytes: usize) {
        if decompressed_bytes == 0 {
            return;
        }
        let estimate = self.expand(batch_bytes);
        let is_telling = if decompressed_bytes >= estimate {
            decompressed_bytes >= MIN_TELLING_BYTES
        } else {
            estimate >= MAX_HARMLESS_ESTIMATE
        };
        if !is_telling {
            return;
        }
        let seen = decompressed_bytes.saturating_mul(SIXTEENTHS).div_ceil(batch_bytes.max(1));
        self.0 = seen.max(self.0 - self.0 / FALL_DIVISOR);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ratio_rises_at_once_and_falls_slowly() {
        let mut ratio = CompressionRatio::default();
        ratio.note(10_000, 200_000);
        assert_eq!(ratio.expand(1000), 20_000);
        for _ in 0..100 {
            ratio.note(200, 150);
            ratio.note(500_000, 0);
        }
        assert_eq!(ratio.expand(1000), 20_000, "small and uncompressed batches should be ignored");
        ratio.note(50_000, 100_000);
        assert_eq!(ratio.expand(1000), 18_750);
        for _ in 0..50 {
            ratio.note(50_000, 100_000);
        }
        assert_eq!(ratio.expand(1000), 2000);
    }

    #[test]
    fn small_batches_stop_looking_large_after_one_that_inflated_a_thousandfold() {
        let mut ratio = CompressionRatio::default();
        ratio.note(1000, 1_000_000);
        for _ in 0..100 {
            ratio.note(300, 400);
        }
        assert!(ratio.expand(300) < MAX_HARMLESS_ESTIMATE);
    }
}
