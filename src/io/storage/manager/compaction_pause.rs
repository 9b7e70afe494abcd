//! Keeps the cleaner from reading a log again and again on a disk that is short of space.

use host::clock::{Instant, monotonic};
use host::troubles::{Held, Trouble};
use model::TopicPartition;

use crate::log::{Cleaning, Log};
use crate::space::NoRoom;

/// The shortest pause before a log is compacted again to free space, or after its compaction lacked room. The pause
/// doubles after each compaction that frees little, and returns to this value after one that frees enough.
const MIN_PAUSE_MS: u64 = 2_000;
const MAX_PAUSE_MS: u64 = 600_000;

/// Which compactions of a log may begin.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Allowed {
    Any,
    /// Only a compaction that is due by the topic's configs, not an early one to free space.
    Due,
    Nothing,
}

/// The time after a compaction in which the cleaner works on other logs.
#[derive(Debug, Default)]
pub(super) struct Pause {
    until: Option<Instant>,
    length_ms: u64,
    refused: Option<NoRoom>,
    trouble: Option<Held>,
}

impl Pause {
    pub(super) fn begin(&mut self, at: &TopicPartition, ended: &Cleaning, refused: Option<NoRoom>) {
        let freed = ended.stats().bytes_read.saturating_sub(ended.stats().bytes_written);
        let expected = ended.range().cleanable_bytes.min(ended.log().disk().volume.max_segment_bytes());
        let length_ms = if freed > expected / 10 { 0 } else { 2 * self.length_ms };
        self.length_ms = length_ms.clamp(MIN_PAUSE_MS, MAX_PAUSE_MS);
        self.until = Some(monotonic().plus_ms(self.length_ms));
        match &refused {
            Some(refused) => Trouble::Compaction.keep(&mut self.trouble, at, refused),
            None => self.trouble = None,
        }
        self.refused = refused;
    }

    /// Returns true while the disk still lacks the space that caused the pause.
    pub(super) fn has_cause(&self, log: &Log) -> bool {
        let volume = &log.disk().volume;
        match &self.refused {
            Some(refused) => log.config().compact && !volume.has_room_for(refused),
            None => volume.is_low_on_space(),
        }
    }

    pub(super) fn allowed(&self) -> Allowed {
        match self.refused {
            _ if self.until <= Some(monotonic()) => Allowed::Any,
            Some(_) => Allowed::Nothing,
            None => Allowed::Due,
        }
    }
}
