//! Checks a log directory without changing it, for `ottla log verify`.
//!
//! [`LogDirCheck::open`] checks the directory's top-level files, and lists its logs. [`LogDirCheck::check`] checks
//! one of those logs.

mod derived;
mod log;
mod missing;

use std::io;
use std::path::{Path, PathBuf};

use model::{Offset, TopicPartition};

use crate::checkpoints::{self, Offsets};
use crate::dirs::CLEAN_SHUTDOWN_FILE;
use crate::log::inspect::parse_file_name;
use crate::manager::names::{self, DirKind};
use crate::meta_properties::MetaProperties;

/// A problem found in a file or directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The file or directory.
    pub path: PathBuf,
    /// A description of the problem.
    pub message: String,
}

/// A log directory that is being checked.
#[derive(Debug)]
pub struct LogDirCheck {
    /// The partition directories, except for deleted and stray ones.
    pub logs: Vec<PathBuf>,
    /// The offset checkpoints that could be read, each with its file name.
    checkpoints: Vec<(&'static str, Offsets)>,
    /// True if the broker has shut down cleanly.
    is_clean: bool,
}

/// What the files of its log directory say about a log.
struct Known {
    /// From this offset on, the indexes and leader epochs may lag behind the batches after a crash.
    flushed: Offset,
    was_compacted: bool,
    /// True if a first segment that begins after the first leader epoch proves that segments were lost. That holds
    /// after a clean shutdown, for a log that has a checkpointed recovery point but no checkpointed start offset. Such
    /// a log is not tiered.
    starts_with_epochs: bool,
}

/// The result of checking one log.
#[derive(Debug, Default)]
pub struct LogCheck {
    /// The size of its segments, in bytes.
    pub bytes: u64,
    /// Its problems.
    pub problems: Vec<Problem>,
}

fn problem(path: &Path, message: impl ToString) -> Problem {
    Problem { path: path.to_owned(), message: message.to_string() }
}

impl LogDirCheck {
    /// Checks `meta.properties` and the offset checkpoints, and lists the logs. `dir` may also be a partition directory
    /// such as `orders-0`, in which case only that log is listed.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn open(dir: &Path) -> io::Result<(Self, Vec<Problem>)> {
        let mut problems = Vec::new();
        let entries = host::fs::list_dir(dir)?;
        if entries.iter().any(|entry| parse_file_name(&entry.name).is_some()) {
            let (logs, parent) = (vec![dir.to_owned()], dir.join(".."));
            return Ok(match MetaProperties::read(&parent) {
                Ok(Some(_)) => (Self::with_checkpoints(&parent, logs, &mut Vec::new()), problems),
                _ => (Self { logs, checkpoints: Vec::new(), is_clean: false }, problems),
            });
        }
        match MetaProperties::read(dir) {
            Ok(Some(_)) => {}
            Ok(None) => problems.push(problem(dir, "not a log directory: meta.properties is missing")),
            Err(error) => problems.push(problem(dir, error)),
        }
        let is_log = |name: &str| matches!(names::parse(name), DirKind::Current(_) | DirKind::Future(_));
        let logs = entries.into_iter().filter(|entry| is_log(&entry.name)).map(|entry| entry.path).collect();
        Ok((Self::with_checkpoints(dir, logs, &mut problems), problems))
    }

    fn with_checkpoints(dir: &Path, logs: Vec<PathBuf>, problems: &mut Vec<Problem>) -> Self {
        let mut checkpoints = Vec::new();
        for name in checkpoints::ALL {
            match checkpoints::read(dir, name) {
                Ok(offsets) => checkpoints.push((name, offsets)),
                Err(error) => problems.push(problem(&dir.join(name), error)),
            }
        }
        Self { logs, checkpoints, is_clean: host::fs::exists(dir.join(CLEAN_SHUTDOWN_FILE)) }
    }

    fn known(&self, partition: Option<&TopicPartition>) -> Known {
        let stored = |file: &str| self.checkpoints.iter().find(|(name, _)| *name == file)?.1.get(partition?).copied();
        let recovery_point = stored(checkpoints::RECOVERY_POINT);
        Known {
            flushed: if self.checkpoints.is_empty() { Offset(i64::MAX) } else { recovery_point.unwrap_or(Offset(0)) },
            was_compacted: stored(checkpoints::CLEANED).is_some(),
            starts_with_epochs: self.is_clean && recovery_point.is_some() && stored(checkpoints::LOG_START).is_none(),
        }
    }

    /// Checks one of the logs: its batches (including checksums), indexes, producer snapshots, leader epochs and
    /// checkpointed offsets, and that no segment is missing.
    ///
    /// # Errors
    /// A file cannot be opened. A bad sector is not an error: it is returned as a [`Problem`], and ends the check of
    /// this log.
    pub fn check(&self, log: &Path) -> io::Result<LogCheck> {
        let name = log.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let partition = if let DirKind::Current(partition) = names::parse(name) { Some(partition) } else { None };
        let (mut check, end) = match log::check(log, &self.known(partition.as_ref())) {
            Err(error) if host::fs::is_unreadable(&error) => {
                return Ok(LogCheck { bytes: 0, problems: vec![problem(log, error)] });
            }
            checked => checked?,
        };
        if let Some(partition) = partition {
            check.problems.extend(self.beyond(log, &partition, end));
        }
        Ok(check)
    }

    /// Returns a problem for each checkpointed offset that is beyond the log end offset.
    fn beyond(&self, log: &Path, partition: &TopicPartition, end: Offset) -> Vec<Problem> {
        let offsets = self.checkpoints.iter().filter_map(|(name, offsets)| Some((name, *offsets.get(partition)?)));
        let beyond = offsets.filter(|(_, offset)| *offset > end);
        beyond
            .map(|(name, offset)| problem(log, format!("{name} has the offset {offset}, but the log ends at {end}")))
            .collect()
    }
}

#[cfg(test)]
mod tests;
