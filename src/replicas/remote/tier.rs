//! What the tasks of tiered storage share.

use std::sync::Arc;
use std::time::Duration;

use client::ChannelBuilder;
use host::sync::Mutex;
use model::{LeaderEpoch, Offset};
use remote_storage::RemoteStore;
use replication::throttle::Throttle;
use storage::log::Log;
use tiering::{Lineage, RemoteSegments};

use super::link::ClusterLink;
use super::metadata_topic::MetadataTopic;
use super::status::Statuses;
use crate::metadata_cache::MetadataCache;
use crate::partitions::Partitions;
use crate::slots::Slots;

pub(super) struct Tier {
    pub metadata: Arc<MetadataCache>,
    pub partitions: Arc<Partitions>,
    pub store: RemoteStore,
    pub link: Arc<dyn ClusterLink>,
    pub topic: MetadataTopic,
    pub statuses: Statuses,
    /// `remote.log.manager.copy.max.bytes.per.second`.
    pub copy_quota: Mutex<Throttle>,
    /// Limits the uploads in progress.
    pub copiers: Slots,
    /// Limits the deletions in progress.
    pub deleters: Slots,
}

impl Tier {
    pub fn new(
        metadata: Arc<MetadataCache>,
        partitions: Arc<Partitions>,
        store: RemoteStore,
        link: Arc<dyn ClusterLink>,
        channel: ChannelBuilder,
    ) -> Self {
        let config = metadata.config();
        let remote = &config.remote;
        Self {
            topic: MetadataTopic::new(metadata.clone(), partitions.clone(), link.clone(), channel),
            statuses: Statuses::default(),
            copy_quota: Mutex::new(Throttle::new(remote.copy_quota_window_num, remote.copy_quota_window_size_seconds)),
            copiers: Slots::default(),
            deleters: Slots::default(),
            metadata,
            partitions,
            store,
            link,
        }
    }

    /// Returns `remote.log.manager.task.interval.ms`.
    pub fn interval(&self) -> Duration {
        Duration::from_millis(self.metadata.config().remote.task_interval_ms.max(1).unsigned_abs())
    }
}

/// Tells a log how far local retention may go, and returns the first local offset that the store lacks.
pub(super) fn update_highest_offset(log: &Log, segments: &RemoteSegments) -> Offset {
    let (epochs, local_start) = (log.leader_epochs(), log.local_start_offset());
    let highest = segments.highest_offset(&Lineage::new(&epochs, log.end_offset()), local_start);
    let highest = highest.unwrap_or(Offset::NONE);
    log.set_highest_remote_offset(epochs.epoch_for_offset(highest).unwrap_or(LeaderEpoch::NONE), highest);
    highest.plus(1).max(local_start)
}
