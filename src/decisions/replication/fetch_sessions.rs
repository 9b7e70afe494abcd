//! The broker's side of fetch sessions (KIP-227, `FetchManager`, `FetchSessionCache`). A session remembers the
//! partitions that a consumer or follower fetches, so that requests and responses contain only what has changed.
//!
//! To handle a Fetch request:
//!
//! 1. Pass the session part of each Fetch request to [`FetchSessions::begin`]. It returns a [`FetchContext`], or the
//!    top-level error of the response.
//! 2. Read the [`FetchContext::partitions`] in the order given.
//! 3. Pass their [`PartitionStatus`] to [`FetchSessions::finish`]. Its [`SessionResponse`] has the session id, and the
//!    partitions that must be in the response. If the fetch is throttled, call
//!    [`FetchSessions::finish_throttled`] instead.

mod cache;
mod index;
mod rest;
mod session;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use model::{ErrorCode, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId, TopicName};
use parking_lot::Mutex;

use cache::Cache;
use index::{Index, SharedSession};
pub use rest::Quiet;

/// The session epoch of a request that opens a session.
pub const INITIAL_EPOCH: i32 = 0;
/// The session epoch of a request that neither opens nor continues a session. If it has a session id, it closes that
/// session.
pub const FINAL_EPOCH: i32 = -1;
/// The session id for "no session".
pub const INVALID_SESSION_ID: i32 = 0;
/// How old the recorded time of a session's last use must be, in milliseconds, before a fetch updates it. The update
/// takes the lock of the whole cache, so most fetches skip it. A fetch that changes the session's size always makes the
/// update.
const TOUCH_MS: i64 = 1_000;
/// The session size above which [`FetchSessions::expected_reads`] assumes the worst. Up to this number of partitions,
/// it expects the next fetch to read as many partitions as the last fetch did. In a larger session it expects all
/// partitions to be read, because the idle ones, which fetches leave out, may all become active at once.
const MAX_SURPRISE: usize = 2_000;

/// A topic as the request identifies it: by id since Fetch v13, by name in older versions.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TopicKey {
    /// The topic id.
    Id(TopicId),
    /// The topic name.
    Name(TopicName),
}

/// A partition as the request identifies it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionKey {
    /// The topic.
    pub topic: TopicKey,
    /// The partition index.
    pub partition: PartitionIndex,
}

/// The fetch parameters of one partition (`FetchRequest.PartitionData`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionPartition {
    /// The first offset to fetch.
    pub fetch_offset: Offset,
    /// The maximum number of bytes to return.
    pub max_bytes: i32,
    /// The leader epoch that the client knows.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The leader epoch of the client's last record (KIP-595).
    pub last_fetched_epoch: Option<LeaderEpoch>,
    /// The log start offset of a follower, or -1.
    pub log_start_offset: Offset,
}

/// The session part of a Fetch request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionRequest {
    /// The session id, or [`INVALID_SESSION_ID`].
    pub session_id: i32,
    /// The session epoch, or [`INITIAL_EPOCH`] or [`FINAL_EPOCH`].
    pub epoch: i32,
    /// True if topics are identified by id (since Fetch v13).
    pub uses_topic_ids: bool,
    /// True if a follower sent the request. Its session may evict consumer sessions from a full cache.
    pub from_follower: bool,
    /// The partitions to fetch; within a session, those that are new or changed.
    pub partitions: Vec<(PartitionKey, SessionPartition)>,
    /// The partitions to remove from the session.
    pub forgotten: Vec<PartitionKey>,
}

/// A fetch in progress, from [`FetchSessions::begin`] to [`FetchSessions::finish`] (`FetchContext`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchContext {
    kind: Kind,
    partitions: Vec<(PartitionKey, SessionPartition)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Sessionless,
    Full { uses_topic_ids: bool, from_follower: bool },
    Incremental { session_id: i32, next_epoch: i32, from_follower: bool },
}

impl FetchContext {
    /// Returns the partitions to fetch, in read order. An incremental fetch reads all partitions of the session, except
    /// idle ones that [rest](FetchSessions::rest). Any other fetch reads the partitions in the request.
    pub fn partitions(&self) -> &[(PartitionKey, SessionPartition)] {
        &self.partitions
    }

    /// Returns the id of the existing session, or [`INVALID_SESSION_ID`].
    pub fn session_id(&self) -> i32 {
        match self.kind {
            Kind::Incremental { session_id, .. } => session_id,
            Kind::Sessionless | Kind::Full { .. } => INVALID_SESSION_ID,
        }
    }

    /// Returns true if the response may omit partitions.
    pub fn is_incremental(&self) -> bool {
        matches!(self.kind, Kind::Incremental { .. })
    }
}

