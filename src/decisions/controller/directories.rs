//! Assignment of replicas to log directories (AssignReplicasToDirs, KIP-858).

use metadata::{Image, MetadataVersion, Partition, Topic};
use model::{ErrorCode, NodeId, PartitionIndex, TopicId};

use crate::brokers::check_epoch;
use crate::draft::Draft;
use crate::elections::after_broker_change;
use crate::partition_change::{BrokerChange, PartitionChange};
use crate::{ApiError, AssignReplicas, Controller, Decision, Reply};

impl Controller {
    pub(crate) fn assign_replicas(&mut self, image: &Image, request: AssignReplicas) -> Decision {
        if !image.metadata_version().is_some_and(MetadataVersion::has_directories) {
            let error = ApiError::new(ErrorCode::UnsupportedVersion, "Directory assignment is not supported yet.");
            return Decision::reply(Reply::AssignReplicas(Err(error)));
        }
        if let Err(error) = check_epoch(image, request.broker, request.epoch) {
            return Decision::reply(Reply::AssignReplicas(Err(error)));
        }
        let defaults = self.effective_config.election_defaults(image);
        let mut draft = Draft::new(image);
        let mut results = Vec::new();
        for (directory, topic_id, index) in request.replicas {
            let (image, records) = draft.next_step();
            let found = find(image, request.broker, topic_id, index);
            results.push(found.map(|(topic, partition)| {
                let settings @ (min_isr, _) = defaults.for_topic(image, topic);
                // If the directory is offline, one record both assigns the directory and removes the replica from the
                // ISR. Kafka uses two records for that. In Kafka's first record the offline replica still counts as in
                // sync, so that record can complete a reassignment, and leave the offline replica as the only one.
                let mut change = if image.has_online_dir(request.broker, directory) {
                    PartitionChange {
                        sessions: Some(&self.sessions),
                        ..PartitionChange::new(image, partition, min_isr)
                    }
                } else {
                    after_broker_change(
                        image,
                        &self.sessions,
                        BrokerChange::Removed(request.broker),
                        settings,
                        partition,
                    )
                };
                change.moved = Some((request.broker, directory));
                records.extend(change.record(topic_id, index).map(metadata::Record::from));
            }));
        }
        Decision::of(draft.into_records(), Reply::AssignReplicas(Ok(results)))
    }
}

fn find(
    image: &Image,
    broker: NodeId,
    topic: TopicId,
    index: PartitionIndex,
) -> Result<(&Topic, &Partition), ApiError> {
    let reject = |code| Err(ApiError::code(code));
    let Some(topic) = image.topic_by_id(topic) else { return reject(ErrorCode::UnknownTopicId) };
    match topic.partitions.get(&index) {
        None => reject(ErrorCode::UnknownTopicOrPartition),
        Some(partition) if !partition.replicas.contains(&broker) => reject(ErrorCode::NotLeaderOrFollower),
        Some(partition) => Ok((topic, partition)),
    }
}
