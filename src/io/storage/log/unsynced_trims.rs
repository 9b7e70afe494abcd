//! Deletes the trimmed segments that a flush would otherwise sync.
//!
//! Kafka Streams trims its repartition topics every 30 seconds. If a trim reaches the end of a log, the next append
//! rolls, and the sealed segment has only records that nobody can read. Syncing it would take three syncs for nothing.
//!
//! A flush cannot just leave such a segment out. A power cut could tear the segment, and recovery, ours and Kafka's,
//! would then discard all later segments with their synced records. So the segment is deleted, in these steps:
//!
//! 1. The log start offset is stored, so that no startup takes the segment for lost.
//! 2. The next segment's producer snapshot is synced, and so is the directory.
//! 3. The segment's files are renamed. The next flush syncs the directory again before it moves the recovery point.

use model::Offset;

use super::change::Change;
use super::{Log, StorageError, view};

impl Log {
    /// Deletes the segments below the log start offset, if one of them is unsynced. Appends continue during the syncs.
    /// The caller must be the only one that flushes the log (`Durability::begin_flush`).
    pub(super) fn delete_unsynced_trimmed(&self) -> Result<(), StorageError> {
        if self.durability.unsynced_rolls() == 0 || !self.may_delete_in_flush() {
            return Ok(());
        }
        let truncations = self.truncations();
        let Some(base) = self.base_after_unsynced_trimmed() else { return Ok(()) };
        self.store_head()?;
        let secured = self.secure_first_remaining(base);
        let mut writer = self.writer.lock();
        // If the log was closed meanwhile, its files may have been deleted, and an error is no failure of the disk.
        self.check(&writer)?;
        secured.map_err(|error| self.fail(error))?;
        if self.truncations() != truncations {
            return Ok(());
        }
        self.apply(&mut writer, Change::DropSegments(base, host::clock::now()))
    }

    /// Returns false for logs whose segments only others may delete. A compaction or a repair may be reading them, a
    /// tiered log must sync its leader epochs first, and the metadata log has no head file in which to store its start.
    fn may_delete_in_flush(&self) -> bool {
        let config = self.config.load();
        !config.compact && !self.compaction.is_claimed() && config.tier.is_none() && self.durability.has_checkpoints()
    }

    /// Returns the base offset of the segment with the log start offset, if an earlier segment is unsynced.
    fn base_after_unsynced_trimmed(&self) -> Option<Offset> {
        let segments = self.view.segments();
        let (trimmed, remaining) = segments.split_at(view::index_of(&segments, self.start_offset()));
        if !trimmed.iter().any(|segment| segment.is_dirty()) {
            return None;
        }
        Some(remaining.first()?.base)
    }
}
