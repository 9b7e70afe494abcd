//! The partitions with a replica on this broker, by topic id and index.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use host::sync::{Mutex, RwLock, Sharded};
use model::{ErrorCode, PartitionIndex, TopicId, TopicPartition};
use storage::log::{ReadError, StorageError};
use storage::manager::LogManager;
use tokio::sync::Notify;

use crate::metadata_cache::MetadataCache;
use crate::partition::Partition;
use crate::room::Room;
use crate::unfit::UnfitLeaders;

/// A debug build has few shards. The simulation lists all partitions after each step, and would otherwise spend most of
/// its time on empty shards.
const SHARDS: usize = if cfg!(debug_assertions) { 4 } else { 256 };

type Hosted = BTreeMap<(TopicId, PartitionIndex), Arc<Partition>>;

/// The hosted partitions (`ReplicaManager.allPartitions`).
pub struct Partitions {
    /// The leaders whose logs are damaged.
    pub unfit: Arc<UnfitLeaders>,
    /// The space on the disks of the followers.
    pub room: Room,
    /// The replicas whose partitions had no leader when their roles were last applied.
    pub(crate) leaderless: Mutex<BTreeSet<(TopicId, PartitionIndex)>>,
    metadata: Arc<MetadataCache>,
    pub(crate) logs: Arc<LogManager>,
    /// Sharded, because every partition of every request is looked up here.
    hosted: Sharded<RwLock<Hosted>>,
    /// Assigned partitions whose logs could not be opened, or that wait for their disks. The metadata publisher
    /// retries.
    postponed: Mutex<BTreeSet<(TopicId, PartitionIndex)>>,
    on_postponed: Notify,
}

impl Partitions {
    pub(crate) fn new(metadata: Arc<MetadataCache>, logs: Arc<LogManager>) -> Self {
        let (unfit, leaderless, postponed) = Default::default();
        let hosted = Sharded::new(SHARDS, RwLock::default);
        let room = Room::new(metadata.clone());
        Self { unfit, room, leaderless, metadata, logs, hosted, postponed, on_postponed: Notify::new() }
    }

    /// Returns a partition that this broker leads.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_OR_PARTITION, NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR.
    pub fn led(&self, topic: TopicId, index: PartitionIndex) -> Result<Arc<Partition>, ErrorCode> {
        let partition = self.replica(topic, index)?;
        if partition.is_leader() { Ok(partition) } else { Err(ErrorCode::NotLeaderOrFollower) }
    }

    /// Returns a partition with a replica on this broker.
    ///
    /// # Errors
    /// As [`Partitions::led`]; NOT_LEADER_OR_FOLLOWER if this broker has no replica.
    pub fn replica(&self, topic: TopicId, index: PartitionIndex) -> Result<Arc<Partition>, ErrorCode> {
        match self.get(topic, index) {
            Some(partition) if partition.log().is_offline() => Err(ErrorCode::KafkaStorageError),
            Some(partition) => Ok(partition),
            None => {
                let published = self.metadata.published();
                let registered = published.image.topic_by_id(topic).and_then(|topic| topic.partitions.get(&index));
                Err(match registered {
                    None => ErrorCode::UnknownTopicOrPartition,
                    Some(partition) if partition.replicas.contains(&self.metadata.id()) => ErrorCode::KafkaStorageError,
                    Some(_) => ErrorCode::NotLeaderOrFollower,
                })
            }
        }
    }

    /// As [`Partitions::replica`], by topic name.
    ///
    /// # Errors
    /// As [`Partitions::replica`].
    pub fn replica_by_name(&self, topic: &str, index: PartitionIndex) -> Result<Arc<Partition>, ErrorCode> {
        self.replica(self.metadata.topic_id(topic).ok_or(ErrorCode::UnknownTopicOrPartition)?, index)
    }

    /// As [`Partitions::led`], by topic name.
    ///
    /// # Errors
    /// As [`Partitions::led`].
    pub fn led_by_name(&self, topic: &str, index: PartitionIndex) -> Result<Arc<Partition>, ErrorCode> {
        self.led(self.metadata.topic_id(topic).ok_or(ErrorCode::UnknownTopicOrPartition)?, index)
    }

