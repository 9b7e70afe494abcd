//! WriteTxnMarkers v1 and v2: ends transactions on partitions that this broker leads (KIP-98, KIP-664). The request
//! comes from a transaction coordinator or an administrator. Responds when the ISR has replicated the markers.
//!
//! A marker for a `__consumer_offsets` partition goes through that partition's group coordinator. The coordinator
//! applies the transaction's pending offsets on a commit, and drops them on an abort.

use std::sync::Arc;
use std::time::Duration;

use coordinator_runtime::CoordinatorShard;
use coordinator_runtime::coordinator_result;
use groups::EndTransaction;
use model::acl::AclOperation;
use model::batch::{Batch, BatchError, EndTransactionMarker};
use model::{ErrorCode, Offset, PartitionIndex, ProducerIdAndEpoch, Timestamp, TransactionCheck};
use replicas::delayed_produce::{DelayedProduce, wait_for_isr};
use replicas::{Acks, LeaderAppendError, Partition};
use replication::AppendOrigin;
use replication::validate::{BatchInfo, Validated, Writers};
use requests::FileSlice;
use requests::audit::{Caller, denial};
use storage::log::AppendError;
use wire::txn_markers::{
    WritableTxnMarker, WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
    WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};
use wire::{Context, Handle, HandlerResponse};

use crate::groups::GroupShard;
use crate::groups::PendingGroupReply;
use crate::handlers::audit;
use crate::handlers::audit::transactions::{forcing_caller, log_markers};
use crate::node::Node;

/// The position of a partition in the response: the array indexes of its marker, topic and partition.
type At = (usize, usize, usize);

/// Markers whose outcome is not known yet.
#[derive(Default)]
struct PendingMarkers {
    appended: Vec<DelayedProduce<At>>,
    sent_to_groups: Vec<(At, PendingGroupReply<EndTransaction>)>,
}

impl Handle<WriteTxnMarkersRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: WriteTxnMarkersRequest,
    ) -> HandlerResponse<WriteTxnMarkersResponse, FileSlice> {
        let rights = self.authorization(context);
        if !rights.cluster_or_resource(AclOperation::Alter) && !rights.cluster(AclOperation::ClusterAction) {
            Caller::of(context).refused("cluster", &denial(model::acl::ResourceType::Cluster));
            return reject(&request, ErrorCode::ClusterAuthorizationFailed).into();
        }
        let caller = forcing_caller(self, context);
        let is_forced = caller.is_some();
        let (mut pending, mut results) = (PendingMarkers::default(), Vec::with_capacity(request.markers.len()));
        for marker in &request.markers {
            results.push(self.write_marker(results.len(), marker, is_forced, &mut pending).await);
        }
        let mut response = WriteTxnMarkersResponse { markers: results, ..Default::default() };
        let timeout = Duration::from_millis(u64::try_from(self.config().server.request_timeout_ms).unwrap_or(0));
        let written = async move {
            wait_for_isr(pending.appended, timeout, |at, error| set_error(&mut response, *at, error)).await;
            for (at, reply) in pending.sent_to_groups {
                set_error(&mut response, at, group_error(reply).await);
            }
            response
        };
        let Some(caller) = caller else {
            return HandlerResponse::from_future(async { written.await.into() }).await;
        };
        let commits = Vec::from_iter(request.markers.iter().map(|marker| marker.transaction_result));
        audit::to_the_end(async move {
            let response = written.await;
            log_markers(&caller, &commits, &response);
            response
        })
    }
}

impl Node {
    /// Writes the marker at index `marker_at` of the request to its partitions. `is_forced` is true if the request
    /// comes from an administrator.
    async fn write_marker(
        &self,
        marker_at: usize,
        marker: &WritableTxnMarker,
        is_forced: bool,
        pending: &mut PendingMarkers,
    ) -> WritableTxnMarkerResult {
        let now = host::clock::now();
        let batch = control_batch(marker, now);
        let mut topics = Vec::with_capacity(marker.topics.len());
        for (topic_at, topic) in marker.topics.iter().enumerate() {
            let mut partitions = Vec::with_capacity(topic.partition_indexes.len());
            for (partition_at, index) in topic.partition_indexes.iter().enumerate() {
                let at = (marker_at, topic_at, partition_at);
                let error = match (self.replicas.partitions.replica_by_name(topic.name.as_str(), *index), &batch) {
                    // Report every lookup failure as UNKNOWN_TOPIC_OR_PARTITION, which the coordinator retries.
                    (Err(_), _) => ErrorCode::UnknownTopicOrPartition,
                    (Ok(_), _) if topic.name.as_str() == GroupShard::TOPIC => {
                        let reply = self.groups.send_to_partition(*index, end_transaction(marker));
                        pending.sent_to_groups.push((at, reply));
                        ErrorCode::None
                    }
                    (Ok(_), Err(_)) => ErrorCode::UnknownServerError,
                    (Ok(partition), _) if is_forced && is_open_in_copy(&partition, marker) => {
                        ErrorCode::PolicyViolation
                    }
                    (Ok(partition), Ok(batch)) => self.append_marker(at, partition, batch, now, pending).await,
                };
                partitions.push(result(*index, error));
            }
            topics.push(WritableTxnMarkerTopicResult { name: topic.name.clone(), partitions, ..Default::default() });
        }
        WritableTxnMarkerResult { producer_id: marker.producer_id, topics, ..Default::default() }
    }

