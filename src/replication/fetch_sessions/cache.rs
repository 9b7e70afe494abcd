//! All fetch sessions of a broker, and their eviction (`FetchSessionCacheShard`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::Timestamp;
use parking_lot::Mutex;

use super::INVALID_SESSION_ID;
use super::session::FetchSession;

/// The sessions of a broker, at most `max.incremental.fetch.session.cache.slots`.
#[derive(Debug)]
pub(super) struct Cache {
    max_sessions: usize,
    max_partitions: usize,
    entries: BTreeMap<i32, Entry>,
    by_last_use: BTreeSet<(Timestamp, i32)>,
    /// Sessions that a consumer's session may evict, the least valuable first.
    evictable_by_all: BTreeSet<Value>,
    /// Sessions that a follower's session may evict.
    evictable_by_privileged: BTreeSet<Value>,
    pub(super) evictions: u64,
    /// The total number of partitions in all sessions, as of each session's last use.
    pub(super) partitions: usize,
}

/// A session with its eviction data. Drop it outside of the cache's lock, since it may be large.
#[derive(Debug)]
pub(super) struct Entry {
    session: Arc<Mutex<FetchSession>>,
    /// True for a follower. Follower sessions take priority over consumer sessions in eviction.
    privileged: bool,
    created: Timestamp,
    last_used: Timestamp,
    /// The number of partitions when the session was last used.
    size: usize,
}

/// The eviction key: privileged, number of partitions, session id. Orders consumers before followers, smaller sessions
/// before larger ones.
type Value = (bool, usize, i32);

/// The idle time after which a session is stale, in milliseconds. A session younger than this cannot be evicted, except
/// a consumer's session by a follower's.
pub(super) const EVICTION_MS: i64 = 120_000;

impl Cache {
    pub(super) fn new(max_sessions: usize, max_partitions: usize) -> Self {
        Self {
            max_sessions,
            max_partitions,
            entries: BTreeMap::new(),
            by_last_use: BTreeSet::new(),
            evictable_by_all: BTreeSet::new(),
            evictable_by_privileged: BTreeSet::new(),
            evictions: 0,
            partitions: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns the number of partitions when the session was last used, or 0 if it does not exist.
    pub(super) fn size_of(&self, id: i32) -> usize {
        self.entries.get(&id).map_or(0, |entry| entry.size)
    }

    pub(super) fn get(&self, id: i32) -> Option<Arc<Mutex<FetchSession>>> {
        self.entries.get(&id).map(|entry| entry.session.clone())
    }

    #[must_use = "it is dropped outside of the lock"]
    pub(super) fn remove(&mut self, id: i32) -> Option<Entry> {
        let entry = self.entries.remove(&id)?;
        self.partitions -= entry.size;
        self.by_last_use.remove(&(entry.last_used, id));
        let value = (entry.privileged, entry.size, id);
        self.evictable_by_all.remove(&value);
        self.evictable_by_privileged.remove(&value);
        Some(entry)
    }

    /// Updates the last use of a session, and its number of partitions.
    pub(super) fn touch(&mut self, id: i32, size: usize, now: Timestamp) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        self.by_last_use.remove(&(entry.last_used, id));
        let before = (entry.privileged, entry.size, id);
        self.evictable_by_all.remove(&before);
        self.evictable_by_privileged.remove(&before);
        entry.last_used = now;
        self.partitions = self.partitions - entry.size + size;
        entry.size = size;
        self.by_last_use.insert((now, id));
        let value = (entry.privileged, size, id);
        let settled = now.ms_since(entry.created) > EVICTION_MS;
        if settled {
            self.evictable_by_all.insert(value);
        }
        if settled || !entry.privileged {
            self.evictable_by_privileged.insert(value);
        }
    }

    /// Returns true if the cache has room for this many more partitions.
    pub(super) fn has_room_for(&self, partitions: usize) -> bool {
        self.partitions.saturating_add(partitions) <= self.max_partitions
    }

    /// Returns true if a new session of `size` partitions fits, possibly by evicting another session.
    pub(super) fn admits(&self, privileged: bool, size: usize, now: Timestamp) -> bool {
        let has_slot = self.entries.len() < self.max_sessions || self.evictable(privileged, size, now).is_some();
        self.has_room_for(size) && has_slot
    }

    /// Adds a session, and returns its id and the session that was evicted for it. Returns [`INVALID_SESSION_ID`] if no
    /// slot can be freed, or the partition limit would be exceeded.
    pub(super) fn insert(
        &mut self,
        (privileged, session): (bool, FetchSession),
        now: Timestamp,
        random: impl FnMut() -> i32,
    ) -> (i32, Option<Entry>) {
        let size = session.len();
        if !self.admits(privileged, size, now) {
            return (INVALID_SESSION_ID, None);
        }
        let mut evicted = None;
        if self.entries.len() >= self.max_sessions {
            evicted = self.evictable(privileged, size, now).and_then(|id| self.remove(id));
            self.evictions += 1;
        }
        let id = self.new_id(random);
        let session = Arc::new(Mutex::new(session));
        self.entries.insert(id, Entry { session, privileged, created: now, last_used: now, size: 0 });
        self.touch(id, size, now);
        (id, evicted)
    }

    /// Returns the least recently used session if it is stale, else the least valuable one if the new session is more
    /// valuable.
    fn evictable(&self, privileged: bool, size: usize, now: Timestamp) -> Option<i32> {
        let stale = self.by_last_use.first().filter(|(used, _)| now.ms_since(*used) > EVICTION_MS);
        let evictable = if privileged { &self.evictable_by_privileged } else { &self.evictable_by_all };
        let least = evictable.first().filter(|least| (privileged, size, 0) >= **least);
        stale.map(|(_, id)| *id).or(least.map(|(_, _, id)| *id))
    }

    /// Returns an unused id: a positive random number, so that clients cannot guess it.
    fn new_id(&self, mut random: impl FnMut() -> i32) -> i32 {
        loop {
            let id = random() & i32::MAX;
            if id != INVALID_SESSION_ID && !self.entries.contains_key(&id) {
                return id;
            }
        }
    }
}
