//! Starts writing the records of busy partitions to the disk soon after they are appended. Otherwise the kernel
//! collects gigabytes of dirty pages, and then stalls all writers while it catches up. Syncing a whole segment after a
//! roll stalls them too.
//!
//! This is only advice to the kernel. No acknowledgement, recovery point or read depends on it.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};

use host::sync::Mutex;
use tokio::sync::Notify;

use super::segment::Segment;

/// The maximum number of queued parts. Writing any further parts is left to the kernel.
const MAX_DUE: usize = 4096;
/// The maximum number of queued byte ranges that one call of [`WriteBack::start_due`] handles. The call then returns,
/// so that its caller gets a chance to stop.
const AT_ONCE: usize = 16;

/// A queue of the byte ranges that should now be written to the disk, for one log directory. Each segment is divided
/// into *parts* of `ottla.log.write.back.bytes`, and a part is queued once appends have filled it.
#[derive(Debug, Default)]
pub struct WriteBack {
    /// The size of a part. It is 0 while no task takes parts from the queue.
    part_bytes: AtomicU64,
    due: Mutex<VecDeque<(Weak<Segment>, Range<u64>)>>,
    has_due: Notify,
}

impl WriteBack {
    /// Sets `ottla.log.write.back.bytes`.
    pub fn set_part_bytes(&self, bytes: u64) {
        self.part_bytes.store(bytes, Relaxed);
    }

    /// Queues the parts that an append to `bytes` has completed.
    pub(super) fn note_append(&self, segment: &Arc<Segment>, bytes: Range<u64>) {
        let part @ 1.. = self.part_bytes.load(Relaxed) else { return };
        let complete = bytes.start / part * part..bytes.end / part * part;
        if complete.is_empty() {
            return;
        }
        let mut due = self.due.lock();
        if due.len() < MAX_DUE {
            due.push_back((Arc::downgrade(segment), complete));
        }
        drop(due);
        self.has_due.notify_one();
    }

    /// Waits until a part is due. Cancel-safe.
    pub async fn until_due(&self) {
        while self.due.lock().is_empty() {
            self.has_due.notified().await;
        }
    }

    /// Asks the kernel to start writing the oldest queued byte ranges to the disk. Blocks while the disk is busy.
    ///
    /// # Errors
    /// The disk has failed or is full.
    pub fn start_due(&self) -> io::Result<()> {
        for (segment, bytes) in std::iter::from_fn(|| self.due.lock().pop_front()).take(AT_ONCE) {
            // Skip a segment whose file was closed, because such a segment is not busy.
            if let Some(file) = segment.upgrade().and_then(|segment| segment.file_if_open()) {
                file.start_write_back(bytes)?;
            }
        }
        Ok(())
    }

    #[cfg(test)]
    pub(super) fn due(&self) -> Vec<Range<u64>> {
        self.due.lock().iter().map(|(_, bytes)| bytes.clone()).collect()
    }
}
