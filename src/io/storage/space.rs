//! Tracks the free space on a node's file systems. Code that appends or copies records asks its [`Volume`] for room
//! first.
//!
//! A completely full disk would take all its logs offline, and the node could not even record the deletions that free
//! space. So the node stops its writers in stages before that happens, starting with those that can wait or that cause
//! the growth. Each stage is a [`Level`]. A *reserve file* holds some space back, which the node gives up if a write
//! still finds the disk full.
//!
//! For example, broker 1 has a disk of 100 GiB, so `ottla.disk.min.free.bytes` is 1 GiB by default. The levels are half
//! that amount apart, which is 512 MiB. The topic `clicks` grows fast, and `orders` grows slowly.
//!
//! 1. At 2.5 GiB free, the level is `Low`. Mirrors wait, as do repairs and moves of more than 128 MiB. Retention runs
//!    every five seconds.
//! 2. At 2 GiB, the level is `Tight`. The producers of `clicks` are refused, and those of `orders` continue.
//! 3. If the free space still falls to 1 GiB, the level is `Full`, and the producers of `orders` are refused too.
//!    Offset commits and the metadata log are still written.
//! 4. The operator shortens the retention of `clicks`. A level ends only once the free space is 256 MiB above its
//!    threshold, so that producers do not stop and start all the time: `orders` is accepted again above 1.25 GiB, and
//!    `clicks` above 2.25 GiB.
//!
//! `rule` has the thresholds, `watch` measures twice a second and refills the reserve file, and `report` informs the
//! operator. Between two measurements, a volume subtracts the bytes that the node writes.

mod claims;
mod crowded;
mod forecast;
mod growth;
mod inodes;
mod loans;
mod remedy;
mod report;
mod rule;
#[cfg(test)]
mod tests;
mod watch;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use arc_swap::ArcSwap;
use host::fs::Reserve;
use host::sync::Mutex;
use model::TopicName;

pub use growth::GrowingTopic;
pub(crate) use loans::Loan;
pub use model::space::{Level, Shortage, TopicKind, Writer};
pub use remedy::Restriction;
pub(crate) use remedy::{ReplicaSize, TopicUse};
pub use report::NoRoom;
use rule::Thresholds;
pub use rule::Work;
pub(crate) use rule::{BYTES_PER_LOG, MIN_ROLLED_BYTES};
pub(crate) use watch::{LogSizes, Logs};

/// The name of the reserve file in each directory. Apache Kafka ignores it.
pub const RESERVE_FILE: &str = "ottla-reserve";

/// Stands for a size that is not known. Sums of a few such values do not overflow.
const UNLIMITED: i64 = 1 << 59;

/// The settings for all file systems of a node. `None` lets the node choose.
#[derive(Clone, Copy, Debug, Default)]
pub struct SpaceConfig {
    /// `ottla.disk.min.free.bytes`.
    pub min_free_bytes: Option<u64>,
    /// `ottla.disk.reserve.bytes`.
    pub reserve_bytes: Option<u64>,
}

/// A file system with some of the node's directories. The default has room for everything.
#[derive(Debug)]
pub struct Volume {
    pub(crate) inodes: inodes::Inodes,
    /// The reserve files, one for each directory.
    reserves: Vec<Arc<Reserve>>,
    /// The total number of bytes that were counted as written.
    written: AtomicU64,
    /// The level is `Ample` while `written` is below this.
    ample_until: AtomicU64,
    max_segment_bytes: AtomicU64,
    status: ArcSwap<Status>,
    watch: Mutex<watch::Watch>,
    claims: Mutex<claims::Claims>,
    loans: Mutex<loans::Loans>,
}

/// The last measurement of a [`Volume`].
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// The level and the fastest-growing topics, which together decide who may write.
    pub shortage: Shortage,
    /// The predicted time until producers are refused for lack of space. `None` if the free space is not shrinking, or
    /// if that time is too far off to predict.
    pub full_in: Option<Duration>,
    /// The topics that have grown most, the fastest first.
    pub growing: Vec<GrowingTopic>,
    /// The bytes in the reserve files.
    pub reserve_bytes: u64,
    /// Active segments of this size are to be rolled, because together they hold too much of the disk.
    pub(crate) roll_from_bytes: Option<u64>,
    capacity: u64,
    lacks_inodes: bool,
    /// True if the file system itself reports so few free bytes that producers are refused. `balance` cannot tell that,
    /// because it counts no byte as free after a write has failed, even if the write only lacked an inode.
    lacks_bytes: bool,
    log_bytes: u64,
    /// The free bytes, minus what the reserve files lack. Space that compactions have borrowed counts as free.
    balance: i64,
    thresholds: Thresholds,
    /// `Volume::written` before the measurement.
    written: u64,
}

impl Default for Volume {
    fn default() -> Self {
        Self {
            inodes: inodes::Inodes::default(),
            reserves: Vec::new(),
            written: AtomicU64::new(0),
            ample_until: AtomicU64::new(u64::MAX),
            max_segment_bytes: AtomicU64::new(u64::MAX),
            status: ArcSwap::from_pointee(Status { balance: UNLIMITED, ..Status::default() }),
            watch: Mutex::default(),
            claims: Mutex::default(),
            loans: Mutex::default(),
        }
    }
}

impl Volume {
    /// Returns the node's directories on this file system.
    pub fn dirs(&self) -> impl Iterator<Item = &Path> {
        self.reserves.iter().map(|reserve| reserve.dir())
    }

    /// Returns the last measurement.
    pub fn status(&self) -> Arc<Status> {
        self.status.load_full()
    }

