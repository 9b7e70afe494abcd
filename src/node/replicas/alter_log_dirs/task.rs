//! The task that moves one replica to another log directory (`ReplicaAlterLogDirsThread`).

use std::sync::{Arc, Weak};
use std::time::Duration;

use host::clock::Instant;
use host::troubles::Trouble;
use replication::alter_log_dirs::PromotionStep;
use storage::log::{AppendError, CopyError, CopyStep, StorageError};
use storage::manager::ReplaceError;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, watch};
use tracing::{error, info, warn};

use super::AlterLogDirsManager;
use crate::partition::{FutureReplica, Partition, ReplaceLogError, Standing};

/// Time to wait for a directory assignment to appear in the metadata before resending it to the controller.
const ASSIGN_RETRY: Duration = Duration::from_secs(1);
/// The time after which a move tries again if the target directory had no room.
const ROOM_RETRY: Duration = Duration::from_secs(1);

/// The move of one replica.
pub(super) struct AlterLogDirsTask {
    moves: Weak<AlterLogDirsManager>,
    partition: Arc<Partition>,
    future: Arc<FutureReplica>,
    stop: watch::Receiver<bool>,
    wakeup: Arc<Notify>,
    /// When the directory assignment was last sent to the controller.
    assigned: Instant,
    has_waited_for_room: bool,
}

/// What the task does after a step of the move.
enum NextStep {
    /// Do the next step at once.
    Continue,
    /// Wait for new records or new metadata, up to this timeout.
    Wait(Duration),
    /// Wait for disk space, and let other moves copy meanwhile.
    WaitForRoom,
    /// End the task: the replica has moved, the move was cancelled, or the node stops.
    Stop,
}

impl AlterLogDirsTask {
    pub(super) fn new(moves: &Arc<AlterLogDirsManager>, partition: Arc<Partition>, future: Arc<FutureReplica>) -> Self {
        let (stop, assigned) = (moves.stop.subscribe(), host::clock::monotonic());
        Self {
            moves: Arc::downgrade(moves),
            partition,
            future,
            stop,
            wakeup: Arc::default(),
            assigned,
            has_waited_for_room: false,
        }
    }

    pub(super) async fn run(mut self, permits: Arc<Semaphore>) {
        self.partition.log_dir_move.park(&self.wakeup);
        let mut permit = None;
        let (mut has_caught_up, mut is_watching_metadata) = (false, false);
        while let Some(moves) = self.moves.upgrade() {
            if *self.stop.borrow() || !self.is_current(&moves) {
                return;
            }
            if !is_watching_metadata {
                moves.metadata_watchers.park(&self.wakeup);
                is_watching_metadata = true;
            }
            let next = if !has_caught_up && permit.is_none() {
                drop(moves);
                permit = self.acquire_permit(&permits).await;
                NextStep::Continue
            } else if let Some(throttled_until) = moves.throttles.alter_log_dirs.free_at() {
                // The copy is throttled. Cap the sleep, so that a raised rate limit is noticed soon.
                let ms = throttled_until.min(moves.metadata.backoff().at_most()).ms_since(host::clock::uptime());
                drop(moves);
                self.sleep(Duration::from_millis(ms.max(1).unsigned_abs())).await;
                NextStep::Continue
            } else {
                self.step(&moves, &mut has_caught_up).await
            };
            if has_caught_up {
                permit = None;
            }
            match next {
                NextStep::Continue => {}
                NextStep::Stop => return,
                NextStep::WaitForRoom => {
                    permit = None;
                    self.sleep(ROOM_RETRY).await;
                }
                NextStep::Wait(max_wait) => {
                    let ended = &self.future.ended;
                    tokio::select! {
                        biased;
                        _ = self.stop.changed() => {}
                        () = ended.notified() => {}
                        _ = host::task::timeout(max_wait, self.wakeup.notified()) => {}
                    }
                }
            }
        }
    }

    /// Returns true if the partition is still hosted, and this move has not been cancelled or replaced.
    fn is_current(&self, moves: &AlterLogDirsManager) -> bool {
        let hosted = moves.partitions.get(self.partition.topic_id, self.partition.id.partition);
        hosted.is_some_and(|hosted| Arc::ptr_eq(&hosted, &self.partition)) && self.partition.is_moving_to(&self.future)
    }

