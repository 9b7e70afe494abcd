//! Closes all logs at shutdown, and marks their directories as cleanly shut down (`LogManager.shutdown`).
//!
//! Closing a log takes several syncs. So the logs are closed in the sync queue of their disk, which runs many at once.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use host::task::JoinError;
use model::{BrokerEpoch, TopicPartition};
use tokio::sync::watch;

use super::{Directory, Hosted, LogManager};
use crate::dirs::{self, LogDir};
use crate::log::StorageError;
use crate::sync_queue::{Line, Next, QueuedSync};

/// A log that waits in its disk's queue to be closed.
struct QueuedClose {
    logs: Arc<LogManager>,
    at: TopicPartition,
    hosted: Hosted,
    /// The stop waits until all these receivers are dropped.
    _is_pending: watch::Receiver<()>,
}

impl QueuedSync for QueuedClose {
    fn run(&self) -> Next {
        // Wait for a deletion or a move of this log that is still under way.
        self.logs.changes.begin().of(&self.at, || close(&self.at, &self.hosted));
        Next::End
    }

    fn fail(&self) {
        self.hosted.dir.fail(format!("{} could not be closed, because of a panic", self.at));
    }
}

/// Closes a log, unless its directory has failed. Does nothing if the log is closed already.
fn close(at: &TopicPartition, Hosted { log, dir }: &Hosted) {
    if !dir.is_online() {
        return;
    }
    match log.close() {
        Ok(()) => {}
        // Corruption affects only this log, so warn and leave the directory online.
        Err(error @ StorageError::Corrupt(_)) => tracing::warn!(partition = %at, %error, "cannot close log"),
        Err(error) => {
            dir.fail(format!("{at} could not be closed: {error}"));
        }
    }
}

impl LogManager {
    /// Closes all logs, writes all checkpoints and the clean shutdown markers, and releases the directories. `epoch` is
    /// the broker epoch, -1 if there is none. A directory gets no marker if it has failed, or if one of its logs needs
    /// recovery.
    ///
    /// # Errors
    /// A thread has panicked.
    pub async fn stop(self: Arc<Self>, epoch: BrokerEpoch) -> Result<(), JoinError> {
        let logs = self.clone();
        host::task::blocking(move || logs.take_failed_dirs_offline()).await?;
        let pending = watch::Sender::new(());
        for (at, hosted) in self.all_to_close() {
            // An offline log cannot be synced, and the queue of a failed disk may be stuck.
            if hosted.log.is_offline() {
                continue;
            }
            let queue = hosted.dir.disk().lone_syncs.clone();
            let line = Line::of(&at.topic);
            queue
                .push(line, Box::new(QueuedClose { logs: self.clone(), at, hosted, _is_pending: pending.subscribe() }));
        }
        pending.closed().await;
        host::task::blocking(move || self.shutdown(epoch)).await
    }

    /// Does the work of [`LogManager::stop`] on this thread. Logs that are still open, for example because they were
    /// created during the stop, are closed one after the other.
    pub(crate) fn shutdown(&self, epoch: BrokerEpoch) {
        let _lock = self.changes.exclude_all();
        self.take_failed_dirs_offline();
        for (at, hosted) in self.all_to_close() {
            close(&at, &hosted);
        }
        for directory in &self.dirs {
            let dir = &directory.dir;
            let is_loaded = directory.loaded.load(Ordering::Acquire);
            // The marker makes the next startup skip recovery, so it is written only if all logs and checkpoints are
            // flushed.
            let marked_clean = dir.is_online()
                && is_loaded
                && self.write_checkpoints(dir)
                && !self.needs_recovery(directory)
                && dir.watch(dirs::mark_clean_shutdown(dir.path(), epoch)).is_ok();
            // A node that is only a controller loads no logs, so it leaves none to recover.
            if is_loaded && !marked_clean {
                tracing::warn!(dir = %dir.path().display(), "unclean shutdown: the next startup will recover logs");
            }
            self.store_intact(dir);
            directory.lock.lock().take();
        }
    }

    /// Returns true if the directory needs recovery at the next startup. That is the case if a log is corrupt (and so
    /// was not flushed), or if a log could not be opened after an unclean shutdown or for lack of room.
    fn needs_recovery(&self, directory: &Directory) -> bool {
        let is_here = |dir: &Arc<LogDir>| Arc::ptr_eq(dir, &directory.dir);
        let has_unopened = self.unopened.lock().values().any(|unopened| is_here(&unopened.dir));
        let mut logs = self.all_hosted().into_iter().chain(self.all_future_logs());
        let has_corrupt = logs.any(|(_, hosted)| is_here(&hosted.dir) && hosted.log.is_corrupt());
        let awaits_room = self.unopened.lock().values().any(|it| is_here(&it.dir) && it.awaited.is_some());
        has_corrupt || awaits_room || (has_unopened && directory.clean.is_none())
    }

    fn all_to_close(&self) -> Vec<(TopicPartition, Hosted)> {
        [self.all_hosted(), self.all_future_logs(), self.all_undecided()].concat()
    }
}
