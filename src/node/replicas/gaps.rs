//! Finds the batches that a reader may believe, among batches that it has only as bytes.
//!
//! No checksum covers a base offset. If damage raises it, the batch seems to follow a gap from compaction, and a reader
//! would move its position over the records in between. Only the next batch reveals that, because the two overlap.

use model::Offset;
use model::batch::Batches;

/// Returns the length of the leading batches whose offsets can be believed, in a read that began at `from`. Returns
/// `None` if the first batch is out of place.
///
/// A batch after a gap counts only if the next batch confirms it. Otherwise it is left for the next read, which then
/// begins in the gap. If that read has only this one batch, the batch is believed, because the sender has checked the
/// gap (`storage/log/gaps.rs`).
pub fn confirmed_len(bytes: &[u8], from: Offset) -> Option<usize> {
    let mut next = from;
    let mut len = 0;
    let mut confirmed = 0;
    for batch in Batches::new(bytes).map_while(Result::ok) {
        // Only the first batch may begin below the expected offset.
        let is_too_low = if len == 0 { batch.last_offset() < from } else { batch.base_offset() < next };
        if is_too_low && confirmed == 0 {
            return None;
        }
        if is_too_low {
            break;
        }
        let follows_gap = batch.base_offset() > next;
        confirmed = if follows_gap { len } else { len + batch.len() };
        len += batch.len();
        next = batch.next_offset();
    }
    Some(if confirmed == 0 { len } else { confirmed })
}

#[cfg(test)]
mod tests {
    use model::Timestamp;
    use model::batch::{BatchBuilder, BatchSettings};

    use super::*;

    /// Returns how many batches are believed. Each batch has two records.
    fn confirmed(from: i64, bases: &[i64]) -> Option<usize> {
        let mut bytes = Vec::new();
        for base in bases {
            let mut batch = BatchBuilder::new(BatchSettings { base_offset: Offset(*base), ..BatchSettings::default() });
            (0..2).for_each(|_| batch.append(None, None, &[], Timestamp(1)));
            bytes.extend(batch.build().unwrap());
        }
        let len = confirmed_len(&bytes, Offset(from))?;
        Some(Batches::new(&bytes[..len]).map(Result::unwrap).count())
    }

    #[test]
    fn real_gaps_are_passed() {
        assert_eq!(confirmed(10, &[]), Some(0));
        assert_eq!(confirmed(11, &[10, 12, 14]), Some(3));
        assert_eq!(confirmed(10, &[20, 30, 32]), Some(3));
        assert_eq!(confirmed(10, &[10, 20, 30]), Some(2), "nothing confirms the last batch");
        assert_eq!(confirmed(22, &[30]), Some(1));
    }

    #[test]
    fn a_batch_with_a_damaged_base_offset_is_left_out() {
        assert_eq!(confirmed(10, &[10, 28, 14, 16]), Some(1));
        assert_eq!(confirmed(10, &[10, 4, 14, 16]), Some(1));
        assert_eq!(confirmed(12, &[28, 14, 16]), None);
        assert_eq!(confirmed(12, &[4, 14, 16]), None);
    }
}
