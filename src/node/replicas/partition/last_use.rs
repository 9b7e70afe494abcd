//! When clients have last used a replica, for `ottla topic list`.

use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

use model::Timestamp;

/// Stands for a use that has not happened.
const NEVER: i64 = i64::MIN;

/// The last uses of a replica since this broker opened it. All times come from [`host::clock::uptime`].
#[derive(Debug)]
pub struct LastUse {
    /// The time at which the replica was opened.
    pub opened: Timestamp,
    write: AtomicI64,
    read: AtomicI64,
}

impl LastUse {
    pub(super) fn new(opened: Timestamp) -> Self {
        Self { opened, write: AtomicI64::new(NEVER), read: AtomicI64::new(NEVER) }
    }

    pub(crate) fn note_write(&self, now: Timestamp) {
        self.write.store(now.0, Relaxed);
    }

    /// Records a consumer's fetch, whether or not it returns records.
    pub fn note_read(&self, now: Timestamp) {
        self.read.store(now.0, Relaxed);
    }

    /// Returns the time of the last write, even if it was refused. Replication does not count.
    pub fn last_write(&self) -> Option<Timestamp> {
        load(&self.write)
    }

    /// Returns the time of a consumer's last fetch.
    pub fn last_read(&self) -> Option<Timestamp> {
        load(&self.read)
    }
}

fn load(time: &AtomicI64) -> Option<Timestamp> {
    match time.load(Relaxed) {
        NEVER => None,
        ms => Some(Timestamp(ms)),
    }
}
