//! Decides which batches and records compaction retains (`Cleaner.cleanInto`, `Cleaner.shouldRetainRecord`).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use model::batch::{Batch, BatchError, Record};
use model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};
use replication::epochs::EpochCache;

use super::offset_map::OffsetMap;
use super::transactions::{Marker, Transactions};
use crate::log::AbortedTxn;

/// The last batch of a producer (`LastRecord`). Compaction retains at least its header, which holds the producer's
/// epoch and last sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LastRecord {
    /// The last offset of the producer's last data batch; `None` if only the producer epoch is known.
    pub(super) data: Option<Offset>,
    pub(super) epoch: ProducerEpoch,
}

/// The inputs for deciding which batches and records are retained (`RecordFilter`).
pub(super) struct RecordFilter<'a> {
    pub(super) map: &'a OffsetMap,
    pub(super) producers: &'a BTreeMap<ProducerId, LastRecord>,
    pub(super) high_watermark: Offset,
    /// When the compaction started.
    pub(super) now: Timestamp,
    /// `delete.retention.ms`.
    pub(super) delete_retention_ms: i64,
    /// The offset up to which this replica was compacted before.
    pub(super) first_dirty: Offset,
    /// The lowest offset up to which any other replica is compacted.
    pub(super) compacted_elsewhere: Offset,
    /// The offset ranges in which tombstones and markers may be removed. Some replicas, such as those on Apache Kafka,
    /// do not report how far they are compacted. So removal is limited to the ranges in which those replicas have
    /// already removed their own tombstones and markers. `None` if all replicas report.
    pub(super) removed_elsewhere: Option<&'a [Range<Offset>]>,
    /// The last offsets of the batches that their producers may still retry. The headers of these batches are kept,
    /// because a follower needs them to recognize a retry. Empty if there is no other replica, or if a replica is on
    /// Apache Kafka.
    pub(super) retried: &'a BTreeSet<Offset>,
    /// The log's leader epochs. Empty in the same cases as `retried`.
    pub(super) epochs: &'a EpochCache,
    /// True if an earlier segment was left uncompacted. Delete horizons are then neither set nor acted on.
    pub(super) is_partial: bool,
}

/// What compaction decides for a batch as a whole, before it looks at the record keys (`BatchRetention`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BatchRetention {
    /// No record is retained: the transaction was aborted, or the marker's delete horizon has passed.
    pub(super) drop_records: bool,
    /// The batch header is retained even without records.
    pub(super) keep_empty: bool,
    /// The batch is the first of a leader epoch. Even if all its records are removed, an empty batch with its offsets
    /// and its epoch is retained. A replica that copies the log can then see where the epoch begins: see
    /// `log/divergence.rs`.
    pub(super) begins_epoch: bool,
    /// The batch is a marker whose transaction has no records left. It is removed at its delete horizon.
    pub(super) is_obsolete_marker: bool,
    /// The `.txnindex` entry to keep with the batch. Set only for an abort marker that is still needed.
    pub(super) aborted: Option<AbortedTxn>,
}

/// What compaction decides for a record, before it looks into the offset map.
pub(super) enum RecordRetention<'a> {
    Keep,
    Drop,
    /// The record is retained unless the offset map has a later offset for its key.
    KeepIfLatest {
        key: &'a [u8],
        offset: Offset,
    },
}

