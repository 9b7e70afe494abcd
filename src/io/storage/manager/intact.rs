//! Lets a replica show after a kill that it has lost nothing since it was last in sync.
//!
//! What a process has written outlives it in the page cache. So each log directory lists its intact logs in a file that
//! is valid only with that cache, and is never synced. A log that is not listed proves nothing, so additions can wait.
//!
//! ```text
//! version 1 cache BOOT-MOUNT
//! orders-0 INODE-BIRTH 2        a log's directory, its identity, and min.insync.replicas when it was last in sync
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

use model::TopicPartition;

use super::LogManager;
use crate::dirs::LogDir;
use crate::log::Log;
use crate::space::Level;

const FILE: &str = "ottla-intact-logs";

#[derive(Debug, Default)]
pub(super) struct IntactLogs {
    logs: BTreeMap<TopicPartition, Intact>,
    /// The logs that were empty when they were loaded, with no sign of a loss.
    found_empty: BTreeMap<TopicPartition, Weak<Log>>,
    /// The log directories whose files are out of date.
    changed: BTreeSet<PathBuf>,
    /// The log directories that have a file.
    written: BTreeSet<PathBuf>,
}

#[derive(Clone, Debug)]
struct Intact {
    /// Another log of the same name is not intact.
    log: Weak<Log>,
    min_isr: usize,
    /// That of its directory, once it has been looked up.
    identity: Option<String>,
}

/// The lines of the files, by the path of the log: its identity, and `min.insync.replicas`.
type Listed = BTreeMap<PathBuf, (String, usize)>;

impl LogManager {
    /// Notes that a log has all committed records, and that at least `min_isr` replicas will get each further one.
    pub fn note_in_sync(&self, at: &TopicPartition, min_isr: usize) {
        if self.intact_min_isr(at) == Some(min_isr) {
            return;
        }
        let Some(hosted) = self.logs.read().get(at).cloned() else { return };
        hosted.log.note_has_been_in_sync();
        let mut intact = self.intact.lock();
        intact.logs.insert(at.clone(), Intact { log: Arc::downgrade(&hosted.log), min_isr, identity: None });
        intact.changed.insert(hosted.dir.path().to_owned());
    }

    /// Notes that a log proves nothing until it is in sync again.
    pub fn note_not_intact(&self, at: &TopicPartition) {
        let mut intact = self.intact.lock();
        if intact.logs.remove(at).is_some() {
            intact.changed.extend(self.dirs().map(|dir| dir.path().to_owned()));
        }
    }

    /// See [`model::LogSummary::intact_min_isr`]. Does not block.
    pub fn intact_min_isr(&self, at: &TopicPartition) -> Option<usize> {
        let log = self.get(at)?;
        if log.lost_end().is_some() || log.repair().has_damage() {
            return None;
        }
        let intact = self.intact.lock();
        let entry = intact.logs.get(at)?;
        (entry.log.as_ptr() == Arc::as_ptr(&log)).then_some(entry.min_isr)
    }

    /// See [`model::LogSummary::was_found_empty`]. Does not block.
    pub fn was_found_empty(&self, at: &TopicPartition) -> bool {
        let Some(log) = self.get(at) else { return false };
        self.intact.lock().found_empty.get(at).is_some_and(|found| found.as_ptr() == Arc::as_ptr(&log))
    }

    /// Reads and removes the files, before recovery can cut any log.
    pub(super) fn take_intact_files(&self) -> Listed {
        let mut listed = Listed::new();
        for dir in self.dirs().filter(|dir| dir.is_online() && host::fs::exists(dir.path().join(FILE))) {
            let text = host::fs::read_to_string(dir.path().join(FILE)).unwrap_or_default();
            let _ = dir.watch(host::fs::remove_file(dir.path().join(FILE)));
            let Some(lines) = first_line(dir).and_then(|first| text.strip_prefix(&first)) else { continue };
            for line in lines.lines() {
                if let [name, identity, min_isr] = Vec::from_iter(line.split(' '))[..]
                    && let Ok(min_isr) = min_isr.parse()
                {
                    listed.insert(dir.path().join(name), (identity.to_owned(), min_isr));
                }
            }
        }
        listed
    }

    /// Takes the loaded logs for intact that were listed, and show no sign of a loss.
    pub(super) fn adopt_intact(&self, listed: &Listed, has_high_watermark: &dyn Fn(&TopicPartition) -> bool) {
        for (at, log) in self.all() {
            // Above the stored high watermark, recovery cannot tell a torn write from damage to committed records.
            if log.repair().was_cut_at_load() || log.lost_end().is_some() || !log.repair().files_set_aside().is_empty()
            {
                continue;
            }
            if log.end_offset().0 == 0 && has_high_watermark(&at) {
                log.note_has_been_in_sync();
                self.intact.lock().found_empty.insert(at.clone(), Arc::downgrade(&log));
            }
            let Some((identity, min_isr)) = listed.get(&log.dir()) else { continue };
            if host::fs::file_identity(&log.dir()).as_ref() == Some(identity) {
                self.note_in_sync(&at, *min_isr);
            }
        }
    }

    /// Brings the file of a log directory up to date, or else removes it. After a failed write or sync, the page cache
    /// may have dropped records.
    pub(super) fn store_intact(&self, dir: &LogDir) {
        if dir.is_online() {
            if !self.intact.lock().changed.remove(dir.path()) {
                return;
            }
            if dir.disk().volume.level() < Level::Tight && self.write_intact(dir).is_ok() {
                self.intact.lock().written.insert(dir.path().to_owned());
                return;
            }
            self.intact.lock().changed.insert(dir.path().to_owned());
        }
        let has_file = self.intact.lock().written.contains(dir.path());
        if has_file && host::fs::remove_file(dir.path().join(FILE)).is_ok() {
            self.intact.lock().written.remove(dir.path());
        }
    }

    pub(super) fn has_unstored_intact(&self, dir: &LogDir) -> bool {
        self.intact.lock().changed.contains(dir.path())
    }

    fn write_intact(&self, dir: &LogDir) -> io::Result<()> {
        let Some(mut text) = first_line(dir) else { return Ok(()) };
        let entries = self.intact.lock().logs.clone();
        for (at, entry) in entries {
            let Some(log) = entry.log.upgrade().filter(|log| Arc::ptr_eq(log.disk(), dir.disk())) else { continue };
            let Some(identity) = entry.identity.or_else(|| host::fs::file_identity(&log.dir())) else { continue };
            let _ = writeln!(text, "{at} {identity} {}", entry.min_isr);
            if let Some(current) = self.intact.lock().logs.get_mut(&at)
                && current.log.ptr_eq(&entry.log)
            {
                current.identity = Some(identity);
            }
        }
        host::fs::replace(dir.path().join(FILE), text.as_bytes())
    }
}

fn first_line(dir: &LogDir) -> Option<String> {
    Some(format!("version 1 cache {}\n", host::fs::cache_identity(dir.path())?))
}
