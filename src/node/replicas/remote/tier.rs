//! What the tasks of tiered storage share.

use std::sync::Arc;
use std::time::Duration;

use client::ChannelBuilder;
use host::clock::{Instant, monotonic};
use host::sync::Mutex;
use model::{Offset, Uuid};
use remote_storage::RemoteStore;
use replication::throttle::Throttle;
use storage::log::Log;
use tiering::{Lineage, RemoteSegments};
use tokio::sync::Notify;

use super::link::ClusterLink;
use super::local_retention::LastLooks;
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
    /// Limits the partitions whose copies are being looked for.
    pub lookups: Slots,
    pub last_looks: LastLooks,
    /// The random id that this broker has proposed for identifying the cluster's store (`identity.rs`). The lock lets
    /// only one task at a time make that proposal.
    pub candidate: tokio::sync::Mutex<Option<Uuid>>,
    /// When this broker has started.
    pub started: Instant,
    /// Asks for an advance of the store's counter (`counter.rs`). Nobody waits for that advance.
    pub advance_wanted: Notify,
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
            lookups: Slots::default(),
            last_looks: LastLooks::default(),
            candidate: tokio::sync::Mutex::default(),
            started: monotonic(),
            advance_wanted: Notify::new(),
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

    /// Returns the pause after a round: the interval, or `remote.log.manager.task.retry.*` after failed ones.
    pub fn pause(&self, failures: u32) -> Duration {
        let Some(doublings) = failures.checked_sub(1) else { return self.interval() };
        let config = &self.metadata.config().remote;
        let doubled = config.task_retry_backoff_ms.saturating_mul(1 << doublings.min(20));
        let jitter = 1.0 + config.task_retry_jitter * (host::random::below(2_001) as f64 / 1_000.0 - 1.0);
        let ms = doubled.min(config.task_retry_backoff_max_ms) as f64 * jitter;
        Duration::from_millis((ms as u64).max(1)).min(self.interval())
    }
}

/// Returns the last offset up to which a log needs no more copies; -1 if there is none.
pub(super) fn highest_offset(log: &Log, segments: &RemoteSegments) -> Offset {
    let lineage = Lineage::new(&log.leader_epochs(), log.end_offset());
    segments.highest_offset(&lineage, log.local_start_offset()).unwrap_or(Offset::NONE)
}

/// Returns the first local offset that the store lacks.
pub(super) fn first_uncopied(log: &Log, segments: &RemoteSegments) -> Offset {
    highest_offset(log, segments).plus(1).max(log.local_start_offset())
}
