//! Remembers how far this replica has acknowledged records with acks=1 or acks=0, so that a truncation sets those records
//! aside.
//!
//! For example, broker 1 leads alone under a minimum ISR of 2, so its high watermark stays at 100. It acknowledges the
//! offsets 100 to 149 with acks=1, and stops. Broker 2 is elected without them. When broker 1 returns, it must truncate
//! to 100. Only the stored offset 150 then tells these records from writes that nobody was promised.
//!
//! The offset is stored when the log is closed, and every few seconds while nothing can be committed. Its file is never
//! synced, because neither are the records.

use std::io;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64};

use model::Offset;

use super::files::{self, PartitionDir};
use super::{Log, StorageError, Writer, own_file};

pub(super) const ACKNOWLEDGED_FILE: &str = "ottla-acknowledged.deleted";

#[derive(Debug, Default)]
pub(super) struct Acknowledged {
    /// See [`Log::acknowledged_end`].
    end: AtomicI64,
    /// True if the file should be brought up to date without waiting for the log to be closed.
    is_due: AtomicBool,
    has_file: AtomicBool,
}

impl Acknowledged {
    /// Reads the file of a log that ends at `log_end`. A crash may have taken records that the file counts.
    pub(super) fn load(&self, dir: &PartitionDir, log_end: Offset) -> io::Result<()> {
        let parse = |content: &[u8]| str::from_utf8(content).ok()?.parse::<i64>().ok();
        if let Some(stored) = own_file::read(dir, ACKNOWLEDGED_FILE, parse)? {
            self.end.store(stored.min(log_end.0), Relaxed);
            self.has_file.store(true, Relaxed);
            self.is_due.store(true, Relaxed);
        }
        Ok(())
    }

    /// Forgets the records from `offset` on, which the log has removed.
    pub(super) fn truncate(&self, offset: Offset) {
        self.end.fetch_min(offset.0, Relaxed);
        self.is_due.fetch_or(self.has_file.load(Relaxed), Relaxed);
    }
}

impl Log {
    /// Returns the end offset of the last records that this replica has acknowledged without waiting for their commit.
    pub fn acknowledged_end(&self) -> Offset {
        Offset(self.acknowledged.end.load(Relaxed))
    }

    /// Notes that the records below `end` are acknowledged. If the ISR is too small to commit them, `can_commit` is false,
    /// and the offset is stored soon. Does not wait for the disk.
    pub fn note_acknowledged(&self, end: Offset, can_commit: bool) {
        self.acknowledged.end.fetch_max(end.0, Relaxed);
        if !can_commit {
            self.acknowledged.is_due.store(true, Relaxed);
            self.disk.has_new_high_watermarks.set();
        }
    }

    /// Returns true if [`Log::store_acknowledged`] is due. Does not block.
    pub(crate) fn has_unstored_acknowledged(&self) -> bool {
        self.acknowledged.is_due.load(Relaxed)
    }

    /// Stores [`Log::acknowledged_end`].
    pub(crate) fn store_acknowledged(&self) -> Result<(), StorageError> {
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        self.write_acknowledged(&mut writer).map_err(|error| self.fail(error))
    }

    /// Writes the file, or removes it if all acknowledged records are committed. Leaves it alone on a full disk.
    pub(super) fn write_acknowledged(&self, _writer: &mut Writer) -> io::Result<()> {
        self.acknowledged.is_due.store(false, Relaxed);
        let end = self.acknowledged_end();
        if end <= self.high_watermark() {
            if self.acknowledged.has_file.swap(false, Relaxed) {
                self.partition_dir.open(ACKNOWLEDGED_FILE, |path| files::remove_if_there(&path))?;
            }
            return Ok(());
        }
        self.acknowledged.has_file.store(true, Relaxed);
        let bytes = own_file::framed(end.to_string().as_bytes());
        match self.partition_dir.open(ACKNOWLEDGED_FILE, |path| host::fs::replace(path, &bytes)) {
            Err(error) if host::fs::is_out_of_space(&error) => Ok(()),
            written => written,
        }
    }
}
