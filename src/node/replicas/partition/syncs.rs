//! The syncs that `flush.messages` demands of a leader.
//!
//! An append does not wait for its sync. One task syncs all that has been appended, and only then tells the leader's
//! state of these records, so the high watermark never passes one that needs a sync. All that is appended during one sync
//! shares the next. Followers fetch meanwhile.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, OnceLock};

use model::ErrorCode;
use storage::log::StorageError;

use super::{Partition, Role};

/// The state of a partition's syncs.
#[derive(Default)]
pub(super) struct Syncs {
    /// True while the task runs. The replica stays a leader for that long, although it may be suspended.
    are_pending: AtomicBool,
    /// The error for those who wait. A log whose sync has failed is offline or closed for good.
    failure: OnceLock<ErrorCode>,
}

impl Syncs {
    pub(super) fn are_pending(&self) -> bool {
        self.are_pending.load(SeqCst)
    }

    pub(super) fn failure(&self) -> Option<ErrorCode> {
        self.failure.get().copied()
    }

    /// Returns true if no task runs, so that the caller must sync.
    fn begin(&self) -> bool {
        !self.are_pending.swap(true, SeqCst)
    }

    /// From now on, an append starts another task. The caller sees the records of each append that has not.
    fn end(&self) {
        self.are_pending.swap(false, SeqCst);
    }
}

/// What the task does after a sync.
enum Next {
    Sync,
    End,
}

impl Partition {
    /// Has the log synced up to its present end. The caller holds the role.
    pub(super) fn request_sync(self: &Arc<Self>) {
        if self.syncs.begin() {
            drop(host::task::spawn(self.clone().sync_while_needed()));
        }
    }

    async fn sync_while_needed(self: Arc<Self>) {
        let failure = loop {
            let turn = self.log().disk().syncs.take().await;
            let this = self.clone();
            let synced = host::task::blocking(move || {
                let _turn = turn;
                this.sync_once()
            });
            match synced.await {
                Ok(Ok(Next::Sync)) => {}
                Ok(Ok(Next::End)) => return,
                Ok(Err(StorageError::Closed)) => break ErrorCode::NotLeaderOrFollower,
                // The log has told its directory of the failure.
                Ok(Err(_)) | Err(_) => break ErrorCode::KafkaStorageError,
            }
        };
        self.syncs.failure.get_or_init(|| failure);
        self.syncs.end();
        self.delayed_produces.wake();
    }

    fn sync_once(&self) -> Result<Next, StorageError> {
        let role = self.role.hold();
        let log = self.log();
        log.sync_if_needed()?;
        self.syncs.end();

        let end = log.end_offset();
        let needs_another = log.needs_sync(end);
        let released = if needs_another { log.recovery_point() } else { end };
        if let Role::Leader { leader, .. } = &*role {
            let effects = leader.lock().on_appended(released, host::clock::uptime(), &*self.brokers);
            self.apply_effects(&log, &effects);
        }
        self.delayed_produces.wake();
        Ok(if needs_another && self.syncs.begin() { Next::Sync } else { Next::End })
    }
}
