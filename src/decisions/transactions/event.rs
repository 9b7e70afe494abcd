//! The inputs of a transaction coordinator (events, requests) and its outputs (responses, other [`Effect`]s).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use machine::Call;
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

/// The token of a request of type `C`. Only that request's type of reply can be sent to it.
pub(crate) type ReplyTo<C> = machine::ForCall<C, Token>;

machine::calls! {
    /// A request to the transaction coordinator.
    #[derive(Clone, Debug)]
    pub enum Request;

    /// The response to the [`Request`] of the same name.
    #[derive(Clone, Debug)]
    pub enum Response;

    /// InitProducerId with a transactional id. The reply is the producer id and epoch.
    InitProducerId(InitProducerId) -> Result<ProducerIdAndEpoch, ErrorCode>;
    /// AddPartitionsToTxn or AddOffsetsToTxn. The reply is one error code for all partitions.
    AddPartitions(AddPartitions) -> ErrorCode;
    /// Verify-only AddPartitionsToTxn. The reply has an error code for each partition.
    VerifyPartitions(VerifyPartitions) -> BTreeMap<TopicPartition, ErrorCode>;
    /// EndTxn. The reply is the producer id and epoch for the next transaction. Clients use them only under transaction
    /// version 2.
    EndTxn(EndTxn) -> Result<ProducerIdAndEpoch, ErrorCode>;
    /// DescribeTransactions. The reply is the latest transaction; `None` if the transactional id does not exist.
    Describe(Describe) -> Option<Arc<Transaction>>;
    /// ListTransactions. The reply is a snapshot of all transactions, for the caller to filter.
    List(List) -> State;
}

impl Request {
    /// Returns the transactional id whose state the request changes or verifies.
    pub(crate) fn id(&self) -> Option<&TransactionalId> {
        match self {
            Self::InitProducerId(request) => Some(&request.id),
            Self::AddPartitions(AddPartitions(request)) | Self::VerifyPartitions(VerifyPartitions(request)) => {
                Some(&request.id)
            }
            Self::EndTxn(request) => Some(&request.id),
            Self::Describe(_) | Self::List(_) => None,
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

/// AddPartitionsToTxn, or AddOffsetsToTxn, which adds a partition of the offsets topic.
#[derive(Clone, Debug)]
pub struct AddPartitions(pub Partitions);

/// Verify-only AddPartitionsToTxn: a broker checks that the partitions are in the transaction (KIP-890).
#[derive(Clone, Debug)]
pub struct VerifyPartitions(pub Partitions);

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

/// DescribeTransactions for one transactional id.
#[derive(Clone, Debug)]
pub struct Describe(pub TransactionalId);

/// ListTransactions for the transactional ids of one `__transaction_state` partition.
#[derive(Clone, Copy, Debug)]
pub struct List;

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
    AllocateProducerIds {
        /// How many ids are needed now. If fewer are allocated, the remaining requests must wait for another
        /// allocation.
        count: usize,
    },
}

impl Effect {
    pub(crate) fn response<C: Call<Request, Response>>(to: ReplyTo<C>, reply: C::Reply) -> Self {
        Self::Response { to: to.into_inner(), body: C::response(reply) }
    }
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
