//! Sends ISR changes to the controller for the partitions that this broker leads (`AlterPartitionManager`). Changes
//! that arrive while an AlterPartition request is in flight are batched into the next request.
//!
//! A leader that is about to be replaced delays a change that adds a follower, until its successor would have all
//! acknowledged records (`planned_handovers.rs`).

#[cfg(test)]
mod tests;

use std::cmp::Ordering;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use host::clock::{Instant, monotonic};
use host::sync::Mutex;
use host::task::{Essential, Worker};
use kafka_protocol::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use kafka_protocol::messages::alter_partition_response::PartitionData as AlteredPartition;
use kafka_protocol::messages::{AlterPartitionRequest, AlterPartitionResponse, BrokerId};
use model::{ErrorCode, HANDOVER_WAIT_MS, LeaderEpoch, NodeId, PartitionEpoch, PartitionIndex, TopicId};
use replication::leader::{FollowerFetch, IsrChange, IsrChangeResult};
use tokio::sync::Notify;

use crate::controller_link::{ControllerLink, MAX_PARTITIONS};
use crate::metadata_cache::MetadataCache;
use crate::metrics::ReplicaMetrics;
use crate::partition::Partition;
use crate::partitions::Partitions;
use crate::planned_handovers::DRAIN_CHECK;

/// Proposes ISR changes, and applies the controller's responses to the partitions.
pub struct IsrManager {
    metadata: Arc<MetadataCache>,
    partitions: Arc<Partitions>,
    controller: Arc<dyn ControllerLink>,
    metrics: Arc<ReplicaMetrics>,
    unsent: Mutex<Vec<UnsentIsrChange>>,
    /// The changes that wait for the followers, each with the time at which it is sent anyway.
    delayed: Mutex<Vec<(Instant, UnsentIsrChange)>>,
    arrived: Notify,
}

type UnsentIsrChange = (TopicId, PartitionIndex, IsrChange);

impl IsrManager {
    pub(crate) fn new(
        metadata: Arc<MetadataCache>,
        partitions: Arc<Partitions>,
        controller: Arc<dyn ControllerLink>,
        metrics: Arc<ReplicaMetrics>,
    ) -> Self {
        let (unsent, delayed) = Default::default();
        Self { metadata, partitions, controller, metrics, unsent, delayed, arrived: Notify::new() }
    }

    /// Starts the task that sends ISR changes and shrinks ISRs.
    pub fn start(self: &Arc<Self>, tasks: &Essential) -> Worker {
        let manager = self.clone();
        Worker::essential(tasks, "ISR changes", |stop| async move {
            // Sending and shrinking run concurrently, so that neither a stream of ISR changes nor an unresponsive
            // controller delays the detection of a dead follower.
            let sending = async {
                loop {
                    manager.send(manager.next().await).await;
                }
            };
            let shrinking = async {
                loop {
                    // Check twice per `replica.lag.time.max.ms`, as Kafka does.
                    let interval_ms = manager.metadata.config().replication.lag_time_max_ms.unsigned_abs() / 2;
                    host::task::sleep(Duration::from_millis(interval_ms.max(1))).await;
                    manager.shrink_isrs();
                }
            };
            tokio::select! {
                biased;
                () = stop.wait() => {}
                () = shrinking => {}
                () = sending => {}
            }
        })
    }

    /// Adds a change to the next AlterPartition request.
    pub fn add(&self, partition: &Partition, change: IsrChange) {
        let unsent = (partition.topic_id, partition.id.partition, change);
        if partition.must_delay_isr_change() {
            self.delayed.lock().push((monotonic().plus_ms(HANDOVER_WAIT_MS.unsigned_abs()), unsent));
        } else {
            self.unsent.lock().push(unsent);
        }
        self.arrived.notify_one();
    }

    /// Adds the delayed changes that need not wait any longer to the next request.
    fn end_delays(&self) {
        let delayed = std::mem::take(&mut *self.delayed.lock());
        for (deadline, unsent @ (topic, index, _)) in &delayed {
            let Some(partition) = self.partitions.get(*topic, *index) else { continue };
            if partition.must_delay_isr_change() {
                if monotonic() < *deadline {
                    self.delayed.lock().push((*deadline, unsent.clone()));
                    continue;
                }
                tracing::warn!(
                    partition = %partition.id,
                    "a change of the ISR that may replace this leader goes ahead after {HANDOVER_WAIT_MS} ms, although \
                     followers lack records that may have been acknowledged with acks=1"
                );
            }
            self.unsent.lock().push(unsent.clone());
        }
    }

    async fn next(&self) -> Vec<UnsentIsrChange> {
        loop {
            self.end_delays();
            let unsent: Vec<_> = {
                let mut all = self.unsent.lock();
                let rest = if all.len() > MAX_PARTITIONS { all.split_off(MAX_PARTITIONS) } else { Vec::new() };
                std::mem::replace(&mut all, rest)
            };
            if !unsent.is_empty() {
                return unsent;
            }
            let has_delayed = !self.delayed.lock().is_empty();
            if has_delayed {
                let _ = host::task::timeout(DRAIN_CHECK, self.arrived.notified()).await;
            } else {
                self.arrived.notified().await;
            }
        }
    }