/// A summary of one partition's fetch result. It decides whether an incremental response must contain the partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionStatus {
    /// True if records are returned for the partition.
    pub has_records: bool,
    /// The high watermark.
    pub high_watermark: Offset,
    /// The log start offset.
    pub log_start_offset: Offset,
    /// The error.
    pub error: ErrorCode,
    /// True if the response names a preferred read replica (KIP-392).
    pub preferred_replica: bool,
    /// True if the response reports a diverging epoch (KIP-595).
    pub diverging: bool,
}

/// The session part of a Fetch response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionResponse {
    /// The top-level error. If it is set, the response has no partitions.
    pub error: ErrorCode,
    /// The session id for the next request, or [`INVALID_SESSION_ID`].
    pub session_id: i32,
    /// For each partition that was fetched, true if the response must contain it.
    pub include: Vec<bool>,
}

/// The fetch sessions of a broker. Each session has its own lock, so that a fetch of many partitions does not block
/// other sessions.
#[derive(Debug)]
pub struct FetchSessions {
    /// The cache, which decides on evictions. A fetch takes this lock only to open, resize or close its session, and
    /// once a second to mark the session as used.
    cache: Mutex<Cache>,
    index: Arc<Index>,
}

impl FetchSessions {
    /// The maximum number of partitions across all sessions.
    ///
    /// Kafka has no such limit, so a few clients with millions of partitions can exhaust its memory. A client that gets
    /// no session because of this limit is still served, but must list all its partitions in each request.
    pub const MAX_PARTITIONS: usize = 400_000;

    /// Returns an empty cache for `max_sessions` sessions.
    pub fn new(max_sessions: usize) -> Self {
        Self::with_room(max_sessions, Self::MAX_PARTITIONS)
    }

    fn with_room(max_sessions: usize, max_partitions: usize) -> Self {
        let index = Arc::new(Index::new(max_partitions));
        Self { cache: Mutex::new(Cache::new(max_sessions, index.clone())), index }
    }

    /// Returns the number of sessions.
    pub fn len(&self) -> usize {
        self.cache.lock().len()
    }

    /// Returns true if there are no sessions.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns true if the session exists.
    pub fn has(&self, id: i32) -> bool {
        self.index.get(id).is_some()
    }

    /// Returns how many partitions the next fetch of a session is expected to read, or 0 if the session does not exist.
    pub fn expected_reads(&self, id: i32) -> usize {
        match self.index.get(id) {
            Some(shared) if shared.size() <= MAX_SURPRISE => shared.last_read(),
            Some(shared) => shared.size(),
            None => 0,
        }
    }

    /// Returns the number of partitions in all sessions.
    pub fn partitions(&self) -> usize {
        self.index.partitions()
    }

    /// Returns the number of sessions that were evicted to make room for new ones.
    pub fn evictions(&self) -> u64 {
        self.cache.lock().evictions
    }

