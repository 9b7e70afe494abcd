//! Moves replicas between the log directories of this broker, with one task per move (`ReplicaAlterLogDirsManager`,
//! `ReplicaAlterLogDirsThread`, KIP-113).
//!
//! [`Node::alter_log_dir`] starts a move. Its task copies records into a future log until the copy has caught up. It
//! then asks the controller to assign the new directory, and replaces the current log with the future log.
//! `replication::alter_log_dirs` decides on the next step, and `storage` does the copying.

use std::sync::{Arc, Weak};
use std::time::Duration;

use config::NodeConfig;
use host::clock::Instant;
use host::task::JoinHandle;
use metadata::{MetadataVersion, Partition as PartitionRegistration};
use model::{DirectoryId, ErrorCode, TopicPartition};
use parking_lot::Mutex;
use replication::alter_log_dirs::{AssignedDirectory, PromotionStep};
use storage::log::{AppendError, CopyError, CopyStep};
use storage::manager::{ReplaceError, is_too_long_to_move};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, watch};
use tracing::{error, info, warn};

use crate::node::Node;
use crate::partition::{FutureReplica, Partition, ReplaceLogError};
use crate::watchers::Watchers;

/// Time to wait for a directory assignment to appear in the metadata before resending it to the controller.
const ASSIGN_RETRY: Duration = Duration::from_secs(1);

/// The moves in progress.
pub struct AlterLogDirsManager {
    /// Held while a request starts or cancels moves.
    altering: Mutex<()>,
    tasks: Mutex<Vec<JoinHandle<()>>>,
    stop: watch::Sender<bool>,
    /// Limits how many replicas are copied at the same time (`num.replica.alter.log.dirs.threads`).
    permits: Arc<Semaphore>,
    /// Wakes each move's task when new metadata is published.
    pub metadata_watchers: Watchers,
}

impl AlterLogDirsManager {
    /// Creates the manager, without any moves.
    pub fn new(config: &NodeConfig) -> Self {
        let threads = config.replication.alter_log_dirs_threads.and_then(|threads| usize::try_from(threads).ok());
        let permits = threads.unwrap_or(config.log_dirs.len()).max(1);
        Self {
            altering: Mutex::default(),
            tasks: Mutex::default(),
            stop: watch::Sender::new(false),
            permits: Arc::new(Semaphore::new(permits)),
            metadata_watchers: Watchers::default(),
        }
    }

    fn begin(&self, node: &Arc<Node>, partition: &Arc<Partition>, future: Arc<FutureReplica>) {
        partition.begin_move(future.clone());
        let (weak_node, moving_partition, future_replica) = (Arc::downgrade(node), partition.clone(), future.clone());
        let task = AlterLogDirsTask {
            node: Arc::downgrade(node),
            partition: partition.clone(),
            future,
            stop: self.stop.subscribe(),
            wakeup: Arc::default(),
            assigned: host::clock::monotonic(),
        };
        let mut tasks = self.tasks.lock();
        tasks.retain(|task| !task.is_finished());
        let task = host::task::catch_future_panic(task.run(self.permits.clone()));
        tasks.push(host::task::spawn(async move {
            if let (Err(panic), Some(node)) = (task.await, weak_node.upgrade())
                && moving_partition.is_moving_to(&future_replica)
            {
                error!(partition = %moving_partition.id, panic, "failed to move the replica to another log directory");
                node.cancel_move(&moving_partition);
            }
        }));
    }

    /// Stops all moves after their current step. They resume when the broker restarts.
    pub async fn stop(&self) {
        let _ = self.stop.send_replace(true);
        let tasks = std::mem::take(&mut *self.tasks.lock());
        for task in tasks {
            if let Err(error) = task.await {
                warn!(%error, "a task that moves a replica failed");
            }
        }
    }
}

