//! Verification of transactions before the first append to a partition (KIP-890,
//! `ReplicaManager.maybeSendPartitionsToTransactionCoordinator`).
//!
//! With transaction version 1, clients add partitions to their transactions themselves, and the leader only verifies
//! this with the transaction coordinator. With transaction version 2, the leader adds the partition.

use std::sync::Arc;

use model::{ErrorCode, ProducerIdAndEpoch, Sequence, TransactionCheck};
use replicas::{MetadataCache, Partition};
use wire::Context;

use super::Retries;
use super::add_partitions_to_txn_manager::AddPartitionsToTxnManager;

/// The transactional batches of a request.
pub struct TransactionalAppend {
    pub transactional_id: String,
    pub producer: ProducerIdAndEpoch,
    /// The partitions, with the first sequence number for each.
    pub partitions: Vec<(Arc<Partition>, Sequence)>,
}

/// One result per partition: the check that the log must apply to the append, or the reason why verification failed.
pub type VerificationResults = Vec<Result<TransactionCheck, ErrorCode>>;

/// Verifies transactions on a partition's leader.
pub struct Verifier {
    metadata: Arc<MetadataCache>,
    coordinators: AddPartitionsToTxnManager,
}

impl Verifier {
    pub fn new(metadata: Arc<MetadataCache>, coordinators: AddPartitionsToTxnManager) -> Self {
        Self { metadata, coordinators }
    }

    /// Verifies that the partitions belong to the producer's open transaction. If the request uses transaction version
    /// 2, adds the partitions to the transaction instead.
    ///
    /// If the coordinator is still completing the previous transaction, the leader retries the addition for up to
    /// `add.partitions.to.txn.retry.backoff.max.ms`. That is faster than a retry by the client, which first sleeps for
    /// `retry.backoff.ms`, and then sends all its records or offsets again.
    pub async fn verify(&self, context: &Context, append: &TransactionalAppend) -> VerificationResults {
        let mut retries = Retries::new(&self.metadata.config());
        loop {
            let results = self.verify_once(context, append).await;
            let is_previous_ending = results.contains(&Err(ErrorCode::ConcurrentTransactions));
            if !is_previous_ending || !context.lets_leaders_add_partitions() || retries.are_over() {
                return results;
            }
            retries.pause().await;
        }
    }

    /// Asks the coordinator only about partitions on which the transaction is not open yet.
    async fn verify_once(&self, context: &Context, append: &TransactionalAppend) -> VerificationResults {
        let adds_partitions = context.lets_leaders_add_partitions();
        if !adds_partitions && !self.metadata.config().transactions.partition_verification_enable {
            return append.partitions.iter().map(|_| Ok(TransactionCheck::EpochOnly)).collect();
        }
        let now = host::clock::now();
        let start = async |(partition, sequence): &(Arc<Partition>, Sequence)| {
            // If this leader is cut off from the cluster, return an error that makes the producer look for a new
            // leader. If we tried to ask the coordinator and passed on that error, the producer would just retry at
            // this broker.
            if partition.is_cut_off() {
                return Err(ErrorCode::NotLeaderOrFollower);
            }
            // Starting the verification blocks the thread while an append to the log is in progress. So first wait for
            // a permit to write to the log's disk, as an append does.
            let _turn = partition.write_turn().await.ok_or(ErrorCode::NotLeaderOrFollower)?;
            let started = partition.log().start_verification(append.producer, *sequence, adds_partitions, now);
            started.map_err(|error| error.code())
        };
        let mut results = VerificationResults::with_capacity(append.partitions.len());
        for entry in &append.partitions {
            results.push(start(entry).await);
        }
        // At this point, `Verified` only means that verification has started: the coordinator must still confirm it.
        let unverified = append.partitions.iter().zip(&results);
        let unverified = unverified.filter(|(_, result)| matches!(result, Ok(TransactionCheck::Verified(_))));
        let partitions: Vec<_> = unverified.map(|((partition, _), _)| partition.id.clone()).collect();
        if partitions.is_empty() {
            return results;
        }
        let (id, producer) = (append.transactional_id.clone(), append.producer);
        let response = self.coordinators.verify(id, producer, adds_partitions, partitions).await;
        for (entry, result) in append.partitions.iter().zip(&mut results) {
            if !matches!(*result, Ok(TransactionCheck::Verified(_))) {
                continue;
            }
            let error = match &response {
                Err(error) => Some(*error),
                Ok(errors) => errors.get(&entry.0.id).copied(),
            };
            match error {
                // Get a new verification guard (the token that the log checks on append). Any marker invalidates the
                // old guard, and the previous transaction's marker may have arrived during the call to the coordinator.
                // Using a new guard without asking the coordinator again is safe: if the current transaction had ended
                // too, its marker would have bumped the producer epoch, so `start` would fail.
                None if adds_partitions => *result = start(entry).await,
                None => {}
                Some(ErrorCode::ProducerFenced) => *result = Err(ErrorCode::InvalidProducerEpoch),
                Some(ErrorCode::TransactionAbortable) if !context.knows_transaction_abortable() => {
                    *result = Err(ErrorCode::InvalidTxnState);
                }
                Some(error) => *result = Err(error),
            }
        }
        results
    }
}
