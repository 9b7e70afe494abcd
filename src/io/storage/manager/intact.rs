//! Lets a replica prove, after its process was killed, that it is *intact*: it has lost nothing since it was last in
//! sync.
//!
//! What a killed process has written survives in the page cache. So each log directory lists its intact logs in a file
//! that is never synced, and that is valid only as long as the same page cache exists. A log that is not listed simply
//! does not count as intact, so adding a log to the file may be delayed.
//!
//! ```text
//! version 1 cache BOOT-MOUNT
//! orders-0 INODE-BIRTH 2        a log's directory, its identity, and min.insync.replicas when it was last in sync
//! orders-1 INODE-BIRTH 2 T1,T2  the same, with the times of the `.aside` files that it had while it was whole
//! ```
//!
//! A log keeps damaged bytes and truncated committed records in `.aside` files. So an `.aside` file whose time is not
//! listed shows that the log has lost records since the line was written.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

use model::{Timestamp, TopicPartition};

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
    /// The log itself. A later log of the same partition is not intact.
    log: Weak<Log>,
    min_isr: usize,
    /// The file identity of the log's directory, once it has been looked up.
    identity: Option<String>,
    /// The times of the log's `.aside` files when the log was last seen without damage or lost records.
    set_aside: Vec<Timestamp>,
}

/// A line of a file.
pub(super) struct Line {
    identity: String,
    min_isr: usize,
    set_aside: Vec<Timestamp>,
}

/// The lines of the files, by the path of the log.
type Listed = BTreeMap<PathBuf, Line>;

impl LogManager {
    /// Notes that this replica is in sync, so its log has all committed records. `min_isr` is the number of replicas
    /// that must have a new record before it is committed.
    pub fn note_in_sync(&self, at: &TopicPartition, min_isr: usize) {
        if self.intact_min_isr(at) == Some(min_isr) {
            return;
        }
        let Some(hosted) = self.logs.read().get(at).cloned() else { return };
        hosted.log.note_has_been_in_sync();
        let set_aside = set_aside_if_whole(&hosted.log).unwrap_or_default();
        let mut intact = self.intact.lock();
        intact.logs.insert(at.clone(), Intact { log: Arc::downgrade(&hosted.log), min_isr, identity: None, set_aside });
        intact.changed.insert(hosted.dir.path().to_owned());
    }

    /// Call this after a repair. The repair leaves `.aside` files with the damaged bytes, which the next startup would
    /// take as a sign of lost records. If the log has all its records again, this method notes that these files are
    /// harmless.
    pub fn note_repaired(&self, at: &TopicPartition) {
        let Some(hosted) = self.logs.read().get(at).cloned() else { return };
        let Some(set_aside) = set_aside_if_whole(&hosted.log) else { return };
        let mut intact = self.intact.lock();
        if let Some(entry) = intact.logs.get_mut(at)
            && entry.log.as_ptr() == Arc::as_ptr(&hosted.log)
            && entry.set_aside != set_aside
        {
            entry.set_aside = set_aside;
            intact.changed.insert(hosted.dir.path().to_owned());
        }
    }

    /// Notes that a log does not count as intact until it is in sync again.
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
                if let [name, identity, min_isr, ref rest @ ..] = Vec::from_iter(line.split(' '))[..]
                    && let Ok(min_isr) = min_isr.parse()
                {
                    let times = rest.iter().flat_map(|word| word.split(','));
                    let set_aside = times.filter_map(|time| time.parse().ok().map(Timestamp)).collect();
                    listed.insert(dir.path().join(name), Line { identity: identity.to_owned(), min_isr, set_aside });
                }
            }
        }
        listed
    }

    /// Marks the loaded logs as intact if they were listed and show no sign of a loss.
    pub(super) fn adopt_intact(&self, listed: &Listed, has_high_watermark: &dyn Fn(&TopicPartition) -> bool) {
        for (at, log) in self.all() {
            // If recovery has removed bytes from the end of a log, the log cannot prove that it has lost nothing. Above
            // the stored high watermark, recovery cannot tell a torn write from damage to committed records.
            if log.repair().was_cut_at_load() || log.lost_end().is_some() {
                continue;
            }
            let set_aside = log.repair().files_set_aside();
            if log.end_offset().0 == 0 && set_aside.is_empty() && has_high_watermark(&at) {
                log.note_has_been_in_sync();
                self.intact.lock().found_empty.insert(at.clone(), Arc::downgrade(&log));
            }
            let Some(line) = listed.get(&log.dir()) else { continue };
            let has_new_loss = set_aside.iter().any(|file| !line.set_aside.contains(&file.since));
            if !has_new_loss && host::fs::file_identity(&log.dir()).as_ref() == Some(&line.identity) {
                self.note_in_sync(&at, line.min_isr);
            }
        }
    }

    /// Updates the file that lists a directory's intact logs, which have lost nothing since they were last in sync.
    /// Removes the file if it cannot be updated. Also removes it if the directory is offline, because the page cache
    /// may have dropped records after a failed write or sync.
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
            let _ = write!(text, "{at} {identity} {}", entry.min_isr);
            for (index, time) in entry.set_aside.iter().enumerate() {
                let _ = write!(text, "{}{}", if index == 0 { ' ' } else { ',' }, time.0);
            }
            text.push('\n');
            if let Some(current) = self.intact.lock().logs.get_mut(&at)
                && current.log.ptr_eq(&entry.log)
            {
                current.identity = Some(identity);
            }
        }
        host::fs::replace(dir.path().join(FILE), text.as_bytes())
    }
}

/// Returns the times at which a log's `.aside` files were created. These files hold the bytes that a repair or a
/// truncation has removed. Returns `None` if the log has lost its newest records or is damaged.
fn set_aside_if_whole(log: &Log) -> Option<Vec<Timestamp>> {
    // List the `.aside` files before checking that the log has all its records. In the other order, the log could lose
    // records between the two steps, and the new `.aside` file would be listed as harmless.
    let times = log.repair().files_set_aside().iter().map(|file| file.since).collect();
    let is_whole = log.lost_end().is_none() && !log.repair().has_damage();
    is_whole.then_some(times)
}

fn first_line(dir: &LogDir) -> Option<String> {
    Some(format!("version 1 cache {}\n", host::fs::cache_identity(dir.path())?))
}