impl Node {
    /// Starts to move the replica of a partition to the log directory with this path
    /// (`ReplicaManager.alterReplicaLogDirs`). If this broker has no replica yet, returns an error, but remembers the
    /// directory for when the replica is created. Blocks on the disk.
    ///
    /// # Errors
    /// As in Apache Kafka: INVALID_TOPIC_EXCEPTION, LOG_DIR_NOT_FOUND, KAFKA_STORAGE_ERROR, INVALID_REPLICA_ASSIGNMENT
    /// for a cordoned directory, REPLICA_NOT_AVAILABLE, UNKNOWN_TOPIC_OR_PARTITION.
    pub fn alter_log_dir(&self, at: &TopicPartition, path: &str) -> Result<(), ErrorCode> {
        let _altering = self.alter_log_dirs.altering.lock();
        if is_too_long_to_move(at) {
            return Err(ErrorCode::InvalidTopicException);
        }
        let dir = self.logs.dir_at(path).ok_or(ErrorCode::LogDirNotFound)?;
        if !dir.is_online() {
            return Err(ErrorCode::KafkaStorageError);
        }
        if dir.is_cordoned() {
            return Err(ErrorCode::InvalidReplicaAssignment);
        }
        let partition = match self.replica_by_name(&at.topic, at.partition) {
            Ok(partition) => partition,
            Err(ErrorCode::KafkaStorageError) => return Err(ErrorCode::KafkaStorageError),
            Err(error) => {
                self.logs.set_preferred_dir(at, dir);
                let partition_exists = error == ErrorCode::NotLeaderOrFollower;
                return Err(if partition_exists { ErrorCode::ReplicaNotAvailable } else { error });
            }
        };
        match partition.future() {
            Some(future) if Arc::ptr_eq(&future.dir, dir) => return Ok(()),
            Some(_) => self.cancel_move(&partition),
            None => {}
        }
        if self.logs.dir_of(at).is_some_and(|current| Arc::ptr_eq(&current, dir)) {
            return Ok(());
        }
        let config = partition.log().config();
        let log = self.logs.create_future_log(at, partition.topic_id, dir, &config).map_err(|error| {
            warn!(partition = %at, to = path, %error, "failed to move the replica to another log directory");
            error.code()
        })?;
        let Some(node) = self.me() else { return Err(ErrorCode::KafkaStorageError) };
        info!(partition = %at, to = path, "started moving the replica to another log directory");
        self.alter_log_dirs.begin(&node, &partition, Arc::new(FutureReplica::new(log, dir.clone())));
        Ok(())
    }

    /// Resumes a move that was in progress when the broker stopped.
    pub fn resume_move(&self, partition: &Arc<Partition>) {
        let (Some((log, dir)), Some(node)) = (self.logs.future_log(&partition.id), self.me()) else { return };
        info!(partition = %partition.id, to = %dir.path().display(), offset = %log.end_offset(), "resuming the replica's move to another log directory");
        self.alter_log_dirs.begin(&node, partition, Arc::new(FutureReplica::new(log, dir)));
    }

    /// Cancels the move of a replica and deletes the future log. If the current log has failed, the future log is kept
    /// until the broker restarts.
    pub fn cancel_move(&self, partition: &Partition) {
        if partition.end_move().is_none() {
            return;
        }
        if !partition.log().is_offline() {
            self.logs.discard_future_log(&partition.id);
        }
        self.report_directory(partition);
    }

    /// Calls [`Node::report_directory_if_changed`] with the published metadata.
    pub fn report_directory(&self, partition: &Partition) {
        let published = self.published();
        let topic = published.image.topic_by_id(partition.topic_id);
        if let Some(registered) = topic.and_then(|topic| topic.partitions.get(&partition.id.partition)) {
            self.report_directory_if_changed(partition, registered);
        }
    }

