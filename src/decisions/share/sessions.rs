//! The share sessions of a broker (`ShareSessionCache`). A session lists the partitions that a member fetches, so that
//! its requests name only the changes. A session ends when the member sends a request with epoch -1, or when its
//! connection closes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use model::{ErrorCode, PartitionIndex, TopicId};
use sorting::Collect as _;

/// The epoch of a request that opens a session.
pub const INITIAL_EPOCH: i32 = 0;
/// The epoch of a request that closes a session.
pub const FINAL_EPOCH: i32 = -1;

/// The maximum number of partitions in one session. A limit is needed because a client may name partitions that do not
/// exist.
const MAX_SESSION_PARTITIONS: usize = 50_000;
/// The most partitions in all sessions.
const MAX_PARTITIONS: usize = 1_000_000;

/// A partition in a session.
pub type SessionPartition = (TopicId, PartitionIndex);

/// The member to which a session belongs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SessionKey {
    /// The group id.
    pub group: Arc<str>,
    /// The member id.
    pub member: Arc<str>,
}

#[derive(Debug)]
struct Session<T> {
    /// The epoch of the next request.
    epoch: i32,
    connection: u64,
    /// For each partition, whether the next response must name it even without records.
    partitions: BTreeMap<SessionPartition, bool>,
    /// The last partition that returned records. The next fetch starts with the partition after it, so that no
    /// partition starves.
    served: Option<SessionPartition>,
    attachment: T,
}

/// The share sessions of a broker. The caller attaches a value of type `T` to each session.
#[derive(Debug)]
pub struct ShareSessions<T> {
    sessions: BTreeMap<SessionKey, Session<T>>,
    of_connections: BTreeMap<u64, BTreeSet<SessionKey>>,
    partitions: usize,
    max_sessions: usize,
}

impl<T> ShareSessions<T> {
    /// Creates a cache for `group.share.max.share.sessions` sessions.
    pub fn new(max_sessions: usize) -> Self {
        Self { sessions: BTreeMap::new(), of_connections: BTreeMap::new(), partitions: 0, max_sessions }
    }

    /// Returns the number of sessions, and of the partitions in them.
    pub fn size(&self) -> (usize, usize) {
        (self.sessions.len(), self.partitions)
    }

    /// Returns true if the member has a session.
    pub fn has(&self, key: &SessionKey) -> bool {
        self.sessions.contains_key(key)
    }

    /// Returns true if any member of the group has a session.
    pub fn has_group(&self, group: &Arc<str>) -> bool {
        let first = SessionKey { group: group.clone(), member: Arc::default() };
        self.sessions.range(first..).next().is_some_and(|(key, _)| key.group == *group)
    }

    /// Opens a session, which replaces the member's previous session if there is one. Returns the value that the caller
    /// had attached to the previous session.
    ///
    /// # Errors
    /// SHARE_SESSION_LIMIT_REACHED. In that case, the previous session stays open.
    pub fn open(
        &mut self,
        key: &SessionKey,
        connection: u64,
        partitions: &[SessionPartition],
        attachment: T,
    ) -> Result<Option<T>, ErrorCode> {
        let partitions = partitions.iter().map(|partition| (*partition, true)).collect_map();
        let replaced = self.sessions.get(key).map(|session| session.partitions.len());
        if replaced.is_none() && self.sessions.len() >= self.max_sessions {
            return Err(ErrorCode::ShareSessionLimitReached);
        }
        check_room(self.partitions - replaced.unwrap_or(0), partitions.len())?;
        let previous = self.close(key);
        self.partitions += partitions.len();
        self.of_connections.entry(connection).or_default().insert(key.clone());
        self.sessions.insert(key.clone(), Session { epoch: 1, connection, partitions, served: None, attachment });
        Ok(previous)
    }

