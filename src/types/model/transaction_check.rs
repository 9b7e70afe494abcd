//! The checks that transactional appends must pass in addition to the producer epoch check (KIP-890).

/// A random number that identifies one verification (`VerificationGuard`). In a verification, a partition's leader asks
/// the transaction coordinator to confirm that the partition is part of the producer's transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VerificationGuard(pub u64);

/// What a partition's leader checks before it appends a batch of a transaction, in addition to the producer epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TransactionCheck {
    /// Only the producer epoch is checked: `transaction.partition.verification.enable` is off, or the batch is a marker
    /// of transaction version 0 or 1.
    #[default]
    EpochOnly,
    /// The transaction must be open on the partition.
    Ongoing,
    /// The leader verifies the transaction with its coordinator. The batch is accepted if this guard matches the
    /// producer's current verification, or if the transaction is already open on the partition. A marker for the
    /// producer cancels the verification, so the guard no longer matches after one is written.
    Verified(VerificationGuard),
    /// The batch is a marker of transaction version 2, so it carries the bumped epoch that the producer's next
    /// transaction uses. If a transaction with that epoch is already open, the marker is late and is rejected.
    BumpedEpoch,
}