    /// Queues a directory assignment for the controller if the metadata does not show the expected log directory
    /// (KIP-858). The expected directory is normally the replica's current directory. When a move is about to complete,
    /// it is the move's target.
    pub fn report_directory_if_changed(&self, partition: &Partition, registered: &PartitionRegistration) {
        let Some(dir) = self.logs.dir_of(&partition.id) else { return };
        let directory = match partition.log().is_corrupt() && registered.replicas.len() > 1 {
            // Report a damaged replica as lost even though its directory works, so that another broker becomes leader.
            true => DirectoryId::LOST_DIR,
            false => partition.future().and_then(|future| future.directory()).unwrap_or(dir.id()),
        };
        if registered.directory(self.id()) != Some(directory) && !directory.is_zero() {
            let key = (partition.topic_id, partition.id.partition);
            self.pending_assignments.lock().insert(key, directory);
        }
    }

    fn assigned_directory(&self, partition: &Partition) -> AssignedDirectory {
        let image = &self.published().image;
        if !image.metadata_version().is_some_and(MetadataVersion::has_directories) {
            return AssignedDirectory::Unsupported;
        }
        let topic = image.topic_by_id(partition.topic_id);
        let registered = topic.and_then(|topic| topic.partitions.get(&partition.id.partition));
        AssignedDirectory::Directory(registered.and_then(|registered| registered.directory(self.id())))
    }
}

/// The move of one replica.
struct AlterLogDirsTask {
    node: Weak<Node>,
    partition: Arc<Partition>,
    future: Arc<FutureReplica>,
    stop: watch::Receiver<bool>,
    wakeup: Arc<Notify>,
    /// When the directory assignment was last sent to the controller.
    assigned: Instant,
}

/// What the task does after a step of the move.
enum NextStep {
    /// Do the next step at once.
    Continue,
    /// Wait for new records or new metadata, up to this timeout.
    Wait(Duration),
    /// End the task: the replica has moved, the move was cancelled, or the node stops.
    Stop,
}

