//! Finds out which expired tombstones and markers a replica on Apache Kafka has removed, by reading that replica.
//!
//! Kafka does not report how far it has compacted. As long as Kafka's replica has a tombstone or a transaction marker,
//! it may also have the older records that the tombstone deletes or the marker aborts. Suppose that our replica drops
//! the tombstone or marker first, and later repairs damage by copying from Kafka. It would get those older records
//! back, so a deleted key would reappear, or aborted records would count as committed.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use kafka_protocol::messages::fetch_request::FetchPartition;
use model::batch::{Batch, BatchError, Batches, for_each_record};
use model::{NodeId, Offset, Timestamp};
use replication::follower::TopicIdPartition;
use storage::log::Log;

use crate::other_replicas::{CompactedReplica, OtherReplicas, READ_BYTES};

/// Stop reading Kafka's replica after this many reads in a row have found no tombstone or marker that Kafka has
/// removed. Kafka has evidently not compacted that far.
const MAX_VAIN_READS: usize = 8;
/// The most ranges that one comparison collects, to bound its memory. The next compaction gets further.
const MAX_RANGES: usize = 1 << 16;

/// Compares the compacted part of a log with the replicas that do not report how far they have compacted.
pub(super) struct Removals {
    log: Arc<Log>,
    key: TopicIdPartition,
    unread: Range<Offset>,
    replicas: Vec<(NodeId, Stretch)>,
    found: Found,
    vain_reads: usize,
}

/// The result of a comparison so far.
#[derive(Default)]
pub(super) struct Found {
    /// In these ranges, none of the compared replicas has any of this log's expired tombstones and markers.
    pub(super) removed: Vec<Range<Offset>>,
    /// The first expired tombstone or marker that another replica still has, and the broker of that replica.
    pub(super) first_kept: Option<CompactedReplica>,
    /// True if the last range in `removed` can still grow, because it includes the batch that was compared last. If the
    /// other replicas have removed the next batch too, that batch joins this range instead of starting a new one.
    is_range_open: bool,
}

/// What one read has found in a replica.
#[derive(Default)]
struct Stretch {
    end: Offset,
    /// The base offsets of the batches with tombstones or a marker.
    batches: BTreeSet<Offset>,
}

impl Removals {
    pub(super) fn new(log: Arc<Log>, key: TopicIdPartition, brokers: &[NodeId]) -> Self {
        let unread = log.start_offset()..log.compaction().checkpoint().unwrap_or(Offset::NONE);
        let replicas = brokers.iter().map(|broker| (*broker, Stretch::default())).collect();
        Self { log, key, unread, replicas, found: Found::default(), vain_reads: 0 }
    }

    /// Compares the next batches. Returns about how many bytes it has read, or `None` if the comparison has ended.
    pub(super) async fn step(&mut self, others: &OtherReplicas) -> io::Result<Option<u64>> {
        if self.unread.is_empty() || self.found.removed.len() >= MAX_RANGES {
            return Ok(None);
        }
        let log = self.log.clone();
        let unread = self.unread.clone();
        let own = host::task::blocking(move || {
            let bytes = log.read_checked(unread, READ_BYTES).map_err(io::Error::other)?.read_all()?;
            Stretch::of(&bytes, Some(host::clock::now()))
        });
        let own = own.await.map_err(io::Error::other)??;
        self.unread.start = own.end;
        let mut reads = 1;
        for offset in own.batches {
            let mut keeper = None;
            for (broker, stretch) in &mut self.replicas {
                if stretch.end <= offset {
                    *stretch = Stretch::fetch(others, *broker, self.key, offset).await?;
                    self.vain_reads += 1;
                    reads += 1;
                }
                if stretch.end <= offset || stretch.batches.contains(&offset) {
                    keeper = Some(*broker);
                    break;
                }
            }
            self.found.note(offset, keeper);
            if keeper.is_none() {
                self.vain_reads = 0;
            } else if self.vain_reads > MAX_VAIN_READS {
                return Ok(None);
            }
        }
        Ok(Some(reads * READ_BYTES as u64))
    }

    pub(super) fn finish(self) -> Found {
        self.found
    }
}