    /// Records a follower's fetch offset and log start offset, which may expand the ISR. `request_epoch` is the leader
    /// epoch in the request, or -1.
    ///
    /// # Errors
    /// The errors of [`Partition::on_follower_fetch`]. If `request_epoch` is -1, UNKNOWN_LEADER_EPOCH becomes
    /// NOT_LEADER_OR_FOLLOWER.
    pub(crate) fn record_follower_fetch(
        &self,
        partition: &Arc<Partition>,
        fetch: FollowerFetch,
        request_epoch: i32,
    ) -> Result<(), ErrorCode> {
        match partition.on_follower_fetch(fetch, request_epoch) {
            Ok(Some(change)) => self.add(partition, change),
            Ok(None) => {}
            // The follower is not a known replica, so either this leader or the follower has stale metadata. The
            // request has no epoch to show which. Do not return UNKNOWN_LEADER_EPOCH, which blames the leader.
            Err(ErrorCode::UnknownLeaderEpoch) if request_epoch == -1 => return Err(ErrorCode::NotLeaderOrFollower),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Proposes to remove from the ISR any follower that has not caught up within `replica.lag.time.max.ms`.
    fn shrink_isrs(&self) {
        for partition in self.partitions.all() {
            if let Some(change) = partition.on_tick() {
                self.add(&partition, change);
            }
        }
    }

    /// Sends the `pending` changes in one request. Queues retries and follow-up changes for the next request.
    async fn send(&self, pending: Vec<UnsentIsrChange>) {
        let response = match self.controller.alter_partition(self.request(&pending)).await {
            Ok(response) if response.error_code == 0 => response,
            other => {
                let error = match other {
                    Ok(response) => ErrorCode::from_code(response.error_code).map_or("?", ErrorCode::name).to_owned(),
                    Err(error) => error.to_string(),
                };
                tracing::debug!(error, "AlterPartition failed and will be retried");
                self.controller.pause().await;
                AlterPartitionResponse::default()
            }
        };
        // A partition can have several changes in a request. Their results come back in the same order, so queue the
        // results by partition and take one for each change.
        let mut results: BTreeMap<(TopicId, i32), VecDeque<&AlteredPartition>> = BTreeMap::new();
        for topic in &response.topics {
            for altered in &topic.partitions {
                results.entry((topic.topic_id.into(), altered.partition_index)).or_default().push_back(altered);
            }
        }
        for (topic, index, change) in pending {
            let altered = results.get_mut(&(topic, index.0)).and_then(VecDeque::pop_front);
            let Some(partition) = self.partitions.get(topic, index) else { continue };
            let before = partition.isr_size();
            if let Some(next) = partition.on_isr_change_result(&change, to_result(altered)) {
                self.add(&partition, next);
            }
            match partition.isr_size().cmp(&before) {
                Ordering::Less => self.metrics.isr_shrinks.increment(),
                Ordering::Equal => {}
                Ordering::Greater => self.metrics.isr_expands.increment(),
            }
        }
    }

    fn request(&self, pending: &[UnsentIsrChange]) -> AlterPartitionRequest {
        let mut topics: BTreeMap<TopicId, Vec<PartitionData>> = BTreeMap::new();
        for (topic, index, change) in pending {
            let isr = change
                .isr
                .iter()
                .map(|(id, epoch)| BrokerState::default().with_broker_id(BrokerId(id.0)).with_broker_epoch(epoch.0));
            let partition = PartitionData::default()
                .with_partition_index(index.0)
                .with_leader_epoch(change.leader_epoch.0)
                .with_partition_epoch(change.partition_epoch.0)
                .with_new_isr_with_epochs(isr.collect());
            topics.entry(*topic).or_default().push(partition);
        }
        let topics = topics
            .into_iter()
            .map(|(id, partitions)| TopicData::default().with_topic_id(id.0).with_partitions(partitions));
        let (id, epoch) = (self.metadata.id(), self.metadata.epoch());
        AlterPartitionRequest::default()
            .with_broker_id(BrokerId(id.0))
            .with_broker_epoch(epoch.0)
            .with_topics(topics.collect())
    }
}

fn to_result(altered: Option<&AlteredPartition>) -> IsrChangeResult {
    let Some(altered) = altered else { return IsrChangeResult::Failed(ErrorCode::RequestTimedOut) };
    match ErrorCode::from_code(altered.error_code).unwrap_or(ErrorCode::UnknownServerError) {
        ErrorCode::None => IsrChangeResult::Altered {
            leader_epoch: LeaderEpoch(altered.leader_epoch),
            partition_epoch: PartitionEpoch(altered.partition_epoch),
            isr: altered.isr.iter().map(|id| NodeId(id.0)).collect(),
        },
        error => IsrChangeResult::Failed(error),
    }
}
