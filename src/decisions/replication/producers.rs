//! The producer state of a log (KIP-98, `ProducerStateManager`): sequence numbers, producer epochs, open transactions.

mod end_of_mirror;
mod entry;
mod forgetting;
mod listing;
mod newcomers;
mod snapshot;
#[cfg(test)]
mod tests;
mod verification;

use std::collections::BTreeMap;

use model::{ErrorCode, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp, TransactionCheck};

use crate::AppendOrigin;
use crate::validate::BatchInfo;
pub use end_of_mirror::{END_OF_MIRROR, end_of_mirror};
pub use entry::BatchMetadata;
use entry::ProducerStateEntry;
pub use listing::ActiveProducer;
pub use snapshot::SnapshotError;
use verification::Verification;

/// The state of all producers of one partition.
///
/// Every replica derives this state from the same batches. A replica updates the state at each append. After loading or
/// truncating the log, it rebuilds the state from a snapshot and the batches that follow. Call [`Producers::check`]
/// before an append and [`Producers::append`] after it, both under the lock of the log. Call
/// [`Producers::on_high_watermark`] and [`Producers::on_log_start`] when those offsets change.
///
/// The leader calls [`Producers::start_verification`] before the first append of a transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Producers {
    producers: BTreeMap<ProducerId, ProducerStateEntry>,
    /// Open transactions by their first offset.
    ongoing: BTreeMap<Offset, ProducerId>,
    /// Completed transactions whose markers are not yet below the high watermark. Maps the first offset of each
    /// transaction to the offset of its marker.
    unreplicated: BTreeMap<Offset, Offset>,
    /// Verifications of transactions that are not yet open on this partition. Only the leader has them; snapshots do
    /// not contain them.
    verifications: BTreeMap<ProducerId, Verification>,
    /// Unknown producers that were asked to send a batch again. Only the leader has them.
    newcomers: BTreeMap<ProducerId, newcomers::Newcomer>,
    /// Samples of the log end offset over time, oldest first. They show how long ago a producer's last batch was
    /// written, and so which producers are idle. Empty unless the broker holds many producers.
    ends: Vec<forgetting::EndAt>,
    /// The offset after the last batch in this state.
    end_offset: Offset,
}

/// The result of [`Producers::check`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchCheck {
    /// The batch may be appended.
    New,
    /// The batch is a retry of one of the producer's last five batches. If it is transactional, the original lies in
    /// the open transaction. Respond with the offset of the original append, and append nothing.
    Duplicate(BatchMetadata),
}

/// The reason why a producer's batch is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProducerError {
    /// The producer epoch is older than the latest one: the producer is fenced.
    #[error("producer {id} has epoch {epoch}, which is older than the current epoch {current}")]
    Epoch {
        /// The producer id.
        id: ProducerId,
        /// The producer epoch of the batch.
        epoch: ProducerEpoch,
        /// The latest epoch of the producer.
        current: ProducerEpoch,
    },
    /// The batch's first sequence number does not follow the producer's last appended sequence number.
    #[error("out of order sequence number for producer {id}: {sequence}, the last one is {last}")]
    Sequence {
        /// The producer id.
        id: ProducerId,
        /// The first sequence number of the batch.
        sequence: Sequence,
        /// The last appended sequence number, or -1.
        last: Sequence,
    },
    /// A non-transactional batch while the producer has an open transaction on the partition.
    #[error("producer {id} has an open transaction, but the batch is not transactional")]
    OutsideTransaction {
        /// The producer id.
        id: ProducerId,
    },
    /// A transactional batch without an open or verified transaction (KIP-890).
    #[error("the transaction of producer {id} is not open on the partition")]
    NotOngoing {
        /// The producer id.
        id: ProducerId,
    },
    /// The leader cannot tell yet whether the batch is the producer's next one.
    #[error("producer {id} must send the batch again")]
    NotYet {
        /// The producer id.
        id: ProducerId,
    },
    /// A marker from a fenced transaction coordinator.
    #[error(
        "the marker of producer {id} has coordinator epoch {epoch}, which is older than the current epoch {current}"
    )]
    Coordinator {
        /// The producer id.
        id: ProducerId,
        /// The coordinator epoch of the marker.
        epoch: i32,
        /// The latest coordinator epoch.
        current: i32,
    },
}

impl ProducerError {
    /// Returns the error code for clients.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Epoch { .. } => ErrorCode::InvalidProducerEpoch,
            Self::Sequence { .. } => ErrorCode::OutOfOrderSequenceNumber,
            Self::OutsideTransaction { .. } | Self::NotOngoing { .. } => ErrorCode::InvalidTxnState,
            // All clients retry after this error, and know that nothing was written.
            Self::NotYet { .. } => ErrorCode::NotEnoughReplicas,
            Self::Coordinator { .. } => ErrorCode::TransactionCoordinatorFenced,
        }
    }
}

