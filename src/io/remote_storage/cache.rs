//! Caches the downloaded pieces of segments within a memory limit, and evicts the least recently used.
//!
//! Each download is a separate task, which all readers of its piece share. The download continues when the readers stop
//! waiting. So a store that is slower than `remote.fetch.max.wait.ms` can still serve the next fetch.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use host::clock::{Instant, monotonic};
use host::sync::Mutex;
use host::task::{self, BoxFuture};
use model::Uuid;
use tokio::sync::{Semaphore, watch};

use crate::manifest::Manifest;
use crate::{ErrorKind, IndexKind, StoreError};

const MAX_RUNNING: usize = 32;
const MAX_WAITING: usize = 1024;
/// For how long a failed download is cached. Clients repeat a failed fetch at once, and each repetition would otherwise
/// reach the store.
const FAILURE_MS: u64 = 250;
/// A piece that nobody uses for this long is dropped.
const IDLE: Duration = Duration::from_secs(60);
/// What an entry costs besides its content.
const OVERHEAD: u64 = 512;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Piece {
    Manifest,
    Index(IndexKind),
    Block(u64),
}

/// A segment's id and a piece of it.
pub(crate) type Key = (Uuid, Piece);

#[derive(Clone)]
pub(crate) enum Content {
    Manifest(Arc<Manifest>),
    Bytes(Bytes),
}

type Outcome = Result<Content, StoreError>;
pub(crate) type Download = BoxFuture<'static, Outcome>;

struct Entry {
    /// Holds `None` during the download.
    outcome: watch::Receiver<Option<Outcome>>,
    /// The key in [`State::by_use`], once the download has ended.
    turn: Option<u64>,
    used: Instant,
    bytes: u64,
    /// The expected size of a piece that was read ahead, until it is read.
    ahead: u64,
}

#[derive(Default)]
struct State {
    entries: BTreeMap<Key, Entry>,
    by_use: BTreeMap<u64, Key>,
    turns: u64,
    bytes: u64,
    ahead: u64,
    has_sweeper: bool,
}

impl State {
    fn downloads(&self) -> usize {
        self.entries.len() - self.by_use.len()
    }

    fn remove(&mut self, key: &Key) {
        let Some(entry) = self.entries.remove(key) else { return };
        entry.turn.and_then(|turn| self.by_use.remove(&turn));
        self.bytes -= entry.bytes;
        self.ahead -= entry.ahead;
    }

    fn touch(&mut self, key: Key) {
        let Some(entry) = self.entries.get_mut(&key) else { return };
        self.turns += 1;
        entry.turn.replace(self.turns).and_then(|turn| self.by_use.remove(&turn));
        entry.used = monotonic();
        self.by_use.insert(self.turns, key);
    }

    fn oldest(&self) -> Option<Key> {
        self.by_use.values().next().copied()
    }
}

pub(crate) struct Cache {
    capacity: u64,
    state: Mutex<State>,
    running: Semaphore,
}

impl Cache {
    pub(crate) fn new(capacity: u64) -> Arc<Self> {
        Arc::new(Self { capacity, state: Mutex::new(State::default()), running: Semaphore::new(MAX_RUNNING) })
    }

    pub(crate) fn contains(&self, key: Key) -> bool {
        self.state.lock().entries.contains_key(&key)
    }

    /// Starts the download of a piece unless it is known, and returns a future of its content.
    pub(crate) fn get(self: &Arc<Self>, key: Key, download: impl FnOnce() -> Download) -> Download {
        let mut guard = self.state.lock();
        let state = &mut *guard;
        let is_busy = state.downloads() >= MAX_WAITING;
        let known = state.entries.get_mut(&key).and_then(|entry| {
            state.ahead -= std::mem::take(&mut entry.ahead);
            let has_failed = matches!(*entry.outcome.borrow(), Some(Err(_)));
            let is_stale = has_failed && entry.used.elapsed_ms() >= FAILURE_MS;
            (!is_stale).then(|| (entry.outcome.clone(), entry.turn.is_some() && !has_failed))
        });
        let outcome = match known {
            Some((outcome, is_hit)) => {
                if is_hit {
                    state.touch(key);
                }
                Ok(outcome)
            }
            None if is_busy => Err(StoreError::new(ErrorKind::Unavailable, "too many downloads are waiting")),
            None => Ok(self.start(state, key, 0, download())),
        };
        Box::pin(async move {
            let mut outcome = outcome?;
            let ended = outcome.wait_for(Option::is_some).await.ok().and_then(|ended| ended.clone());
            ended.unwrap_or_else(|| Err(StoreError::new(ErrorKind::Unavailable, "the node is stopping")))
        })
    }

