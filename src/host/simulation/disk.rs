//! A machine's disk: its file system and its faults.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use rustix::io::Errno;

use super::dice::{Delay, Dice};
use super::file_system::FileSystem;
use super::{Crash, process};

/// What goes wrong with a disk. By default, nothing does. Each `f64` is a probability for one call.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DiskFaults {
    /// Limits the faults to paths below this absolute one, as if it were a disk of its own.
    pub under: Option<PathBuf>,
    /// The most bytes that all files may have together. A write beyond it is partial, and fails with ENOSPC.
    pub capacity: Option<u64>,
    /// A read fails with EIO.
    pub read_errors: f64,
    /// A write or another change fails with EIO. Such a write may be partial.
    pub write_errors: f64,
    /// A sync fails with EIO.
    pub sync_errors: f64,
    /// A read that must not wait finds its bytes missing from the page cache.
    pub uncached_reads: f64,
    /// How long a sync keeps its task, or the result of its blocking call, waiting.
    pub sync_delay: Delay,
    /// A power cut may lose the newest names of any directory that was not synced, even if later changes elsewhere
    /// survive.
    pub loses_unsynced_names: bool,
}

#[derive(Debug)]
pub(super) struct Disk {
    pub(super) files: FileSystem,
    pub(super) faults: DiskFaults,
    pub(super) dice: Dice,
    pub(super) crash_in: Option<(u64, Crash)>,
    /// The inodes that are locked.
    pub(super) locks: BTreeSet<usize>,
}

/// Returns false for an inspection, even if it uses a file that the machine's process has opened.
pub(super) fn is_caller_exposed() -> bool {
    process().is_some_and(|process| !process.is_inspector)
}

impl Disk {
    pub(super) fn new(seed: u64) -> Self {
        let (files, faults, dice) = (FileSystem::new(), DiskFaults::default(), Dice::new(seed));
        Self { files, faults, dice, crash_in: None, locks: BTreeSet::new() }
    }

    fn is_faulty(&self, path: &Path) -> bool {
        self.faults.under.as_ref().is_none_or(|under| path.starts_with(under)) && is_caller_exposed()
    }

    /// Draws whether a fault happens to a call.
    pub(super) fn strikes(&mut self, path: &Path, fault: fn(&DiskFaults) -> f64) -> bool {
        let probability = fault(&self.faults);
        probability > 0.0 && self.is_faulty(path) && self.dice.chance(probability)
    }

    /// Returns EIO if a fault happens to a call.
    pub(super) fn check(&mut self, path: &Path, fault: fn(&DiskFaults) -> f64) -> io::Result<()> {
        if self.strikes(path, fault) { Err(Errno::IO.into()) } else { Ok(()) }
    }

    pub(super) fn sync_delay_ms(&mut self, path: &Path) -> u64 {
        if self.is_faulty(path) { self.dice.delay(self.faults.sync_delay) } else { 0 }
    }

    pub(super) fn used(&self) -> u64 {
        self.files.used(self.faults.under.as_deref().unwrap_or(Path::new("/")))
    }

    /// Returns the capacity and the free bytes at a path, if they are limited.
    pub(super) fn space(&self, path: &Path) -> Option<(u64, u64)> {
        let capacity = self.faults.capacity.filter(|_| self.is_faulty(path))?;
        Some((capacity, capacity.saturating_sub(self.used())))
    }

    /// Counts a change. Returns the crash that happens instead of it.
    pub(super) fn count_change(&mut self) -> Option<Crash> {
        let (left, crash) = self.crash_in.take()?;
        self.crash_in = left.checked_sub(1).map(|left| (left, crash));
        (left == 0).then_some(crash)
    }

    pub(super) fn forget_process(&mut self) {
        self.locks.clear();
        self.crash_in = None;
    }

    pub(super) fn lose_power(&mut self) {
        self.files.lose_power(self.dice.seed(), self.faults.loses_unsynced_names);
    }

    pub(super) fn wipe(&mut self) {
        self.files.wipe();
    }
}