/// A transaction whose commit or abort marker was appended to this partition (`CompletedTxn`). Aborted transactions are
/// recorded in the `.txnindex` file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompletedTxn {
    /// The producer id.
    pub producer_id: ProducerId,
    /// The offset of the first record.
    pub first_offset: Offset,
    /// The offset of the marker.
    pub last_offset: Offset,
    /// True if the transaction was aborted.
    pub aborted: bool,
    /// The last stable offset after the transaction: the start of the oldest transaction still open or, if there is
    /// none, the offset after the marker. Written to the `.txnindex`.
    pub last_stable_offset: Offset,
}

impl Producers {
    /// Returns the state of an empty log that starts at `start`.
    pub fn starting_at(start: Offset) -> Self {
        Self { end_offset: start, ..Self::default() }
    }

    /// Returns the producer state for a replica that lacks all batches below `offset`, and will fetch the later ones.
    /// The result has no open transactions. If a transaction is still open at `offset`, that replica treats it as
    /// beginning with the first of its batches that the replica fetches.
    pub fn below(&self, offset: Offset) -> Self {
        let producers = self.producers.iter().filter_map(|(id, entry)| {
            let batches = Vec::from_iter(entry.batches.iter().copied().filter(|batch| batch.last_offset < offset));
            // Keep a producer only if it has a batch below `offset`, because only then is its producer epoch certain.
            // Otherwise the epoch may come from a marker above `offset`, and that marker may still be truncated away.
            let entry = ProducerStateEntry { transaction: None, coordinator_epoch: -1, batches, ..*entry };
            (!entry.batches.is_empty()).then_some((*id, entry))
        });
        Self { producers: producers.collect(), ..Self::starting_at(offset) }
    }

    /// Adds the batches that `other` knows. Both states must come from [`Producers::below`].
    pub fn unite(&mut self, other: Self) {
        for (id, theirs) in other.producers {
            self.producers.entry(id).or_default().unite(theirs);
        }
    }

    /// Replaces this state with one that was rebuilt from the log. Keeps the pending verifications, which are not in
    /// the log.
    pub fn replace(&mut self, replayed: Self) {
        *self = Self { verifications: std::mem::take(&mut self.verifications), ..replayed };
    }