impl Found {
    fn note(&mut self, offset: Offset, keeper: Option<NodeId>) {
        match (keeper, self.removed.last_mut()) {
            (Some(broker), _) => self.first_kept = self.first_kept.or(Some(CompactedReplica { broker, upto: offset })),
            (None, Some(last)) if self.is_range_open => last.end = offset.plus(1),
            (None, _) => self.removed.push(offset..offset.plus(1)),
        }
        self.is_range_open = keeper.is_none();
    }
}

impl Stretch {
    async fn fetch(others: &OtherReplicas, broker: NodeId, key: TopicIdPartition, from: Offset) -> io::Result<Self> {
        let fetched = others.fetch(broker, key, FetchPartition::default().with_fetch_offset(from.0)).await?;
        let bytes = fetched.records.unwrap_or_default();
        host::task::blocking(move || Self::of(&bytes, None)).await.map_err(io::Error::other)?
    }

    /// Lists the batches in `bytes` that have tombstones or a marker. If `expired_at` is set, lists only those whose
    /// delete horizon has passed by that time. Fails if `bytes` has no batch at all.
    fn of(bytes: &[u8], expired_at: Option<Timestamp>) -> io::Result<Self> {
        let mut end = None;
        let mut batches = BTreeSet::new();
        // A response may end within a batch.
        for batch in Batches::new(bytes).map_while(Result::ok) {
            let counts = expired_at.is_none_or(|now| batch.delete_horizon().is_some_and(|horizon| horizon <= now));
            if counts && has_tombstone_or_marker(&batch).map_err(io::Error::other)? {
                batches.insert(batch.base_offset());
            }
            end = Some(batch.next_offset());
        }
        Ok(Self { end: end.ok_or(io::ErrorKind::UnexpectedEof)?, batches })
    }
}

fn has_tombstone_or_marker(batch: &Batch<'_>) -> Result<bool, BatchError> {
    batch.check_crc()?;
    let mut is_found = false;
    for_each_record(batch, i32::MAX as usize, |record| -> Result<(), BatchError> {
        is_found |= batch.is_control() || record.value.is_none();
        Ok(())
    })?;
    Ok(is_found)
}

#[cfg(test)]
mod tests {
    use model::batch::{BatchBuilder, BatchSettings};

    use super::*;

    fn batch(offset: i64, value: Option<&[u8]>, is_control: bool, horizon: Option<i64>) -> Vec<u8> {
        let base_offset = Offset(offset);
        let delete_horizon = horizon.map(Timestamp);
        let mut builder =
            BatchBuilder::new(BatchSettings { base_offset, is_control, delete_horizon, ..Default::default() });
        builder.append(Some(&[0; 4]), value, &[], Timestamp(1));
        builder.build().unwrap().to_vec()
    }

    #[test]
    fn a_read_shows_the_tombstones_and_markers_of_its_whole_batches() {
        let batches = [
            batch(1, Some(b"value"), false, Some(10)),
            batch(3, None, false, Some(10)),
            batch(4, Some(&[0; 6]), true, Some(20)),
            batch(6, None, false, None),
            batch(9, None, false, None)[..30].to_vec(),
        ];
        for (expired_at, expected) in [(None, &[3, 4, 6][..]), (Some(Timestamp(19)), &[3])] {
            let stretch = Stretch::of(&batches.concat(), expired_at).unwrap();
            assert_eq!(Vec::from_iter(stretch.batches.iter().map(|it| it.0)), expected);
            assert_eq!(stretch.end, Offset(7));
        }
        assert!(Stretch::of(&[], None).is_err(), "an empty response should not pass for a compacted log");
    }

    #[test]
    fn no_range_covers_a_batch_that_a_replica_keeps() {
        let mut found = Found::default();
        for (offset, keeper) in [(1, None), (4, None), (5, Some(2)), (6, None), (8, Some(3))] {
            found.note(Offset(offset), keeper.map(NodeId));
        }
        assert_eq!(found.removed, [Offset(1)..Offset(5), Offset(6)..Offset(7)]);
        assert_eq!(found.first_kept, Some(CompactedReplica { broker: NodeId(2), upto: Offset(5) }));
    }
}
