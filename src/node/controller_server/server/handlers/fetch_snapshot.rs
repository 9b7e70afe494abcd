//! FetchSnapshot v0 and v1: a metadata snapshot, in chunks (KIP-630, `KafkaRaftClient.handleFetchSnapshotRequest`).

use kafka_protocol::messages::fetch_snapshot_request::PartitionSnapshot as RequestedSnapshot;
use kafka_protocol::messages::fetch_snapshot_response::{
    LeaderIdAndEpoch, NodeEndpoint, PartitionSnapshot, SnapshotId as ResponseSnapshotId, TopicSnapshot,
};
use kafka_protocol::messages::{BrokerId, FetchSnapshotRequest, FetchSnapshotResponse};
use model::acl::AclOperation;
use model::{ErrorCode, LeaderEpoch, NodeId, Offset};
use quorum::{FetchError, SnapshotId};
use requests::FileSlice;
use requests::text::text;
use wire::{Context, Handle, HandlerResponse};

use super::describe_quorum::METADATA_TOPIC;
use crate::server::ControllerNode;

/// Limit in bytes for one chunk.
const MAX_BYTES: usize = 8 * 1024 * 1024;

impl Handle<FetchSnapshotRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: FetchSnapshotRequest,
    ) -> HandlerResponse<FetchSnapshotResponse, FileSlice> {
        if let Err(error) = self.authorization(context).check_cluster(AclOperation::ClusterAction) {
            return FetchSnapshotResponse::default().with_error_code(error.code.code()).into();
        }
        let response = FetchSnapshotResponse::default();
        if request.cluster_id.as_ref().is_some_and(|id| id.as_str() != self.cluster_id.0) {
            return response.with_error_code(ErrorCode::InconsistentClusterId.code()).into();
        }
        let max_bytes = usize::try_from(request.max_bytes).unwrap_or(0).min(MAX_BYTES);
        let partition = match request.topics.as_slice() {
            [topic] if topic.name.as_str() == METADATA_TOPIC => match topic.partitions.as_slice() {
                [partition] if partition.partition == 0 => self.read_chunk(partition, max_bytes).await,
                _ => error_response(ErrorCode::UnknownTopicOrPartition),
            },
            _ => error_response(ErrorCode::UnknownTopicOrPartition),
        };
        let status = self.status.borrow().clone();
        let leader = LeaderIdAndEpoch::default()
            .with_leader_id(BrokerId(status.leader.unwrap_or(NodeId::NONE).0))
            .with_leader_epoch(status.epoch.0);
        let listener = &context.session().listener;
        let endpoint = status.leader.and_then(|leader| Some((leader, self.address_on(listener, leader)?)));
        let endpoints = endpoint.into_iter().map(|(leader, (host, port))| {
            NodeEndpoint::default().with_node_id(BrokerId(leader.0)).with_host(text(host)).with_port(port)
        });
        let partitions = vec![partition.with_current_leader(leader)];
        let topic = TopicSnapshot::default().with_name(text(METADATA_TOPIC).into()).with_partitions(partitions);
        response.with_topics(vec![topic]).with_node_endpoints(endpoints.collect()).into()
    }
}

impl ControllerNode {
    async fn read_chunk(&self, partition: &RequestedSnapshot, max_bytes: usize) -> PartitionSnapshot {
        let status = self.status.borrow().clone();
        let quorum = match &self.quorum {
            Some(quorum) if status.leader == Some(self.id()) => quorum.clone(),
            _ => return error_response(ErrorCode::NotLeaderOrFollower),
        };
        if partition.current_leader_epoch > status.epoch.0 {
            return error_response(ErrorCode::UnknownLeaderEpoch);
        }
        if partition.current_leader_epoch >= 0 && partition.current_leader_epoch < status.epoch.0 {
            return error_response(ErrorCode::FencedLeaderEpoch);
        }
        let Ok(position) = u64::try_from(partition.position) else {
            return error_response(ErrorCode::PositionOutOfRange);
        };
        let id = SnapshotId {
            epoch: LeaderEpoch(partition.snapshot_id.epoch),
            end: Offset(partition.snapshot_id.end_offset),
        };
        let read = host::task::blocking(move || quorum.fetch_snapshot(id, position, max_bytes)).await;
        match read {
            Ok(Ok(chunk)) => PartitionSnapshot::default()
                .with_snapshot_id(ResponseSnapshotId::default().with_epoch(id.epoch.0).with_end_offset(id.end.0))
                .with_size(chunk.size as i64)
                .with_position(partition.position)
                .with_unaligned_records(chunk.bytes),
            Ok(Err(FetchError::NoSnapshot)) => error_response(ErrorCode::SnapshotNotFound),
            Ok(Err(FetchError::Position(_))) => error_response(ErrorCode::PositionOutOfRange),
            failed => {
                tracing::error!(?failed, "cannot read a metadata snapshot");
                error_response(ErrorCode::KafkaStorageError)
            }
        }
    }
}

fn error_response(error: ErrorCode) -> PartitionSnapshot {
    PartitionSnapshot::default().with_error_code(error.code())
}
