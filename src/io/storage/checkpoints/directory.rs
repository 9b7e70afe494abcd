//! The checkpoints of one log directory, with an in-memory copy of what is on disk.
//!
//! A checkpoint entry can become wrong between two periodic writes. After a truncation, its offset may be too high.
//! After a topic is deleted and recreated, the entry would apply to the new log, because entries have no topic id. In
//! both cases the checkpoint is rewritten before the log's files change, so that a restart never uses a wrong offset.
//! To lower its checkpointed offsets, a log registers a [`Limit`]. The pending limits of all logs are then written
//! together.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

use host::sync::Mutex;
use model::{Offset, TopicPartition};

use super::{ALL, CLEANED, CheckpointError, LOG_START, Offsets, RECOVERY_POINT};

/// The checkpoints of a log directory.
#[derive(Debug)]
pub struct DirCheckpoints {
    dir: PathBuf,
    /// Offsets on disk, by file name. Locked while a file is written, so that older offsets never overwrite newer ones.
    on_disk: Mutex<BTreeMap<&'static str, Offsets>>,
    /// Upper bounds for logs whose checkpoints on disk may be too high.
    limits: Mutex<BTreeMap<TopicPartition, Limit>>,
}

/// The highest offsets that the checkpoints may contain for a log.
#[derive(Clone, Copy, Debug)]
pub struct Limit {
    /// The upper bound for the recovery point.
    pub recovery_point: Offset,
    /// The upper bound for the log start offset, high watermark and cleaner offset; normally the log end offset.
    pub end: Offset,
}

impl DirCheckpoints {
    /// Creates an instance for `dir` without reading any file.
    pub fn new(dir: PathBuf) -> Self {
        Self { dir, on_disk: Mutex::default(), limits: Mutex::default() }
    }

    /// Reads the checkpoint `name`; see [`super::read`].
    pub fn read(&self, name: &'static str) -> Result<Offsets, CheckpointError> {
        let mut on_disk = self.on_disk.lock();
        let offsets = super::read(&self.dir, name)?;
        on_disk.insert(name, offsets.clone());
        Ok(offsets)
    }

    /// Replaces the checkpoint `name`; see [`super::write`]. The `offsets` closure takes the offsets on disk and
    /// returns the new ones. It runs under the lock, so no other write comes in between.
    pub fn write(&self, name: &'static str, offsets: impl FnOnce(&Offsets) -> Offsets) -> Result<(), CheckpointError> {
        let mut on_disk = self.on_disk.lock();
        let offsets = offsets(on_disk.entry(name).or_default());
        super::write(&self.dir, name, &offsets)?;
        on_disk.insert(name, offsets);
        Ok(())
    }

    /// Writes, syncs and removes the temporary file of a checkpoint, to find out whether the disk works.
    pub fn try_writing(&self) -> io::Result<()> {
        let _on_disk = self.on_disk.lock();
        let path = self.dir.join(format!("{}.tmp", super::HIGH_WATERMARK));
        let file = host::fs::File::open_append_rw(&path)?;
        file.write_all_at(b"0\n", 0)?;
        file.sync_data()?;
        host::fs::remove_file(&path)
    }

    /// Returns whether a recovery point of the log is on disk.
    pub fn has_recovery_point(&self, at: &TopicPartition) -> bool {
        self.on_disk.lock().get(RECOVERY_POINT).is_some_and(|offsets| offsets.contains_key(at))
    }

    /// Returns whether a high watermark of the log is on disk.
    pub fn has_high_watermark(&self, at: &TopicPartition) -> bool {
        self.on_disk.lock().get(super::HIGH_WATERMARK).is_some_and(|offsets| offsets.contains_key(at))
    }

    /// Returns whether a log start offset of the log is on disk.
    pub fn has_log_start(&self, at: &TopicPartition) -> bool {
        self.on_disk.lock().get(LOG_START).is_some_and(|offsets| offsets.contains_key(at))
    }

    /// Writes the recovery point of one log, unless the file already has the same offset for that log.
    pub fn set_recovery_point(&self, at: &TopicPartition, offset: impl FnOnce() -> Offset) -> io::Result<()> {
        let mut on_disk = self.on_disk.lock();
        let offset = offset();
        let stored = on_disk.entry(RECOVERY_POINT).or_default();
        if stored.get(at) == Some(&offset) {
            return Ok(());
        }
        self.replace_entry(RECOVERY_POINT, stored, at, offset)
    }

