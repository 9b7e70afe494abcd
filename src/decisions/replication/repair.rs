//! Decides which batches of another replica may fill a hole in this one. A hole is a range of offsets that a replica
//! lacks because of damage.
//!
//! Two replicas have the same record at an offset if they have the same leader epoch there. Each batch is also checked
//! for damage, because the other replica may be damaged too, and Apache Kafka sends batches without checking them.

use std::ops::Range;

use model::batch::{Batch, Batches};
use model::{LeaderEpoch, Offset};

use crate::epochs::EpochCache;

/// The part of a hole that is still missing.
#[derive(Clone, Debug)]
pub struct Wanted {
    /// The offsets.
    pub offsets: Range<Offset>,
    /// True if the first batch may begin below `offsets`. This happens when the log start offset lies inside a batch.
    pub may_begin_earlier: bool,
    /// True if the other replica's offsets may have gaps, as in a compacted log.
    pub allows_gaps: bool,
    /// Both replicas have committed the records below this offset. Their batches may have a leader epoch that `epochs`
    /// lacks.
    pub trusted_below: Offset,
    /// The leader epochs of the replica with the hole.
    pub epochs: EpochCache,
}

/// The prefix of a response that can be written into the hole.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Usable {
    /// The length of the prefix, in bytes.
    pub bytes: usize,
    /// The offsets that the prefix covers, including any gaps.
    pub offsets: Range<Offset>,
}

impl Wanted {
    /// Returns the leading batches of `bytes` that may replace the missing records, or `None` if no batch may. `bytes`
    /// must have been read from the first missing offset on.
    pub fn usable(&self, bytes: &[u8]) -> Option<Usable> {
        let Range { start, end } = self.offsets;
        let mut usable = Usable { bytes: 0, offsets: start..start };
        let mut batches = Batches::new(bytes).map_while(Result::ok).peekable();
        while let Some(batch) = batches.next().filter(|batch| usable.offsets.end < end && is_intact(batch)) {
            let (base, next) = (batch.base_offset(), batch.next_offset());
            let is_first = usable.bytes == 0;
            // The checksum does not cover the base offset, so what looks like an offset gap may really be a damaged
            // base offset. A batch with such damage would overlap the next batch, so compare the two. The last of
            // several batches has no next one. If it follows a gap, leave it for the next request.
            let is_confirmed = batches.peek().map_or(is_first, |after| after.base_offset() >= next);
            let is_placed = match base.cmp(&usable.offsets.end) {
                std::cmp::Ordering::Equal => true,
                std::cmp::Ordering::Less => is_first && self.may_begin_earlier && next > start,
                std::cmp::Ordering::Greater => self.allows_gaps && is_confirmed,
            };
            if is_placed && base >= end {
                usable.offsets.end = end;
            } else if is_placed && next <= end && self.has_epoch(&batch) {
                usable = Usable { bytes: usable.bytes + batch.len(), offsets: usable.offsets.start.min(base)..next };
            } else {
                break;
            }
        }
        (usable.offsets.end > start).then_some(usable)
    }

    /// Returns the lowest wanted offset, other than the first, at which `bytes` contain a batch that may be usable.
    pub fn next_in(&self, bytes: &[u8]) -> Option<Offset> {
        let batches = Batches::new(bytes).map_while(Result::ok).filter(|it| is_intact(it) && self.has_epoch(it));
        batches.map(|it| it.base_offset()).filter(|it| self.offsets.start < *it && *it < self.offsets.end).min()
    }

    fn has_epoch(&self, batch: &Batch<'_>) -> bool {
        let (epoch, at) = (batch.leader_epoch(), |offset| self.epochs.epoch_for_offset(offset));
        let around =
            at(self.offsets.start.plus(-1)).unwrap_or(LeaderEpoch::NONE)..=at(self.offsets.end).unwrap_or(epoch);
        at(batch.last_offset()) == Some(epoch) || (batch.last_offset() < self.trusted_below && around.contains(&epoch))
    }
}

fn is_intact(batch: &Batch<'_>) -> bool {
    (0..i64::MAX / 2).contains(&batch.base_offset().0) && batch.last_offset_delta() >= 0 && batch.check_crc().is_ok()
}

#[cfg(test)]
mod tests {
    use model::Timestamp;
    use model::batch::{BatchBuilder, BatchSettings};

    use super::*;

    /// Returns the offsets that batches of two records, at these offsets and epochs, cover of the hole `10..16`.
    fn covered(allows_gaps: bool, batches: &[(i64, i32)]) -> Option<Range<i64>> {
        let bytes = batches.iter().flat_map(|(base, epoch)| {
            let (base_offset, leader_epoch) = (Offset(*base), LeaderEpoch(*epoch));
            let mut batch = BatchBuilder::new(BatchSettings { base_offset, leader_epoch, ..BatchSettings::default() });
            (0..2).for_each(|_| batch.append(None, None, &[], Timestamp(1)));
            batch.build().unwrap()
        });
        let (offsets, epochs) = (Offset(10)..Offset(16), EpochCache::from_checkpoint("0\n1\n3 0\n").unwrap());
        let wanted = Wanted { offsets, may_begin_earlier: false, allows_gaps, trusted_below: Offset(0), epochs };
        wanted.usable(&Vec::from_iter(bytes)).map(|usable| usable.offsets.start.0..usable.offsets.end.0)
    }

    #[test]
    fn only_batches_of_the_same_history_fill_a_hole() {
        assert_eq!(covered(false, &[(10, 3), (12, 3), (14, 3), (16, 3)]), Some(10..16));
        assert_eq!(covered(false, &[(10, 3), (12, 4), (14, 4)]), Some(10..12));
        assert_eq!(covered(true, &[(9, 3), (11, 3)]), None);
        assert_eq!(covered(true, &[(15, 3), (17, 3)]), None);
    }

    #[test]
    fn a_gap_counts_only_if_it_is_allowed_and_no_batch_has_moved() {
        assert_eq!(covered(false, &[(20, 3), (22, 3)]), None);
        assert_eq!(covered(true, &[(20, 3), (22, 3)]), Some(10..16));
        assert_eq!(covered(true, &[(4106, 3), (12, 3)]), None);
        assert_eq!(covered(true, &[(10, 3), (4108, 3)]), Some(10..12));
    }
}
