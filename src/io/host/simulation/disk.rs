//! A machine's disk: its file system and its faults.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use model::Timestamp;
use rustix::io::Errno;

use super::dice::{Delay, Dice};
use super::file_system::{FileSystem, Names};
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
    /// A sync fails with EIO. As on Linux, the bytes that it should have written stay in the page cache, and no later
    /// sync writes them.
    pub sync_errors: f64,
    /// A read finds its bytes missing from the page cache.
    pub uncached_reads: f64,
    /// How long a sync lasts. At its end, what was written before its start is durable.
    pub sync_delay: Delay,
    /// How long a write or another change to the disk takes. The change takes effect when this delay is over, but a
    /// part of a write may be visible earlier.
    pub write_delay: Delay,
    /// How long a read lasts that misses the page cache.
    pub read_delay: Delay,
    /// No change and no sync ends before the world is this old.
    pub frozen_until: Duration,
    /// If true, a power cut may lose the newest entries of a directory that was not synced, even if later changes to
    /// other directories survive.
    pub loses_unsynced_names: bool,
    /// If true, the file system says that it is NFS.
    pub is_nfs: bool,
}

impl DiskFaults {
    pub(super) fn surviving_names(&self) -> Names {
        if self.loses_unsynced_names { Names::InOrderPerDirectory } else { Names::Journaled }
    }
}

#[derive(Debug)]
pub(super) struct Disk {
    /// Tells it from other disks.
    pub(super) device: u64,
    pub(super) files: FileSystem,
    pub(super) faults: DiskFaults,
    pub(super) dice: Dice,
    pub(super) crash_in: Option<(u64, Crash)>,
    /// The inodes that are locked.
    pub(super) locks: BTreeSet<usize>,
}

/// Returns true if the disk's simulated faults apply to the calling code. They do not apply inside `Machine::inspect`,
/// with which a test looks at a machine, even if the test uses a file that the machine's process has opened.
pub(super) fn is_caller_exposed() -> bool {
    process().is_some_and(|process| !process.is_inspector)
}

impl Disk {
    pub(super) fn new(seed: u64) -> Self {
        let (files, faults, dice) = (FileSystem::new(), DiskFaults::default(), Dice::new(seed));
        Self { device: seed, files, faults, dice, crash_in: None, locks: BTreeSet::new() }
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

    /// Returns EIO if a read meets a bad sector.
    pub(super) fn check_sectors(&mut self, inode: usize, bytes: Range<u64>) -> io::Result<()> {
        let is_bad = self.files.inode(inode).unreadable.iter().any(|at| bytes.contains(at));
        if is_bad && is_caller_exposed() { Err(Errno::IO.into()) } else { Ok(()) }
    }

    /// Draws the milliseconds that a change or a sync lasts, if it begins at `now`.
    pub(super) fn change_ms(&mut self, path: &Path, now: u64, delay: fn(&DiskFaults) -> Delay) -> u64 {
        if !self.is_faulty(path) {
            return 0;
        }
        let frozen_ms = (self.faults.frozen_until.as_millis() as u64).saturating_sub(now);
        frozen_ms + self.dice.delay(delay(&self.faults))
    }

    /// Draws the milliseconds that a read lasts.
    pub(super) fn read_ms(&mut self, path: &Path) -> u64 {
        let is_slow = self.faults.read_delay != Delay::NONE && self.strikes(path, |faults| faults.uncached_reads);
        if is_slow { self.dice.delay(self.faults.read_delay) } else { 0 }
    }

    pub(super) fn used(&self) -> u64 {
        self.files.used(self.faults.under.as_deref().unwrap_or(Path::new("/")))
    }

    /// Returns the capacity and the free bytes at a path, if they are limited.
    pub(super) fn space(&self, path: &Path) -> Option<(u64, u64)> {
        let capacity = self.faults.capacity.filter(|_| self.is_faulty(path))?;
        Some((capacity, capacity.saturating_sub(self.used())))
    }

    /// Counts one change to the disk towards the crash that `Machine::crash_in` has planned. Returns the crash if it is
    /// due. The crash then happens instead of the change.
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
        self.files.lose_power(self.dice.seed(), self.faults.surviving_names());
    }

    pub(super) fn wipe(&mut self) {
        self.files.wipe();
    }

    /// Gives an empty disk the directory at which it is mounted, durably.
    pub(super) fn make_mount_point(&mut self, path: &Path) {
        let mut parent = self.files.find(Path::new("/")).expect("a disk has a root");
        for dir in path.ancestors().collect::<Vec<_>>().into_iter().rev().skip(1) {
            let made = self.files.create(dir, true, Timestamp(0)).expect("the disk is empty");
            self.files.end_sync(self.files.begin_sync(parent));
            parent = made;
        }
    }
}
