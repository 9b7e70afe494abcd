//! AddPartitionsToTxn v0 to v5: adds partitions to transactions, or lets another broker verify that they were added
//! (KIP-98, KIP-890).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use coordinator_runtime::coordinator_result;
use host::clock::{Instant, monotonic};
use host::task::timeout_at;
use kafka_protocol::messages::add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use kafka_protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
};
use kafka_protocol::messages::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, TransactionalId};
use model::acl::AclOperation;
use model::{ErrorCode, PartitionIndex, ProducerEpoch, ProducerId, ProducerIdAndEpoch, TopicName, TopicPartition};
use requests::Authorization;
use requests::FileSlice;
use requests::text::topic_name;
use sorting::Collect as _;
use transactions::{AddPartitions, Partitions, TransactionVersion, VerifyPartitions};
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;
use crate::transactions::{PendingTransactionReply, Retries, client_error};

/// How long a batched request from another broker waits for the coordinator's results. One transaction may have to wait
/// until its state change is replicated. Without this limit, it would hold up the other transactions in the request.
const MAX_BATCH_WAIT: Duration = Duration::from_secs(1);

/// The result of each partition of one transaction.
type Results = BTreeMap<TopicPartition, ErrorCode>;

/// The results of one transaction, known or pending.
enum Pending {
    Rejected(Results),
    Answered(BTreeSet<TopicPartition>, ErrorCode),
    Adding(BTreeSet<TopicPartition>, PendingTransactionReply<AddPartitions>),
    Verifying(BTreeSet<TopicPartition>, PendingTransactionReply<VerifyPartitions>),
}

impl Handle<AddPartitionsToTxnRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: AddPartitionsToTxnRequest,
    ) -> HandlerResponse<AddPartitionsToTxnResponse, FileSlice> {
        let (is_batched, rights) = (context.has_many_transactions(), self.authorization(context));
        // The batched versions (v4 and later) are for brokers only, so they require ClusterAction.
        if is_batched && !rights.cluster(AclOperation::ClusterAction) {
            let error = ErrorCode::ClusterAuthorizationFailed.code();
            return AddPartitionsToTxnResponse::default().with_error_code(error).into();
        }
        let transactions = if is_batched {
            request.transactions
        } else {
            let transaction = AddPartitionsToTxnTransaction::default()
                .with_transactional_id(request.v3_and_below_transactional_id)
                .with_producer_id(request.v3_and_below_producer_id)
                .with_producer_epoch(request.v3_and_below_producer_epoch);
            vec![transaction.with_topics(request.v3_and_below_topics)]
        };
        let version = if is_batched { TransactionVersion::V2 } else { TransactionVersion::V0 };
        let mut pending = Vec::with_capacity(transactions.len());
        for transaction in transactions {
            let id = transaction.transactional_id.clone();
            pending.push((id, self.add_partitions(transaction, version, (!is_batched).then_some(&rights)).await));
        }
        let context = context.clone();
        let deadline = is_batched.then(|| monotonic().plus(MAX_BATCH_WAIT));
        HandlerResponse::from_future(async move {
            let mut results = Vec::with_capacity(pending.len());
            for (id, pending) in pending {
                results.push((id, pending.results(&context, deadline).await));
            }
            respond(is_batched, results).into()
        })
        .await
    }
}

