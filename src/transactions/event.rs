//! The inputs of a transaction coordinator (events, requests) and its outputs (responses, other [`Effect`]s).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use model::{ErrorCode, ProducerIdAndEpoch, TopicPartition};

use crate::{Settings, State, Transaction, TransactionVersion, TransactionalId};

/// An input of the coordinator.
#[derive(Clone, Debug)]
pub enum Event {
    /// A request.
    Request {
        /// The token that the response will carry.
        to: Token,
        /// The request.
        request: Request,
    },
    /// A block of producer ids reserved for this coordinator: the result of [`Effect::AllocateProducerIds`]. Empty if
    /// none could be allocated.
    ProducerIds(Range<i64>),
    /// The result of [`Effect::WriteMarkers`].
    MarkersWritten(MarkerResults),
    /// The configuration has changed.
    Settings(Settings),
    /// The coordinator's partition of `__transaction_state` has been loaded. Sent once, before any request.
    Loaded,
    /// The deadline returned by [`crate::Transactions::next_deadline`] has passed.
    Tick,
    /// Deletes expired transactional ids. Sent every
    /// `transaction.remove.expired.transaction.cleanup.interval.ms`.
    Expire,
}

/// Identifies a request until its response is sent. The caller assigns it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Token(pub u64);

/// A request to the transaction coordinator.
#[derive(Clone, Debug)]
pub enum Request {
    /// InitProducerId with a transactional id.
    InitProducerId(InitProducerId),
    /// AddPartitionsToTxn, or AddOffsetsToTxn, which adds a partition of the offsets topic.
    AddPartitions(Partitions),
    /// Verify-only AddPartitionsToTxn: a broker checks that the partitions are in the transaction (KIP-890).
    VerifyPartitions(Partitions),
    /// EndTxn.
    EndTxn(EndTxn),
    /// DescribeTransactions, for one transactional id.
    Describe(TransactionalId),
    /// ListTransactions.
    List,
}

impl Request {
    /// Returns the transactional id whose state the request changes or verifies.
    pub(crate) fn id(&self) -> Option<&TransactionalId> {
        match self {
            Self::InitProducerId(request) => Some(&request.id),
            Self::AddPartitions(request) | Self::VerifyPartitions(request) => Some(&request.id),
            Self::EndTxn(request) => Some(&request.id),
            Self::Describe(_) | Self::List => None,
        }
    }
}

/// InitProducerId.
#[derive(Clone, Debug)]
pub struct InitProducerId {
    /// The transactional id.
    pub id: TransactionalId,
    /// The transaction timeout, in milliseconds.
    pub timeout_ms: i32,
    /// The producer id and epoch that the client expects to be current; `None` if it has none yet (KIP-360).
    pub expected: Option<ProducerIdAndEpoch>,
}

/// Partitions to add to a transaction, or to verify.
#[derive(Clone, Debug)]
pub struct Partitions {
    /// The transactional id.
    pub id: TransactionalId,
    /// The producer.
    pub producer: ProducerIdAndEpoch,
    /// The partitions.
    pub partitions: BTreeSet<TopicPartition>,
    /// The client's transaction version.
    pub version: TransactionVersion,
}

/// EndTxn.
#[derive(Clone, Debug)]
pub struct EndTxn {
    /// The transactional id.
    pub id: TransactionalId,
    /// The producer.
    pub producer: ProducerIdAndEpoch,
    /// True to commit, false to abort.
    pub commit: bool,
    /// The client's transaction version.
    pub version: TransactionVersion,
}

/// The response to a [`Request`].
#[derive(Clone, Debug)]
pub enum Response {
    /// InitProducerId: the producer id and epoch.
    InitProducerId(Result<ProducerIdAndEpoch, ErrorCode>),
    /// AddPartitionsToTxn and AddOffsetsToTxn: one error code for all partitions.
    AddPartitions(ErrorCode),
    /// Verify-only AddPartitionsToTxn: an error code for each partition.
    VerifyPartitions(BTreeMap<TopicPartition, ErrorCode>),
    /// EndTxn: the producer id and epoch for the next transaction. Clients use them only under transaction version 2.
    EndTxn(Result<ProducerIdAndEpoch, ErrorCode>),
    /// DescribeTransactions: the latest transaction; `None` if the transactional id does not exist.
    Describe(Option<Arc<Transaction>>),
    /// ListTransactions: a snapshot of all transactions, for the caller to filter.
    List(State),
}

/// Work that results from an event. The caller carries it out once that event's records are replicated.
#[derive(Clone, Debug)]
pub enum Effect {
    /// Send a response.
    Response {
        /// The token of the request.
        to: Token,
        /// The response.
        body: Response,
    },
    /// Send a transaction's markers to the leaders of its partitions (WriteTxnMarkers). The caller makes only one
    /// attempt; the coordinator schedules any retry.
    WriteMarkers(MarkerRequest),
    /// Allocate producer ids.
    AllocateProducerIds,
}

/// Markers to write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MarkerRequest {
    /// The transactional id.
    pub id: TransactionalId,
    /// The producer id and epoch that the markers carry.
    pub producer: ProducerIdAndEpoch,
    /// True to commit, false to abort.
    pub commit: bool,
    /// The partitions that still need the marker.
    pub partitions: BTreeSet<TopicPartition>,
    /// The transaction version.
    pub version: TransactionVersion,
}

/// The results of an attempt to write markers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MarkerResults {
    /// The transactional id.
    pub id: TransactionalId,
    /// The producer id and epoch that the markers carry.
    pub producer: ProducerIdAndEpoch,
    /// The result for each partition. A deleted partition counts as a success ([`ErrorCode::None`]).
    pub results: BTreeMap<TopicPartition, ErrorCode>,
}