    /// Waits for a permit to copy. Returns `None` if the move is cancelled or the node stops first.
    async fn acquire_permit(&mut self, permits: &Arc<Semaphore>) -> Option<OwnedSemaphorePermit> {
        tokio::select! {
            biased;
            _ = self.stop.changed() => None,
            () = self.future.ended.notified() => None,
            permit = permits.clone().acquire_owned() => permit.ok(),
        }
    }

    async fn sleep(&mut self, time: Duration) {
        tokio::select! {
            biased;
            _ = self.stop.changed() => {}
            () = self.future.ended.notified() => {}
            () = host::task::sleep(time) => {}
        }
    }

    async fn step(&mut self, moves: &AlterLogDirsManager, has_caught_up: &mut bool) -> NextStep {
        let max_bytes = usize::try_from(moves.metadata.config().replication.fetch_max_bytes).unwrap_or(0).max(1);
        let copied = self.on_disk(move |replicas| {
            replicas.future.log.copy_from(&replicas.partition.log(), max_bytes, host::clock::now())
        });
        let copied = match copied.await {
            Some(Ok(copied)) => copied,
            Some(Err(error)) => return self.failed(moves, &error),
            None => return NextStep::Stop,
        };
        // The copy step may have advanced the future replica's log start offset. Wake the DeleteRecords requests, which
        // wait for that offset as well as for those of the other replicas.
        self.partition.delayed_deletes.wake();
        match copied {
            CopyStep::Copied(bytes) => {
                moves.throttles.alter_log_dirs.record(usize::try_from(bytes).unwrap_or(usize::MAX));
                return NextStep::Continue;
            }
            CopyStep::NotReady => return NextStep::Wait(self.backoff(moves)),
            CopyStep::CaughtUp => {}
        }
        if !*has_caught_up {
            *has_caught_up = true;
            // Flush the future log now to shorten the log swap, during which appends are blocked.
            let logs = moves.logs.clone();
            let flushed = self.on_disk(move |replicas| {
                logs.write_log_start_checkpoint(&replicas.future.dir);
                replicas.future.log.flush(replicas.future.log.end_offset())
            });
            match flushed.await {
                Some(Ok(())) => {}
                Some(Err(error)) => return self.failed(moves, &CopyError::Future(error)),
                None => return NextStep::Stop,
            }
        }
        match self.future.next(true, moves.assignments.assigned(&self.partition)) {
            PromotionStep::Copy => NextStep::Continue,
            PromotionStep::Assign => {
                self.assign(moves).await;
                NextStep::Continue
            }
            PromotionStep::Wait => {
                let mut stop = self.stop.clone();
                // Use a fixed deadline. Every append wakes this task, so a timeout counted from now would keep
                // postponing the retry.
                let retry_at = self.assigned.plus(ASSIGN_RETRY);
                let has_timed_out = tokio::select! {
                    biased;
                    _ = stop.changed() => false,
                    () = self.future.ended.notified() => false,
                    woken = host::task::timeout_at(retry_at, self.wakeup.notified()) => woken.is_err(),
                };
                if has_timed_out {
                    self.assign(moves).await;
                }
                NextStep::Continue
            }
            PromotionStep::Replace => self.replace(moves).await,
        }
    }

    /// Asks the controller to assign the replica to the target log directory.
    async fn assign(&mut self, moves: &AlterLogDirsManager) {
        self.assigned = host::clock::monotonic();
        // Leave the assignment alone while the replica hands over its leadership (`handovers.rs`). The handover has
        // reported the replica as being in a lost directory, and can only end once the metadata shows that. Assigning
        // the target directory now would overwrite that report.
        if self.partition.standing() == Standing::Leaving {
            return;
        }
        moves.assignments.add(self.partition.topic_id, self.partition.id.partition, self.future.dir.id());
        moves.assignments.send().await;
    }