    /// Returns the last offsets of the batches whose retries are recognized.
    pub fn last_offsets(&self) -> impl Iterator<Item = Offset> + '_ {
        self.producers.values().flat_map(|entry| entry.batches.iter().map(|batch| batch.last_offset))
    }

    /// Checks that `batch` may be appended now. Call it under the lock of the log, before the write.
    ///
    /// Batches without a producer id always pass. So do replicated batches, since the leader has checked them.
    pub fn check(
        &self,
        batch: &BatchInfo,
        origin: AppendOrigin,
        transaction: TransactionCheck,
    ) -> Result<BatchCheck, ProducerError> {
        if !batch.has_producer() {
            return Ok(BatchCheck::New);
        }
        let entry = self.producers.get(&batch.producer_id);
        if origin == AppendOrigin::Client
            && let Some(written) = entry.and_then(|entry| entry.find_duplicate(batch))
        {
            return Ok(BatchCheck::Duplicate(written));
        }
        if matches!(origin, AppendOrigin::Client | AppendOrigin::Coordinator) {
            self.check_transaction(batch, transaction)?;
        }
        match entry {
            Some(entry) => entry.check(batch, origin)?,
            // For an unknown producer, check the batch against a default entry, so that a producer epoch below -1 is
            // still rejected (`ProducerAppendInfo.checkProducerEpoch`).
            None => ProducerStateEntry::default().check(batch, origin)?,
        }
        if origin == AppendOrigin::Client
            && let Some(verification) = self.verifications.get(&batch.producer_id)
        {
            let last = entry.map_or(Sequence::NONE, ProducerStateEntry::last_sequence);
            verification.check_sequence(batch, last)?;
        }
        debug_assert!(
            matches!(origin, AppendOrigin::Replication | AppendOrigin::Raft)
                || entry.is_none_or(|entry| {
                    batch.producer_epoch >= entry.epoch
                        && batch.marker.is_none_or(|marker| marker.coordinator_epoch >= entry.coordinator_epoch)
                }),
            "on a leader, a producer's epoch and its coordinator's epoch should only rise"
        );
        Ok(BatchCheck::New)
    }

    /// Applies `batch`, which was appended at `first_offset`, and advances [`Producers::end_offset`]. Returns the
    /// transaction that it completed, if any.
    ///
    /// Never fails: use [`Producers::check`] before the append.
    pub fn append(&mut self, batch: &BatchInfo, first_offset: Offset) -> Option<CompletedTxn> {
        let last_offset = first_offset.plus(i64::from(batch.last_offset_delta));
        self.end_offset = last_offset.plus(1);
        if !batch.has_producer() {
            if batch.is_control {
                self.end_mirror(batch, first_offset);
            }
            return None;
        }
        let id = batch.producer_id;
        if batch.is_transactional {
            self.verifications.remove(&id);
        }
        if batch.is_control {
            // Ignore a control batch without a marker, such as one that compaction has emptied.
            let marker = batch.marker?;
            let entry = self.producers.entry(id).or_default();
            let transaction_start = entry.end_transaction(batch.producer_epoch, &marker)?;
            let oldest_still_open = self.ongoing.iter().find(|(_, other)| **other != id).map(|(first, _)| *first);
            self.ongoing.remove(&transaction_start);
            self.unreplicated.insert(transaction_start, first_offset);
            return Some(CompletedTxn {
                producer_id: id,
                first_offset: transaction_start,
                last_offset: first_offset,
                aborted: !marker.commit,
                last_stable_offset: oldest_still_open.unwrap_or(first_offset.plus(1)),
            });
        }
        if self.producers.entry(id).or_default().append(batch, first_offset, last_offset) {
            self.ongoing.insert(first_offset, id);
        }
        None
    }

    /// Returns true if this producer has an open transaction on the partition (`UnifiedLog.hasOngoingTransaction`).
    pub fn has_ongoing_transaction(&self, id: ProducerId, epoch: ProducerEpoch) -> bool {
        self.producers.get(&id).is_some_and(|entry| entry.epoch == epoch && entry.transaction.is_some())
    }

    /// Returns the offset at which read_committed consumers must stop: the start of the oldest transaction that is open
    /// or whose marker is not replicated yet. `None` means that the last stable offset is the high watermark.
    pub fn first_unstable_offset(&self) -> Option<Offset> {
        let open = self.ongoing.keys().next();
        let ended = self.unreplicated.keys().next();
        open.into_iter().chain(ended).min().copied()
    }

    /// Returns the first offset of the oldest open transaction. Unlike [`Producers::first_unstable_offset`], this
    /// ignores completed transactions whose markers are not replicated yet.
    pub fn first_undecided_offset(&self) -> Option<Offset> {
        self.ongoing.keys().next().copied()
    }

    /// Returns the first offset and the producer of each open transaction.
    pub fn open_transactions(&self) -> Vec<(Offset, ProducerId)> {
        self.ongoing.iter().map(|(first, id)| (*first, *id)).collect()
    }

    /// Ends the open transaction that begins at `first`, without a marker.
    pub fn forget_transaction(&mut self, first: Offset) {
        if let Some(id) = self.ongoing.remove(&first)
            && let Some(entry) = self.producers.get_mut(&id)
        {
            entry.transaction = None;
        }
    }

    /// Applies a new high watermark. Transactions whose markers are below it are stable now.
    pub fn on_high_watermark(&mut self, high_watermark: Offset) {
        self.unreplicated.retain(|_, marker| *marker >= high_watermark);
    }

    /// Applies a new log start offset, after retention or DeleteRecords. Producers remain until they expire.
    pub fn on_log_start(&mut self, start: Offset) {
        self.unreplicated.retain(|_, marker| *marker >= start);
        self.end_offset = self.end_offset.max(start);
    }

    /// Removes producers that have been idle for `expiration_ms` (`producer.id.expiration.ms`) and have no open
    /// transaction. Returns the number removed.
    pub fn expire(&mut self, now: Timestamp, expiration_ms: i64) -> usize {
        self.verifications.retain(|_, verification| !verification.is_expired(now, expiration_ms));
        self.newcomers.retain(|_, newcomer| now.ms_since(newcomer.since) < expiration_ms);
        let before = self.producers.len();
        self.producers.retain(|_, entry| !entry.is_expired(now, expiration_ms));
        before - self.producers.len()
    }

    /// Returns the offset after the last batch in this state. A snapshot taken now is named after this offset.
    pub fn end_offset(&self) -> Offset {
        self.end_offset
    }

    /// Sets the end offset without applying any batches, for example before a snapshot is taken.
    pub fn set_end_offset(&mut self, end: Offset) {
        self.end_offset = end;
    }

    /// Returns the number of producers.
    pub fn len(&self) -> usize {
        self.producers.len()
    }

    /// Returns true if there are no producers, and the markers of all completed transactions are replicated.
    pub fn is_empty(&self) -> bool {
        self.producers.is_empty() && self.unreplicated.is_empty()
    }

    /// Returns true if the oldest open transaction has had no append for `max_transaction_ms` plus five minutes. Its
    /// coordinator should have ended it (`ProducerStateManager.hasLateTransaction`).
    pub fn has_late_transaction(&self, now: Timestamp, max_transaction_ms: i64) -> bool {
        const BUFFER_MS: i64 = 5 * 60 * 1000;
        let oldest = self.ongoing.values().next().and_then(|id| self.producers.get(id));
        oldest.is_some_and(|entry| {
            entry.last_timestamp.0 > 0
                && now.ms_since(entry.last_timestamp) > max_transaction_ms.saturating_add(BUFFER_MS)
        })
    }
}
