//! Runs the syncs of a leader that is alone in its ISR. [`Leader::next_sync`] decides when one is needed.
//!
//! Each sync covers all that has been appended when it leaves the disk's queue. Unlike the syncs of `flush.messages`,
//! it does not hold the role. The first sync after a broker's death may have gigabytes to write, and a change of the
//! role that waited for it would suspend the replica, and so stop the acks=1 writes too.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};

use model::{ErrorCode, Offset};
use replication::leader::{Leader, LoneSync};
use storage::log::{Log, StorageError};
use storage::sync_queue::{Line, Next, QueuedSync, SyncQueue};

use super::{Partition, Role, syncs};

/// A lone leader's sync. The reference is weak, because the partition's log owns the queue.
struct QueuedLoneSync {
    partition: Weak<Partition>,
    sync: LoneSync,
    leader_term: u64,
}

impl QueuedSync for QueuedLoneSync {
    fn run(&self) -> Next {
        let Some(partition) = self.partition.upgrade() else { return Next::End };
        let next = match partition.sync_alone(self.sync, self.leader_term) {
            Ok(next) => next,
            Err(error) => {
                partition.syncs.fail(syncs::code_of(&error));
                Next::End
            }
        };
        partition.delayed_produces.wake();
        next
    }

    fn fail(&self) {
        if let Some(partition) = self.partition.upgrade() {
            partition.syncs.fail(ErrorCode::KafkaStorageError);
            partition.delayed_produces.wake();
        }
    }
}

fn queue_of(log: &Log, sync: LoneSync) -> &Arc<SyncQueue> {
    match sync {
        LoneSync::Awaited => &log.disk().lone_syncs,
        LoneSync::Precaution => &log.disk().precautions,
    }
}

impl Partition {
    /// Starts the sync that `leader` needs, if it needs one. Call this after each event that `leader` has handled.
    pub(super) fn start_lone_sync(self: &Arc<Self>, leader: &mut Leader, leader_term: u64) {
        if let Some(sync) = leader.next_sync() {
            self.queue_lone_sync(sync, leader_term);
        }
    }

    fn queue_lone_sync(self: &Arc<Self>, sync: LoneSync, leader_term: u64) {
        let queued = QueuedLoneSync { partition: Arc::downgrade(self), sync, leader_term };
        queue_of(&self.log(), sync).push(Line::of(&self.id.topic), Box::new(queued));
    }

    /// Syncs the log, and tells the leader state. A failed sync is not reported to it, so no other sync follows.
    fn sync_alone(self: &Arc<Self>, sync: LoneSync, leader_term: u64) -> Result<Next, StorageError> {
        let flushed_log = self.log();
        let flushed = flushed_log.flush(flushed_log.end_offset());

        // A move to another log directory may have closed that log. Holding the role waits for the end of the move,
        // which syncs the new log.
        let role = self.role.hold();
        let log = self.log();
        if Arc::ptr_eq(&log, &flushed_log) {
            flushed?;
        }
        let Role::Leader { leader, leader_term: current, .. } = &*role else {
            if self.finishes_lone_syncs.load(Relaxed) {
                // The leader state is gone, so it can neither ask for the sync of the appends that came during this
                // one, nor commit them.
                let end = log.end_offset();
                log.flush(end)?;
                log.set_high_watermark(end);
            }
            return Ok(Next::End);
        };
        if *current != leader_term {
            return Ok(Next::End);
        }
        let mut leader = leader.lock();
        let effects = leader.on_synced(Some(sync), log.recovery_point(), host::clock::uptime(), &*self.brokers);
        let following = leader.next_sync();
        drop(leader);
        self.apply_effects(&log, &effects);
        let Some(following) = following else { return Ok(Next::End) };
        if following == sync {
            return Ok(Next::Repeat(queue_of(&log, sync).clone()));
        }
        self.queue_lone_sync(following, leader_term);
        Ok(Next::End)
    }

    /// See [`Leader::awaits_sync`].
    pub(crate) fn awaits_lone_sync(&self, end: Offset) -> bool {
        match &*self.role.read() {
            Role::Leader { leader, .. } => leader.lock().awaits_sync(end),
            Role::Follower { .. } => false,
        }
    }
}
