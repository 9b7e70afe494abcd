//! Fetch v13 to v18: serves the metadata log to observers, such as brokers (KIP-595,
//! `KafkaRaftClient.handleFetchRequest`).

use std::time::Duration;

use bytes::Bytes;
use host::clock::Instant;
use host::troubles::Trouble;
use kafka_protocol::messages::fetch_request::FetchPartition;
use kafka_protocol::messages::fetch_response::{
    EpochEndOffset, FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionData, SnapshotId,
};
use kafka_protocol::messages::{BrokerId, FetchRequest, FetchResponse};
use model::acl::AclOperation;
use model::{DirectoryId, ErrorCode, LeaderEpoch, NodeId, Offset, Uuid};
use quorum::{Fetched, MetadataFetch};
use requests::FileSlice;
use requests::text::text;
use wire::{Context, Handle, HandlerResponse};

use crate::server::ControllerNode;

/// The maximum response size in bytes, even if the observer asks for more.
const MAX_BYTES: usize = 8 * 1024 * 1024;
/// The longest time that a fetch waits, even if its `max_wait_ms` is higher.
const MAX_WAIT: Duration = Duration::from_secs(60);
/// The minimum time between two log lines about nodes of another cluster. The health warning lasts for twice this time
/// after such a node's last request.
const OTHER_CLUSTER_PAUSE: Duration = Duration::from_secs(60);

impl Handle<FetchRequest> for ControllerNode {
    async fn handle(&self, context: &Context, request: FetchRequest) -> HandlerResponse<FetchResponse, FileSlice> {
        if let Err(error) = self.authorization(context).check_cluster(AclOperation::ClusterAction) {
            return FetchResponse::default().with_error_code(error.code.code()).into();
        }
        let response = FetchResponse::default();
        let observer = NodeId(request.replica_id.0.max(request.replica_state.replica_id.0));
        if let Some(id) = request.cluster_id.as_ref().filter(|id| id.as_str() != self.cluster_id.0) {
            self.report_other_cluster(observer, id);
            return response.with_error_code(ErrorCode::InconsistentClusterId.code()).into();
        }
        let partition = match request.topics.as_slice() {
            [topic] if topic.topic_id == Uuid::METADATA_TOPIC.0 => match topic.partitions.as_slice() {
                [partition] if partition.partition == 0 => Some(partition.clone()),
                _ => None,
            },
            _ => None,
        };
        let (Some(partition), Some(this)) = (partition, self.me.upgrade()) else {
            return response.with_error_code(ErrorCode::InvalidRequest.code()).into();
        };
        // Ignore `partition_max_bytes`: Apache Kafka's observers leave it at 0.
        let max_bytes = request.max_bytes.max(0) as usize;
        let wait = Duration::from_millis(request.max_wait_ms.max(0).unsigned_abs().into()).min(MAX_WAIT);
        let deadline = host::clock::monotonic().plus(wait);
        let listener = context.session().listener.clone();
        HandlerResponse::from_future(async move {
            let (partition, leader) = this.read(observer, &partition, max_bytes.min(MAX_BYTES), deadline).await;
            let topic = FetchableTopicResponse::default()
                .with_topic_id(Uuid::METADATA_TOPIC.0)
                .with_partitions(vec![partition]);
            let endpoint = leader.and_then(|leader| Some((leader, this.address_on(&listener, leader)?)));
            let endpoints = endpoint.into_iter().map(|(leader, (host, port))| {
                NodeEndpoint::default().with_node_id(BrokerId(leader.0)).with_host(text(host)).with_port(port.into())
            });
            FetchResponse::default().with_responses(vec![topic]).with_node_endpoints(endpoints.collect()).into()
        })
        .await
    }
}

impl ControllerNode {
    /// Warns about a node that has another cluster id. A possible cause is that this controller's disk was not mounted,
    /// so that the controller founded a new cluster in the empty mount point.
    fn report_other_cluster(&self, node: NodeId, cluster_id: &str) {
        if node.0 < 0 {
            return;
        }
        let cause = format!(
            "it has the cluster id {cluster_id:.64}, and this controller has {}; if this controller's disk is not \
             mounted, it has founded a new cluster",
            self.cluster_id
        );
        Trouble::OtherCluster.recurs(format_args!("node {node}"), &cause, OTHER_CLUSTER_PAUSE);
        let mut logged = self.other_cluster_logged.lock();
        if logged.is_none_or(|at| at.plus(OTHER_CLUSTER_PAUSE) <= host::clock::monotonic()) {
            *logged = Some(host::clock::monotonic());
            tracing::warn!("node {node} belongs to another cluster: {cause}");
        }
    }

