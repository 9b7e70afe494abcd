//! Serializes the creation, deletion and move of logs (`logCreationOrDeletionLock`). Each such change waits for a disk,
//! so it blocks only the other changes of the same partition.

use std::collections::BTreeMap;
use std::sync::Arc;

use host::sync::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};
use model::TopicPartition;

#[derive(Debug, Default)]
pub(super) struct Changes {
    /// Each change holds this lock for reading.
    all: RwLock<()>,
    /// The locks of the partitions that are being changed.
    partitions: Mutex<BTreeMap<TopicPartition, Arc<Mutex<()>>>>,
}

/// A change in progress.
pub(super) struct Change<'a> {
    changes: &'a Changes,
    _all: RwLockReadGuard<'a, ()>,
}

impl Changes {
    pub(super) fn begin(&self) -> Change<'_> {
        Change { changes: self, _all: self.all.read() }
    }

    /// Waits for all running changes to end, and blocks new changes until the guard is dropped.
    pub(super) fn exclude_all(&self) -> RwLockWriteGuard<'_, ()> {
        self.all.write()
    }
}

impl Change<'_> {
    /// Calls `change` while nothing else changes the existing logs of a partition.
    pub(super) fn of<T>(&self, at: &TopicPartition, change: impl FnOnce() -> T) -> T {
        let lock = self.changes.partitions.lock().entry(at.clone()).or_default().clone();
        let guard = lock.lock();
        let result = change();
        drop(guard);
        let mut partitions = self.changes.partitions.lock();
        drop(lock);
        if partitions.get(at).is_some_and(|lock| Arc::strong_count(lock) == 1) {
            partitions.remove(at);
        }
        result
    }
}
