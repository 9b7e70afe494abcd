//! Verifies a transaction before its first batch is appended to the partition (KIP-890, `VerificationStateEntry`).
//!
//! The leader asks the transaction coordinator whether the transaction is open and includes the partition. Meanwhile a
//! marker may end the transaction, and the next transaction may begin. To detect this race, each verification gets a
//! random number called a guard. The first append must present that guard, and each marker invalidates the producer's
//! guard.

use model::{ProducerEpoch, ProducerIdAndEpoch, Sequence, Timestamp, TransactionCheck, VerificationGuard};

use super::{ProducerError, Producers};
use crate::validate::BatchInfo;

/// The maximum number of pending verifications; the oldest is evicted first. A limit is needed because clients can
/// start a verification for any producer id.
const MAX_VERIFICATIONS: usize = 10_000;

/// The verification state of a producer whose transaction is not yet open on this partition. Until the first append,
/// all of the producer's requests share this state, including retries of rejected batches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Verification {
    pub(super) guard: VerificationGuard,
    begun_at: Timestamp,
    /// True if the leader, not the client, adds the partition to the transaction (transaction version 2).
    adds_partition: bool,
    epoch: ProducerEpoch,
    /// The lowest sequence number of the batches that wait for the verification. Higher sequence numbers are rejected:
    /// appending one first would leave the earlier batches permanently out of order.
    lowest_sequence: Sequence,
}

impl Verification {
    /// Checks the first sequence number of a batch; `last` is the producer's last appended sequence number, or -1.
    pub(super) fn check_sequence(&self, batch: &BatchInfo, last: Sequence) -> Result<(), ProducerError> {
        let (id, sequence) = (batch.producer_id, batch.base_sequence);
        let skips_ahead = sequence > self.lowest_sequence;
        // In transaction version 2 each transaction has a new epoch, so its first batch must start at sequence 0.
        let is_nonzero_start = self.adds_partition && last == Sequence::NONE && sequence != Sequence(0);
        if skips_ahead || is_nonzero_start { Err(ProducerError::Sequence { id, sequence, last }) } else { Ok(()) }
    }

    pub(super) fn is_expired(&self, now: Timestamp, expiration_ms: i64) -> bool {
        now.ms_since(self.begun_at) >= expiration_ms
    }
}

impl Producers {
    /// Starts or continues the verification of a producer's transaction (`maybeStartTransactionVerification`). Returns
    /// [`TransactionCheck::Ongoing`] if the transaction is already open on the partition and needs no verification.
    /// Otherwise the caller must ask the transaction coordinator to confirm the transaction. The caller then passes the
    /// returned [`TransactionCheck`] along with the batch when it appends.
    ///
    /// `sequence` is the first sequence number of the batch to append; `guard` is a random number, used only if this
    /// call starts a new verification.
    ///
    /// # Errors
    /// [`ProducerError::Epoch`] if the producer is fenced.
    pub fn start_verification(
        &mut self,
        producer: ProducerIdAndEpoch,
        sequence: Sequence,
        adds_partition: bool,
        guard: VerificationGuard,
        now: Timestamp,
    ) -> Result<TransactionCheck, ProducerError> {
        let ProducerIdAndEpoch { id, epoch } = producer;
        if let Some(entry) = self.producers.get(&id).filter(|entry| epoch < entry.epoch) {
            return Err(ProducerError::Epoch { id, epoch, current: entry.epoch });
        }
        if self.has_ongoing_transaction(id, epoch) {
            return Ok(TransactionCheck::Ongoing);
        }
        if self.verifications.len() >= MAX_VERIFICATIONS && !self.verifications.contains_key(&id) {
            let oldest = self.verifications.iter().min_by_key(|(_, verification)| verification.begun_at);
            if let Some(oldest) = oldest.map(|(id, _)| *id) {
                self.verifications.remove(&oldest);
            }
        }
        let new = Verification { guard, begun_at: now, adds_partition, epoch, lowest_sequence: sequence };
        let verification = self.verifications.entry(id).or_insert(new);
        if epoch > verification.epoch {
            (verification.epoch, verification.lowest_sequence) = (epoch, sequence);
        } else if epoch == verification.epoch {
            verification.lowest_sequence = verification.lowest_sequence.min(sequence);
        }
        Ok(TransactionCheck::Verified(verification.guard))
    }

    /// Checks that the leader may append a batch of a transaction now. A data batch needs an open or verified
    /// transaction. In transaction version 2, a marker has a higher epoch than the transaction it ends. So if a marker
    /// has the same epoch as the open transaction, it belongs to the previous transaction and is rejected
    /// (KAFKA-19999).
    pub(super) fn check_transaction(&self, batch: &BatchInfo, check: TransactionCheck) -> Result<(), ProducerError> {
        if !batch.is_transactional {
            return Ok(());
        }
        let (id, epoch) = (batch.producer_id, batch.producer_epoch);
        let is_open = self.has_ongoing_transaction(id, epoch);
        if batch.is_control {
            let is_late = check == TransactionCheck::BumpedEpoch && is_open && epoch.0 != i16::MAX;
            return if is_late { Err(ProducerError::Epoch { id, epoch, current: epoch }) } else { Ok(()) };
        }
        if is_open {
            return Ok(());
        }
        if let Some(entry) = self.producers.get(&id).filter(|entry| epoch < entry.epoch) {
            return Err(ProducerError::Epoch { id, epoch, current: entry.epoch });
        }
        let is_verified = match check {
            TransactionCheck::EpochOnly | TransactionCheck::BumpedEpoch => true,
            TransactionCheck::Ongoing => false,
            TransactionCheck::Verified(guard) => self.verifications.get(&id).is_some_and(|it| it.guard == guard),
        };
        if is_verified { Ok(()) } else { Err(ProducerError::NotOngoing { id }) }
    }
}
