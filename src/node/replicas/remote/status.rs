//! How the tier of each partition is doing, for metrics and `ottla cluster health`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use host::clock::{Instant, monotonic};
use host::sync::Mutex;
use host::troubles::{Held, Trouble};
use model::{PartitionIndex, TopicId};
use tiering::{RemoteSegments, SegmentState};
use tracing::{info, warn};

use super::error::MetadataError;
use super::tier::first_uncopied;
use crate::partition::Partition;

/// A failure that goes on is logged again after this time.
const REPEAT_MS: u64 = 60_000;
/// A failed read is forgotten after this time, because its consumer may never come back.
const READ_FAILURE_MS: u64 = 60_000;
/// A consumer that still waits repeats a failed read within this time.
const READ_RETRY: Duration = Duration::from_secs(20);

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
    trouble: Option<Held>,
}

/// The current failures. A failure is removed when the same activity next succeeds.
#[derive(Default)]
pub(super) struct Statuses(Mutex<BTreeMap<(TopicId, PartitionIndex, Activity), Failure>>);

impl Statuses {
    /// Records the outcome of an upload, a deletion or a read. Logs when uploads or deletions begin to fail, and when
    /// they work again. Failed reads are not logged here, because the readers log them.
    pub fn record(&self, partition: &Partition, activity: Activity, result: Result<(), impl std::error::Error>) {
        let (key, now) = ((partition.topic_id, partition.id.partition, activity), monotonic());
        let kind = if partition.is_leader() { Trouble::Tier } else { Trouble::TierRead };
        let (partition, is_logged) = (&partition.id, activity != Activity::Read);
        let mut failures = self.0.lock();
        let before = failures.remove(&key);
        let Err(message) = result.map_err(|error| error.to_string()) else {
            if activity == Activity::Read {
                kind.end(partition);
            } else if before.is_some() {
                info!(%partition, "tiered storage works again");
            }
            return;
        };
        let logged = before.as_ref().map(|it| it.logged).filter(|logged| logged.elapsed_ms() < REPEAT_MS);
        if logged.is_none() && is_logged {
            warn!(%partition, error = message, "tiered storage has failed and will try again; local data is kept");
        }
        let (since, mut trouble) = before.map_or((now, None), |it| (it.since, it.trouble));
        match activity {
            Activity::Read => kind.recurs(partition, &message, READ_RETRY),
            Activity::Copy | Activity::Delete => Trouble::Tier.keep(&mut trouble, partition, &message),
        }
        failures.insert(key, Failure { message, since, last: now, logged: logged.unwrap_or(now), trouble });
    }

    pub fn copies_fail(&self, partition: &Partition) -> bool {
        self.0.lock().contains_key(&(partition.topic_id, partition.id.partition, Activity::Copy))
    }

    /// Forgets old failures of reads, and all failures of the partitions for which `is_led` returns false.
    pub fn prune(&self, is_led: impl Fn(TopicId, PartitionIndex) -> bool) {
        self.0.lock().retain(|(topic, index, activity), failure| {
            is_led(*topic, *index) && (*activity != Activity::Read || failure.last.elapsed_ms() < READ_FAILURE_MS)
        });
    }

    pub fn of(&self, partition: &Partition, segments: Result<Arc<RemoteSegments>, MetadataError>) -> RemoteStatus {
        let (log, key) = (partition.log(), |activity| (partition.topic_id, partition.id.partition, activity));
        let is_copied = log.config().tier.is_some_and(|tier| !tier.is_copy_disabled);
        let is_ready = segments.is_ok();
        let (segments, start) = (segments.unwrap_or_default(), log.start_offset());
        let uncopied = if is_copied { log.sealed_segments(first_uncopied(&log, &segments)) } else { Vec::new() };
        let due = || segments.all().filter(|it| it.state == SegmentState::DeleteStarted || it.end_offset < start);
        let failures = self.0.lock();
        let failure = failures.range(key(Activity::Copy)..=key(Activity::Read)).next();
        RemoteStatus {
            is_ready,
            size_bytes: segments.size(),
            segments: segments.all().filter(|it| it.state != SegmentState::CopyStarted).count() as u64,
            copy_lag_segments: uncopied.len() as u64,
            copy_lag_bytes: uncopied.iter().map(|it| it.size).sum(),
            delete_lag_segments: due().count() as u64,
            delete_lag_bytes: due().map(|it| it.size).sum(),
            failure: failure.map(|(_, it)| (it.message.clone(), it.since)),
        }
    }
}