    /// Raises a health warning for a broker that is not registered in this cluster, and whose metadata log diverges
    /// from this controller's. This happens if the only controller has been reformatted. The broker stops when it sees
    /// the divergence, so only this controller is left to report the problem.
    fn report_stranger(&self, broker: NodeId, fetched: &Fetched) {
        let subject = format_args!("broker {broker}");
        if self.image().brokers.contains_key(&broker) {
            Trouble::Split.end(subject);
        } else if matches!(fetched, Fetched::Diverging { .. }) {
            let cause = "it has metadata that this controller lacks; if this one has a new disk, rebuild the metadata, \
                         and otherwise restart it to end this report";
            Trouble::Split.begin(subject, cause);
        }
    }

    async fn read(
        &self,
        observer: NodeId,
        partition: &FetchPartition,
        max_bytes: usize,
        deadline: Instant,
    ) -> (PartitionData, Option<NodeId>) {
        let (from, epoch) = (Offset(partition.fetch_offset), LeaderEpoch(partition.last_fetched_epoch.max(0)));
        let response = PartitionData::default().with_partition_index(0).with_aborted_transactions(None);
        let mut status = self.status.clone();
        let mut images = self.images.clone();
        loop {
            let state = status.borrow_and_update().clone();
            let applied_end = images.borrow_and_update().end;
            let leader = LeaderIdAndEpoch::default()
                .with_leader_id(BrokerId(state.leader.unwrap_or(NodeId::NONE).0))
                .with_leader_epoch(state.epoch.0);
            let response = response.clone().with_current_leader(leader);
            let reject = |error: ErrorCode| {
                let response = response.clone().with_error_code(error.code()).with_high_watermark(-1);
                (response.with_log_start_offset(-1).with_records(None), state.leader)
            };
            let quorum = match &self.quorum {
                Some(quorum) if state.leader == Some(self.id()) => quorum.clone(),
                _ => return reject(ErrorCode::NotLeaderOrFollower),
            };
            if partition.current_leader_epoch > state.epoch.0 {
                return reject(ErrorCode::UnknownLeaderEpoch);
            }
            if partition.current_leader_epoch >= 0 && partition.current_leader_epoch < state.epoch.0 {
                return reject(ErrorCode::FencedLeaderEpoch);
            }
            // A new leader may not have applied all committed records yet, so an observer that already has them would
            // appear to diverge. Park the fetch until this node has caught up and become the active controller.
            // Do not return an error, which would make the observer back off.
            if !state.active {
                if host::task::timeout_at(deadline, status.changed()).await.is_ok_and(|changed| changed.is_ok()) {
                    continue;
                }
                let (fetched, unknown) = (Fetched::Batches(Bytes::new()), Offset(-1));
                let empty = MetadataFetch { fetched, log_start: unknown, high_watermark: unknown };
                return (with_fetched(response, empty), state.leader);
            }
            let read = host::task::blocking(move || quorum.fetch(from, epoch, max_bytes)).await;
            let fetch = match read {
                Ok(Ok(fetch)) => fetch,
                failed => {
                    tracing::error!(?failed, "the metadata log cannot be read");
                    return reject(ErrorCode::KafkaStorageError);
                }
            };
            if observer.0 >= 0 {
                let key = (observer, DirectoryId::from(partition.replica_directory_id));
                self.observers.lock().record_fetch(state.epoch, key, (from, fetch.high_watermark), host::clock::now());
                self.report_stranger(observer, &fetch.fetched);
            }
            let is_empty = matches!(&fetch.fetched, Fetched::Batches(bytes) if bytes.is_empty());
            if !is_empty || host::clock::monotonic() >= deadline {
                return (with_fetched(response, fetch), state.leader);
            }
            tokio::select! {
                biased;
                _ = images.wait_for(|applied| applied.end > applied_end) => {}
                _ = status.wait_for(|status| status.leader != state.leader || status.epoch != state.epoch) => {}
                () = host::task::sleep_until(deadline) => {}
            }
        }
    }
}

fn with_fetched(response: PartitionData, fetch: MetadataFetch) -> PartitionData {
    let response = response.with_high_watermark(fetch.high_watermark.0).with_log_start_offset(fetch.log_start.0);
    match fetch.fetched {
        Fetched::Batches(bytes) => response.with_records(Some(bytes)),
        Fetched::Diverging { epoch, end } => {
            response.with_diverging_epoch(EpochEndOffset::default().with_epoch(epoch.0).with_end_offset(end.0))
        }
        Fetched::Snapshot(id) => {
            response.with_snapshot_id(SnapshotId::default().with_epoch(id.epoch.0).with_end_offset(id.end.0))
        }
    }
}
