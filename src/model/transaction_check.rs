//! Checks that transactional appends must pass in addition to the producer epoch check (KIP-890).

/// Identifies one verification of a transaction with its coordinator (`VerificationGuard`): a random number.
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
    /// The transaction must be open, or this verification must still be valid: no marker was written since it started.
    Verified(VerificationGuard),
    /// The batch is a marker of transaction version 2, for which the coordinator has bumped the producer epoch. It must
    /// not end an open transaction of the same epoch.
    BumpedEpoch,
}
