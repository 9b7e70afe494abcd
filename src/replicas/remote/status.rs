//! How the tier of each partition is doing, for metrics and `ottla cluster health`.

use std::collections::BTreeMap;
use std::sync::Arc;

use host::clock::{Instant, monotonic};
use host::sync::Mutex;
use model::{PartitionIndex, TopicId};
use tiering::{RemoteSegments, SegmentState};
use tracing::{info, warn};

use super::error::MetadataError;
use crate::partition::Partition;

/// A failure that goes on is logged again after this time.
const REPEAT_MS: u64 = 60_000;
/// A failed read is forgotten after this time, because its consumer may never come back.
const READ_FAILURE_MS: u64 = 60_000;

/// The state of a partition's tier, as its leader sees it.
#[derive(Clone, Debug, Default)]
pub struct RemoteStatus {
    /// True once the metadata of the remote segments has been read.
    pub is_ready: bool,
    /// The size of the remote segments.
    pub size_bytes: u64,
    /// Their number.
    pub segments: u64,
    /// The sealed segments that are not copied yet.
    pub copy_lag_segments: u64,
    /// Their size.
    pub copy_lag_bytes: u64,
    /// The remote segments that are due for deletion.
    pub delete_lag_segments: u64,
    /// Their size.
    pub delete_lag_bytes: u64,
    /// What fails, and since when.
    pub failure: Option<(String, Instant)>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Activity {
    Copy,
    Delete,
    Read,
}

struct Failure {
    message: String,
    since: Instant,
    last: Instant,
    logged: Instant,
}

/// The failures that no success has followed yet.
#[derive(Default)]
pub(super) struct Statuses(Mutex<BTreeMap<(TopicId, PartitionIndex, Activity), Failure>>);

impl Statuses {
    /// Records an outcome. Logs when copies or deletions begin to fail and when they work again; readers log their own.
    pub fn record(&self, partition: &Partition, activity: Activity, result: Result<(), impl std::error::Error>) {
        let (key, now) = ((partition.topic_id, partition.id.partition, activity), monotonic());
        let (partition, is_logged) = (&partition.id, activity != Activity::Read);
        let mut failures = self.0.lock();
        let before = failures.remove(&key);
        let Err(message) = result.map_err(|error| error.to_string()) else {
            if before.is_some() && is_logged {
                info!(%partition, "tiered storage works again");
            }
            return;
        };
        let logged = before.as_ref().map(|it| it.logged).filter(|logged| logged.elapsed_ms() < REPEAT_MS);
        if logged.is_none() && is_logged {
            warn!(%partition, error = message, "tiered storage has failed and will try again; local data is kept");
        }
        let since = before.map_or(now, |it| it.since);
        failures.insert(key, Failure { message, since, last: now, logged: logged.unwrap_or(now) });
    }

    /// Forgets old failures of reads, and all of partitions for which `is_led` is false.
    pub fn prune(&self, is_led: impl Fn(TopicId, PartitionIndex) -> bool) {
        self.0.lock().retain(|(topic, index, activity), failure| {
            is_led(*topic, *index) && (*activity != Activity::Read || failure.last.elapsed_ms() < READ_FAILURE_MS)
        });
    }

    pub fn of(&self, partition: &Partition, segments: Result<Arc<RemoteSegments>, MetadataError>) -> RemoteStatus {
        let (log, key) = (partition.log(), |activity| (partition.topic_id, partition.id.partition, activity));
        let is_copied = log.config().tier.is_some_and(|tier| !tier.is_copy_disabled);
        let first_missing = log.highest_remote_offset().plus(1).max(log.local_start_offset());
        let uncopied = if is_copied { log.sealed_segments(first_missing) } else { Vec::new() };
        let is_ready = segments.is_ok();
        let (segments, start) = (segments.unwrap_or_default(), log.start_offset());
        let due = || segments.all().filter(|it| it.state == SegmentState::DeleteStarted || it.end_offset < start);
        let failures = self.0.lock();
        let failure = failures.range(key(Activity::Copy)..=key(Activity::Read)).next();
        RemoteStatus {
            is_ready,
            size_bytes: segments.size(),
            segments: segments.all().len() as u64,
            copy_lag_segments: uncopied.len() as u64,
            copy_lag_bytes: uncopied.iter().map(|it| it.size).sum(),
            delete_lag_segments: due().count() as u64,
            delete_lag_bytes: due().map(|it| it.size).sum(),
            failure: failure.map(|(_, it)| (it.message.clone(), it.since)),
        }
    }
}
