//! Replica fetchers: one task and one connection for each leader that this broker follows (`ReplicaFetcherManager`,
//! `ReplicaFetcherThread`).
//!
//! The replica manager calls [`Fetchers::add_partitions`] and [`Fetchers::remove_partition`].
//! `replication::follower` decides what to do with each response.

mod fetcher_task;
mod request;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use client::ChannelBuilder;
use host::task::Worker;
use model::{LeaderEpoch, NodeId, PartitionIndex, TopicId};
use parking_lot::Mutex;
use replication::follower::{Fetcher, Follower, FollowerStep, TopicIdPartition};
use storage::log::AppendError;
use tokio::sync::Notify;

use crate::assignments::Assignments;
use crate::metadata_cache::MetadataCache;
use crate::metrics::ReplicaMetrics;
use crate::partition::{FollowerError, Partition};
use crate::partitions::Partitions;
use crate::throttles::Throttles;

/// The fetchers of this broker, by leader.
pub struct Fetchers {
    local: Arc<LocalReplicas>,
    by_leader: Mutex<BTreeMap<NodeId, FetcherTask>>,
}

/// The parts of this broker that its fetchers use.
pub struct LocalReplicas {
    pub metadata: Arc<MetadataCache>,
    pub partitions: Arc<Partitions>,
    pub assignments: Arc<Assignments>,
    pub throttles: Arc<Throttles>,
    pub metrics: Arc<ReplicaMetrics>,
    /// The builder of connections to leaders.
    pub channel: ChannelBuilder,
}

struct FetcherTask {
    leader: Arc<LeaderFetcher>,
    worker: Worker,
}

/// A partition that this broker follows, and its leader if there is one.
pub struct FollowerPartition {
    pub partition: Arc<Partition>,
    /// The leader, or [`NodeId::NONE`].
    pub leader: NodeId,
    /// The leader epoch.
    pub epoch: LeaderEpoch,
}

/// The fetch state for one leader, shared with the task that fetches from that leader.
struct LeaderFetcher {
    node: NodeId,
    fetcher: Mutex<Fetcher>,
    /// Notified when partitions are added, to interrupt the pending fetch.
    changed: Notify,
}

impl Fetchers {
    pub(crate) fn new(local: LocalReplicas) -> Self {
        Self { local: Arc::new(local), by_leader: Mutex::default() }
    }

    /// Fetches these partitions from their leaders from now on (`addFetcherForPartitions`). Partitions that are already
    /// fetched from the same leader in the same epoch are unaffected.
    pub(crate) fn add_partitions(&self, followed: &[FollowerPartition]) {
        let local = &self.local;
        let mut by_leader = self.by_leader.lock();
        let mut changed = BTreeSet::new();
        for FollowerPartition { partition, leader, epoch } in followed {
            let key = (partition.topic_id, partition.id.partition);
            for (other, fetcher) in by_leader.iter().filter(|(other, _)| *other != leader) {
                fetcher.leader.remove(key, *other);
            }
            if *leader == NodeId::NONE || *leader == local.metadata.id() {
                continue;
            }
            let fetcher = by_leader.entry(*leader).or_insert_with(|| {
                let state =
                    Arc::new(LeaderFetcher { node: *leader, fetcher: Mutex::default(), changed: Notify::new() });
                let (weak, task_state) = (Arc::downgrade(local), state.clone());
                let run = move |_| fetcher_task::run(weak.clone(), task_state.clone());
                FetcherTask { leader: state, worker: Worker::restarted("fetcher", run) }
            });
            if fetcher.leader.add(local, partition, *epoch) {
                changed.insert(*leader);
            }
        }
        // Interrupt each leader's pending fetch once, not once per partition.
        for (_, fetcher) in by_leader.iter().filter(|(leader, _)| changed.contains(leader)) {
            fetcher.leader.changed.notify_one();
        }
    }

    /// Stops fetching the partition (`removeFetcherForPartitions`).
    pub(crate) fn remove_partition(&self, topic: TopicId, index: PartitionIndex) {
        for (leader, fetcher) in self.by_leader.lock().iter() {
            fetcher.leader.remove((topic, index), *leader);
        }
    }