impl AlterLogDirsTask {
    async fn run(mut self, permits: Arc<Semaphore>) {
        self.partition.log_dir_move.park(&self.wakeup);
        let mut permit = None;
        let (mut has_caught_up, mut is_watching_metadata) = (false, false);
        while let Some(node) = self.node.upgrade() {
            if *self.stop.borrow() || !self.is_current(&node) {
                return;
            }
            if !is_watching_metadata {
                node.alter_log_dirs.metadata_watchers.park(&self.wakeup);
                is_watching_metadata = true;
            }
            let next = if !has_caught_up && permit.is_none() {
                drop(node);
                permit = self.acquire_permit(&permits).await;
                NextStep::Continue
            } else if let Some(throttled_until) = node.throttles.alter_log_dirs.free_at() {
                // The copy is throttled. Cap the sleep, so that a raised rate limit is noticed soon.
                let ms = throttled_until.min(node.backoff().at_most()).ms_since(host::clock::uptime());
                drop(node);
                self.sleep(Duration::from_millis(ms.max(1).unsigned_abs())).await;
                NextStep::Continue
            } else {
                self.step(&node, &mut has_caught_up).await
            };
            if has_caught_up {
                permit = None;
            }
            match next {
                NextStep::Continue => {}
                NextStep::Stop => return,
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
    fn is_current(&self, node: &Node) -> bool {
        let hosted = node.partitions.get(self.partition.topic_id, self.partition.id.partition);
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

    async fn step(&mut self, node: &Arc<Node>, has_caught_up: &mut bool) -> NextStep {
        let max_bytes = usize::try_from(node.config().replication.fetch_max_bytes).unwrap_or(0).max(1);
        let copied = self.on_disk(move |replicas| {
            replicas.future.log.copy_from(&replicas.partition.log(), max_bytes, host::clock::now())
        });
        let copied = match copied.await {
            Some(Ok(copied)) => copied,
            Some(Err(error)) => return self.failed(node, &error),
            None => return NextStep::Stop,
        };
        // The copy step may have advanced the future replica's log start offset. Wake the DeleteRecords requests, which
        // wait for that offset as well as for those of the other replicas.
        self.partition.delayed_deletes.wake();
        match copied {
            CopyStep::Copied(bytes) => {
                node.throttles.alter_log_dirs.record(usize::try_from(bytes).unwrap_or(usize::MAX));
                return NextStep::Continue;
            }
            CopyStep::NotReady => return NextStep::Wait(self.backoff(node)),
            CopyStep::CaughtUp => {}
        }
        if !*has_caught_up {
            *has_caught_up = true;
            // Flush the future log now to shorten the log swap, during which appends are blocked.
            let logs = node.logs.clone();
            let flushed = self.on_disk(move |replicas| {
                logs.write_log_start_checkpoint(&replicas.future.dir);
                replicas.future.log.flush(replicas.future.log.end_offset())
            });
            match flushed.await {
                Some(Ok(())) => {}
                Some(Err(error)) => return self.failed(node, &CopyError::Future(error)),
                None => return NextStep::Stop,
            }
        }
        match self.future.next(true, node.assigned_directory(&self.partition)) {
            PromotionStep::Copy => NextStep::Continue,
            PromotionStep::Assign => {
                self.assign(node).await;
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
                    self.assign(node).await;
                }
                NextStep::Continue
            }
            PromotionStep::Replace => self.replace(node).await,
        }
    }

    /// Asks the controller to assign the replica to the target log directory.
    async fn assign(&mut self, node: &Node) {
        self.assigned = host::clock::monotonic();
        let key = (self.partition.topic_id, self.partition.id.partition);
        node.pending_assignments.lock().insert(key, self.future.dir.id());
        node.assign_directories().await;
    }

    async fn replace(&self, node: &Arc<Node>) -> NextStep {
        let logs = node.logs.clone();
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
            Some(Err(ReplaceLogError::Copy(error))) => self.failed(node, &error),
            Some(Err(ReplaceLogError::Future(error))) => self.failed(node, &CopyError::Future(error)),
            Some(Err(ReplaceLogError::Replace(error))) => {
                error!(partition = %self.partition.id, %error, "failed to move the replica to another log directory");
                if let ReplaceError::Storage(_) = error {
                    node.lifecycle.wake();
                }
                node.cancel_move(&self.partition);
                NextStep::Stop
            }
        }
    }

    fn failed(&self, node: &Node, error: &CopyError) -> NextStep {
        let partition = &self.partition;
        match error {
            // Do not retry: every retry would fail on the same damaged batch and delay other moves. The code after
            // this `match` cancels the move.
            CopyError::Rejected(AppendError::Batch(_)) => {}
            CopyError::Rejected(error) => {
                warn!(partition = %partition.id, %error, "copying to the future replica failed; retrying");
                return NextStep::Wait(self.backoff(node));
            }
            CopyError::Current(cause) => node.logs.failed(&partition.id, cause),
            CopyError::Future(cause) => node.logs.future_log_failed(&partition.id, cause),
        }
        if !*self.stop.borrow() && self.is_current(node) {
            error!(partition = %partition.id, %error, "failed to move the replica to another log directory");
            node.lifecycle.wake();
            node.cancel_move(partition);
        }
        NextStep::Stop
    }

    fn backoff(&self, node: &Node) -> Duration {
        let ms = node.config().replication.fetch_backoff_ms;
        Duration::from_millis(ms.max(1).unsigned_abs().into())
    }

    /// Runs `work` on a thread that may block. If `work` panics, cancels the move and returns `None`.
    async fn on_disk<T: Send + 'static>(&self, work: impl FnOnce(&MovedReplica) -> T + Send + 'static) -> Option<T> {
        let replicas = MovedReplica { partition: self.partition.clone(), future: self.future.clone() };
        match host::task::blocking(move || work(&replicas)).await {
            Ok(done) => Some(done),
            Err(error) => {
                error!(partition = %self.partition.id, %error, "failed to move the replica to another log directory");
                if let Some(node) = self.node.upgrade()
                    && error.is_panic()
                    && self.is_current(&node)
                {
                    node.cancel_move(&self.partition);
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
