//! The head file stores a log's [`Head`]: where the log starts, why, and which committed records it has lost.
//!
//! While the log is being reset (emptied to start over), the file also has the state to start over with. The file is
//! created when the head first changes, when the log first deletes local segments that are in remote storage, or when it
//! first syncs a sealed segment. An example:
//!
//! ```text
//! start 300 trimmed                the log starts at 300, because the earlier records were deleted
//! had 512                          the log once reached 512, so it lacks records while it ends below that
//! dropped 400 420 1700000000000    offsets 400 to 419 were given up at this time; one line for each range
//! reset 300 4 56                   a reset to base offset 300; the epochs take 4 bytes, and the snapshot 56
//!                                  after an empty line: the leader epochs, the producer snapshot, the first batch
//! ```

use std::io;
use std::sync::atomic::{AtomicI64, Ordering};

use bytes::Bytes;
use host::sync::{Mutex, MutexGuard};
use model::{Offset, Timestamp};
use replication::epochs::EpochCache;
use replication::head::{Beginning, Dropped, Head, Origin};
use replication::producers::Producers;

use super::files::PartitionDir;
use super::own_file;

pub(super) const HEAD_FILE: &str = "ottla-head.deleted";

/// The head as it is on disk, which a startup after a crash would find.
#[derive(Debug)]
pub(super) struct HeadFile {
    /// Locked while the file is written, and throughout a reset.
    stored: Mutex<Head>,
    /// The log start offset that is stored both in this file and in `log-start-offset-checkpoint`.
    confirmed_start: AtomicI64,
}

impl HeadFile {
    pub(super) fn new(stored: Head) -> Self {
        Self { confirmed_start: stored.start.0.into(), stored: Mutex::new(stored) }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Head> {
        self.stored.lock()
    }

    /// Returns true if `head` is known to be stored. Does not wait for a write.
    pub(super) fn has(&self, head: &Head) -> bool {
        self.confirmed_start() == head.start && self.stored.try_lock().is_some_and(|stored| *stored == *head)
    }

    pub(super) fn confirmed_start(&self) -> Offset {
        Offset(self.confirmed_start.load(Ordering::Acquire))
    }

    /// Notes that the checkpoint has been written since the head was stored.
    pub(super) fn confirm(&self) {
        let stored = self.stored.lock();
        self.confirmed_start.store(stored.start.0, Ordering::Release);
    }

    /// Notes that `head` is on the disk. `stored` comes from [`HeadFile::lock`].
    pub(super) fn note(&self, stored: &mut Head, head: Head) {
        self.confirmed_start.fetch_min(head.start.0, Ordering::AcqRel);
        *stored = head;
    }
}

/// Replaces the file durably. If `reset` is given, the next startup discards all segments, and starts the log over with
/// the offset, leader epochs and producer state in `reset`.
pub(super) fn write(dir: &PartitionDir, head: &Head, reset: Option<&Beginning>) -> io::Result<()> {
    let bytes = own_file::framed(&encode(head, reset));
    dir.open(HEAD_FILE, |path| host::fs::write_atomically(path, &bytes))
}

/// Returns the arguments of the last [`write`].
pub(super) fn read(dir: &PartitionDir) -> io::Result<Option<(Head, Option<Beginning>)>> {
    own_file::read(dir, HEAD_FILE, decode)
}

fn encode(head: &Head, reset: Option<&Beginning>) -> Vec<u8> {
    let origin = match head.origin {
        Origin::New => "new",
        Origin::Trimmed => "trimmed",
        Origin::Skipped => "skipped",
    };
    let mut text = format!("start {} {origin}\n", head.start);
    if let Some(had) = head.had {
        text += &format!("had {had}\n");
    }
    for Dropped { offsets, at } in &head.dropped {
        text += &format!("dropped {} {} {}\n", offsets.start, offsets.end, at.0);
    }
    let Some(reset) = reset else { return (text + "\n").into_bytes() };
    let epochs = reset.epochs.to_checkpoint();
    let snapshot = reset.producers.to_snapshot();
    text += &format!("reset {} {} {}\n\n", reset.base(), epochs.len(), snapshot.len());
    [text.as_bytes(), epochs.as_bytes(), &snapshot, &reset.first_batch].concat()
}

fn decode(content: &[u8]) -> Option<(Head, Option<Beginning>)> {
    let text_len = content.windows(2).position(|pair| pair == b"\n\n")?;
    let text = str::from_utf8(&content[..text_len]).ok()?;
    let attached = &content[text_len + 2..];
    let offset = |word: &str| word.parse().ok().map(Offset);
    let mut head = Head::default();
    let mut reset = None;
    for line in text.lines() {
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["start", start, "skipped"] => head.restart(offset(start)?, Origin::Skipped),
            ["start", start, _] => head.restart(offset(start)?, Origin::Trimmed),
            ["had", had] => head.had = Some(offset(had)?),
            ["dropped", from, upto, at] => {
                head.dropped.push(Dropped { offsets: offset(from)?..offset(upto)?, at: Timestamp(at.parse().ok()?) });
            }
            ["reset", base, epochs_len, snapshot_len] => {
                let (epochs, rest) = attached.split_at_checked(epochs_len.parse().ok()?)?;
                let (snapshot, first_batch) = rest.split_at_checked(snapshot_len.parse().ok()?)?;
                reset = Some(Beginning {
                    start: head.start,
                    origin: head.origin,
                    epochs: EpochCache::from_checkpoint(str::from_utf8(epochs).ok()?).ok()?,
                    producers: Producers::from_snapshot(snapshot, offset(base)?, Timestamp(0), i64::MAX).ok()?,
                    first_batch: Bytes::copy_from_slice(first_batch),
                });
            }
            _ => return None,
        }
    }
    Some((head, reset))
}