    /// Handles an error from a partition's log, and returns the error code for the client. If the disk has failed, the
    /// log directory goes offline. If records are damaged, only this partition is affected
    /// (`ReplicaManager.readFromLog`).
    pub fn storage_failed(&self, partition: &TopicPartition, error: &StorageError) -> ErrorCode {
        if let StorageError::Closed = error {
            return ErrorCode::NotLeaderOrFollower;
        }
        self.logs.failed(partition, error);
        error.code()
    }

    /// Handles a failed log read, and returns the error code for the client.
    pub fn read_failed(&self, partition: &Partition, error: &ReadError) -> ErrorCode {
        match error {
            ReadError::OutOfRange { .. } => ErrorCode::OffsetOutOfRange,
            ReadError::Storage(error) => match self.storage_failed(&partition.id, error) {
                // Clients retry after a storage error by themselves, and give CORRUPT_MESSAGE to the application.
                ErrorCode::CorruptMessage if partition.expects_repair() => ErrorCode::KafkaStorageError,
                code => code,
            },
        }
    }

    /// Returns the partition, if its log is open.
    pub fn get(&self, topic: TopicId, partition: PartitionIndex) -> Option<Arc<Partition>> {
        self.shard(topic, partition).read().get(&(topic, partition)).cloned()
    }

    /// Returns the position in `log.dirs` of the directory that a replica is in, or is moving to.
    pub(crate) fn dir_number(&self, partition: &Partition) -> u32 {
        let log = partition.future().map_or_else(|| partition.log(), |future| future.log.clone());
        (0..).zip(self.logs.dirs()).find(|(_, dir)| Arc::ptr_eq(dir.disk(), log.disk())).map_or(0, |(number, _)| number)
    }

    /// Adds a partition whose log is open.
    pub(crate) fn insert(&self, partition: Partition) -> Arc<Partition> {
        let partition = Arc::new(partition);
        let (topic, index) = (partition.topic_id, partition.id.partition);
        self.shard(topic, index).write().insert((topic, index), partition.clone());
        partition
    }

    /// Adds a partition to which the metadata could not be applied, so that it is tried again.
    pub(crate) fn postpone(&self, topic: TopicId, partition: PartitionIndex) {
        self.postponed.lock().insert((topic, partition));
        self.on_postponed.notify_one();
    }

    /// Waits until a partition awaits a retry. Only one task may call this.
    pub async fn until_postponed(&self) {
        while !self.has_postponed() {
            self.on_postponed.notified().await;
        }
    }

    /// Removes and returns the postponed partitions, for a retry.
    pub(crate) fn take_postponed(&self) -> BTreeSet<(TopicId, PartitionIndex)> {
        std::mem::take(&mut *self.postponed.lock())
    }

    /// Returns true if a partition on this broker has no leader. The controller may then be waiting for a report about
    /// the replica here.
    pub fn has_leaderless(&self) -> bool {
        !self.leaderless.lock().is_empty()
    }

    /// Returns true if any partition awaits a retry.
    pub fn has_postponed(&self) -> bool {
        !self.postponed.lock().is_empty()
    }

    /// Removes a partition. Also makes its replica a follower, which wakes the requests that are waiting on it.
    pub(crate) fn remove(&self, topic: TopicId, partition: PartitionIndex) -> Option<Arc<Partition>> {
        self.leaderless.lock().remove(&(topic, partition));
        let removed = self.shard(topic, partition).write().remove(&(topic, partition));
        if let Some(partition) = &removed {
            partition.become_follower(partition.leader_epoch());
        }
        removed
    }

    /// Returns all partitions whose logs are open, in the order of their topic ids.
    pub fn all(&self) -> Vec<Arc<Partition>> {
        let mut all = Vec::new();
        for shard in self.hosted.iter() {
            all.extend(shard.read().iter().map(|(key, partition)| (*key, partition.clone())));
        }
        all.sort_by_key(|(key, _)| *key);
        all.into_iter().map(|(_, partition)| partition).collect()
    }

    fn shard(&self, topic: TopicId, partition: PartitionIndex) -> &RwLock<Hosted> {
        self.hosted.of(&(topic, partition))
    }
}