    async fn append_marker(
        &self,
        at: At,
        partition: Arc<Partition>,
        batch: &Validated,
        now: Timestamp,
        pending: &mut PendingMarkers,
    ) -> ErrorCode {
        // A partition that a mirror writes refuses all producers. So it has no records of this transaction, and needs
        // no marker. But our metadata may be stale. Before reporting success, catch up with the controller, and check
        // that the partition is still mirrored and that this broker still leads it.
        let is_mirrored = || partition.writers() == Writers::Mirror;
        if is_mirrored() {
            let is_current = Box::pin(crate::internal_topics::controller::catch_up(&self.controllers)).await.is_ok();
            let is_sure = is_current && is_mirrored() && partition.is_leader();
            return if is_sure { ErrorCode::None } else { ErrorCode::NotLeaderOrFollower };
        }
        let Some(turn) = partition.write_turn().await else { return ErrorCode::NotLeaderOrFollower };
        match partition.append(&turn, batch, None, Acks::All, now) {
            Ok(append) => match append.acknowledged {
                Some(outcome) => outcome.err().unwrap_or(ErrorCode::None),
                None => {
                    pending.appended.push(DelayedProduce::new(at, partition, &append));
                    ErrorCode::None
                }
            },
            Err(LeaderAppendError::Rejected(error)) => error,
            Err(LeaderAppendError::Log(AppendError::Storage(error))) => {
                self.replicas.partitions.storage_failed(&partition.id, &error)
            }
            Err(LeaderAppendError::Log(error)) => error.code(),
        }
    }
}

/// Returns true if the marker is for a transaction that a running mirror has copied. Only the source can end such a
/// transaction, because a marker of this cluster would take an offset that belongs to the source's next record.
fn is_open_in_copy(partition: &Partition, marker: &WritableTxnMarker) -> bool {
    if partition.writers() != Writers::Mirror {
        return false;
    }
    let producers = partition.log().active_producers();
    producers.iter().any(|it| it.producer_id == marker.producer_id && it.transaction_start != Offset::NONE)
}

/// The response with one error for all partitions.
fn reject(request: &WriteTxnMarkersRequest, error: ErrorCode) -> WriteTxnMarkersResponse {
    let markers = request.markers.iter().map(|marker| {
        let topics = marker.topics.iter().map(|topic| {
            let partitions = topic.partition_indexes.iter().map(|index| result(*index, error)).collect();
            WritableTxnMarkerTopicResult { name: topic.name.clone(), partitions, ..Default::default() }
        });
        WritableTxnMarkerResult { producer_id: marker.producer_id, topics: topics.collect(), ..Default::default() }
    });
    WriteTxnMarkersResponse { markers: markers.collect(), ..Default::default() }
}

/// Builds the control batch that holds a commit or abort marker (`MemoryRecords.withEndTransactionMarker`).
fn control_batch(marker: &WritableTxnMarker, now: Timestamp) -> Result<Validated, BatchError> {
    let end = EndTransactionMarker {
        commit: marker.transaction_result,
        coordinator_epoch: marker.coordinator_epoch,
        timestamp: now,
    };
    let bytes = end.batch(marker.producer_id, marker.producer_epoch)?;
    let info = BatchInfo::of(&Batch::first(&bytes)?, 0)?;
    Ok(Validated {
        bytes,
        batches: vec![info],
        offsets: info.offsets(),
        max_timestamp: info.max_timestamp,
        append_time: Timestamp::NONE,
        origin: AppendOrigin::Coordinator,
        transaction: transaction_check(marker),
    })
}

fn end_transaction(marker: &WritableTxnMarker) -> EndTransaction {
    EndTransaction {
        producer: ProducerIdAndEpoch { id: marker.producer_id, epoch: marker.producer_epoch },
        commit: marker.transaction_result,
        coordinator_epoch: marker.coordinator_epoch,
        check: transaction_check(marker),
    }
}

fn transaction_check(marker: &WritableTxnMarker) -> TransactionCheck {
    if marker.transaction_version >= 2 { TransactionCheck::BumpedEpoch } else { TransactionCheck::EpochOnly }
}

/// Waits for a group coordinator's reply. If that coordinator is unavailable, is loading or has moved, returns
/// NOT_LEADER_OR_FOLLOWER, which transaction coordinators expect and retry.
async fn group_error(reply: PendingGroupReply<EndTransaction>) -> ErrorCode {
    match coordinator_result(reply).await {
        Ok(error) => error,
        Err(ErrorCode::CoordinatorNotAvailable | ErrorCode::CoordinatorLoadInProgress | ErrorCode::NotCoordinator) => {
            ErrorCode::NotLeaderOrFollower
        }
        Err(error) => error,
    }
}

fn result(index: PartitionIndex, error: ErrorCode) -> WritableTxnMarkerPartitionResult {
    WritableTxnMarkerPartitionResult { partition_index: index, error_code: error.code(), ..Default::default() }
}

fn set_error(response: &mut WriteTxnMarkersResponse, (marker, topic, partition): At, error: ErrorCode) {
    let topic = response.markers.get_mut(marker).and_then(|marker| marker.topics.get_mut(topic));
    if let Some(result) = topic.and_then(|topic| topic.partitions.get_mut(partition)) {
        result.error_code = error.code();
    }
}