impl Node {
    /// Asks the coordinator to add or verify the partitions of one transaction. Sends nothing if the client is not
    /// authorized, or if any partition does not exist. `rights` is `None` for brokers, which may add any partition.
    async fn add_partitions(
        &self,
        transaction: AddPartitionsToTxnTransaction,
        version: TransactionVersion,
        rights: Option<&Authorization>,
    ) -> Pending {
        let partitions = partitions(&transaction.topics);
        if rights.is_some_and(|it| !it.transactional_id(AclOperation::Write, &transaction.transactional_id)) {
            let error = ErrorCode::TransactionalIdAuthorizationFailed;
            return Pending::Rejected(partitions.into_iter().map(|at| (at, error)).collect_map());
        }
        let denied: BTreeSet<TopicName> = match rights {
            // Deny internal topics too: a client can add a `__consumer_offsets` partition only with AddOffsetsToTxn.
            Some(rights) => {
                let topics: BTreeSet<&TopicName> = partitions.iter().map(|at| &at.topic).collect_set();
                let is_denied = |it: &&TopicName| it.is_internal() || !rights.topic(AclOperation::Write, it);
                topics.into_iter().filter(is_denied).cloned().collect_set()
            }
            None => BTreeSet::new(),
        };
        let published = self.published();
        let exists = |at: &TopicPartition| {
            published.image.topic(&at.topic).is_some_and(|topic| topic.partitions.contains_key(&at.partition))
        };
        if !denied.is_empty() || !partitions.iter().all(exists) {
            let reject = |at: TopicPartition| {
                let error = match () {
                    () if denied.contains(&at.topic) => ErrorCode::TopicAuthorizationFailed,
                    () if exists(&at) => ErrorCode::OperationNotAttempted,
                    () => ErrorCode::UnknownTopicOrPartition,
                };
                (at, error)
            };
            return Pending::Rejected(partitions.into_iter().map(reject).collect_map());
        }
        let request = Partitions {
            id: transaction.transactional_id.as_str().into(),
            producer: ProducerIdAndEpoch {
                id: ProducerId(transaction.producer_id.0),
                epoch: ProducerEpoch(transaction.producer_epoch),
            },
            partitions: partitions.clone(),
            version,
        };
        let is_from_client = rights.is_some();
        if is_from_client {
            let retries = Retries::new(&self.config());
            return Pending::Answered(partitions, self.transactions.add_for_client(request, retries).await);
        }
        let id = &transaction.transactional_id;
        match transaction.verify_only {
            true => Pending::Verifying(partitions, self.transactions.send(id, VerifyPartitions(request))),
            false => Pending::Adding(partitions, self.transactions.send(id, AddPartitions(request))),
        }
    }
}

impl Pending {
    /// Waits for the results, until a deadline if there is one.
    async fn results(self, context: &Context, deadline: Option<Instant>) -> Results {
        let (partitions, error) = match self {
            Self::Rejected(results) => return results,
            Self::Answered(partitions, error) => (partitions, error),
            Self::Adding(partitions, reply) => {
                (partitions, until(deadline, coordinator_result(reply)).await.unwrap_or_else(|error| error))
            }
            Self::Verifying(partitions, reply) => match until(deadline, coordinator_result(reply)).await {
                Ok(results) => return results,
                Err(error) => (partitions, error),
            },
        };
        let error = client_error(context, error);
        partitions.into_iter().map(|at| (at, error)).collect_map()
    }
}

async fn until<T>(
    deadline: Option<Instant>,
    reply: impl Future<Output = Result<T, ErrorCode>>,
) -> Result<T, ErrorCode> {
    match deadline {
        Some(deadline) => timeout_at(deadline, reply).await.unwrap_or(Err(ErrorCode::CoordinatorNotAvailable)),
        None => reply.await,
    }
}

fn partitions(topics: &[AddPartitionsToTxnTopic]) -> BTreeSet<TopicPartition> {
    let partitions = topics.iter().flat_map(|topic| {
        let name = TopicName::from(topic.name.as_str());
        topic
            .partitions
            .iter()
            .map(move |index| TopicPartition { topic: name.clone(), partition: PartitionIndex(*index) })
    });
    partitions.collect_set()
}

fn respond(is_batched: bool, results: Vec<(TransactionalId, Results)>) -> AddPartitionsToTxnResponse {
    let mut results = results.into_iter().map(|(id, results)| {
        AddPartitionsToTxnResult::default().with_transactional_id(id).with_topic_results(topics(results))
    });
    let response = AddPartitionsToTxnResponse::default();
    if is_batched {
        return response.with_results_by_transaction(results.collect());
    }
    response.with_results_by_topic_v3_and_below(results.next().unwrap_or_default().topic_results)
}

fn topics(results: Results) -> Vec<AddPartitionsToTxnTopicResult> {
    let mut topics: BTreeMap<TopicName, Vec<_>> = BTreeMap::new();
    for (at, error) in results {
        let result = AddPartitionsToTxnPartitionResult::default().with_partition_index(at.partition.0);
        topics.entry(at.topic).or_default().push(result.with_partition_error_code(error.code()));
    }
    let topic = |(name, results)| {
        AddPartitionsToTxnTopicResult::default().with_name(topic_name(&name)).with_results_by_partition(results)
    };
    topics.into_iter().map(topic).collect()
}
