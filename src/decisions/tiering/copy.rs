//! Which segment the leader copies next (`RLMCopyTask`).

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

/// How long copies are put off. A segment is due when either limit is reached; 0 is reached at once, and a negative
/// limit never.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CopyLag {
    /// The age of the segment's newest record.
    pub ms: i64,
    /// The bytes that follow the segment in the log.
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
    /// Returns the sealed segments with records from `first_missing` on, which the store lacks.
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
            // A timestamp in the future must not keep a segment on the disk.
            let by_time = lag.ms >= 0 && (age < 0 || age >= lag.ms);
            let by_size = u64::try_from(lag.bytes).is_ok_and(|limit| following >= limit);
            segment.next_offset <= self.last_stable_offset && (by_time || by_size)
        };
        &uncopied[..uncopied.iter().take_while(is_due).count()]
    }

    /// Returns the size of the segments of which the store has no record.
    pub fn only_local_size(&self, first_missing: Offset) -> u64 {
        let only_local = self.sealed.iter().filter(|it| it.base_offset >= first_missing);
        self.active_size + only_local.map(|it| it.size).sum::<u64>()
    }
}
