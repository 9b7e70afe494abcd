//! Decides whether a copy may have missed *deletes*: tombstones and transaction markers.
//!
//! Compaction at the source removes these records after `delete.retention.ms`, and the resulting gap does not show what
//! was there. A copy that misses a tombstone keeps a deleted key. A copy that misses an abort marker treats the aborted
//! records as part of the producer's next transaction.

use model::batch::Batches;
use model::{Offset, Timestamp};

/// A margin that is added to a copy's lag. It covers clock differences, and a deposed leader at the source, which keeps
/// answering that there are no new records.
const MARGIN_MS: i64 = 60_000;

/// The name of the topic config.
pub const DELETE_RETENTION: &str = "delete.retention.ms";

/// The inputs for estimating the age of the oldest delete that a partition needs and has not copied yet.
#[derive(Clone, Copy, Debug)]
pub struct Backlog {
    /// When the topic was created in this cluster. Deletes that compaction had removed by then do not matter, because
    /// the records that they deleted were never copied.
    pub since: Timestamp,
    /// Deletes from before this time may have been removed under an earlier value of `delete.retention.ms`.
    pub horizon: Timestamp,
    /// The time since this leader last had all of the source's records; `None` if it never had them all.
    pub lag_ms: Option<u64>,
    /// The timestamp of the last copied records.
    pub latest: Option<Timestamp>,
}

impl Backlog {
    /// Returns true if the source may already have removed a delete that the partition needs.
    pub fn is_overtaken(self, delete_retention_ms: i64, now: Timestamp) -> bool {
        let age = |time: Option<Timestamp>| time.filter(|it| *it <= now).map_or(i64::MAX, |it| now.ms_since(it));
        let lag_ms = self.lag_ms.map_or(age(self.latest), |ms| ms as i64);
        let kept_ms = delete_retention_ms.min(now.ms_since(self.horizon));
        lag_ms.saturating_add(MARGIN_MS).min(now.ms_since(self.since)) >= kept_ms
    }
}

/// Returns true if compaction has removed records between `next` and the end of these batches.
pub fn has_gaps(mut next: Offset, bytes: &[u8]) -> bool {
    Batches::new(bytes).map_while(Result::ok).any(|batch| {
        let follows_gap = next < batch.base_offset();
        next = batch.next_offset();
        follows_gap || batch.count() <= batch.last_offset_delta()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backlog_is_as_old_as_the_lag_or_else_the_last_record_and_no_older_than_the_copy() {
        const HOUR: i64 = 3_600_000;
        let ago = |hours: i64| Timestamp((100 - hours) * HOUR);
        for (since, lag, latest, expected) in [
            (50, Some(23), Some(50), false),
            (50, Some(24), Some(1), true),
            (50, None, Some(23), false),
            (50, None, Some(25), true),
            (50, None, Some(-1), true),
            (50, None, None, true),
            (23, None, Some(50), false),
        ] {
            let backlog = Backlog {
                since: ago(since),
                horizon: Timestamp(0),
                lag_ms: lag.map(|it| it * HOUR as u64),
                latest: latest.map(ago),
            };
            assert_eq!(backlog.is_overtaken(24 * HOUR, ago(0)), expected, "{backlog:?}");
            let raised = Backlog { horizon: ago(24), ..backlog };
            assert_eq!(raised.is_overtaken(i64::MAX, ago(0)), expected, "{raised:?}");
        }
    }
}
