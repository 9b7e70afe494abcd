//! Opens and ends share sessions, and ties them to their connections.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use model::ErrorCode;
use parking_lot::Mutex;
use replicas::Watchers;
use share::{INITIAL_EPOCH, SessionKey, SessionPartition, ShareSessions};

use super::Delivery;

pub(super) struct Sessions {
    pub cache: Mutex<ShareSessions<Arc<Member>>>,
    /// The number of connections that have opened a session.
    connections: AtomicU64,
}

/// A member of a share group, for the duration of one of its sessions.
pub struct Member {
    pub key: SessionKey,
    /// True once the member's session has ended. It is set before the member's records are released, and a fetch checks
    /// it under the share partition's lock before it acquires records. So a fetch that outlives its session cannot
    /// acquire records that nobody would release.
    has_left: AtomicBool,
    pub(super) fetches: Watchers,
}

/// Belongs to a connection, and ends that connection's sessions when it is dropped.
struct ConnectionGuard {
    number: u64,
    delivery: Weak<Delivery>,
}

impl Sessions {
    pub fn new(max_sessions: i32) -> Self {
        let cache = ShareSessions::new(usize::try_from(max_sessions).unwrap_or(0));
        Self { cache: Mutex::new(cache), connections: AtomicU64::new(0) }
    }

    pub fn clear(&self) {
        self.cache.lock().clear().iter().for_each(|member| member.leave());
    }
}

impl Member {
    pub(super) fn has_left(&self) -> bool {
        self.has_left.load(Ordering::SeqCst)
    }

    fn leave(&self) {
        self.has_left.store(true, Ordering::SeqCst);
        self.fetches.wake();
    }
}

impl Delivery {
    /// Applies a ShareFetch request to its session, or opens one. Returns the member, and all partitions of the
    /// session. A member that opens another session keeps its records, as in Kafka.
    ///
    /// # Errors
    /// SHARE_SESSION_NOT_FOUND, INVALID_SHARE_SESSION_EPOCH, SHARE_SESSION_LIMIT_REACHED.
    pub fn begin_fetch(
        self: &Arc<Self>,
        connection: &wire::Session,
        (key, epoch): (&SessionKey, i32),
        added: &[SessionPartition],
        forgotten: &[SessionPartition],
    ) -> Result<(Arc<Member>, Vec<SessionPartition>), ErrorCode> {
        let mut cache = self.sessions.cache.lock();
        if epoch != INITIAL_EPOCH {
            let member = cache.update(key, epoch, added, forgotten)?.clone();
            return Ok((member, cache.partitions(key)));
        }
        let guard = connection.share_sessions.get_or_init(|| {
            let number = self.sessions.connections.fetch_add(1, Ordering::Relaxed);
            Box::new(ConnectionGuard { number, delivery: Arc::downgrade(self) })
        });
        let guard: &ConnectionGuard = guard.downcast_ref().ok_or(ErrorCode::UnknownServerError)?;
        let member = Arc::new(Member { key: key.clone(), has_left: false.into(), fetches: Watchers::default() });
        if let Some(replaced) = cache.open(key, guard.number, added, member.clone())? {
            replaced.leave();
        }
        let partitions = cache.partitions(key);
        drop(cache);
        self.refresh(&key.group, &partitions);
        Ok((member, partitions))
    }

    /// Applies a ShareAcknowledge request to its session.
    ///
    /// # Errors
    /// SHARE_SESSION_NOT_FOUND, INVALID_SHARE_SESSION_EPOCH.
    pub fn begin_acknowledge(&self, key: &SessionKey, epoch: i32) -> Result<(), ErrorCode> {
        self.sessions.cache.lock().update(key, epoch, &[], &[]).map(drop)
    }

    /// Ends a session, and releases the records that its member has not acknowledged.
    pub fn close_session(&self, key: &SessionKey) {
        let closed = self.sessions.cache.lock().close(key);
        if let Some(member) = closed {
            member.leave();
            self.release(key);
        }
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        let Some(delivery) = self.delivery.upgrade() else { return };
        let closed = delivery.sessions.cache.lock().disconnect(self.number);
        for (key, member) in closed {
            delivery.counters.evicted_sessions.increment();
            member.leave();
            delivery.release(&key);
        }
    }
}
