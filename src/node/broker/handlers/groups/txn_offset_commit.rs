//! TxnOffsetCommit v0 to v6: commits the offsets of a group as part of a transaction (KIP-98, KIP-447).

use coordinator_runtime::coordinator_response;
use groups::TxnOffsetCommit;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::{OffsetCommitResponse, TopicName};
use model::acl::AclOperation;
use model::{ErrorCode, PartitionIndex, ProducerIdAndEpoch, Sequence, TransactionCheck};
use requests::FileSlice;
use requests::text::text;
use wire::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestTopic, TxnOffsetCommitResponse, TxnOffsetCommitResponsePartition,
    TxnOffsetCommitResponseTopic,
};
use wire::{Context, Handle, HandlerResponse};

use super::offset_commit::{existing_topics, merge_topics, to_response};
use crate::node::Node;
use crate::transactions::TransactionalAppend;

impl Handle<TxnOffsetCommitRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: TxnOffsetCommitRequest,
    ) -> HandlerResponse<TxnOffsetCommitResponse, FileSlice> {
        let (rights, by_id, mut responses) = (self.authorization(context), context.topics_by_id(), Vec::new());
        let topics: Vec<_> = request.topics.into_iter().map(offset_commit_topic).collect();
        let error = match () {
            () if !rights.transactional_id(AclOperation::Write, &request.transactional_id) => {
                ErrorCode::TransactionalIdAuthorizationFailed
            }
            () if !rights.group(AclOperation::Read, &request.group_id) => ErrorCode::GroupAuthorizationFailed,
            () => ErrorCode::None,
        };
        if error != ErrorCode::None {
            return response(context, merge_topics(to_response(topics, by_id, Err(error)))).into();
        }
        let (requested, topics) = existing_topics(&self.published().image, &rights, topics, by_id, &mut responses);
        if topics.is_empty() {
            return response(context, merge_topics(responses)).into();
        }
        if request.generation_id_or_member_epoch < 0
            && let Err(error) = Box::pin(self.storms.admit_group(context, &self.groups, &request.group_id)).await
        {
            responses.extend(to_response(requested, by_id, Err(error)));
            return response(context, merge_topics(responses)).into();
        }
        let producer = ProducerIdAndEpoch { id: request.producer_id, epoch: request.producer_epoch };
        let pending = match self.verify_commit(context, &request.group_id, &request.transactional_id, producer).await {
            Err(error) => Err(error),
            Ok(check) => {
                let commit = TxnOffsetCommit {
                    group: request.group_id.clone(),
                    producer,
                    member: request.member_id,
                    instance: request.group_instance_id,
                    generation: request.generation_id_or_member_epoch,
                    knows_epochs: context.knows_epochs_in_transactions(),
                    topics,
                    check,
                };
                self.groups.send(&request.group_id, commit)
            }
        };
        let (context, is_verified) = (context.clone(), pending.is_ok());
        coordinator_response(pending, move |result| {
            let outcome = result.flatten().map_err(|error| match error {
                // The transaction was verified, but a late transaction marker has since invalidated that verification.
                // INVALID_TXN_STATE would be fatal for the client, so return a retriable error. The retry will be
                // verified again.
                ErrorCode::InvalidTxnState if is_verified => ErrorCode::CoordinatorLoadInProgress,
                error => error,
            });
            responses.extend(to_response(requested, by_id, outcome));
            response(&context, merge_topics(responses))
        })
    }
}

impl Node {
    /// Verifies that the group's `__consumer_offsets` partition is part of the transaction.
    async fn verify_commit(
        &self,
        context: &Context,
        group: &str,
        transactional_id: &str,
        producer: ProducerIdAndEpoch,
    ) -> Result<TransactionCheck, ErrorCode> {
        if group.is_empty() {
            return Err(ErrorCode::InvalidGroupId);
        }
        let partitions = vec![(self.groups.led_partition_of(group)?, Sequence::NONE)];
        let append = TransactionalAppend { transactional_id: transactional_id.to_owned(), producer, partitions };
        let result = self.transactions.verifier.verify(context, &append).await.pop();
        result.unwrap_or(Err(ErrorCode::UnknownServerError)).map_err(|error| match error {
            // Older clients do not retry NETWORK_EXCEPTION. Return COORDINATOR_LOAD_IN_PROGRESS instead, which they
            // retry without looking up the coordinator again.
            ErrorCode::NetworkException => ErrorCode::CoordinatorLoadInProgress,
            ErrorCode::NotLeaderOrFollower => ErrorCode::NotCoordinator,
            error => error,
        })
    }
}

/// Converts a topic to its OffsetCommit equivalent, which has the same fields.
fn offset_commit_topic(topic: TxnOffsetCommitRequestTopic) -> OffsetCommitRequestTopic {
    let partitions = topic.partitions.into_iter().map(|partition| {
        OffsetCommitRequestPartition::default()
            .with_partition_index(partition.partition_index.0)
            .with_committed_offset(partition.committed_offset.0)
            .with_committed_leader_epoch(partition.committed_leader_epoch.0)
            .with_committed_metadata(partition.committed_metadata.map(text))
    });
    OffsetCommitRequestTopic::default()
        .with_name(TopicName(text(&*topic.name)))
        .with_topic_id(topic.topic_id.0)
        .with_partitions(partitions.collect())
}

fn response(context: &Context, committed: OffsetCommitResponse) -> TxnOffsetCommitResponse {
    let code = |code| match ErrorCode::from_code(code) {
        Some(ErrorCode::CoordinatorLoadInProgress) if !context.handles_loading_coordinator() => {
            ErrorCode::CoordinatorNotAvailable.code()
        }
        _ => code,
    };
    let topics = committed.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(|partition| TxnOffsetCommitResponsePartition {
            partition_index: PartitionIndex(partition.partition_index),
            error_code: code(partition.error_code),
            ..Default::default()
        });
        TxnOffsetCommitResponseTopic {
            name: topic.name.as_str().into(),
            topic_id: topic.topic_id.into(),
            partitions: partitions.collect(),
            ..Default::default()
        }
    });
    TxnOffsetCommitResponse { topics: topics.collect(), ..Default::default() }
}