    /// Starts to download a piece of a segment that may be read soon. Read-ahead gets at most half of the cache's
    /// memory and half of its connections. Otherwise, with many readers, pieces would be evicted before they are read.
    pub(crate) fn read_ahead(self: &Arc<Self>, key: Key, bytes: u64, download: impl FnOnce() -> Download) {
        let mut state = self.state.lock();
        let has_room = state.ahead + bytes <= self.capacity / 2 && state.downloads() < MAX_RUNNING / 2;
        if has_room && !state.entries.contains_key(&key) {
            self.start(&mut state, key, bytes, download());
        }
    }

    fn start(
        self: &Arc<Self>,
        state: &mut State,
        key: Key,
        ahead: u64,
        download: Download,
    ) -> watch::Receiver<Option<Outcome>> {
        state.remove(&key);
        let (sender, outcome) = watch::channel(None);
        state.entries.insert(key, Entry { outcome: outcome.clone(), turn: None, used: monotonic(), bytes: 0, ahead });
        state.ahead += ahead;
        if !std::mem::replace(&mut state.has_sweeper, true) {
            task::spawn(sweep(Arc::downgrade(self)));
        }
        let cache = self.clone();
        task::spawn(async move {
            let _permit = cache.running.acquire().await;
            // In a task of its own, so that a panic becomes the outcome.
            let outcome = task::spawn(download).await.unwrap_or_else(|error| Err(error.into()));
            cache.finish(key, &sender, outcome);
        });
        outcome
    }

    fn finish(&self, key: Key, sender: &watch::Sender<Option<Outcome>>, outcome: Outcome) {
        let bytes = OVERHEAD
            + match &outcome {
                Ok(Content::Bytes(bytes)) => bytes.len() as u64,
                Ok(Content::Manifest(manifest)) => 8 * manifest.compressed_ends.as_ref().map_or(0, Vec::len) as u64,
                Err(_) => 0,
            };
        let mut guard = self.state.lock();
        let state = &mut *guard;
        let has_failed = outcome.is_err();
        sender.send_replace(Some(outcome));
        let is_own = |entry: &&mut Entry| entry.outcome.same_channel(&sender.subscribe());
        let Some(entry) = state.entries.get_mut(&key).filter(is_own) else { return };
        entry.bytes = bytes;
        state.bytes += bytes;
        if has_failed {
            state.ahead -= std::mem::take(&mut entry.ahead);
        }
        state.touch(key);
        // Keep the new piece even if it alone exceeds the limit, because its reader may come back for it.
        while let Some(oldest) = state.oldest().filter(|oldest| state.bytes > self.capacity && *oldest != key) {
            state.remove(&oldest);
        }
    }

    /// Drops the downloaded pieces of a segment.
    pub(crate) fn forget(&self, id: Uuid) {
        let mut state = self.state.lock();
        let pieces = state.entries.range((id, Piece::Manifest)..=(id, Piece::Block(u64::MAX)));
        let ended: Vec<Key> = pieces.filter(|(_, entry)| entry.turn.is_some()).map(|(key, _)| *key).collect();
        ended.iter().for_each(|key| state.remove(key));
    }

    #[cfg(test)]
    pub(crate) fn bytes(&self) -> u64 {
        self.state.lock().bytes
    }
}

/// Drops idle pieces until the cache is empty.
async fn sweep(cache: Weak<Cache>) {
    loop {
        task::sleep(IDLE).await;
        let Some(cache) = cache.upgrade() else { return };
        let mut state = cache.state.lock();
        while let Some(key) = state.oldest().filter(|key| monotonic().duration_since(state.entries[key].used) >= IDLE) {
            state.remove(&key);
        }
        if state.entries.is_empty() {
            state.has_sweeper = false;
            return;
        }
    }
}
