//! Replica fetchers: one or more tasks (`sizing.rs`), each with a connection, for each leader that this broker follows
//! (`ReplicaFetcherManager`, `ReplicaFetcherThread`). Each log directory has its own fetchers, so that a stalled disk
//! does not hold up the other disks.
//!
//! The replica manager calls [`Fetchers::add_partitions`] and [`Fetchers::remove_partition`].
//! `replication::follower` decides what to do with each response.

mod fetcher_task;
mod link;
mod mirrored_tails;
pub mod request;
mod sizing;
mod space;
mod syncing;
mod tier;
mod truncation;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use client::{ChannelBuilder, ResponseBuffers};
use host::memory::{Division, Pool};
use host::sync::Mutex;
use host::task::Worker;
use host::troubles::Trouble;
use model::{LeaderEpoch, NodeId, Offset, PartitionIndex, TopicId};
use replication::follower::{Fetcher, Follower, FollowerStep, TopicIdPartition};
use replication::producers::Producers;
use storage::log::{AppendError, Beginning, StorageError};
use storage::manager::LogManager;
use tokio::sync::Notify;

pub use self::sizing::default_fetchers;
use crate::assignments::Assignments;
use crate::doubts::DoubtedReplicas;
use crate::metadata_cache::MetadataCache;
use crate::metrics::ReplicaMetrics;
use crate::other_replicas::OtherReplicas;
use crate::partition::{FollowerError, Membership, Partition};
use crate::partitions::Partitions;
use crate::read::remote::RemoteReads;
use crate::shutdown::Shutdown;
use crate::throttles::Throttles;

/// When a partition moves to another fetcher, the old fetcher may still be writing to its log. The new fetcher waits
/// this long for that write to end. After that, adding the partition is retried later.
const HANDOVER_PATIENCE: Duration = Duration::from_millis(5);

/// The fetchers of this broker, by leader and number.
pub struct Fetchers {
    local: Arc<LocalReplicas>,
    tasks: Mutex<BTreeMap<(NodeId, u32), FetcherTask>>,
    /// The buffers for the responses of all leaders.
    pub buffers: Arc<ResponseBuffers>,
    /// The memory for the responses of all fetchers.
    memory: Division,
}

/// The parts of this broker that its fetchers use.
pub struct LocalReplicas {
    pub metadata: Arc<MetadataCache>,
    pub logs: Arc<LogManager>,
    pub partitions: Arc<Partitions>,
    pub assignments: Arc<Assignments>,
    pub throttles: Arc<Throttles>,
    pub metrics: Arc<ReplicaMetrics>,
    pub remote_reads: Arc<RemoteReads>,
    pub others: Arc<OtherReplicas>,
    pub doubts: Arc<DoubtedReplicas>,
    pub shutdown: Arc<Shutdown>,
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
    /// Tells the fetchers of one leader apart.
    number: u32,
    /// Never held during a call to a disk. Lock a partition's `fetching` first.
    fetcher: Mutex<Fetcher>,
    /// Notified when partitions are added, to interrupt the pending fetch.
    changed: Notify,
    /// Notified when a partition is held until its log has been compared with the leader's.
    held: Notify,
    /// The partitions whose log start offset may not be on disk yet. The leader is told a start offset only once it is
    /// stored.
    unstored: Mutex<BTreeSet<TopicIdPartition>>,
    /// The partitions that wait for a sync, with the leader epochs in which they are fetched.
    syncing: Mutex<Vec<(Arc<Partition>, LeaderEpoch)>>,
    sizes: space::LeaderSizes,
    link: link::Link,
    buffers: Arc<ResponseBuffers>,
    memory: Division,
}

/// How a follower's log is truncated.
enum Cut {
    At(Offset),
    /// Truncates a compacted log to this offset, as `At` does. Committed records may be removed, but that is no loss:
    /// judging by the leader's epochs, the leader lacks only records that compaction has removed.
    Compacted(Offset),
    /// The whole log is dropped. It starts over at the end offset of this producer state.
    Fully(Producers),
}

impl Fetchers {
    /// Returns the leaders that this broker can neither fetch from nor connect to. Call it regularly.
    pub(crate) fn lost_leaders(&self) -> Vec<NodeId> {
        let fetch_wait_ms = self.local.metadata.config().replication.fetch_wait_max_ms;
        let mut lost = Vec::new();
        for FetcherTask { leader, .. } in self.tasks.lock().values() {
            if leader.link.is_lost(fetch_wait_ms) && !lost.contains(&leader.node) {
                lost.push(leader.node);
            }
        }
        lost
    }

