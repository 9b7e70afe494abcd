//! The offset checkpoints of a log directory: one offset per partition, as text (`OffsetCheckpointFile`).

mod directory;

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;

use model::{Offset, TopicPartition};

pub use directory::{DirCheckpoints, Limit};

/// Recovery points: the offset at which recovery of each log starts. All earlier records are flushed.
pub const RECOVERY_POINT: &str = "recovery-point-offset-checkpoint";
/// High watermarks.
pub const HIGH_WATERMARK: &str = "replication-offset-checkpoint";
/// Log start offsets. Lists only logs that start above 0, or are tiered.
pub const LOG_START: &str = "log-start-offset-checkpoint";
/// Cleaner checkpoints: the offset up to which each log is compacted.
pub const CLEANED: &str = "cleaner-offset-checkpoint";
/// All checkpoint files.
pub const ALL: [&str; 4] = [RECOVERY_POINT, LOG_START, HIGH_WATERMARK, CLEANED];

const VERSION: &str = "0";

/// Offsets by partition.
pub type Offsets = BTreeMap<TopicPartition, Offset>;

/// Why a checkpoint is unusable. The caller continues without the checkpoint, at the cost of a longer recovery.
#[derive(Debug, thiserror::Error)]
pub enum CheckpointError {
    /// The file cannot be read or written.
    #[error(transparent)]
    Io(#[from] std::io::Error),
    /// The file is not in the checkpoint format.
    #[error("{0} is malformed at line {1}")]
    Malformed(String, usize),
}

/// Reads the checkpoint file `name` in `dir`; a missing or empty file has no offsets.
pub fn read(dir: &Path, name: &str) -> Result<Offsets, CheckpointError> {
    match host::fs::read_to_string(dir.join(name)) {
        Ok(text) => parse(&text).map_err(|line| CheckpointError::Malformed(dir.join(name).display().to_string(), line)),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Offsets::new()),
        Err(error) => Err(error.into()),
    }
}

/// Replaces the checkpoint file `name` in `dir` atomically.
pub fn write(dir: &Path, name: &str, offsets: &Offsets) -> Result<(), CheckpointError> {
    Ok(replace(dir, name, offsets)?)
}

fn replace(dir: &Path, name: &str, offsets: &Offsets) -> std::io::Result<()> {
    host::fs::write_atomically(dir.join(name), to_text(offsets).as_bytes())
}

/// The text of a checkpoint: version, number of partitions, and a line for each partition.
pub fn to_text(offsets: &Offsets) -> String {
    let mut out = format!("{VERSION}\n{}\n", offsets.len());
    for (topic_partition, offset) in offsets {
        let _ = writeln!(out, "{} {} {offset}", topic_partition.topic, topic_partition.partition);
    }
    out
}

/// Parses the text of a checkpoint. The error is the line number of the first malformed line, counted from 1.
fn parse(text: &str) -> Result<Offsets, usize> {
    let mut lines = text.lines();
    match lines.next() {
        None => return Ok(Offsets::new()),
        Some(VERSION) => {}
        Some(_) => return Err(1),
    }
    let expected_count: usize = lines.next().and_then(|n| n.parse().ok()).ok_or(2usize)?;
    let mut offsets = Offsets::new();
    let mut count = 0;
    for line in lines {
        count += 1;
        let mut words = line.split_whitespace();
        let entry = (|| {
            let topic = words.next()?;
            let partition: i32 = words.next()?.parse().ok()?;
            let offset = words.next()?.parse().ok()?;
            words.next().is_none().then(|| (TopicPartition::new(topic, partition), Offset(offset)))
        })();
        let (topic_partition, offset) = entry.ok_or(count + 2)?;
        offsets.insert(topic_partition, offset);
    }
    if count == expected_count { Ok(offsets) } else { Err(2) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_matches_kafka() {
        let dir = tempfile::tempdir().unwrap();
        assert!(read(dir.path(), RECOVERY_POINT).unwrap().is_empty());
        let offsets: Offsets =
            [(TopicPartition::new("foo", 2), Offset(0)), (TopicPartition::new("foo", 1), Offset(7))].into();
        write(dir.path(), RECOVERY_POINT, &offsets).unwrap();
        let text = host::fs::read_to_string(dir.path().join(RECOVERY_POINT)).unwrap();
        assert_eq!(text, "0\n2\nfoo 1 7\nfoo 2 0\n");
        assert_eq!(read(dir.path(), RECOVERY_POINT).unwrap(), offsets);
    }

    #[test]
    fn malformed_checkpoints_are_rejected() {
        assert!(parse("").unwrap().is_empty());
        for (text, line) in
            [("1\n0\n", 1), ("0\nx\n", 2), ("0\n2\na 0 1\n", 2), ("0\n1\na 0\n", 3), ("0\n1\na 0 1 2\n", 3)]
        {
            assert_eq!(parse(text), Err(line), "{text:?}");
        }
    }
}
