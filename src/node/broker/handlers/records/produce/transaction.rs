//! Transactional Produce requests: verifies that the partitions belong to the transaction before anything is appended
//! (KIP-890, `ReplicaManager.handleProduceAppend`).

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::produce_request::TopicProduceData;
use model::batch::Batch;
use model::{ErrorCode, PartitionIndex, ProducerIdAndEpoch, TransactionCheck};
use requests::Authorization;
use wire::Context;

use super::ProduceError;
use crate::node::Node;
use crate::transactions::TransactionalAppend;

/// The verification result of each partition. The key is the partition's place in the request: its topic's position in
/// the topic list, and its own position within that topic. Only partitions with transactional records have an entry.
#[derive(Default)]
pub(super) struct VerifiedPartitions(BTreeMap<(usize, usize), Result<TransactionCheck, ProduceError>>);

impl VerifiedPartitions {
    /// Removes and returns the verification result of a partition. If there is no result, transactional records are
    /// accepted only if their transaction is already open on the partition.
    pub(super) fn take(&mut self, at: (usize, usize)) -> Result<TransactionCheck, ProduceError> {
        self.0.remove(&at).unwrap_or(Ok(TransactionCheck::Ongoing))
    }
}

impl Node {
    /// Verifies the partitions with transactional records. From Produce v12 on, the leader also adds the partitions to
    /// the transaction.
    ///
    /// # Errors
    /// INVALID_PRODUCER_ID_MAPPING if the records come from several producers.
    pub(super) async fn verify_partitions(
        &self,
        context: &Context,
        transactional_id: &str,
        topics: &[TopicProduceData],
        rights: &Authorization,
    ) -> Result<VerifiedPartitions, ErrorCode> {
        let (mut positions, mut partitions, mut producers) = (Vec::new(), Vec::new(), BTreeSet::new());
        let mut verified = BTreeMap::new();
        for (topic_at, topic) in topics.iter().enumerate() {
            let Ok((_, id)) = self.resolve(topic, context, rights) else { continue };
            for (partition_at, data) in topic.partition_data.iter().enumerate() {
                let batch = data.records.as_deref().and_then(|records| Batch::first(records).ok());
                let Some(batch) = batch.filter(|it| it.is_transactional() && it.producer_id().is_some()) else {
                    continue;
                };
                producers.insert(ProducerIdAndEpoch { id: batch.producer_id(), epoch: batch.producer_epoch() });
                let at = (topic_at, partition_at);
                match self.replicas.partitions.led(id, PartitionIndex(data.index)) {
                    Err(error) => drop(verified.insert(at, Err(error.into()))),
                    Ok(partition) => {
                        positions.push(at);
                        partitions.push((partition, batch.base_sequence()));
                    }
                }
            }
        }
        let producer = match (producers.pop_first(), producers.is_empty()) {
            (Some(producer), true) => producer,
            (None, _) => return Ok(VerifiedPartitions::default()),
            (Some(_), false) => return Err(ErrorCode::InvalidProducerIdMapping),
        };
        let append = TransactionalAppend { transactional_id: transactional_id.to_owned(), producer, partitions };
        let results = self.transactions.verifier.verify(context, &append).await;
        let results = results.into_iter().map(|result| result.map_err(|error| produce_error(context, error)));
        verified.extend(positions.into_iter().zip(results));
        Ok(VerifiedPartitions(verified))
    }
}

/// Converts an error from the transaction coordinator into the error for the Produce response. Older clients treat some
/// retriable coordinator errors as fatal, so those errors become NOT_ENOUGH_REPLICAS, which clients retry without
/// refreshing their metadata.
fn produce_error(context: &Context, error: ErrorCode) -> ProduceError {
    let is_retriable = match error {
        ErrorCode::NetworkException
        | ErrorCode::CoordinatorLoadInProgress
        | ErrorCode::CoordinatorNotAvailable
        | ErrorCode::NotCoordinator => true,
        ErrorCode::ConcurrentTransactions => !context.lets_leaders_add_partitions(),
        _ => false,
    };
    if is_retriable {
        let message = format!("the transaction coordinator cannot verify the partition yet: {error}");
        return ProduceError { message: Some(message), ..ErrorCode::NotEnoughReplicas.into() };
    }
    let message = (error == ErrorCode::InvalidTxnState).then(|| "the partition is not in the transaction".to_owned());
    ProduceError { message, ..error.into() }
}
