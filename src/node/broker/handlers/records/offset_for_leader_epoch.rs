//! OffsetForLeaderEpoch v2 to v4: the end offset of a leader epoch, which clients use to detect truncation (KIP-101,
//! KIP-279, KIP-320).

use kafka_protocol::messages::offset_for_leader_epoch_response::{EpochEndOffset, OffsetForLeaderTopicResult};
use kafka_protocol::messages::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse};
use model::acl::AclOperation;
use model::{ErrorCode, LeaderEpoch, Offset, PartitionIndex};
use requests::FileSlice;
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<OffsetForLeaderEpochRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: OffsetForLeaderEpochRequest,
    ) -> HandlerResponse<OffsetForLeaderEpochResponse, FileSlice> {
        let rights = self.authorization(context);
        let has_cluster_action = rights.cluster_or_resource(AclOperation::ClusterAction);
        let topics = request.topics.into_iter().map(|topic| {
            let is_authorized = has_cluster_action || rights.topic(AclOperation::Describe, &topic.topic);
            let partitions = topic.partitions.iter().map(|requested| {
                let response = EpochEndOffset::default().with_partition(requested.partition);
                if !is_authorized {
                    return response.with_error_code(ErrorCode::TopicAuthorizationFailed.code());
                }
                match self.end_of_epoch(
                    &topic.topic,
                    requested.partition,
                    requested.current_leader_epoch,
                    requested.leader_epoch,
                ) {
                    Ok((epoch, end)) => response.with_leader_epoch(epoch.0).with_end_offset(end.0),
                    Err(error) => response.with_error_code(error.code()),
                }
            });
            let partitions = partitions.collect();
            OffsetForLeaderTopicResult::default().with_topic(topic.topic.clone()).with_partitions(partitions)
        });
        OffsetForLeaderEpochResponse::default().with_topics(topics.collect()).into()
    }
}

impl Node {
    fn end_of_epoch(
        &self,
        topic: &str,
        index: i32,
        current_epoch: i32,
        requested_epoch: i32,
    ) -> Result<(LeaderEpoch, Offset), ErrorCode> {
        let partition = self.replicas.partitions.replica_by_name(topic, PartitionIndex(index))?;
        partition.check_leads(current_epoch)?;
        Ok(partition.end_offset_for_epoch(LeaderEpoch(requested_epoch)))
    }
}