    /// Returns true if the level is not [`Level::Ample`]. Takes no lock.
    pub fn is_low_on_space(&self) -> bool {
        self.written.load(Relaxed) >= self.ample_until.load(Relaxed) || self.has_run_out() || self.inodes.are_scarce()
    }

    /// Returns the level at this moment.
    pub fn level(&self) -> Level {
        if !self.is_low_on_space() {
            return Level::Ample;
        }
        let status = self.status.load();
        let level = status.thresholds.level(self.balance_after(&status), status.shortage.level);
        if self.inodes.are_scarce() { level.max(Level::Critical) } else { level }
    }

    /// Returns the shortage at this moment.
    pub fn shortage(&self) -> Shortage {
        Shortage { level: self.level(), fastest: self.status.load().shortage.fastest.clone() }
    }

    /// Returns true if a writer may append to a topic.
    pub fn admits(&self, writer: Writer, topic: &TopicName) -> bool {
        if !self.is_low_on_space() {
            return true;
        }
        let status = self.status.load();
        // The fastest-growing topics are refused first, but which topics those are is known only from the last
        // measurement. If more bytes were written since then than lie between two thresholds of free space, that result
        // is outdated. So treat every topic as the fastest until the next measurement.
        let is_flood = writer == Writer::Client && self.written_after(&status) > status.thresholds.step;
        let is_fastest = is_flood || status.shortage.fastest.contains(topic);
        self.level().admits(writer, TopicKind::of(topic, is_fastest))
    }

    /// Checks that work which has written `done` bytes has room for `left` more. No space is reserved, so long-running
    /// work must ask again before each write.
    pub fn check_room(&self, work: Work, done: u64, left: u64) -> Result<(), NoRoom> {
        let status = self.status.load();
        let needed = status.thresholds.needed_for(work, signed(done), signed(left));
        let balance = self.balance_after(&status) - signed(self.loans.lock().held);
        let lacks_inodes = self.inodes.are_scarce() && matches!(work, Work::Copy | Work::NewLog(TopicKind::Ordinary));
        if left == 0 || (balance >= needed && !lacks_inodes) {
            return Ok(());
        }
        let dir = self.dirs().next().map(PathBuf::from).unwrap_or_default();
        // Report the total size, not just `left`. Work that is refused, such as a compaction, removes what it has
        // written, and later starts again from the beginning.
        Err(NoRoom { dir, work, size: done.saturating_add(left), lacking: (needed - balance).max(0).unsigned_abs() })
    }

    /// Returns true if work that was refused would be admitted now.
    pub fn has_room_for(&self, refused: &NoRoom) -> bool {
        self.check_room(refused.work, 0, refused.size).is_ok()
    }

    /// Returns the size of the file system in bytes; 0 if it is not known.
    pub fn capacity(&self) -> u64 {
        self.status.load().capacity
    }

    /// Returns the bytes that are free at this moment.
    pub fn free_bytes(&self) -> u64 {
        self.balance_after(&self.status.load()).max(0).unsigned_abs()
    }

    /// Returns the bytes that must be freed before the level is [`Level::Ample`].
    pub fn lacking_bytes(&self) -> u64 {
        if !self.is_low_on_space() {
            return 0;
        }
        let status = self.status.load();
        (status.thresholds.end_of(Level::Low) - self.balance_after(&status)).max(0).unsigned_abs()
    }

    /// Returns the bytes that should be freed, with a margin so that the disk does not run low again at once.
    pub fn wanted_bytes(&self) -> u64 {
        match self.lacking_bytes() {
            0 => 0,
            lacking => lacking + self.status.load().thresholds.of(Level::Full).unsigned_abs(),
        }
    }

    /// Counts bytes that were written.
    pub(crate) fn charge(&self, bytes: u64) {
        self.written.fetch_add(bytes, Relaxed);
    }

    /// Counts bytes that were freed, but no more than were written since the last measurement.
    pub(crate) fn credit(&self, bytes: u64) {
        let measured = self.status.load().written;
        let _ = self.written.try_update(Relaxed, Relaxed, |written| Some(written.saturating_sub(bytes).max(measured)));
    }

    /// Returns the size at which a segment is rolled because of limited disk space.
    pub(crate) fn max_segment_bytes(&self) -> u64 {
        self.max_segment_bytes.load(Relaxed)
    }

    /// Returns true if the logs have not grown since the last measurement, and the disk has so much free space that it
    /// cannot run low within a few seconds.
    pub fn is_idle_with_room(&self) -> bool {
        const ROOM: i64 = 16 << 30;
        let status = self.status.load();
        self.written_after(&status) == 0 && self.balance_after(&status) - status.thresholds.of(Level::Low) > ROOM
    }

    fn has_run_out(&self) -> bool {
        self.reserves.iter().any(|reserve| reserve.has_run_out())
    }

    fn written_after(&self, status: &Status) -> i64 {
        signed(self.written.load(Relaxed).saturating_sub(status.written))
    }

    fn balance_after(&self, status: &Status) -> i64 {
        let balance = status.balance - self.written_after(status);
        if self.has_run_out() { balance.min(0) } else { balance }
    }
}

/// Asks whether the file system of `dir` has room for a metadata snapshot. Blocks on the disk.
pub fn check_room_for_snapshot(dir: &Path, size: u64) -> io::Result<()> {
    let Some((_, free)) = watch::capacity_and_free(dir) else { return Ok(()) };
    let work = Work::Compaction;
    let needed = size.saturating_mul(2);
    if free < needed {
        return Err(NoRoom { dir: dir.to_owned(), work, size, lacking: needed - free }.into());
    }
    Ok(())
}

fn signed(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(UNLIMITED).min(UNLIMITED)
}
