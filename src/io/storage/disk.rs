//! The state that the logs of one log directory share.
//!
//! It includes *turns* and *hints*. A turn is a permit to use the disk. A hint is a flag that tells a periodic task
//! that some log has changed, so that the task need not visit the logs while they are idle.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use host::task::Turns;

use crate::log::WriteBack;
use crate::producer_budget::ProducerBudget;
use crate::read_errors::ReadErrors;
use crate::space::Volume;
use crate::sync_queue::SyncQueue;

/// A write that has lasted for this many milliseconds makes its disk count as slow.
const SLOW_MS: i64 = 500;
/// A write that has lasted for this many milliseconds makes its disk count as stalled.
pub const STALL_MS: i64 = 5_000;
/// How many milliseconds of a lone leader's sync do not count towards a slow or stalled disk.
///
/// When a broker dies, the survivors become lone leaders and sync all that the page cache has collected. At 250 MB/s, a
/// healthy disk needs 40 seconds for 10 GB. Even a sync of a few bytes waits behind that backlog, so the allowance
/// cannot depend on the log's own size. Being patient costs little, because a lone leader has no successor anyway.
const BACKLOG_MS: i64 = 55_000;
/// How many logs of a disk are synced at once for writers that wait. If a sync takes 3 ms, as on a network volume, that
/// allows 10,000 syncs a second. More threads gain nothing.
const SYNCS: usize = 32;
/// How many logs of a disk are synced at once as a precaution. The number is small to leave the disk to the writers.
const PRECAUTIONS: usize = 2;

/// The disk of a log directory.
#[derive(Debug)]
pub struct Disk {
    /// Permits for writes. A task takes one before it changes a log.
    pub writes: Arc<Turns>,
    /// The syncs of leaders' logs for `flush.messages`. They need no permit from `writes`, so appends to other logs do
    /// not queue behind them.
    pub syncs: Arc<SyncQueue>,
    /// The syncs that acks=all waits for while a leader is alone in its ISR, and those of a shutdown.
    pub lone_syncs: Arc<SyncQueue>,
    /// The syncs of such a leader that nothing waits for. Thousands of idle partitions may need one when a broker dies,
    /// and writers must not queue behind them.
    pub precautions: Arc<SyncQueue>,
    /// Permits for reads. A task takes one before a read that may miss the page cache.
    pub reads: Arc<Turns>,
    /// The appended records that should go to the disk now.
    pub write_back: WriteBack,
    /// The file system, which other directories may share.
    pub volume: Arc<Volume>,
    /// The flushes of the logs.
    pub flushes: host::sync::Mutex<crate::stats::Flushes>,
    /// The producers of the logs.
    pub producers: Arc<ProducerBudget>,
    /// A log may have failed, or have files to remove or a cleaner checkpoint to write.
    pub(crate) has_chores: Hint,
    /// A log may have sealed segments to flush.
    pub(crate) has_unflushed: Hint,
    /// The high watermarks may differ from their checkpoint.
    pub(crate) has_new_high_watermarks: Hint,
    /// A log start offset may have risen since it was stored.
    pub(crate) has_new_starts: Hint,
    /// A log may have segments below its start offset.
    pub(crate) has_trimmed: Hint,
    /// A log may be asked to apply its retention now.
    pub(crate) has_urgent_retention: Hint,
    /// A log may have new damage.
    pub(crate) has_damage: Hint,
    pub(crate) read_errors: ReadErrors,
}

/// Returns how many syncs a queue runs at once. A running sync keeps a file open, even if the cache evicts it, and
/// connections can take all but a sixteenth of the file descriptors. A queue may use a quarter of that reserve, which is
/// 1/64 of the limit. It always gets two threads, so that one slow sync does not hold up all other logs.
fn max_syncs() -> usize {
    let affordable = usize::try_from(host::limits::open_files() / 64).unwrap_or(usize::MAX);
    SYNCS.max(Turns::per_disk()).min(affordable.max(2))
}

impl Default for Disk {
    fn default() -> Self {
        let (has_chores, has_unflushed, has_new_high_watermarks, has_new_starts, has_damage) = Default::default();
        let (writes, reads) = (Turns::new(Turns::per_disk()), Turns::new(Turns::per_disk()));
        let write_back = WriteBack::default();
        Self {
            writes,
            syncs: SyncQueue::new(max_syncs()),
            lone_syncs: SyncQueue::new(max_syncs()),
            precautions: SyncQueue::new(PRECAUTIONS),
            reads,
            write_back,
            volume: Arc::default(),
            producers: Arc::default(),
            flushes: Default::default(),
            has_chores,
            has_unflushed,
            has_new_high_watermarks,
            has_new_starts,
            has_trimmed: Hint::default(),
            has_urgent_retention: Hint::default(),
            has_damage,
            read_errors: ReadErrors::default(),
        }
    }
}

impl Disk {
    /// Returns for how many milliseconds the oldest write or sync has lasted. The first `BACKLOG_MS` of a lone leader's
    /// sync are not counted.
    pub fn longest_write_ms(&self) -> i64 {
        let lone_ms = self.lone_syncs.longest_ms().max(self.precautions.longest_ms());
        self.writes.longest_ms().max(self.syncs.longest_ms()).max(lone_ms - BACKLOG_MS)
    }

    /// Returns true while a write is taking longer than usual. Writes to the disk's other logs may still be fast.
    pub fn is_slow(&self) -> bool {
        self.longest_write_ms() >= SLOW_MS
    }

    /// Returns true while a write has lasted for so long that clients are better served elsewhere.
    pub fn is_stalled(&self) -> bool {
        self.longest_write_ms() >= STALL_MS
    }

    /// Returns true if a log may have found damage since the last call.
    pub fn take_damage_hint(&self) -> bool {
        self.has_damage.take()
    }

    /// Makes the periodic tasks visit all logs. Call this after any change to a log's segments or state, and after a
    /// log was added to the directory.
    pub(crate) fn note_change(&self) {
        [&self.has_chores, &self.has_unflushed, &self.has_new_high_watermarks].into_iter().for_each(Hint::set);
    }
}

/// A flag that is set after a change, and taken before looking for changes.
#[derive(Debug, Default)]
pub(crate) struct Hint(AtomicBool);

impl Hint {
    pub(crate) fn set(&self) {
        // Appends on all processors call this, so write to the shared cache line only if necessary.
        if !self.is_set() {
            self.0.store(true, SeqCst);
        }
    }

    pub(crate) fn is_set(&self) -> bool {
        self.0.load(SeqCst)
    }

    pub(crate) fn take(&self) -> bool {
        self.0.swap(false, SeqCst)
    }
}