    pub(crate) fn new(local: LocalReplicas) -> Self {
        let buffers = ResponseBuffers::new(Pool::FollowerBuffers.bytes());
        let memory = sizing::response_memory(&local.metadata.config());
        Self { local: Arc::new(local), tasks: Mutex::default(), buffers: Arc::new(buffers), memory }
    }

    /// Fetches these partitions from their leaders from now on (`addFetcherForPartitions`). Partitions that are already
    /// fetched from the same leader in the same epoch are unaffected.
    pub(crate) fn add_partitions(&self, followed: &[FollowerPartition]) {
        let local = &self.local;
        let count = self.count();
        let mut tasks = self.tasks.lock();
        let mut changed = BTreeSet::new();
        for FollowerPartition { partition, leader, epoch } in followed {
            let key = (partition.topic_id, partition.id.partition);
            let id = (
                *leader,
                local.partitions.dir_number(partition).wrapping_mul(count).wrapping_add(number_of(key, count)),
            );
            tasks.iter().filter(|(other, _)| **other != id).for_each(|(_, task)| task.leader.remove(key));
            if *leader == NodeId::NONE || *leader == local.metadata.id() {
                continue;
            }
            let task = tasks.entry(id).or_insert_with(|| {
                let (fetcher, changed, held, unstored, sizes, link) = Default::default();
                let state = Arc::new(LeaderFetcher {
                    node: id.0,
                    number: id.1,
                    fetcher,
                    changed,
                    held,
                    unstored,
                    syncing: Mutex::default(),
                    sizes,
                    link,
                    buffers: self.buffers.clone(),
                    memory: self.memory.clone(),
                });
                let (weak, task_state) = (Arc::downgrade(local), state.clone());
                let run = move |stop| fetcher_task::run(weak.clone(), task_state.clone(), stop);
                FetcherTask { leader: state, worker: Worker::restarted("fetcher", run) }
            });
            if task.leader.add(local, partition, *epoch) {
                changed.insert(id);
            }
        }
        // Interrupt each pending fetch once, not once per partition.
        changed.iter().filter_map(|id| tasks.get(id)).for_each(|task| task.leader.changed.notify_one());
    }

    /// Moves partitions to the fetchers that `num.replica.fetchers` gives them (`resizeThreadPool`).
    pub(crate) fn redistribute(&self) {
        let followed = self.local.partitions.all().into_iter().filter_map(|partition| {
            let (leader, epoch) = self.followed((partition.topic_id, partition.id.partition)).pop()?;
            Some(FollowerPartition { partition, leader, epoch })
        });
        self.add_partitions(&followed.collect::<Vec<_>>());
        let dirs = u32::try_from(self.local.metadata.config().log_dirs.len()).unwrap_or(u32::MAX);
        let count = self.count().saturating_mul(dirs);
        self.tasks.lock().retain(|(_, number), _| *number < count);
    }

    fn count(&self) -> u32 {
        self.local.metadata.config().replication.fetchers.unsigned_abs().max(1)
    }

    /// Stops fetching the partition (`removeFetcherForPartitions`).
    pub(crate) fn remove_partition(&self, topic: TopicId, index: PartitionIndex) {
        self.tasks.lock().values().for_each(|task| task.leader.remove((topic, index)));
    }

    /// Returns the leaders that a partition is fetched from, with their epochs. More than one leader would be a bug.
    pub fn followed(&self, key: TopicIdPartition) -> Vec<(NodeId, LeaderEpoch)> {
        let tasks = self.tasks.lock();
        let epoch = |fetcher: &FetcherTask| fetcher.leader.fetcher.lock().follower(key).map(Follower::leader_epoch);
        tasks.iter().filter_map(|((leader, _), fetcher)| Some((*leader, epoch(fetcher)?))).collect()
    }

    /// Stops all fetchers, and waits until their tasks have ended.
    pub async fn stop(&self) {
        let fetchers = std::mem::take(&mut *self.tasks.lock());
        for fetcher in fetchers.into_values() {
            fetcher.worker.cancel().await;
        }
    }
}

