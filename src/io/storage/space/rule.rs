//! The rule for disk space: where the levels begin, and which work has room. It does no I/O.

use model::space::{Level, TopicKind};

const MIB: u64 = 1 << 20;

/// Work that writes a known amount, and can wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Work {
    /// A repair, a move or an added replica. The written bytes stay on the disk, so such work must stop before the disk
    /// is so full that clients are refused.
    Copy,
    /// A compaction. It frees space when it finishes, so it may use nearly all the free space meanwhile. A small
    /// compaction may even use the space that the reserve file holds back, because nothing else can free a disk that
    /// the coordinators' logs have filled.
    Compaction,
    /// A copy without which a log cannot be opened or truncated.
    Recovery,
    /// The files of an empty log.
    NewLog(TopicKind),
}

/// The amounts of free space at which one file system enters each [`Level`] of shortage.
///
/// The thresholds are compared with the file system's *balance*: its free bytes, minus the bytes needed to refill the
/// reserve file, which holds space back for emergencies. The balance is negative while the node is using up that
/// reserve.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Thresholds {
    /// The distance between two levels, in bytes.
    pub step: i64,
    /// The size that the reserve file should have.
    pub reserve: i64,
}

impl Thresholds {
    /// Returns the balance at and below which a level holds.
    pub fn of(self, level: Level) -> i64 {
        match level {
            Level::Ample => i64::MAX,
            Level::Low => 5 * self.step,
            Level::Tight => 4 * self.step,
            Level::Scarce => 3 * self.step,
            Level::Full => 2 * self.step,
            Level::Critical => self.step,
            Level::Depleted => -self.reserve / 4,
            Level::Exhausted => -self.reserve / 2,
        }
    }

    /// Returns how much space must be free again before a level of shortage ends. That is the level's threshold plus a
    /// margin, so that small changes, such as the write of a checkpoint, do not stop and restart the writers.
    ///
    /// The margin is half the distance between two levels. For the levels at which the reserve file is being used up,
    /// it is an eighth of that file's full size.
    pub fn end_of(self, level: Level) -> i64 {
        let margin = if level >= Level::Depleted { self.reserve / 8 } else { self.step / 2 };
        self.of(level).saturating_add(margin)
    }

    /// Returns the level for `balance`, given that the previous level was `before`.
    pub fn level(self, balance: i64, before: Level) -> Level {
        for level in Level::ALL.into_iter().rev() {
            let mark = if level <= before { self.end_of(level) } else { self.of(level) };
            if balance <= mark {
                return level;
            }
        }
        Level::Ample
    }

    /// Returns the balance that work needs in order to write `left` more bytes, after `done` ones.
    pub fn needed_for(self, work: Work, done: i64, left: i64) -> i64 {
        let size = done + left;
        let kept_free = match work {
            Work::Copy if size <= self.step / 4 => self.of(Level::Full),
            Work::Copy => self.of(Level::Low),
            Work::Compaction if size <= self.reserve / 8 => -self.reserve * 3 / 4,
            Work::Compaction => size.min(self.step / 2),
            Work::Recovery if size <= self.reserve / 8 => self.of(Level::Exhausted),
            Work::Recovery => self.of(Level::Full),
            Work::NewLog(TopicKind::Internal) => self.of(Level::Depleted),
            Work::NewLog(_) => self.of(Level::Critical),
        };
        left + kept_free
    }

    /// Returns the size at which a segment is rolled, even if `segment.bytes` is larger. Only whole, rolled segments
    /// can be deleted or compacted, so a few active segments must not be able to fill the disk.
    pub fn max_segment_bytes(self, balance: i64) -> u64 {
        if self.step == 0 {
            return u64::MAX;
        }
        (balance / 8).max(self.step / 2).unsigned_abs()
    }
}

/// Returns the default of `ottla.disk.min.free.bytes`: 1 % of a disk, but a fixed amount for small and large ones.
pub(super) fn default_min_free(capacity: u64) -> u64 {
    let least = (capacity / 16).min(16 * MIB);
    (capacity / 100).clamp(least, 1024 * MIB)
}

/// The space that a log needs besides its records: its folder, and a few small files at each start and stop.
pub(crate) const BYTES_PER_LOG: u64 = 16 << 10;

/// A segment is rolled to free space only if it has at least this size. Rolling a smaller one gains too little, because
/// the new segment's files take space too.
pub(crate) const MIN_ROLLED_BYTES: u64 = 4 * BYTES_PER_LOG;

/// Returns the minimum size at which an active segment should be rolled, so that its space can be freed. `space` is the
/// disk space that the logs have. Returns `None` if the active segments together take at most a quarter of that.
///
/// The result is half the mean size of the active segments, so the segments that get rolled hold at least half of
/// `active_bytes`. The result is never below `MIN_ROLLED_BYTES`.
pub(super) fn roll_from_bytes(space: u64, logs: u64, active_bytes: u64) -> Option<u64> {
    let mean = active_bytes.checked_div(logs)?;
    (active_bytes > space / 4).then_some((mean / 2).max(MIN_ROLLED_BYTES))
}

/// Returns the default of `ottla.disk.reserve.bytes`. It grows with the node, so that a broker for tests stays small.
pub(super) fn default_reserve(capacity: u64, logs: u64, log_bytes: u64) -> u64 {
    let for_commits = (log_bytes / 100).min(256 * MIB);
    (4 * MIB + logs * BYTES_PER_LOG + for_commits).min(capacity / 16)
}
