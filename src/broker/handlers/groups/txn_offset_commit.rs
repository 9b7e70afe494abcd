//! TxnOffsetCommit v0 to v5: commits the offsets of a group as part of a transaction (KIP-98, KIP-447).

use coordinator_runtime::coordinator_response;
use groups::TxnOffsetCommit;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::txn_offset_commit_request::TxnOffsetCommitRequestTopic;
use kafka_protocol::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use kafka_protocol::messages::{OffsetCommitResponse, TxnOffsetCommitRequest, TxnOffsetCommitResponse};
use model::acl::AclOperation;
use model::{ErrorCode, ProducerEpoch, ProducerId, ProducerIdAndEpoch, Sequence, TransactionCheck};
use requests::FileSlice;
use requests::text::owned_or_none;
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
        let (rights, mut responses) = (self.authorization(context), Vec::new());
        let topics: Vec<_> = request.topics.into_iter().map(offset_commit_topic).collect();
        let error = match () {
            () if !rights.transactional_id(AclOperation::Write, &request.transactional_id) => {
                ErrorCode::TransactionalIdAuthorizationFailed
            }
            () if !rights.group(AclOperation::Read, &request.group_id) => ErrorCode::GroupAuthorizationFailed,
            () => ErrorCode::None,
        };
        if error != ErrorCode::None {
            return response(context, merge_topics(to_response(topics, false, Err(error)))).into();
        }
        let (requested, topics) = existing_topics(&self.published().image, &rights, topics, false, &mut responses);
        if topics.is_empty() {
            return response(context, merge_topics(responses)).into();
        }
        let producer =
            ProducerIdAndEpoch { id: ProducerId(request.producer_id.0), epoch: ProducerEpoch(request.producer_epoch) };
        let pending = match self.verify_commit(context, &request.group_id, &request.transactional_id, producer).await {
            Err(error) => Err(error),
            Ok(check) => {
                let commit = TxnOffsetCommit {
                    group: request.group_id.as_str().to_owned(),
                    producer,
                    member: request.member_id.as_str().to_owned(),
                    instance: owned_or_none(request.group_instance_id),
                    generation: request.generation_id,
                    topics,
                    check,
                };
                self.groups.send(&request.group_id, commit)
            }
        };
        let context = context.clone();
        coordinator_response(pending, move |result| {
            let outcome = result.flatten();
            responses.extend(to_response(requested, false, outcome));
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
            error => error,
        })
    }
}

/// Converts a topic to its OffsetCommit equivalent, which has the same fields.
fn offset_commit_topic(topic: TxnOffsetCommitRequestTopic) -> OffsetCommitRequestTopic {
    let partitions = topic.partitions.into_iter().map(|partition| {
        OffsetCommitRequestPartition::default()
            .with_partition_index(partition.partition_index)
            .with_committed_offset(partition.committed_offset)
            .with_committed_leader_epoch(partition.committed_leader_epoch)
            .with_committed_metadata(partition.committed_metadata)
    });
    OffsetCommitRequestTopic::default().with_name(topic.name).with_partitions(partitions.collect())
}

fn response(context: &Context, committed: OffsetCommitResponse) -> TxnOffsetCommitResponse {
    let code = |code| match ErrorCode::from_code(code) {
        Some(ErrorCode::CoordinatorLoadInProgress) if !context.handles_loading_coordinator() => {
            ErrorCode::CoordinatorNotAvailable.code()
        }
        _ => code,
    };
    let topics = committed.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(|partition| {
            TxnOffsetCommitResponsePartition::default()
                .with_partition_index(partition.partition_index)
                .with_error_code(code(partition.error_code))
        });
        TxnOffsetCommitResponseTopic::default().with_name(topic.name).with_partitions(partitions.collect())
    });
    TxnOffsetCommitResponse::default().with_topics(topics.collect())
}
