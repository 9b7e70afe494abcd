//! An index of the fetch sessions, so that a fetch can find its session without taking the lock of the cache. Only the
//! cache adds and removes sessions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering::Relaxed};

use model::Timestamp;
use parking_lot::{Mutex, MutexGuard, RwLock};

use super::INVALID_SESSION_ID;
use super::session::FetchSession;

/// The number of shards. Session ids are random, so the sessions spread evenly over the shards.
const SHARDS: usize = 64;

/// The sessions by id.
#[derive(Debug)]
pub(super) struct Index {
    shards: Box<[Shard; SHARDS]>,
    /// The sum of the sessions' sizes.
    partitions: AtomicUsize,
    pub(super) max_partitions: usize,
}

/// One part of the index. It is aligned so that no two shards share a CPU cache line.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Shard(RwLock<BTreeMap<i32, Arc<SharedSession>>>);

/// A session, with its size and the time of its last use.
#[derive(Debug)]
pub(super) struct SharedSession {
    session: Mutex<FetchSession>,
    size: AtomicUsize,
    last_read: AtomicUsize,
    last_used: AtomicI64,
}

impl Index {
    pub(super) fn new(max_partitions: usize) -> Self {
        let shards = Box::new(std::array::from_fn(|_| Shard::default()));
        Self { shards, partitions: AtomicUsize::new(0), max_partitions }
    }

    pub(super) fn get(&self, id: i32) -> Option<Arc<SharedSession>> {
        if id == INVALID_SESSION_ID {
            return None;
        }
        self.shard(id).0.read().get(&id).cloned()
    }

    pub(super) fn partitions(&self) -> usize {
        self.partitions.load(Relaxed)
    }

    /// Returns true if the cache has room for this many more partitions.
    pub(super) fn has_room_for(&self, partitions: usize) -> bool {
        self.partitions().saturating_add(partitions) <= self.max_partitions
    }

    /// Adds a session. Its partitions count towards the limit only after the first call of `Index::note_use`.
    pub(super) fn insert(&self, id: i32, session: FetchSession, now: Timestamp) -> Arc<SharedSession> {
        let last_read = session.len().into();
        let shared = SharedSession { session: Mutex::new(session), size: 0.into(), last_read, last_used: now.0.into() };
        let shared = Arc::new(shared);
        self.shard(id).0.write().insert(id, shared.clone());
        shared
    }

    pub(super) fn note_use(&self, session: &SharedSession, size: usize, now: Timestamp) {
        self.partitions.store(self.partitions() - session.size() + size, Relaxed);
        session.size.store(size, Relaxed);
        session.last_used.store(now.0, Relaxed);
    }

    pub(super) fn remove(&self, id: i32) {
        let removed = self.shard(id).0.write().remove(&id);
        if let Some(session) = removed {
            self.partitions.fetch_sub(session.size(), Relaxed);
        }
    }

    fn shard(&self, id: i32) -> &Shard {
        &self.shards[id.unsigned_abs() as usize % SHARDS]
    }
}

impl SharedSession {
    pub(super) fn lock(&self) -> MutexGuard<'_, FetchSession> {
        self.session.lock()
    }

    /// Returns the number of partitions at the last use.
    pub(super) fn size(&self) -> usize {
        self.size.load(Relaxed)
    }

    /// Returns the number of partitions that the last fetch has read.
    pub(super) fn last_read(&self) -> usize {
        self.last_read.load(Relaxed)
    }

    pub(super) fn note_read(&self, partitions: usize) {
        self.last_read.store(partitions, Relaxed);
    }

    pub(super) fn last_used(&self) -> Timestamp {
        Timestamp(self.last_used.load(Relaxed))
    }
}
