//! Assignment of replicas to log directories (AssignReplicasToDirs, KIP-858).

use std::collections::BTreeSet;

use metadata::{Image, MetadataVersion, Partition, Topic};
use model::{ErrorCode, NodeId, PartitionIndex, TopicId};

use crate::brokers::check_epoch;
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
        let mut lost = BTreeSet::new();
        let mut records = Vec::new();
        let mut results = Vec::new();
        for (directory, topic_id, index) in request.replicas {
            let found = find(image, request.broker, topic_id, index);
            results.push(found.map(|(topic, partition)| {
                let (min_isr, _) = defaults.for_topic(image, topic);
                let moved = Some((request.broker, directory));
                let change = PartitionChange { moved, ..PartitionChange::new(image, partition, min_isr) };
                records.extend(change.record(topic_id, index).map(metadata::Record::from));
                if !image.has_online_dir(request.broker, directory) {
                    lost.insert((topic_id, index));
                }
            }));
        }
        self.leave_offline_directories(image, request.broker, &lost, &mut records);
        Decision::of(records, Reply::AssignReplicas(Ok(results)))
    }

    /// Removes the broker from the ISR of each partition in `lost`. The broker's replicas of these partitions have just
    /// been assigned to an offline directory.
    fn leave_offline_directories(
        &mut self,
        image: &Image,
        broker: NodeId,
        lost: &BTreeSet<(TopicId, PartitionIndex)>,
        records: &mut Vec<metadata::Record>,
    ) {
        for (topic_id, index) in lost {
            self.update_leader(image, BrokerChange::Removed(broker), (*topic_id, *index), records);
        }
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
