//! Decides which records of a remote segment belong to a log.
//!
//! A single leader wrote all records of an epoch, so an epoch and an offset together identify one record in the whole
//! cluster. After an unclean election, the store may hold different records at the same offsets, under different
//! epochs.
//!
//! Two logs that have the same record also have the same history before that record. They may still disagree on where
//! the earlier epochs begin: a replica that copied a compacted log knows each epoch only from the first record that
//! survived compaction.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{LeaderEpoch, Offset};
use replication::epochs::EpochCache;
use sorting::Collect as _;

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
    /// The first offset that the log shares with the segment.
    pub first_offset: Offset,
    /// The last offset that the log shares with the segment. A reader must stop here. It is below the segment's end
    /// offset if an unclean election has replaced the segment's later records.
    pub last_offset: Offset,
}

impl Lineage {
    /// Returns the lineage of a log with these epochs and this log end offset.
    pub fn new(epochs: &EpochCache, log_end: Offset) -> Self {
        let ends = epochs.entries().skip(1).map(|(_, start)| start).chain([log_end]);
        let ranges = epochs.entries().zip(ends).map(|((epoch, start), end)| (epoch, (start, end.plus(-1))));
        Self { ranges: ranges.collect_map() }
    }

    /// Returns the first offset whose epoch is known.
    pub(crate) fn start(&self) -> Option<Offset> {
        self.ranges.values().next().map(|(first, _)| *first)
    }

    /// Returns the log end offset; 0 if no epoch is known.
    pub(crate) fn end(&self) -> Offset {
        self.ranges.values().next_back().map_or(Offset(0), |(_, last)| last.plus(1))
    }

    /// Returns the epochs of the offsets `first..=last`, each with its first offset among them.
    pub fn epochs_between(&self, first: Offset, last: Offset) -> Vec<(LeaderEpoch, Offset)> {
        let within = self.ranges.iter().filter(|(_, (from, to))| first.max(*from) <= last.min(*to));
        within.map(|(epoch, (from, _))| (*epoch, first.max(*from))).collect()
    }

    /// Returns the last offset at which the segment and the log agree, judging by their leader epochs. They agree at
    /// all earlier offsets of the segment too.
    pub(crate) fn last_shared(&self, segment: &SegmentMetadata) -> Option<Offset> {
        let later = segment.later_epoch.map(|epoch| (epoch, segment.end_offset, segment.end_offset));
        let shared = segment.epoch_ranges().chain(later).filter_map(|(epoch, first, last)| {
            let (_, last_in_log) = *self.ranges.get(&epoch)?;
            (first <= last_in_log).then_some(last.min(last_in_log))
        });
        shared.max()
    }
}