impl RecordFilter<'_> {
    /// Decides what to retain of a batch. Called once for every batch, in log order.
    pub(super) fn retention(
        &self,
        batch: &Batch<'_>,
        transactions: &mut Transactions,
    ) -> Result<BatchRetention, BatchError> {
        let (obsolete, aborted) = match batch.is_control() {
            false => (transactions.on_data(batch), None),
            true => match transactions.on_control(batch)? {
                Marker::Needed(aborted) => (false, aborted),
                Marker::Obsolete => (true, None),
            },
        };
        // A marker is obsolete once its transaction has no records left. Keep it until its delete horizon, like a
        // tombstone, because a consumer that has already read some of those records still needs the marker.
        let is_past_horizon = !self.is_partial && batch.delete_horizon().is_some_and(|horizon| horizon <= self.now);
        // The other replicas need the marker until they too have removed the transaction's records. This replica may
        // have removed those records because of newer ones anywhere below `first_dirty`. So the other replicas must
        // have compacted at least up to `first_dirty`.
        let is_obsolete_elsewhere =
            batch.next_offset().max(self.first_dirty) <= self.compacted_elsewhere && self.is_removed_elsewhere(batch);
        Ok(BatchRetention {
            drop_records: obsolete && (!batch.is_control() || (is_past_horizon && is_obsolete_elsewhere)),
            keep_empty: self.is_last_of_producer(batch)
                || self.retried.contains(&batch.last_offset())
                || batch.next_offset() == self.high_watermark,
            begins_epoch: self.begins_epoch(batch),
            is_obsolete_marker: obsolete && batch.is_control(),
            aborted,
        })
    }

    /// Returns true if the batch is past its delete horizon, but keeps its tombstones or its marker because another
    /// replica has not compacted far enough.
    pub(super) fn is_kept_for_others(&self, batch: &Batch<'_>) -> bool {
        let is_past_horizon = batch.delete_horizon().is_some_and(|horizon| horizon <= self.now);
        let needed = if batch.is_control() { batch.next_offset().max(self.first_dirty) } else { batch.next_offset() };
        is_past_horizon && self.compacted_elsewhere < needed
    }

    fn is_removed_elsewhere(&self, batch: &Batch<'_>) -> bool {
        let Some(ranges) = self.removed_elsewhere else { return true };
        let next = ranges.partition_point(|range| range.end <= batch.base_offset());
        ranges.get(next).is_some_and(|range| range.contains(&batch.base_offset()))
    }

    fn begins_epoch(&self, batch: &Batch<'_>) -> bool {
        let before = self.epochs.epoch_for_offset(batch.base_offset().plus(-1)).unwrap_or(LeaderEpoch(0));
        self.epochs.epoch_for_offset(batch.last_offset()).is_some_and(|epoch| epoch > before)
    }

    fn is_last_of_producer(&self, batch: &Batch<'_>) -> bool {
        match self.producers.get(&batch.producer_id()).filter(|_| batch.producer_id().is_some()) {
            Some(LastRecord { data: Some(offset), .. }) => batch.last_offset() == *offset,
            // The producer has only markers left: retain the markers of its latest epoch, so that older epochs stay
            // fenced.
            Some(LastRecord { data: None, epoch }) => batch.is_control() && batch.producer_epoch() == *epoch,
            None => false,
        }
    }

    /// Decides whether a record is retained, as far as that is possible without a look into the offset map.
    pub(super) fn record_retention<'r>(&self, batch: &Batch<'_>, record: &Record<'r>) -> RecordRetention<'r> {
        let offset = batch.base_offset().plus(i64::from(record.offset_delta));
        if batch.is_control() || offset > self.map.latest() {
            return RecordRetention::Keep;
        }
        // Drop records without a key (written before compaction was enabled): nothing could ever supersede them.
        let Some(key) = record.key else { return RecordRetention::Drop };
        let is_expired_tombstone = record.value.is_none()
            && !self.is_partial
            && offset < self.compacted_elsewhere
            && batch.delete_horizon().is_some_and(|horizon| self.now >= horizon)
            && self.is_removed_elsewhere(batch);
        if is_expired_tombstone { RecordRetention::Drop } else { RecordRetention::KeepIfLatest { key, offset } }
    }

    /// The delete horizon of tombstones and obsolete markers that the cleaner sees for the first time.
    pub(super) fn new_horizon(&self) -> Timestamp {
        self.now.plus_ms(self.delete_retention_ms)
    }
}
