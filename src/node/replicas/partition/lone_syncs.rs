//! Runs the syncs of a leader that is alone in its ISR. [`Leader::next_sync`] decides when one is needed.
//!
//! Each sync is a task that covers all that has been appended when it gets its turn. Unlike the syncs of
//! `flush.messages`, it does not hold the role. The first sync after a broker's death may have gigabytes to write, and
//! a change of the role that waited for it would suspend the replica, and so stop the acks=1 writes too.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use model::{ErrorCode, Offset};
use replication::leader::{Leader, LoneSync};
use storage::log::StorageError;

use super::{Partition, Role, syncs};

impl Partition {
    /// Starts the sync that `leader` needs, if it needs one. Call this after each event that `leader` has handled.
    pub(super) fn start_lone_sync(self: &Arc<Self>, leader: &mut Leader, leader_term: u64) {
        if let Some(sync) = leader.next_sync() {
            drop(host::task::spawn(self.clone().run_lone_sync(sync, leader_term)));
        }
    }

    async fn run_lone_sync(self: Arc<Self>, sync: LoneSync, leader_term: u64) {
        let disk = self.log().disk().clone();
        let turn = match sync {
            LoneSync::Awaited => disk.lone_syncs.take().await,
            LoneSync::Precaution => disk.precautions.take().await,
        };
        let this = self.clone();
        let synced = host::task::blocking(move || {
            let _turn = turn;
            this.sync_alone(sync, leader_term)
        });
        match synced.await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => self.syncs.fail(syncs::code_of(&error)),
            Err(_) => self.syncs.fail(ErrorCode::KafkaStorageError),
        }
        self.delayed_produces.wake();
    }

    /// Syncs the log, and tells the leader state. A failed sync is not reported to it, so no other sync follows.
    fn sync_alone(self: &Arc<Self>, sync: LoneSync, leader_term: u64) -> Result<(), StorageError> {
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
            return Ok(());
        };
        if *current != leader_term {
            return Ok(());
        }
        let mut leader = leader.lock();
        let effects = leader.on_synced(Some(sync), log.recovery_point(), host::clock::uptime(), &*self.brokers);
        self.start_lone_sync(&mut leader, leader_term);
        drop(leader);
        self.apply_effects(&log, &effects);
        Ok(())
    }

    /// See [`Leader::awaits_sync`].
    pub(crate) fn awaits_lone_sync(&self, end: Offset) -> bool {
        match &*self.role.read() {
            Role::Leader { leader, .. } => leader.lock().awaits_sync(end),
            Role::Follower { .. } => false,
        }
    }
}