    /// Applies a request to an existing session, and returns the value that the caller has attached to the session. A
    /// request with [`FINAL_EPOCH`] asks to close the session, and changes nothing here: handle its acknowledgements,
    /// and then call [`Self::close`].
    ///
    /// # Errors
    /// SHARE_SESSION_NOT_FOUND, INVALID_SHARE_SESSION_EPOCH, SHARE_SESSION_LIMIT_REACHED.
    pub fn update(
        &mut self,
        key: &SessionKey,
        epoch: i32,
        added: &[SessionPartition],
        forgotten: &[SessionPartition],
    ) -> Result<&T, ErrorCode> {
        if epoch == INITIAL_EPOCH {
            return Err(ErrorCode::InvalidShareSessionEpoch);
        }
        let session = self.sessions.get_mut(key).ok_or(ErrorCode::ShareSessionNotFound)?;
        if epoch == FINAL_EPOCH {
            return Ok(&session.attachment);
        }
        if epoch != session.epoch {
            return Err(ErrorCode::InvalidShareSessionEpoch);
        }
        let new = added.iter().filter(|partition| !session.partitions.contains_key(partition)).collect_set();
        let of_others = self.partitions - session.partitions.len();
        check_room(of_others, session.partitions.len() + new.len())?;
        session.partitions.extend(new.into_iter().map(|partition| (*partition, true)));
        forgotten.iter().for_each(|partition| _ = session.partitions.remove(partition));
        self.partitions = of_others + session.partitions.len();
        session.epoch = epoch.checked_add(1).unwrap_or(1);
        Ok(&session.attachment)
    }

    /// Returns the partitions of a session, in the order in which the next fetch should try them.
    pub fn partitions(&self, key: &SessionKey) -> Vec<SessionPartition> {
        let Some(Session { partitions, served, .. }) = self.sessions.get(key) else { return Vec::new() };
        let Some(served) = served else { return partitions.keys().copied().collect() };
        let behind = partitions.range((Bound::Excluded(served), Bound::Unbounded));
        behind.chain(partitions.range(..=served)).map(|(partition, _)| *partition).collect()
    }

    /// Removes the results that the response can omit (`CachedSharePartition.maybeUpdateResponseData`). A partition
    /// stays if it has records or an error, is new to the session, or had an error in the previous response. `describe`
    /// returns the partition of a result, whether the result has records, and whether it has an error.
    pub fn select<R>(
        &mut self,
        key: &SessionKey,
        results: &mut Vec<R>,
        describe: impl Fn(&R) -> (SessionPartition, bool, bool),
    ) {
        let Some(session) = self.sessions.get_mut(key) else { return };
        results.retain(|result| {
            let (partition, has_records, has_error) = describe(result);
            if has_records {
                session.served = Some(partition);
            }
            let was_due = session.partitions.get_mut(&partition).is_some_and(|due| std::mem::replace(due, has_error));
            was_due || has_records || has_error
        });
    }

    /// Ends a session, and returns its attachment.
    pub fn close(&mut self, key: &SessionKey) -> Option<T> {
        let session = self.sessions.remove(key)?;
        self.partitions -= session.partitions.len();
        if let Some(keys) = self.of_connections.get_mut(&session.connection) {
            keys.remove(key);
            if keys.is_empty() {
                self.of_connections.remove(&session.connection);
            }
        }
        Some(session.attachment)
    }

    /// Ends the sessions that were opened over a connection.
    pub fn disconnect(&mut self, connection: u64) -> Vec<(SessionKey, T)> {
        let keys = self.of_connections.remove(&connection).unwrap_or_default();
        keys.into_iter().filter_map(|key| self.close(&key).map(|attachment| (key, attachment))).collect()
    }

    /// Ends all sessions, and returns their attachments.
    pub fn clear(&mut self) -> Vec<T> {
        let all = std::mem::replace(self, Self::new(self.max_sessions));
        all.sessions.into_values().map(|session| session.attachment).collect()
    }
}

fn check_room(of_others: usize, of_session: usize) -> Result<(), ErrorCode> {
    let fits = of_session <= MAX_SESSION_PARTITIONS && of_others + of_session <= MAX_PARTITIONS;
    if fits { Ok(()) } else { Err(ErrorCode::ShareSessionLimitReached) }
}
