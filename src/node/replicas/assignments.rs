//! Reports the log directories of replicas to the controller (AssignReplicasToDirs). When a directory fails, the
//! controller then knows which replicas are offline (KIP-858, `AssignmentsManager`).

use std::collections::BTreeMap;
use std::sync::Arc;

use host::sync::Mutex;
use indexmap::IndexMap;
use kafka_protocol::messages::assign_replicas_to_dirs_request::{DirectoryData, PartitionData, TopicData};
use kafka_protocol::messages::{AssignReplicasToDirsRequest, BrokerId};
use metadata::{MetadataVersion, Partition as PartitionRegistration};
use model::{DirectoryId, ErrorCode, PartitionIndex, TopicId};
use replication::alter_log_dirs::AssignedDirectory;
use storage::manager::LogManager;

use crate::controller_link::{ControllerLink, MAX_PARTITIONS};
use crate::metadata_cache::MetadataCache;
use crate::partition::{Partition, Standing};

/// The assignments of replicas to log directories.
pub struct Assignments {
    metadata: Arc<MetadataCache>,
    logs: Arc<LogManager>,
    controller: Arc<dyn ControllerLink>,
    /// The assignments that the controller has not been told of.
    pub pending: Mutex<BTreeMap<(TopicId, PartitionIndex), DirectoryId>>,
}

impl Assignments {
    pub(crate) fn new(
        metadata: Arc<MetadataCache>,
        logs: Arc<LogManager>,
        controller: Arc<dyn ControllerLink>,
    ) -> Self {
        Self { metadata, logs, controller, pending: Mutex::default() }
    }

    /// Queues an assignment for the next request.
    pub(crate) fn add(&self, topic: TopicId, index: PartitionIndex, directory: DirectoryId) {
        self.pending.lock().insert((topic, index), directory);
    }

    /// Calls [`Assignments::report_if_changed`] with the published metadata.
    pub(crate) fn report(&self, partition: &Partition) {
        let published = self.metadata.published();
        let topic = published.image.topic_by_id(partition.topic_id);
        if let Some(registered) = topic.and_then(|topic| topic.partitions.get(&partition.id.partition)) {
            self.report_if_changed(partition, registered);
        }
    }

    /// Queues a directory assignment for the controller if the metadata does not show the expected log directory
    /// (KIP-858). The expected directory is normally the replica's current directory. When a move is about to complete,
    /// it is the move's target.
    pub(crate) fn report_if_changed(&self, partition: &Partition, registered: &PartitionRegistration) {
        let Some(dir) = self.logs.dir_of(&partition.id) else { return };
        let target = partition.future().and_then(|future| future.directory());
        // A replica is reported as being in a lost directory if it is handing over its leadership, or if it is corrupt
        // and not the only replica. Its real directory is online, but the report makes the controller take the replica
        // offline, and elect another leader if this replica led.
        let directory = match partition.standing() {
            _ if partition.log().is_corrupt() && registered.replicas.len() > 1 => DirectoryId::LOST_DIR,
            Standing::Leaving => DirectoryId::LOST_DIR,
            Standing::Away => target.unwrap_or(DirectoryId::LOST_DIR),
            Standing::Serving | Standing::Draining => target.unwrap_or(dir.id()),
        };
        if registered.directory(self.metadata.id()) != Some(directory) && !directory.is_zero() {
            self.add(partition.topic_id, partition.id.partition, directory);
        }
    }

    /// Returns the directory that the published metadata assigns to a replica.
    pub(crate) fn assigned(&self, partition: &Partition) -> AssignedDirectory {
        let image = &self.metadata.published().image;
        if !image.metadata_version().is_some_and(MetadataVersion::has_directories) {
            return AssignedDirectory::Unsupported;
        }
        let topic = image.topic_by_id(partition.topic_id);
        let registered = topic.and_then(|topic| topic.partitions.get(&partition.id.partition));
        AssignedDirectory::Directory(registered.and_then(|registered| registered.directory(self.metadata.id())))
    }

    /// Reports all pending directory assignments: replicas whose directory differs from the one in the metadata.
    pub async fn send(&self) {
        let requests = self.pending.lock().len().div_ceil(MAX_PARTITIONS);
        for _ in 0..requests {
            self.send_some().await;
        }
    }

    async fn send_some(&self) {
        let replicas = Vec::from_iter(std::iter::from_fn(|| self.pending.lock().pop_first()).take(MAX_PARTITIONS));
        if replicas.is_empty() {
            return;
        }
        let mut directories: IndexMap<DirectoryId, IndexMap<TopicId, Vec<PartitionData>>> = IndexMap::new();
        for ((topic, index), directory) in &replicas {
            let partition = PartitionData::default().with_partition_index(index.0);
            directories.entry(*directory).or_default().entry(*topic).or_default().push(partition);
        }
        let directories = directories.into_iter().map(|(id, topics)| {
            let topics = topics
                .into_iter()
                .map(|(id, partitions)| TopicData::default().with_topic_id(id.0).with_partitions(partitions));
            DirectoryData::default().with_id(id.0).with_topics(topics.collect())
        });
        let request = AssignReplicasToDirsRequest::default()
            .with_broker_id(BrokerId(self.metadata.id().0))
            .with_broker_epoch(self.metadata.epoch().0)
            .with_directories(directories.collect());
        match self
            .controller
            .assign_replicas_to_dirs(request)
            .await
            .map(|response| ErrorCode::from_code(response.error_code))
        {
            // Retry only if the whole request fails. Ignore errors of single partitions, such as for a partition that
            // was deleted meanwhile.
            Ok(Some(ErrorCode::None)) => {}
            failed => {
                tracing::debug!(response = ?failed, "AssignReplicasToDirs failed and will be retried");
                // Requeue the assignments, without overwriting newer ones made meanwhile.
                let mut pending = self.pending.lock();
                for (key, directory) in replicas {
                    pending.entry(key).or_insert(directory);
                }
            }
        }
    }
}
