//! Changes of the ISR, requested by partition leaders (AlterPartition, KIP-497).

use metadata::{Image, Partition, Record};
use model::{BrokerEpoch, ErrorCode, NodeId};

use crate::brokers::check_epoch;
use crate::draft::Draft;
use crate::partition_change::{Election, PartitionChange, SAME_LEADER, is_replica_online};
use crate::{AlterPartition, AlterPartitionResult, ApiError, Controller, Decision, NewIsr, Reply};

impl Controller {
    pub(crate) fn alter_partition(&mut self, image: &Image, request: AlterPartition) -> Decision {
        if let Err(error) = check_epoch(image, request.broker, request.epoch) {
            return Decision::reply(Reply::AlterPartition(Err(error)));
        }
        let mut draft = Draft::new(image);
        let mut results = Vec::new();
        for wanted in request.partitions {
            let (topic_id, partition) = (wanted.topic_id, wanted.partition);
            let (image, records) = draft.next_step();
            let result = self.alter_one(image, request.broker, wanted, records);
            results.push(AlterPartitionResult { topic_id, partition, result });
        }
        Decision::of(draft.into_records(), Reply::AlterPartition(Ok(results)))
    }

    fn alter_one(
        &mut self,
        image: &Image,
        broker: NodeId,
        wanted: NewIsr,
        records: &mut Vec<Record>,
    ) -> Result<Partition, ApiError> {
        let reject = |code| Err(ApiError::code(code));
        let Some(topic) = image.topic_by_id(wanted.topic_id) else { return reject(ErrorCode::UnknownTopicId) };
        let Some(partition) = topic.partitions.get(&wanted.partition) else {
            return reject(ErrorCode::UnknownTopicOrPartition);
        };
        check(image, broker, partition, &wanted).map_err(ApiError::code)?;
        // The new ISR may complete the reassignment, which changes the replicas that a commit needs.
        if partition.is_reassigning() {
            self.reports.memories.note_new_rules((topic.id, wanted.partition), partition);
        }
        if partition.recovering {
            self.reports.memories.of_mut((topic.id, wanted.partition)).unclean_election = Some(partition.leader_epoch);
        }
        let (min_isr, unclean) = self.effective_config.election_defaults(image).for_topic(image, topic);
        let change = PartitionChange {
            election: Election::allowing(unclean),
            isr: wanted.isr.iter().map(|(id, _)| *id).collect(),
            recovering: wanted.recovering,
            sessions: Some(&self.sessions),
            ..PartitionChange::new(image, partition, min_isr)
        };
        let change = change.record(topic.id, wanted.partition);
        let mut partition = partition.clone();
        let Some(change) = change else { return Ok(partition) };
        partition.apply(&change);
        // The change may have completed a reassignment that moves the leadership to another replica. In that case,
        // write the record but respond with NEW_LEADER_ELECTED.
        let leader_moved = change.leader != SAME_LEADER && change.leader != broker;
        records.push(change.into());
        if leader_moved { reject(ErrorCode::NewLeaderElected) } else { Ok(partition) }
    }
}

/// Validates a requested ISR change (`ReplicationControlManager.validateAlterPartitionData`).
fn check(image: &Image, broker: NodeId, partition: &Partition, wanted: &NewIsr) -> Result<(), ErrorCode> {
    let isr: Vec<_> = wanted.isr.iter().map(|(id, _)| *id).collect();
    let has_duplicates = isr.iter().enumerate().any(|(at, id)| isr.iter().skip(at + 1).any(|other| other == id));
    if wanted.leader_epoch > partition.leader_epoch || wanted.partition_epoch > partition.partition_epoch {
        return Err(ErrorCode::NotController); // The broker has seen metadata from a newer controller.
    }
    if wanted.leader_epoch < partition.leader_epoch {
        return Err(ErrorCode::FencedLeaderEpoch);
    }
    if broker != partition.leader {
        return Err(ErrorCode::InvalidRequest);
    }
    if wanted.partition_epoch < partition.partition_epoch {
        return Err(ErrorCode::InvalidUpdateVersion);
    }
    if has_duplicates || isr.iter().any(|id| !partition.replicas.contains(id)) || !isr.contains(&partition.leader) {
        return Err(ErrorCode::InvalidRequest);
    }
    if wanted.recovering && (isr.len() > 1 || !partition.recovering) {
        return Err(ErrorCode::InvalidRequest);
    }
    // Check only the replicas that join the ISR, so that an offline member does not block other changes.
    if isr.iter().any(|id| !partition.isr.contains(id) && !is_replica_online(image, partition, *id)) {
        return Err(ErrorCode::IneligibleReplica);
    }
    let eligible = |(id, epoch): &(NodeId, BrokerEpoch)| {
        let registered = image.brokers.get(id).filter(|_| image.is_active(*id));
        registered.is_some_and(|it| epoch.0 == -1 || it.broker_epoch == *epoch)
    };
    if wanted.isr.iter().all(eligible) { Ok(()) } else { Err(ErrorCode::IneligibleReplica) }
}
