//! Decides which segments the leader uploads next (`RLMCopyTask`).

use model::{Offset, Timestamp};

/// A local segment that is no longer written to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SealedSegment {
    /// Its base offset.
    pub base_offset: Offset,
    /// The base offset of the next segment.
    pub next_offset: Offset,
    /// The size of its `.log` file.
    pub size: u64,
    /// Its largest timestamp, or the time of its last change if its records have none.
    pub max_timestamp: Timestamp,
}

/// How long uploads are delayed. A segment is due for upload when either limit is reached. A limit of 0 is reached at
/// once, and a negative limit is never reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CopyLag {
    /// The limit on the age of the segment's newest record.
    pub ms: i64,
    /// The limit on the number of bytes that follow the segment in the log.
    pub bytes: i64,
}

/// The leader's local segments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalSegments {
    /// All but the active one, in order.
    pub sealed: Vec<SealedSegment>,
    /// The size of the active one.
    pub active_size: u64,
    /// Only records below this offset are final: committed, and with their transactions decided.
    pub last_stable_offset: Offset,
}

impl LocalSegments {
    /// Returns the sealed segments that have records at or after `first_missing`, the first offset that the store
    /// lacks.
    pub fn uncopied(&self, first_missing: Offset) -> &[SealedSegment] {
        &self.sealed[self.sealed.partition_point(|it| it.next_offset <= first_missing)..]
    }

    /// Returns the segments to copy now, in order.
    pub fn due(&self, first_missing: Offset, lag: CopyLag, now: Timestamp) -> &[SealedSegment] {
        let uncopied = self.uncopied(first_missing);
        let mut following = self.active_size + uncopied.iter().map(|it| it.size).sum::<u64>();
        let is_due = |segment: &&SealedSegment| {
            following -= segment.size;
            let age = now.ms_since(segment.max_timestamp);
            // A segment with a timestamp in the future is due for upload at once. Waiting for it to become old enough
            // could keep it on the disk indefinitely.
            let by_time = lag.ms >= 0 && (age < 0 || age >= lag.ms);
            let by_size = u64::try_from(lag.bytes).is_ok_and(|limit| following >= limit);
            segment.next_offset <= self.last_stable_offset && (by_time || by_size)
        };
        &uncopied[..uncopied.iter().take_while(is_due).count()]
    }

    /// Returns the total size of the segments that have no records in the store, including the active segment.
    pub fn only_local_size(&self, first_missing: Offset) -> u64 {
        let only_local = self.sealed.iter().filter(|it| it.base_offset >= first_missing);
        self.active_size + only_local.map(|it| it.size).sum::<u64>()
    }
}