    /// Starts a fetch, and returns the partitions to read (`FetchManager.newContext`).
    ///
    /// # Errors
    /// FETCH_SESSION_ID_NOT_FOUND, INVALID_FETCH_SESSION_EPOCH or FETCH_SESSION_TOPIC_ID_ERROR. The response then has
    /// this error, [`INVALID_SESSION_ID`] and no partitions.
    pub fn begin(&self, request: SessionRequest, now: Timestamp) -> Result<FetchContext, ErrorCode> {
        let SessionRequest { session_id, epoch, uses_topic_ids, from_follower, .. } = request;
        if epoch == INITIAL_EPOCH || epoch == FINAL_EPOCH {
            if session_id != INVALID_SESSION_ID {
                self.remove(session_id);
            }
            let kind = match epoch {
                FINAL_EPOCH => Kind::Sessionless,
                _ => Kind::Full { uses_topic_ids, from_follower },
            };
            return Ok(FetchContext { kind, partitions: session::last_of_each(request.partitions) });
        }
        let shared = self.get(session_id).ok_or(ErrorCode::FetchSessionIdNotFound)?;
        let mut session = shared.lock();
        if session.epoch != epoch {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        if session.uses_topic_ids != uses_topic_ids {
            return Err(ErrorCode::FetchSessionTopicIdError);
        }
        // Only partitions that are new to the session need room. Counting them is slow, so do it only near the limit.
        let has_room = self.index.has_room_for(request.partitions.len()) || {
            let added = request.partitions.iter().filter(|(key, _)| !session.contains(key)).count();
            self.index.has_room_for(added)
        };
        if !has_room {
            // Drop the session. The client falls back to a full fetch, which may evict other sessions.
            self.remove(session_id);
            return Err(ErrorCode::FetchSessionIdNotFound);
        }
        session.update(&request.partitions, &request.forgotten);
        if session.is_empty() {
            self.remove(session_id);
            let partitions = session::last_of_each(request.partitions);
            return Ok(FetchContext { kind: Kind::Sessionless, partitions });
        }
        session.epoch = next_epoch(epoch);
        let kind = Kind::Incremental { session_id, next_epoch: session.epoch, from_follower };
        let (partitions, size) = (session.partitions(), session.len());
        drop(session);
        if size != shared.size() || now.ms_since(shared.last_used()).abs() >= TOUCH_MS {
            self.cache.lock().touch(session_id, size, now);
        }
        Ok(FetchContext { kind, partitions })
    }

    /// Resolves a session's topic ids to names, and caches them. As a result, a topic that is deleted later gets
    /// UNKNOWN_TOPIC_OR_PARTITION in this session, not UNKNOWN_TOPIC_ID.
    pub fn resolve_names(&self, session_id: i32, name_of: impl Fn(TopicId) -> Option<TopicName>) {
        if let Some(session) = self.get(session_id) {
            let mut session = session.lock();
            if session.uses_topic_ids {
                session.resolve_names(name_of);
            }
        }
    }

    /// Returns the name that was resolved for a topic of the session.
    pub fn name_of(&self, session_id: i32, key: &PartitionKey) -> Option<TopicName> {
        self.get(session_id)?.lock().name_of(key).cloned()
    }

    /// Ends a fetch: returns the partitions that the response must contain, and updates their status in the session
    /// (`FetchContext.updateAndGenerateResponseData`). A full fetch opens a session if there is room for one; `random`
    /// supplies the session id.
    pub fn finish(
        &self,
        context: &FetchContext,
        statuses: &[(PartitionKey, PartitionStatus)],
        now: Timestamp,
        random: impl FnMut() -> i32,
    ) -> SessionResponse {
        let all = || vec![true; statuses.len()];
        match context.kind {
            Kind::Sessionless => {
                SessionResponse { error: ErrorCode::None, session_id: INVALID_SESSION_ID, include: all() }
            }
            Kind::Full { uses_topic_ids, from_follower } => {
                let mut session_id = INVALID_SESSION_ID;
                if self.cache.lock().admits(from_follower, statuses.len(), now) {
                    let session = session::FetchSession::new(&context.partitions, statuses, uses_topic_ids);
                    let evicted;
                    (session_id, evicted) = self.cache.lock().insert((from_follower, session), now, random);
                    drop(evicted);
                }
                SessionResponse { error: ErrorCode::None, session_id, include: all() }
            }
            Kind::Incremental { session_id, next_epoch, .. } => match self.get(session_id) {
                // The session was evicted while the fetch was parked: include all partitions.
                None => SessionResponse { error: ErrorCode::None, session_id, include: all() },
                Some(session) => {
                    session.note_read(statuses.len());
                    let mut session = session.lock();
                    let (error, include) = if session.epoch != next_epoch {
                        (ErrorCode::InvalidFetchSessionEpoch, vec![false; statuses.len()])
                    } else {
                        (
                            ErrorCode::None,
                            statuses.iter().map(|(key, status)| session.must_respond(key, status)).collect(),
                        )
                    };
                    SessionResponse { error, session_id, include }
                }
            },
        }
    }

    /// Ends a throttled fetch. The response has no partitions, and the session does not change
    /// (`FetchContext.getThrottledResponse`).
    pub fn finish_throttled(&self, context: &FetchContext) -> SessionResponse {
        let (error, session_id) = match context.kind {
            Kind::Sessionless | Kind::Full { .. } => (ErrorCode::None, INVALID_SESSION_ID),
            Kind::Incremental { session_id, next_epoch, .. } => match self.get(session_id) {
                Some(session) if session.lock().epoch != next_epoch => {
                    (ErrorCode::InvalidFetchSessionEpoch, session_id)
                }
                _ => (ErrorCode::None, session_id),
            },
        };
        SessionResponse { error, session_id, include: Vec::new() }
    }

    fn get(&self, id: i32) -> Option<Arc<SharedSession>> {
        self.index.get(id)
    }

    fn remove(&self, id: i32) {
        let removed = self.cache.lock().remove(id);
        // Free the session after the cache lock has been released.
        drop(removed);
    }
}

/// Returns the session epoch after `epoch`. 2^31-1 is followed by 1, since 0 is [`INITIAL_EPOCH`]
/// (`FetchMetadata.nextEpoch`).
pub fn next_epoch(epoch: i32) -> i32 {
    match epoch {
        ..0 => FINAL_EPOCH,
        i32::MAX => 1,
        _ => epoch + 1,
    }
}
