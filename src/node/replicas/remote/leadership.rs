//! One leader epoch of a tiered partition.

use std::sync::Arc;
use std::time::Duration;

use host::clock::monotonic;
use model::{LeaderEpoch, Offset};
use tiering::RemoteSegments;
use tiering::copy::{CopyLag, LocalSegments, SealedSegment};

use super::error::TierError;
use super::tier::Tier;
use crate::partition::Partition;

/// How often a waiting task checks whether the leadership has ended.
const LEADERSHIP_CHECK: Duration = Duration::from_millis(500);

/// This broker's leadership of a partition.
pub(super) struct Leadership {
    pub tier: Arc<Tier>,
    pub partition: Arc<Partition>,
    pub epoch: LeaderEpoch,
}

impl Leadership {
    /// Returns true if the leadership has lasted until now, as far as this broker knows.
    pub fn holds(&self) -> bool {
        self.partition.is_leader() && self.partition.leader_epoch() == self.epoch
    }

    /// Sleeps for `time` and returns true. Returns false early if the leadership ends.
    pub async fn sleep(&self, time: Duration) -> bool {
        let start = monotonic();
        while self.holds() {
            let left = time.saturating_sub(monotonic().duration_since(start));
            if left.is_zero() {
                return true;
            }
            host::task::sleep(left.min(LEADERSHIP_CHECK)).await;
        }
        false
    }

    /// Returns the partition's remote segments, with every change that was recorded before this call.
    pub async fn current_segments(&self) -> Result<Arc<RemoteSegments>, TierError> {
        let segments = self.tier.topic.current_segments(self.partition.topic_id, self.partition.id.partition);
        segments.await.map_err(TierError::from)
    }

    /// As [`Leadership::current_segments`], but without a request if the metadata has been read before.
    pub async fn known_segments(&self) -> Result<Arc<RemoteSegments>, TierError> {
        match self.tier.topic.segments(self.partition.topic_id, self.partition.id.partition) {
            Ok(segments) => Ok(segments),
            Err(_) => self.current_segments().await,
        }
    }

    /// Returns the configured delay of uploads, or `None` if the partition's segments are not to be uploaded. The delay
    /// is zero while the disk is low on space.
    pub fn copy_lag(&self) -> Option<CopyLag> {
        let config = self.partition.log().config().tier.filter(|tier| !tier.is_copy_disabled)?;
        if self.partition.log().disk().volume.is_low_on_space() {
            return Some(CopyLag { ms: 0, bytes: 0 });
        }
        Some(CopyLag { ms: config.copy_lag_ms, bytes: config.copy_lag_bytes })
    }

    /// Returns the segments on the disk.
    pub fn local_segments(&self) -> LocalSegments {
        let log = self.partition.log();
        // The size of the active segment is the log's size minus the size of the sealed segments. List the sealed
        // segments twice, and if they have changed in between, count the active segment as empty. That errs on the safe
        // side, because an overestimate would make `retention.bytes` delete too much.
        let all = log.sealed_segments(Offset(0));
        let (size, last_stable_offset) = (log.size(), log.last_stable_offset());
        let sealed_size = |segments: &[storage::log::SealedSegment]| segments.iter().map(|it| it.size).sum::<u64>();
        let sealed = log.sealed_segments(Offset(0));
        let active_size = if all == sealed { size.saturating_sub(sealed_size(&sealed)) } else { 0 };
        let sealed = sealed.iter().map(|it| SealedSegment {
            base_offset: it.base,
            next_offset: it.next_base,
            size: it.size,
            max_timestamp: it.max_timestamp,
        });
        LocalSegments { sealed: sealed.collect(), active_size, last_stable_offset }
    }
}
