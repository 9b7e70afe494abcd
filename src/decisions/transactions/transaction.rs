//! The state of one transactional id, and its transitions (`TransactionMetadata`, `TransactionState`).

use std::collections::BTreeSet;

use model::{ErrorCode, ProducerEpoch, ProducerId, ProducerIdAndEpoch, Timestamp, TopicPartition};

/// The state of a transaction. The discriminants are the values stored in `__transaction_state`.
///
/// ```text
///               AddPartitionsToTxn                EndTxn, timeout            markers written
/// Empty ------------------------------> Ongoing -----------------> Prepare* ----------------> Complete*
///   ^                                      ^                          ^                          |
///   |  InitProducerId                      |  AddPartitionsToTxn      |  EndTxn with abort (TV2) |
///   +--------------------------------------+--------------------------+--------------------------+
/// ```
///
/// With transaction version 2 (TV2), a client may also abort in `Empty`. In TV2, the broker adds a partition to the
/// transaction when it handles a Produce request. If that request fails, the client cannot know whether the transaction
/// has begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TransactionState {
    /// The producer is initialized and has no transaction yet.
    Empty = 0,
    /// The transaction has partitions, and can be committed or aborted.
    Ongoing = 1,
    /// The transaction is committed; its markers are being written.
    PrepareCommit = 2,
    /// The transaction is aborted; its markers are being written.
    PrepareAbort = 3,
    /// All markers of the committed transaction are written.
    CompleteCommit = 4,
    /// All markers of the aborted transaction are written.
    CompleteAbort = 5,
}

impl TransactionState {
    const ALL: [Self; 6] = [
        Self::Empty,
        Self::Ongoing,
        Self::PrepareCommit,
        Self::PrepareAbort,
        Self::CompleteCommit,
        Self::CompleteAbort,
    ];

    /// Returns the state with this number. Returns `None` for `Dead` and `PrepareEpochFence`, which Kafka never writes
    /// to the log.
    pub(crate) fn from_id(id: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|state| *state as i8 == id)
    }

    /// Returns Kafka's name for the state, for DescribeTransactions and ListTransactions.
    pub fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Ongoing => "Ongoing",
            Self::PrepareCommit => "PrepareCommit",
            Self::PrepareAbort => "PrepareAbort",
            Self::CompleteCommit => "CompleteCommit",
            Self::CompleteAbort => "CompleteAbort",
        }
    }

    /// Returns true while markers are being written.
    pub fn is_prepared(self) -> bool {
        matches!(self, Self::PrepareCommit | Self::PrepareAbort)
    }

    /// Returns true if the transaction is ongoing or its markers are still being written.
    pub fn is_open(self) -> bool {
        self == Self::Ongoing || self.is_prepared()
    }

    /// Returns `Some(true)` if the transaction is committed, `Some(false)` if it is aborted, and otherwise `None`.
    pub(crate) fn outcome(self) -> Option<bool> {
        match self {
            Self::Empty | Self::Ongoing => None,
            Self::PrepareCommit | Self::CompleteCommit => Some(true),
            Self::PrepareAbort | Self::CompleteAbort => Some(false),
        }
    }
}

/// The transaction protocol of a client or of the cluster (the feature `transaction.version`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum TransactionVersion {
    /// The original protocol.
    #[default]
    V0 = 0,
    /// The records in `__transaction_state` have tagged fields.
    V1 = 1,
    /// The producer epoch is bumped after every transaction, so that a late request cannot become part of the next
    /// transaction (KIP-890).
    V2 = 2,
}

impl TransactionVersion {
    /// Returns the version for this feature level. Levels above 2 map to the newest version.
    pub fn from_level(level: i16) -> Self {
        match level {
            ..=0 => Self::V0,
            1 => Self::V1,
            2.. => Self::V2,
        }
    }
}

/// The latest transaction of a transactional id.
#[derive(Clone, Debug, PartialEq)]
pub struct Transaction {
    /// The producer id and epoch. In the prepared states, these are the values that the markers carry.
    pub producer: ProducerIdAndEpoch,
    /// The epoch before the last bump, or -1. A client that missed the response with the new epoch may retry with the
    /// old one. Not stored in the log.
    pub last_epoch: ProducerEpoch,
    /// The producer id before the last transition. Differs from the current id only after epoch exhaustion.
    pub previous_producer_id: ProducerId,
    /// The producer id for the next transaction if the current id's epochs are exhausted; otherwise -1.
    pub next_producer_id: ProducerId,
    /// The transaction timeout in milliseconds, counted from `start`.
    pub timeout_ms: i32,
    /// The state.
    pub state: TransactionState,
    /// The partitions that get a marker.
    pub partitions: BTreeSet<TopicPartition>,
    /// The time when the first partition was added, or -1.
    pub start: Timestamp,
    /// The time of the last transition.
    pub last_update: Timestamp,
    /// The transaction version that the client last used.
    pub version: TransactionVersion,
}