/// Returns the number of a partition's fetcher. Consecutive partitions of a topic are spread over the fetchers
/// round-robin.
fn number_of((topic, index): TopicIdPartition, count: u32) -> u32 {
    let [.., high, low] = *topic.as_bytes();
    (u32::from(u16::from_be_bytes([high, low])) + index.0.unsigned_abs()) % count
}

impl LeaderFetcher {
    /// Starts fetching the partition in this leader epoch. Returns false if it is already being fetched in this epoch.
    /// Also returns false if the partition's previous fetcher is still writing to the log; the call is then retried
    /// later.
    fn add(&self, local: &LocalReplicas, partition: &Arc<Partition>, epoch: LeaderEpoch) -> bool {
        let key = (partition.topic_id, partition.id.partition);
        if self.fetcher.lock().follower(key).is_some_and(|follower| follower.leader_epoch() == epoch) {
            return false;
        }
        let Some(mut handovers) = partition.fetching.try_lock_for(HANDOVER_PATIENCE) else {
            local.partitions.postpone(key.0, key.1);
            return false;
        };
        *handovers += 1;
        self.unstored.lock().insert(key);
        let log = partition.log();
        let must_compare = log.high_watermark() < log.end_offset() && partition.has_mirrored_tail();
        let mut fetcher = self.fetcher.lock();
        let step = fetcher.add(key, epoch, &*log);
        if must_compare {
            fetcher.update(key, epoch, log.stored_start_offset(), |follower| follower.set_held(true));
            self.held.notify_one();
        }
        // The previous fetcher's last append may still wait for its sync.
        self.pause_until_synced(&mut fetcher, partition, epoch);
        drop(fetcher);
        if let FollowerStep::Truncate(offset) = step {
            self.truncate(local, partition, epoch, Cut::At(offset));
        }
        true
    }

    /// On return, this fetcher begins no further change of the partition's log.
    fn remove(&self, key: TopicIdPartition) {
        if self.fetcher.lock().remove(key) {
            tracing::debug!(topic = %key.0, partition = %key.1, leader = %self.node, "partition is no longer fetched from this leader");
        }
    }

    /// Changes the fetch state of a partition, unless it is in another epoch by now.
    fn update<T>(
        &self,
        partition: &Partition,
        epoch: LeaderEpoch,
        change: impl FnOnce(&mut Follower) -> T,
    ) -> Option<T> {
        let log = partition.log();
        let stored_start = log.stored_start_offset();
        if stored_start < log.start_offset() {
            self.unstored.lock().insert(partition.key());
        }
        self.fetcher.lock().update(partition.key(), epoch, stored_start, change)
    }

    /// Finds the partitions whose log start offset has been raised by this broker's own retention, so that the next
    /// fetch tells the leader. An idle partition does not appear in fetch responses, so no other code would notice the
    /// change. The leader would then keep sending consumers to this follower for records that it has deleted.
    fn find_raised_starts(&self, local: &LocalReplicas, fetcher: &Fetcher) {
        let raised = fetcher.log_starts().filter(|((topic, index), told)| {
            local.partitions.get(*topic, *index).is_some_and(|partition| partition.log().start_offset() > *told)
        });
        self.unstored.lock().extend(raised.map(|(key, _)| key));
    }

    /// Puts each new log start offset into the next fetch request, once that offset is safely on disk. A DeleteRecords
    /// request on the leader waits until the followers have reported their new log start offsets.
    fn report_starts(&self, local: &LocalReplicas, fetcher: &mut Fetcher) {
        self.unstored.lock().retain(|key| {
            let Some(log) = local.partitions.get(key.0, key.1).map(|partition| partition.log()) else { return false };
            let stored_start = log.stored_start_offset();
            if let Some(epoch) = fetcher.follower(*key).map(Follower::leader_epoch) {
                fetcher.update(*key, epoch, stored_start, |_| {});
            }
            stored_start < log.start_offset()
        });
    }

