//! Tiered storage on one broker (KIP-405, `RemoteLogManager`).
//!
//! Every broker replays `__remote_log_metadata`, checks that it can find the listed segments in the store, and tells
//! each of its logs up to which offset it has been uploaded. For each partition that the broker leads, a task uploads
//! and expires segments. One more task deletes the segments of deleted topics. The `tiering` crate makes the decisions.

mod copy;
mod counter;
mod deleted_topics;
mod deletion;
mod error;
mod expire;
mod identity;
mod lag;
mod leader_task;
mod leadership;
mod link;
mod local_retention;
mod mark_renewal;
mod metadata_partition;
mod metadata_reader;
mod metadata_topic;
mod reclaim;
mod status;
mod tasks;
mod tier;
mod trim;

use std::sync::{Arc, OnceLock};

use client::ChannelBuilder;
use host::task::Worker;
use model::{Offset, PartitionIndex, TopicId};
use remote_storage::{RemoteSegment, RemoteStore};
use tiering::{RemoteSegments, SegmentId, SegmentMetadata, Sighting};

use crate::metadata_cache::MetadataCache;
use crate::partition::Partition;
use crate::partitions::Partitions;
pub use error::{LinkError, MetadataError};
pub use link::ClusterLink;
pub use metadata_partition::Position;
pub use metadata_reader::{Bound, MetadataReader, Read, Source};
use status::Activity;
pub use status::RemoteStatus;
use tier::{Tier, highest_offset};

/// The remote segments of all partitions, and the store that has them.
pub struct RemoteLogManager {
    metadata: Arc<MetadataCache>,
    partitions: Arc<Partitions>,
    channel: ChannelBuilder,
    /// Empty unless `remote.log.storage.system.enable` is true.
    tier: OnceLock<Arc<Tier>>,
}

impl RemoteLogManager {
    pub(crate) fn new(metadata: Arc<MetadataCache>, partitions: Arc<Partitions>, channel: ChannelBuilder) -> Self {
        Self { metadata, partitions, channel, tier: OnceLock::new() }
    }

    /// Switches tiered storage on. Call this before any log is opened.
    pub fn attach(&self, store: RemoteStore, link: Arc<dyn ClusterLink>) {
        let (metadata, partitions) = (self.metadata.clone(), self.partitions.clone());
        self.tier.get_or_init(|| Arc::new(Tier::new(metadata, partitions, store, link, self.channel.clone())));
    }

    /// Starts the tasks, if tiered storage is on. They may be cancelled at any point.
    pub fn start(&self) -> Option<Worker> {
        let tier = self.tier.get()?.clone();
        Some(Worker::restarted("tiered storage", move |stop| tasks::run(tier.clone(), stop)))
    }

    /// Returns the store; `None` if tiered storage is off.
    pub fn store(&self) -> Option<&RemoteStore> {
        self.tier.get().map(|tier| &tier.store)
    }

    /// Returns a partition's remote segments, as far as this broker has read their metadata.
    ///
    /// # Errors
    /// Their metadata has not been read to its end yet.
    pub fn segments(&self, topic: TopicId, index: PartitionIndex) -> Result<Arc<RemoteSegments>, MetadataError> {
        self.tier.get().ok_or(MetadataError::Off)?.topic.segments(topic, index)
    }

    /// As [`RemoteLogManager::segments`], with every change that was recorded before this call.
    ///
    /// # Errors
    /// Their metadata cannot be read.
    pub async fn current_segments(
        &self,
        topic: TopicId,
        index: PartitionIndex,
    ) -> Result<Arc<RemoteSegments>, MetadataError> {
        self.tier.get().ok_or(MetadataError::Off)?.topic.current_segments(topic, index).await
    }

    /// Returns the last offset of a log that the remote log metadata lists as uploaded; -1 if there is none, or if that
    /// is not known yet.
    pub fn highest_offset(&self, partition: &Partition) -> Offset {
        let log = partition.log();
        match self.segments(partition.topic_id, partition.id.partition) {
            Ok(segments) if log.is_tiered() => highest_offset(&log, &segments),
            _ => Offset::NONE,
        }
    }

    /// Records that a read has not found a segment in the object store. If another remote segment has the same offsets,
    /// the next read prefers that one.
    pub fn record_absence(&self, segment: &SegmentId) {
        if let Some(tier) = self.tier.get() {
            tier.topic.set_sighting(segment, Sighting::Absent(host::clock::uptime()));
        }
    }

    /// Records the outcome of a read from the store, for [`RemoteLogManager::status`].
    pub fn record_read(&self, partition: &Partition, result: Result<(), &dyn std::error::Error>) {
        if let Some(tier) = self.tier.get() {
            tier.statuses.record(partition, Activity::Read, result);
        }
    }

    /// Returns the state of a partition's tier; `None` unless it is tiered and this broker leads it.
    pub fn status(&self, partition: &Partition) -> Option<RemoteStatus> {
        let tier = self.tier.get().filter(|_| partition.is_leader() && partition.log().is_tiered())?;
        Some(tier.statuses.of(partition, tier.topic.segments(partition.topic_id, partition.id.partition)))
    }
}

/// Returns the name under which the store has a segment.
pub fn stored(segment: &SegmentMetadata) -> RemoteSegment {
    RemoteSegment {
        partition: segment.id.partition.clone(),
        topic_id: segment.id.topic_id,
        id: segment.id.id,
        start_offset: segment.start_offset,
        custom_metadata: segment.custom_metadata.clone(),
    }
}