    /// Writes the log start offset of one log, unless the file already has an offset that is at least as high.
    pub fn raise_log_start(&self, at: &TopicPartition, start: Offset) -> io::Result<()> {
        let mut on_disk = self.on_disk.lock();
        let stored = on_disk.entry(LOG_START).or_default();
        if stored.get(at) >= Some(&start) {
            return Ok(());
        }
        self.replace_entry(LOG_START, stored, at, start)
    }

    /// Writes the cleaner checkpoint of one log, if the file has a higher one.
    pub fn lower_cleaned(&self, at: &TopicPartition, offset: Offset) -> io::Result<()> {
        let mut on_disk = self.on_disk.lock();
        let stored = on_disk.entry(CLEANED).or_default();
        if stored.get(at).is_none_or(|cleaned| *cleaned <= offset) {
            return Ok(());
        }
        self.replace_entry(CLEANED, stored, at, offset)
    }

    /// Rewrites the file `name`, which has the offsets `stored`, with a new offset for one log.
    fn replace_entry(&self, name: &str, stored: &mut Offsets, at: &TopicPartition, offset: Offset) -> io::Result<()> {
        let mut offsets = stored.clone();
        offsets.insert(at.clone(), offset);
        super::replace(&self.dir, name, &offsets)?;
        *stored = offsets;
        Ok(())
    }

    /// Forgets a deleted log, including any pending [`Limit`] on its offsets. Returns the checkpoints that still list
    /// the log. Those checkpoints must be rewritten before a new log of the same name is created.
    pub fn forget(&self, at: &TopicPartition) -> Vec<&'static str> {
        let on_disk = self.on_disk.lock();
        self.limits.lock().remove(at);
        on_disk.iter().filter(|(_, offsets)| offsets.contains_key(at)).map(|(name, _)| *name).collect()
    }

    /// Registers upper bounds for the checkpointed offsets of a log. If the log already has pending bounds, the lower
    /// ones win. No file changes until [`DirCheckpoints::apply_limits`].
    pub fn limit(&self, at: &TopicPartition, limit: Limit) {
        let mut limits = self.limits.lock();
        let pending = limits.entry(at.clone()).or_insert(limit);
        pending.recovery_point = pending.recovery_point.min(limit.recovery_point);
        pending.end = pending.end.min(limit.end);
    }

    /// Applies all pending limits at once, rewriting each file that has an offset above its log's limit.
    pub fn apply_limits(&self) -> Result<(), CheckpointError> {
        let mut on_disk = self.on_disk.lock();
        // Keep `limits` locked until all files are written. This call also lowers the checkpointed offsets of other
        // logs, and those logs must not be truncated before their lower offsets are on disk.
        let mut limits = self.limits.lock();
        for name in ALL {
            let Some(stored) = on_disk.get_mut(name) else { continue };
            // Lower the offsets in a copy, and update `stored` only after the write. If the write fails, the next call
            // then still sees the old offsets, and tries again.
            let mut lowered = None;
            for (at, limit) in &*limits {
                let max_offset = if name == RECOVERY_POINT { limit.recovery_point } else { limit.end };
                if stored.get(at).is_some_and(|offset| *offset > max_offset) {
                    lowered.get_or_insert_with(|| stored.clone()).insert(at.clone(), max_offset);
                }
            }
            if let Some(lowered) = lowered {
                super::write(&self.dir, name, &lowered)?;
                *stored = lowered;
            }
        }
        limits.clear();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_written_again_after_a_failed_write() {
        let parent = tempfile::tempdir().unwrap();
        let (dir, moved) = (parent.path().join("logs"), parent.path().join("moved"));
        std::fs::create_dir(&dir).unwrap();
        let (checkpoints, at) = (DirCheckpoints::new(dir.clone()), TopicPartition::new("orders", 0));
        checkpoints.set_recovery_point(&at, || Offset(10)).unwrap();
        checkpoints.limit(&at, Limit { recovery_point: Offset(4), end: Offset(4) });
        std::fs::rename(&dir, &moved).unwrap();
        assert!(checkpoints.apply_limits().is_err());
        std::fs::rename(&moved, &dir).unwrap();
        checkpoints.apply_limits().unwrap();
        assert_eq!(checkpoints.read(RECOVERY_POINT).unwrap().get(&at), Some(&Offset(4)));
    }
}