    /// Truncates the partition's log and updates the fetch state. The log is left unchanged if this broker is no longer
    /// a follower in `epoch`.
    fn truncate(&self, local: &LocalReplicas, partition: &Partition, epoch: LeaderEpoch, cut: Cut) {
        let now = host::clock::now();
        let high_watermark = partition.log().high_watermark();
        let end_before = partition.log().end_offset();
        let acknowledged_end = partition.log().acknowledged_end();
        let is_compacted = matches!(cut, Cut::Compacted(_));
        let (target, result) = match cut {
            Cut::At(offset) | Cut::Compacted(offset) => (offset, partition.truncate_to(epoch, offset, now)),
            Cut::Fully(producers) => (producers.end_offset(), partition.reset(epoch, Beginning::after(producers), now)),
        };
        let log = partition.log();
        match result {
            Ok(()) => {
                if is_compacted && target < high_watermark {
                    tracing::info!(
                        partition = %partition.id, leader = %self.node, to = %target, %high_watermark,
                        "log truncated: these offsets cannot be compared with the leader's compacted log"
                    );
                    truncation::count(local, partition, end_before, high_watermark..acknowledged_end);
                } else {
                    self.report_truncation(partition, target, high_watermark);
                    truncation::count(local, partition, end_before, log.end_offset()..acknowledged_end);
                }
                local.doubts.check(partition, epoch);
                let (end, last_epoch) = (log.end_offset(), log.latest_epoch());
                self.update(partition, epoch, |follower| follower.truncated(end, last_epoch));
            }
            Err(error) => self.failed(local, partition, epoch, &error),
        }
    }

    fn report_truncation(&self, partition: &Partition, target: Offset, high_watermark: Offset) {
        if target < high_watermark {
            tracing::warn!(
                partition = %partition.id, leader = %self.node, from = %target, upto = %high_watermark,
                "truncated below the high watermark: the leader does not have these committed records"
            );
        }
        tracing::info!(partition = %partition.id, leader = %self.node, to = %target, "log truncated");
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
            FollowerError::Storage(StorageError::Corrupt(_))
            | FollowerError::Append(AppendError::Storage(StorageError::Corrupt(_)))
                if !partition.log().is_offline() =>
            {
                self.pause(local, partition, epoch, error);
            }
            FollowerError::Storage(StorageError::Full(_))
            | FollowerError::Append(AppendError::Storage(StorageError::Full(_))) => {
                self.pause(local, partition, epoch, error);
            }
            FollowerError::Storage(error) | FollowerError::Append(AppendError::Storage(error)) => {
                local.partitions.storage_failed(&partition.id, error);
                local.assignments.report(partition);
                self.fetcher.lock().remove_in_epoch(key, epoch);
            }
            FollowerError::Append(_) => self.pause(local, partition, epoch, error),
        }
    }

    /// Delays the next fetch of a partition whose records were not appended for lack of space.
    fn wait_for_room(&self, local: &LocalReplicas, partition: &Partition, epoch: LeaderEpoch, cause: &space::Refusal) {
        // A full disk is reported once, not for each of its replicas.
        if let space::Refusal::NoRoomForReplica(_) = cause {
            Trouble::Follower.recurs(&partition.id, cause, space::PAUSE);
        }
        let backoff = local.metadata.backoff();
        let is_news = self.update(partition, epoch, |follower| {
            let is_news = follower.is_newly_stuck(backoff);
            // Only a replica outside the ISR takes the long pause. An in-sync replica fetches again soon, because its
            // fetch tells the leader that the follower's disk is full. The leader can then remove the follower from the
            // ISR, so that writes continue.
            if partition.membership() != Membership::InSync {
                let _ = follower.wait(backoff.now.plus_ms(space::PAUSE.as_millis() as i64));
            }
            is_news
        });
        if is_news == Some(true) {
            tracing::warn!(partition = %partition.id, leader = %self.node, %cause, "the follower waits for disk space");
        }
    }

    /// Delays the next fetch of a partition that cannot make progress. Logs the reason once, and again only after the
    /// partition has made progress.
    fn pause(&self, local: &LocalReplicas, partition: &Partition, epoch: LeaderEpoch, error: &dyn std::error::Error) {
        local.report_stuck(partition, error);
        let backoff = local.metadata.backoff();
        if self.update(partition, epoch, |follower| follower.is_newly_stuck(backoff)) == Some(true) {
            tracing::error!(partition = %partition.id, leader = %self.node, %error, "the follower cannot go on; retrying");
        }
    }
}

impl LocalReplicas {
    /// Reports a fetch that has brought a follower no progress.
    fn report_stuck(&self, partition: &Partition, cause: impl std::fmt::Display) {
        let pause = std::time::Duration::from_millis(self.metadata.backoff().max_ms.unsigned_abs());
        Trouble::Follower.recurs(&partition.id, cause, pause);
    }
}
