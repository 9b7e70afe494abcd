//! The syncs that `flush.messages` demands of a leader or a follower (for which see `fetchers/syncing.rs`).
//!
//! An append does not wait for its sync. Instead, a thread of the disk's queue syncs everything that has been appended,
//! and only then reports these records to the leader state. So the high watermark never passes a record that still
//! needs a sync. All records that are appended during one sync share the next sync. Followers keep fetching meanwhile.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, OnceLock, Weak};

use model::ErrorCode;
use storage::log::StorageError;
use storage::sync_queue::{Line, Next, QueuedSync};
use tokio::sync::Notify;

use super::{Partition, Role};

/// The state of a partition's syncs.
#[derive(Default)]
pub(super) struct Syncs {
    /// True while a sync is queued or running. The replica cannot begin to follow or to lead during that time. If the
    /// metadata demands such a change, the replica is suspended until the sync ends.
    are_pending: AtomicBool,
    /// The error for the appends that wait for a sync. It is never cleared, because a log whose sync has failed is
    /// offline or closed for good.
    failure: OnceLock<ErrorCode>,
    ended: Notify,
}

impl Syncs {
    pub(super) fn are_pending(&self) -> bool {
        self.are_pending.load(SeqCst)
    }

    pub(super) fn failure(&self) -> Option<ErrorCode> {
        self.failure.get().copied()
    }

    pub(super) fn fail(&self, failure: ErrorCode) {
        self.failure.get_or_init(|| failure);
    }

    /// Marks the syncs as pending. Returns true if none was pending, so the caller must queue one.
    fn begin(&self) -> bool {
        !self.are_pending.swap(true, SeqCst)
    }

    /// Marks the syncs as finished, so the next append queues a new sync. Earlier appends have queued none, because
    /// they relied on the running one. This atomic swap makes their records visible to the caller, which must check
    /// whether they need another sync.
    fn end(&self) {
        self.are_pending.swap(false, SeqCst);
        self.ended.notify_waiters();
    }
}

/// Returns the error for the appends whose sync has failed.
pub(super) fn code_of(error: &StorageError) -> ErrorCode {
    match error {
        StorageError::Closed => ErrorCode::NotLeaderOrFollower,
        // The log has told its directory of the failure.
        _ => ErrorCode::KafkaStorageError,
    }
}

/// A sync for `flush.messages`. The reference is weak, because the partition's log owns the queue.
struct DemandedSync(Weak<Partition>);

impl QueuedSync for DemandedSync {
    fn run(&self) -> Next {
        let Some(partition) = self.0.upgrade() else { return Next::End };
        match partition.sync_once() {
            Ok(next) => next,
            Err(error) => {
                partition.fail_demanded_sync(code_of(&error));
                Next::End
            }
        }
    }

    fn fail(&self) {
        if let Some(partition) = self.0.upgrade() {
            partition.fail_demanded_sync(ErrorCode::KafkaStorageError);
        }
    }
}

impl Partition {
    /// Returns true if `flush.messages` demands no sync of the log.
    pub fn is_synced(&self) -> bool {
        let log = self.log.load();
        !log.needs_sync(log.end_offset())
    }

    /// Waits until the sync that is queued or running has ended, if there is one.
    pub(crate) async fn sync_ended(&self) {
        let ended = self.syncs.ended.notified();
        if self.syncs.are_pending() {
            ended.await;
        }
    }

    /// Makes sure that a follower's log gets synced. Returns false if it never will, because a sync has failed. Does
    /// not block.
    pub(crate) fn keep_syncing(self: &Arc<Self>) -> bool {
        if self.syncs.failure().is_some() {
            return false;
        }
        self.request_sync();
        true
    }

    /// Makes sure that the log gets synced up to its current end. After an append, call this while the role is
    /// still held, so that no change of the role misses the sync.
    pub(super) fn request_sync(self: &Arc<Self>) {
        if self.syncs.begin() {
            let sync = DemandedSync(Arc::downgrade(self));
            self.log().disk().syncs.push(Line::of(&self.id.topic), Box::new(sync));
        }
    }

    fn fail_demanded_sync(&self, failure: ErrorCode) {
        self.syncs.fail(failure);
        self.syncs.end();
        self.delayed_produces.wake();
    }

    fn sync_once(self: &Arc<Self>) -> Result<Next, StorageError> {
        let role = self.role.hold();
        let log = self.log();
        log.sync_if_needed()?;
        self.syncs.end();

        let end = log.end_offset();
        let needs_another = log.needs_sync(end);
        let released = if needs_another { log.recovery_point() } else { end };
        if let Role::Leader { leader, leader_term, .. } = &*role {
            let mut leader = leader.lock();
            let effects = leader.on_appended(released, host::clock::uptime(), &*self.brokers);
            self.start_lone_sync(&mut leader, *leader_term);
            drop(leader);
            self.apply_effects(&log, &effects);
        }
        self.delayed_produces.wake();
        Ok(if needs_another && self.syncs.begin() { Next::Repeat(log.disk().syncs.clone()) } else { Next::End })
    }
}
