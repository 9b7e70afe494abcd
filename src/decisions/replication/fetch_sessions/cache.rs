//! All fetch sessions of a broker, and their eviction (`FetchSessionCacheShard`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::Timestamp;

use super::INVALID_SESSION_ID;
use super::index::{Index, SharedSession};
use super::session::FetchSession;

/// The fetch sessions of a broker. Their number is limited by `max.incremental.fetch.session.cache.slots`.
#[derive(Debug)]
pub(super) struct Cache {
    max_sessions: usize,
    index: Arc<Index>,
    entries: BTreeMap<i32, Entry>,
    by_last_use: BTreeSet<(Timestamp, i32)>,
    /// Sessions that a consumer's session may evict, the least valuable first.
    evictable_by_all: BTreeSet<Value>,
    /// Sessions that a follower's session may evict.
    evictable_by_privileged: BTreeSet<Value>,
    pub(super) evictions: u64,
}

/// A session with its eviction data. Drop it outside of the cache's lock, since it may be large.
#[derive(Debug)]
pub(super) struct Entry {
    session: Arc<SharedSession>,
    /// True for a follower's session, which may evict consumer sessions from a full cache.
    privileged: bool,
    created: Timestamp,
}

/// A session's eviction key: (privileged, number of partitions, session id). The least valuable sessions sort first:
/// consumers before followers, then smaller before larger.
type Value = (bool, usize, i32);

/// A session is stale once it has been idle for this many milliseconds. The same period protects a new session from
/// eviction, with one exception: a follower's session may evict a consumer's session at any time.
pub(super) const EVICTION_MS: i64 = 120_000;

impl Cache {
    pub(super) fn new(max_sessions: usize, index: Arc<Index>) -> Self {
        Self {
            max_sessions,
            index,
            entries: BTreeMap::new(),
            by_last_use: BTreeSet::new(),
            evictable_by_all: BTreeSet::new(),
            evictable_by_privileged: BTreeSet::new(),
            evictions: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    #[must_use = "drop the entry after releasing the lock"]
    pub(super) fn remove(&mut self, id: i32) -> Option<Entry> {
        let entry = self.entries.remove(&id)?;
        self.index.remove(id);
        self.by_last_use.remove(&(entry.session.last_used(), id));
        let value = (entry.privileged, entry.session.size(), id);
        self.evictable_by_all.remove(&value);
        self.evictable_by_privileged.remove(&value);
        Some(entry)
    }

    /// Updates the last use of a session, and its number of partitions.
    pub(super) fn touch(&mut self, id: i32, size: usize, now: Timestamp) {
        let Some(entry) = self.entries.get(&id) else { return };
        self.by_last_use.remove(&(entry.session.last_used(), id));
        let before = (entry.privileged, entry.session.size(), id);
        self.evictable_by_all.remove(&before);
        self.evictable_by_privileged.remove(&before);
        self.index.note_use(&entry.session, size, now);
        self.by_last_use.insert((now, id));
        let value = (entry.privileged, size, id);
        let protection_expired = now.ms_since(entry.created) > EVICTION_MS;
        if protection_expired {
            self.evictable_by_all.insert(value);
        }
        if protection_expired || !entry.privileged {
            self.evictable_by_privileged.insert(value);
        }
    }

    /// Returns true if a new session of `size` partitions fits, possibly by evicting other sessions.
    pub(super) fn admits(&self, privileged: bool, size: usize, now: Timestamp) -> bool {
        self.sessions_to_evict(privileged, size, now).is_some()
    }

    /// Adds a session, and returns its id and the sessions that were evicted for it. Returns [`INVALID_SESSION_ID`] if
    /// no room can be made.
    pub(super) fn insert(
        &mut self,
        (privileged, session): (bool, FetchSession),
        now: Timestamp,
        random: impl FnMut() -> i32,
    ) -> (i32, Vec<Entry>) {
        let size = session.len();
        let Some(ids) = self.sessions_to_evict(privileged, size, now) else { return (INVALID_SESSION_ID, Vec::new()) };
        self.evictions += ids.len() as u64;
        let evicted: Vec<Entry> = ids.into_iter().filter_map(|id| self.remove(id)).collect();
        let id = self.new_id(random);
        let session = self.index.insert(id, session, now);
        self.entries.insert(id, Entry { session, privileged, created: now });
        self.touch(id, size, now);
        (id, evicted)
    }

    /// Returns the sessions to evict so that a new one has a slot and room for its partitions; `None` if that is not
    /// possible. Stale sessions go first, then those that are less valuable than the new one.
    fn sessions_to_evict(&self, privileged: bool, size: usize, now: Timestamp) -> Option<BTreeSet<i32>> {
        let stale = self.by_last_use.iter().take_while(|(used, _)| now.ms_since(*used) > EVICTION_MS);
        // Let a consumer evict at most one non-stale session, so that one huge session cannot displace all others.
        let (evictable, max_non_stale) =
            if privileged { (&self.evictable_by_privileged, usize::MAX) } else { (&self.evictable_by_all, 1) };
        let less_valuable = evictable.iter().take_while(|value| (privileged, size, 0) >= **value).take(max_non_stale);
        let mut candidates = stale.map(|(_, id)| *id).chain(less_valuable.map(|(_, _, id)| *id));
        let (mut ids, mut partitions) = (BTreeSet::new(), self.index.partitions().saturating_add(size));
        while self.entries.len() - ids.len() >= self.max_sessions || partitions > self.index.max_partitions {
            let id = candidates.next()?;
            if ids.insert(id) {
                partitions -= self.entries.get(&id).map_or(0, |entry| entry.session.size());
            }
        }
        Some(ids)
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
