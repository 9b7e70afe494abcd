//! Sends AddPartitionsToTxn requests to transaction coordinators (`AddPartitionsToTxnManager`). At most one request is
//! in flight per broker. Verifications that arrive meanwhile are batched into the next request.

use std::collections::BTreeMap;
use std::sync::Arc;

use coordinator_runtime::{CoordinatorShard, leader_for};
use kafka_protocol::messages::add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use kafka_protocol::messages::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, ProducerId as CodecProducerId, TransactionalId,
};
use metadata::Image;
use model::{ErrorCode, NodeId, PartitionIndex, ProducerIdAndEpoch, TopicPartition};
use parking_lot::Mutex;
use replicas::MetadataCache;
use replication::verification_queue::{UnverifiedTransaction, VerificationQueue};
use requests::text::{text, topic_name};
use sorting::Collect as _;
use tokio::sync::oneshot;

use super::TransactionShard;
use crate::peers::{PeerError, Peers};

/// The partitions that failed verification, each with its error; or an error for all partitions.
type Verified = Result<BTreeMap<TopicPartition, ErrorCode>, ErrorCode>;
type Unverified = UnverifiedTransaction<oneshot::Sender<Verified>>;

/// Pending verifications, with one queue for each broker that hosts transaction coordinators.
pub struct AddPartitionsToTxnManager {
    metadata: Arc<MetadataCache>,
    peers: Arc<Peers<AddPartitionsToTxnRequest>>,
    coordinators: Mutex<BTreeMap<NodeId, Arc<CoordinatorBroker>>>,
}

/// A broker with transaction coordinators.
struct CoordinatorBroker {
    id: NodeId,
    queue: Mutex<VerificationQueue<oneshot::Sender<Verified>>>,
}

impl AddPartitionsToTxnManager {
    pub fn new(metadata: Arc<MetadataCache>, peers: Peers<AddPartitionsToTxnRequest>) -> Self {
        Self { metadata, peers: Arc::new(peers), coordinators: Mutex::default() }
    }

    /// Asks the coordinator whether a transaction is open and includes the partitions. If `adds_partitions` is true,
    /// asks the coordinator to add the partitions instead. If a request to the coordinator's broker is already in
    /// flight, waits for that request to finish first.
    ///
    /// # Errors
    /// COORDINATOR_NOT_AVAILABLE, NETWORK_EXCEPTION, or a top-level error in the coordinator's response.
    pub async fn verify(
        &self,
        id: String,
        producer: ProducerIdAndEpoch,
        adds_partitions: bool,
        partitions: Vec<TopicPartition>,
    ) -> Verified {
        let leader = leader_for(&self.metadata.published().image, TransactionShard::TOPIC, &id);
        let leader = leader.ok_or(ErrorCode::CoordinatorNotAvailable)?;
        let new_broker = || CoordinatorBroker { id: leader, queue: Mutex::default() };
        let broker = self.coordinators.lock().entry(leader).or_insert_with(|| Arc::new(new_broker())).clone();
        let (waiter, result) = oneshot::channel();
        let transaction = UnverifiedTransaction { id, producer, adds_partitions, partitions, waiter };
        let reject = |waiter: oneshot::Sender<Verified>, error| drop(waiter.send(Err(error)));
        if broker.queue.lock().add(transaction, reject) {
            let peers = self.peers.clone();
            let send = move || send_all(peers.clone(), broker.clone());
            drop(host::task::spawn(host::task::restart_on_panic("transaction verification", send)));
        }
        result.await.unwrap_or(Err(ErrorCode::NetworkException))
    }
}

/// Sends requests one at a time until the queue is empty.
async fn send_all(peers: Arc<Peers<AddPartitionsToTxnRequest>>, broker: Arc<CoordinatorBroker>) {
    loop {
        let transactions = broker.queue.lock().next_request();
        if transactions.is_empty() {
            return;
        }
        let request = AddPartitionsToTxnRequest::default().with_transactions(transactions.iter().map(encode).collect());
        let has_moved = |image: &Image| {
            let is_elsewhere = |it: &Unverified| leader_for(image, TransactionShard::TOPIC, &it.id) != Some(broker.id);
            transactions.iter().any(is_elsewhere) || broker.queue.lock().waiting().any(is_elsewhere)
        };
        let result = match peers.send(broker.id, request, &has_moved).await {
            Ok(response) => errors_by_transaction(response),
            Err(error) => {
                if let PeerError::Unreachable(error) = error {
                    tracing::warn!(broker = %broker.id, %error, "failed to verify transactions");
                    let subject = format_args!("the transaction coordinator on broker {}", broker.id);
                    host::troubles::Trouble::Producers.recurs(subject, error, std::time::Duration::from_secs(1));
                }
                Err(ErrorCode::NetworkException)
            }
        };
        // Ignore errors from `waiter.send`: the receiver is gone if the client has disconnected.
        match result {
            Err(error) => transactions.into_iter().for_each(|it| drop(it.waiter.send(Err(error)))),
            Ok(mut errors) => transactions.into_iter().for_each(|it| {
                drop(it.waiter.send(errors.remove(&it.id).ok_or(ErrorCode::NetworkException)));
            }),
        }
    }
}

fn encode(transaction: &Unverified) -> AddPartitionsToTxnTransaction {
    let mut topics: BTreeMap<_, Vec<i32>> = BTreeMap::new();
    for TopicPartition { topic, partition } in &transaction.partitions {
        topics.entry(topic).or_default().push(partition.0);
    }
    let topics = topics.into_iter().map(|(topic, partitions)| {
        AddPartitionsToTxnTopic::default().with_name(topic_name(topic)).with_partitions(partitions)
    });
    AddPartitionsToTxnTransaction::default()
        .with_transactional_id(TransactionalId(text(transaction.id.as_str())))
        .with_producer_id(CodecProducerId(transaction.producer.id.0))
        .with_producer_epoch(transaction.producer.epoch.0)
        .with_verify_only(!transaction.adds_partitions)
        .with_topics(topics.collect())
}

/// Returns the errors in a response, by transactional id and partition.
fn errors_by_transaction(
    response: AddPartitionsToTxnResponse,
) -> Result<BTreeMap<String, BTreeMap<TopicPartition, ErrorCode>>, ErrorCode> {
    let code = |code| ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError);
    match code(response.error_code) {
        ErrorCode::None => {}
        // It is this broker, not the client, that lacks the permission, so do not pass the error on.
        ErrorCode::ClusterAuthorizationFailed => return Err(ErrorCode::InvalidTxnState),
        error => return Err(error),
    }
    let by_transaction = response.results_by_transaction.into_iter().map(|transaction| {
        let topics = transaction.topic_results.iter();
        let errors = topics.flat_map(|topic| {
            topic.results_by_partition.iter().map(move |result| {
                let partition = PartitionIndex(result.partition_index);
                let at = TopicPartition { topic: topic.name.as_str().into(), partition };
                (at, code(result.partition_error_code))
            })
        });
        let errors = errors.filter(|(_, error)| *error != ErrorCode::None).collect_map();
        (transaction.transactional_id.to_string(), errors)
    });
    Ok(by_transaction.collect_map())
}