impl Transaction {
    /// Creates the state of a new transactional id. It has no epoch yet.
    pub(crate) fn new(id: ProducerId, now: Timestamp) -> Self {
        Self {
            producer: ProducerIdAndEpoch { id, epoch: ProducerEpoch::NONE },
            last_epoch: ProducerEpoch::NONE,
            previous_producer_id: ProducerId::NONE,
            next_producer_id: ProducerId::NONE,
            timeout_ms: 0,
            state: TransactionState::Empty,
            partitions: BTreeSet::new(),
            start: Timestamp::NONE,
            last_update: now,
            version: TransactionVersion::V0,
        }
    }

    /// InitProducerId: returns the state with the next epoch. If `new_id` is set, uses that producer id with epoch 0
    /// instead. If the client sent its current epoch, that epoch is saved in `last_epoch`, so that a retry can be
    /// recognized.
    pub(crate) fn initialized(
        &self,
        new_id: Option<ProducerId>,
        client_sent_epoch: bool,
        timeout_ms: i32,
        now: Timestamp,
    ) -> Self {
        let producer = match new_id {
            Some(id) => ProducerIdAndEpoch { id, epoch: ProducerEpoch(0) },
            None => self.producer.next_epoch(),
        };
        let last_epoch = if client_sent_epoch { self.producer.epoch } else { ProducerEpoch::NONE };
        Self { producer, last_epoch, ..self.emptied(timeout_ms, now) }
    }

    /// Returns the `Empty` state without bumping the epoch, as a retried InitProducerId requires.
    pub(crate) fn emptied(&self, timeout_ms: i32, now: Timestamp) -> Self {
        Self {
            previous_producer_id: self.producer.id,
            timeout_ms,
            state: TransactionState::Empty,
            partitions: BTreeSet::new(),
            start: Timestamp::NONE,
            last_update: now,
            ..self.clone()
        }
    }

    /// AddPartitionsToTxn: returns the state with more partitions.
    pub(crate) fn with_partitions(
        &self,
        added: BTreeSet<TopicPartition>,
        version: TransactionVersion,
        now: Timestamp,
    ) -> Self {
        let is_ongoing = self.state == TransactionState::Ongoing;
        let mut partitions = added;
        partitions.extend(self.partitions.iter().cloned());
        Self {
            previous_producer_id: self.producer.id,
            state: TransactionState::Ongoing,
            partitions,
            start: if is_ongoing { self.start } else { now },
            last_update: now,
            version,
            ..self.clone()
        }
    }

    /// EndTxn: returns the `PrepareCommit` or `PrepareAbort` state. If the current producer id has run out of epochs,
    /// `next_id` is the id that replaces it.
    pub(crate) fn prepared(
        &self,
        commit: bool,
        version: TransactionVersion,
        next_id: Option<ProducerId>,
        now: Timestamp,
    ) -> Self {
        let (producer, last_epoch) = match version {
            TransactionVersion::V2 => (self.producer.next_epoch(), self.producer.epoch),
            _ => (self.producer, self.last_epoch),
        };
        let start = if self.state == TransactionState::Ongoing { self.start } else { now };
        Self {
            producer,
            last_epoch,
            previous_producer_id: self.producer.id,
            next_producer_id: next_id.unwrap_or(ProducerId::NONE),
            state: if commit { TransactionState::PrepareCommit } else { TransactionState::PrepareAbort },
            start,
            last_update: now,
            version,
            ..self.clone()
        }
    }

    /// Returns the `PrepareAbort` state with a bumped epoch, which fences the producer.
    pub(crate) fn fenced(&self, version: TransactionVersion, next_id: Option<ProducerId>, now: Timestamp) -> Self {
        match version {
            TransactionVersion::V2 => self.prepared(false, version, next_id, now),
            _ => {
                let fenced =
                    Self { producer: self.producer.next_epoch(), last_epoch: ProducerEpoch::NONE, ..self.clone() };
                fenced.prepared(false, TransactionVersion::V0, None, now)
            }
        }
    }

    /// Returns the error for a request whose producer id is not the current one. Normally that is
    /// INVALID_PRODUCER_ID_MAPPING. But if a transaction times out when its producer id has no epochs left, the
    /// coordinator replaces the id instead of bumping the epoch. A producer that still sends the old id then gets
    /// PRODUCER_FENCED.
    pub(crate) fn refusal_of_other_id(&self, sent: ProducerIdAndEpoch) -> ErrorCode {
        if sent.id == self.previous_producer_id && sent.is_exhausted() {
            ErrorCode::ProducerFenced
        } else {
            ErrorCode::InvalidProducerIdMapping
        }
    }

    /// Returns the producer id and epoch for the next transaction, which EndTxn returns to the client.
    pub(crate) fn producer_after(&self) -> ProducerIdAndEpoch {
        if self.version == TransactionVersion::V2 && self.next_producer_id.is_some() {
            return ProducerIdAndEpoch { id: self.next_producer_id, epoch: ProducerEpoch(0) };
        }
        self.producer
    }

    /// Returns the state after all markers are written.
    pub(crate) fn completed(&self, now: Timestamp) -> Self {
        let is_committed = self.state == TransactionState::PrepareCommit;
        Self {
            producer: self.producer_after(),
            previous_producer_id: self.producer.id,
            next_producer_id: ProducerId::NONE,
            state: if is_committed { TransactionState::CompleteCommit } else { TransactionState::CompleteAbort },
            partitions: BTreeSet::new(),
            last_update: now,
            ..self.clone()
        }
    }
}
