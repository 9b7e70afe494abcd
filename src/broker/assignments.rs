//! Reports the log directories of replicas to the controller (AssignReplicasToDirs). When a directory fails, the
//! controller then knows which replicas are offline (KIP-858, `AssignmentsManager`).

use indexmap::IndexMap;
use kafka_protocol::messages::assign_replicas_to_dirs_request::{DirectoryData, PartitionData, TopicData};
use kafka_protocol::messages::{AssignReplicasToDirsRequest, BrokerId};
use model::{DirectoryId, ErrorCode, TopicId};

use crate::node::Node;

impl Node {
    /// Reports all pending directory assignments: replicas whose directory differs from the one in the metadata.
    pub async fn assign_directories(&self) {
        let replicas = std::mem::take(&mut *self.pending_assignments.lock());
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
            .with_broker_id(BrokerId(self.id().0))
            .with_broker_epoch(self.epoch().0)
            .with_directories(directories.collect());
        match self.controllers.call(request).await.map(|response| ErrorCode::from_code(response.error_code)) {
            // Retry only if the whole request fails. Ignore errors of single partitions, such as for a partition that
            // was deleted meanwhile.
            Ok(Some(ErrorCode::None)) => {}
            failed => {
                tracing::debug!(response = ?failed, "AssignReplicasToDirs failed and will be retried");
                // Requeue the assignments, without overwriting newer ones made meanwhile.
                let mut pending = self.pending_assignments.lock();
                for (key, directory) in replicas {
                    pending.entry(key).or_insert(directory);
                }
            }
        }
    }
}