    /// Returns the leaders that a partition is fetched from, with their epochs. More than one leader would be a bug.
    pub fn followed(&self, key: TopicIdPartition) -> Vec<(NodeId, LeaderEpoch)> {
        let by_leader = self.by_leader.lock();
        let epoch = |fetcher: &FetcherTask| fetcher.leader.fetcher.lock().follower(key).map(Follower::leader_epoch);
        by_leader.iter().filter_map(|(leader, fetcher)| Some((*leader, epoch(fetcher)?))).collect()
    }

    /// Stops all fetchers, and waits until their tasks have ended.
    pub async fn stop(&self) {
        let fetchers = std::mem::take(&mut *self.by_leader.lock());
        for fetcher in fetchers.into_values() {
            fetcher.worker.cancel().await;
        }
    }
}

impl LeaderFetcher {
    /// Adds the partition in this epoch. Returns false if it is already being fetched in this epoch.
    fn add(&self, local: &LocalReplicas, partition: &Partition, epoch: LeaderEpoch) -> bool {
        let key = (partition.topic_id, partition.id.partition);
        let mut fetcher = self.fetcher.lock();
        if fetcher.follower(key).is_some_and(|follower| follower.leader_epoch() == epoch) {
            return false;
        }
        let step = fetcher.add(key, epoch, &*partition.log());
        drop(fetcher);
        self.apply_step(local, partition, epoch, step);
        true
    }

    fn remove(&self, key: TopicIdPartition, leader: NodeId) {
        let mut fetcher = self.fetcher.lock();
        if fetcher.remove(key) {
            tracing::debug!(topic = %key.0, partition = %key.1, %leader, "partition is no longer fetched from this leader");
        }
    }

    /// If `step` asks for a truncation, truncates the partition's log and updates the fetch state. The log is left
    /// unchanged if this broker is no longer a follower in `epoch`.
    fn apply_step(&self, local: &LocalReplicas, partition: &Partition, epoch: LeaderEpoch, step: FollowerStep) {
        let key = (partition.topic_id, partition.id.partition);
        let now = host::clock::now();
        let mut fetcher = self.fetcher.lock();
        let high_watermark = partition.log().high_watermark();
        let (result, target) = match step {
            FollowerStep::Truncate(offset) => (partition.truncate_to(epoch, offset, now), offset),
            FollowerStep::StartAt(offset) => (partition.truncate_and_start_at(epoch, offset, now), offset),
            FollowerStep::Append | FollowerStep::ListOffsets | FollowerStep::Wait | FollowerStep::Stop => return,
        };
        let log = partition.log();
        match result {
            Ok(()) => {
                if target < high_watermark {
                    tracing::warn!(
                        partition = %partition.id, leader = %self.node, from = %target, upto = %high_watermark,
                        "truncated below the high watermark: the leader does not have these committed records"
                    );
                }
                tracing::info!(partition = %partition.id, leader = %self.node, to = %target, "log truncated");
                let (end, last_epoch) = (log.end_offset(), log.latest_epoch());
                fetcher.update(key, epoch, log.start_offset(), |follower| follower.truncated(end, last_epoch));
            }
            Err(error) => {
                drop(fetcher);
                self.failed(local, partition, epoch, &error);
            }
        }
    }

    /// Handles a failed append or truncation in `epoch`. Depending on the error, the fetcher either retries the
    /// partition after a backoff or stops fetching it.
    fn failed(&self, local: &LocalReplicas, partition: &Partition, epoch: LeaderEpoch, error: &FollowerError) {
        let key = (partition.topic_id, partition.id.partition);
        match error {
            // The leader epoch has changed, so stop fetching in the old one. The metadata publisher adds the partition
            // to the new leader's fetcher, or has already added it.
            FollowerError::StaleEpoch => {
                self.fetcher.lock().remove_in_epoch(key, epoch);
            }
            FollowerError::Storage(error) | FollowerError::Append(AppendError::Storage(error)) => {
                local.partitions.storage_failed(&partition.id, error);
                local.assignments.report(partition);
                self.fetcher.lock().remove_in_epoch(key, epoch);
            }
            FollowerError::Append(error) => {
                tracing::error!(partition = %partition.id, leader = %self.node, %error, "fetched records cannot be appended");
                let backoff = local.metadata.backoff();
                self.fetcher
                    .lock()
                    .update(key, epoch, partition.log().start_offset(), |follower| follower.failed(backoff));
            }
        }
    }
}
