//! Which records of a remote segment belong to a log.
//!
//! One leader wrote all records of an epoch, so an epoch and an offset name one record in the whole cluster. After an
//! unclean election the store may hold other records at the same offsets, under other epochs.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{LeaderEpoch, Offset};
use replication::epochs::EpochCache;

use crate::segment::SegmentMetadata;

/// The offsets of each leader epoch in a replica's log, local or remote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lineage {
    /// The first and the last offset of each epoch.
    ranges: BTreeMap<LeaderEpoch, (Offset, Offset)>,
}

/// A finished remote segment, with those of its offsets that belong to a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LiveSegment {
    /// The segment.
    pub metadata: Arc<SegmentMetadata>,
    /// The first offset that the log shares with it.
    pub first_offset: Offset,
    /// The last one. If an unclean election has replaced the segment's later records, this is below its end offset,
    /// and a reader must stop here.
    pub last_offset: Offset,
}

impl Lineage {
    /// Returns the lineage of a log with these epochs and this log end offset.
    pub fn new(epochs: &EpochCache, log_end: Offset) -> Self {
        let ends = epochs.entries().skip(1).map(|(_, start)| start).chain([log_end]);
        let ranges = epochs.entries().zip(ends).map(|((epoch, start), end)| (epoch, (start, end.plus(-1))));
        Self { ranges: ranges.collect() }
    }

    /// Returns the first offset whose epoch is known.
    pub(crate) fn start(&self) -> Option<Offset> {
        self.ranges.values().next().map(|(first, _)| *first)
    }

    /// Returns the epochs of the offsets `first..=last`, each with its first offset among them.
    pub fn epochs_between(&self, first: Offset, last: Offset) -> Vec<(LeaderEpoch, Offset)> {
        let within = self.ranges.iter().filter(|(_, (from, to))| first.max(*from) <= last.min(*to));
        within.map(|(epoch, (from, _))| (*epoch, first.max(*from))).collect()
    }

    /// Returns the first and the last offset at which the log and the segment have the same records.
    pub(crate) fn shared_with(&self, segment: &SegmentMetadata) -> Option<(Offset, Offset)> {
        let mut shared = segment.epoch_ranges().filter_map(|(epoch, first, last)| {
            let (from, to) = self.ranges.get(&epoch)?;
            Some((first.max(*from), last.min(*to))).filter(|(first, last)| first <= last)
        });
        let (first, mut last) = shared.next()?;
        for (from, to) in shared {
            if from != last.plus(1) {
                break;
            }
            last = to;
        }
        Some((first, last))
    }
}