    async fn replace(&mut self, moves: &AlterLogDirsManager) -> NextStep {
        let logs = moves.logs.clone();
        let replaced = self.on_disk(move |replicas| {
            let swap = || logs.replace_current_with_future_log(&replicas.partition.id);
            let replaced = replicas.partition.replace_with_future(&replicas.future, swap, host::clock::now());
            logs.write_stale_checkpoints();
            replaced
        });
        match replaced.await {
            None => NextStep::Stop,
            Some(Ok(true)) => {
                info!(partition = %self.partition.id, to = %self.future.dir.path().display(), "the replica has moved to another log directory");
                NextStep::Stop
            }
            Some(Ok(false)) => NextStep::Continue,
            Some(Err(ReplaceLogError::Copy(error))) => self.failed(moves, &error),
            Some(Err(ReplaceLogError::Future(error))) => self.failed(moves, &CopyError::Future(error)),
            Some(Err(ReplaceLogError::Replace(error))) => {
                error!(partition = %self.partition.id, %error, "failed to move the replica to another log directory");
                if let ReplaceError::Storage(_) = error {
                    moves.controller.send_heartbeat();
                }
                moves.cancel(&self.partition);
                NextStep::Stop
            }
        }
    }

    fn failed(&mut self, moves: &AlterLogDirsManager, error: &CopyError) -> NextStep {
        let partition = &self.partition;
        let log = partition.log();
        let may_heal = log.repair().has_suspects() || (log.repair().has_damage() && partition.expects_repair());
        match error {
            CopyError::Current(storage::log::StorageError::Corrupt(_)) if may_heal && !log.is_offline() => {
                Trouble::DirectoryMove.recurs(&partition.id, error, self.backoff(moves));
                return NextStep::Wait(self.backoff(moves));
            }
            // Do not retry: every retry would fail on the same damaged batch and delay other moves. The code after
            // this `match` cancels the move.
            CopyError::Rejected(AppendError::Batch(_)) => {}
            CopyError::Rejected(error) => {
                warn!(partition = %partition.id, %error, "copying to the future replica failed; retrying");
                Trouble::DirectoryMove.recurs(&partition.id, error, self.backoff(moves));
                return NextStep::Wait(self.backoff(moves));
            }
            CopyError::Future(StorageError::Full(cause)) => {
                if !std::mem::replace(&mut self.has_waited_for_room, true) {
                    warn!(partition = %partition.id, %cause, "the move to another log directory waits for disk space");
                }
                Trouble::DirectoryMove.recurs(&partition.id, cause, ROOM_RETRY);
                return NextStep::WaitForRoom;
            }
            CopyError::Current(cause) => moves.logs.failed(&partition.id, cause),
            CopyError::Future(cause) => moves.logs.future_log_failed(&partition.id, cause),
        }
        if !*self.stop.borrow() && self.is_current(moves) {
            error!(partition = %partition.id, %error, "failed to move the replica to another log directory");
            moves.controller.send_heartbeat();
            moves.cancel(partition);
        }
        NextStep::Stop
    }

    fn backoff(&self, moves: &AlterLogDirsManager) -> Duration {
        let ms = moves.metadata.config().replication.fetch_backoff_ms;
        Duration::from_millis(ms.max(1).unsigned_abs().into())
    }

    /// Runs `work` on a thread that may block. If `work` panics, cancels the move and returns `None`.
    async fn on_disk<T: Send + 'static>(&self, work: impl FnOnce(&MovedReplica) -> T + Send + 'static) -> Option<T> {
        let replicas = MovedReplica { partition: self.partition.clone(), future: self.future.clone() };
        match host::task::blocking(move || work(&replicas)).await {
            Ok(done) => Some(done),
            Err(error) => {
                error!(partition = %self.partition.id, %error, "failed to move the replica to another log directory");
                if let Some(moves) = self.moves.upgrade()
                    && error.is_panic()
                    && self.is_current(&moves)
                {
                    moves.cancel(&self.partition);
                }
                None
            }
        }
    }
}

/// The current replica and its future replica.
struct MovedReplica {
    partition: Arc<Partition>,
    future: Arc<FutureReplica>,
}
