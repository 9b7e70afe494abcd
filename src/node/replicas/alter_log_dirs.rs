//! Moves replicas between the log directories of this broker, with one task per move (`ReplicaAlterLogDirsManager`,
//! KIP-113).
//!
//! [`AlterLogDirsManager::start`] starts a move. Its task copies records into a future log until the copy has caught
//! up. It then asks the controller to assign the new directory, and replaces the current log with the future log.
//! `replication::alter_log_dirs` decides on the next step, and `storage` does the copying.

mod task;

use std::sync::Arc;

use host::sync::Mutex;
use host::task::JoinHandle;
use model::{ErrorCode, TopicPartition};
use storage::manager::{LogManager, is_too_long_to_move};
use tokio::sync::{Semaphore, watch};
use tracing::{error, info, warn};

use crate::assignments::Assignments;
use crate::controller_link::ControllerLink;
use crate::metadata_cache::MetadataCache;
use crate::partition::{FutureReplica, Partition};
use crate::partitions::Partitions;
use crate::purgatory::Watchers;
use crate::throttles::Throttles;
use task::AlterLogDirsTask;

/// The moves in progress.
pub struct AlterLogDirsManager {
    metadata: Arc<MetadataCache>,
    logs: Arc<LogManager>,
    partitions: Arc<Partitions>,
    assignments: Arc<Assignments>,
    throttles: Arc<Throttles>,
    controller: Arc<dyn ControllerLink>,
    tasks: Mutex<Vec<JoinHandle<()>>>,
    stop: watch::Sender<bool>,
    /// Limits how many replicas are copied at the same time (`num.replica.alter.log.dirs.threads`).
    permits: Arc<Semaphore>,
    /// Wakes each move's task when new metadata is published.
    pub(crate) metadata_watchers: Watchers,
}

impl AlterLogDirsManager {
    /// Creates the manager, without any moves.
    pub(crate) fn new(
        metadata: Arc<MetadataCache>,
        logs: Arc<LogManager>,
        partitions: Arc<Partitions>,
        assignments: Arc<Assignments>,
        throttles: Arc<Throttles>,
        controller: Arc<dyn ControllerLink>,
    ) -> Self {
        let config = metadata.config();
        let threads = config.replication.alter_log_dirs_threads.and_then(|threads| usize::try_from(threads).ok());
        let permits = threads.unwrap_or(config.log_dirs.len()).max(1);
        Self {
            metadata,
            logs,
            partitions,
            assignments,
            throttles,
            controller,
            tasks: Mutex::default(),
            stop: watch::Sender::new(false),
            permits: Arc::new(Semaphore::new(permits)),
            metadata_watchers: Watchers::default(),
        }
    }

    fn begin(self: &Arc<Self>, partition: &Arc<Partition>, future: Arc<FutureReplica>) {
        partition.begin_move(future.clone());
        let (weak_moves, moving_partition, future_replica) = (Arc::downgrade(self), partition.clone(), future.clone());
        let task = AlterLogDirsTask::new(self, partition.clone(), future);
        let mut tasks = self.tasks.lock();
        tasks.retain(|task| !task.is_finished());
        let task = host::task::catch_future_panic(task.run(self.permits.clone()));
        tasks.push(host::task::spawn(async move {
            if let (Err(panic), Some(moves)) = (task.await, weak_moves.upgrade())
                && moving_partition.is_moving_to(&future_replica)
            {
                error!(partition = %moving_partition.id, panic, "failed to move the replica to another log directory");
                moves.cancel(&moving_partition);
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

    /// Starts to move the replica of a partition to the log directory with this path
    /// (`ReplicaManager.alterReplicaLogDirs`). If this broker has no replica yet, returns an error, but remembers the
    /// directory for when the replica is created. Blocks on the disk.
    ///
    /// # Errors
    /// As in Apache Kafka: INVALID_TOPIC_EXCEPTION, LOG_DIR_NOT_FOUND, KAFKA_STORAGE_ERROR, INVALID_REPLICA_ASSIGNMENT
    /// for a cordoned directory, REPLICA_NOT_AVAILABLE, UNKNOWN_TOPIC_OR_PARTITION.
    pub fn start(self: &Arc<Self>, at: &TopicPartition, path: &str) -> Result<(), ErrorCode> {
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
        let partition = match self.partitions.replica_by_name(&at.topic, at.partition) {
            Ok(partition) => partition,
            Err(ErrorCode::KafkaStorageError) => return Err(ErrorCode::KafkaStorageError),
            Err(error) => {
                self.logs.set_preferred_dir(at, dir);
                let partition_exists = error == ErrorCode::NotLeaderOrFollower;
                return Err(if partition_exists { ErrorCode::ReplicaNotAvailable } else { error });
            }
        };
        let _altering = partition.altering.lock();
        match partition.future() {
            Some(future) if Arc::ptr_eq(&future.dir, dir) => return Ok(()),
            Some(_) => self.cancel(&partition),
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
        info!(partition = %at, to = path, "started moving the replica to another log directory");
        self.begin(&partition, Arc::new(FutureReplica::new(log, dir.clone())));
        Ok(())
    }

    /// Resumes a move that was in progress when the broker stopped.
    pub(crate) fn resume(self: &Arc<Self>, partition: &Arc<Partition>) {
        let Some((log, dir)) = self.logs.future_log(&partition.id) else { return };
        info!(partition = %partition.id, to = %dir.path().display(), offset = %log.end_offset(), "resuming the replica's move to another log directory");
        self.begin(partition, Arc::new(FutureReplica::new(log, dir)));
    }

    /// Cancels the move of a replica and deletes the future log. If the current log has failed, the future log is kept
    /// until the broker restarts.
    fn cancel(&self, partition: &Partition) {
        if partition.end_move().is_none() {
            return;
        }
        if !partition.log().is_offline() {
            self.logs.discard_future_log(&partition.id);
        }
        self.assignments.report(partition);
    }
}
