//! Starts, cancels and lists partition reassignments (KIP-455). Completes them once the new replicas are in sync.

use metadata::records::PartitionChangeRecord;
use metadata::{Image, Partition, Record, Topic};
use model::{ErrorCode, NodeId, PartitionIndex};
use sorting::Collect as _;

use crate::draft::Draft;
use crate::message_budget::MessageBudget;
use crate::partition_change::{Election, PartitionChange};
use crate::rules::Size;
use crate::topics::MAX_RECORDS;
use crate::topics::assignment::{check_manual, invalid};
use crate::{
    AlterReassignments, ApiError, Controller, Decision, OngoingReassignment, ReassignedPartition, ReassignmentResult,
    Reply,
};

impl Controller {
    pub(crate) fn alter_reassignments(&mut self, image: &Image, request: AlterReassignments) -> Decision {
        let mut draft = Draft::new(image);
        let mut messages = MessageBudget::new();
        let mut results = Vec::new();
        for (name, partitions) in request.topics {
            let mut alter = |wanted: &ReassignedPartition| {
                let (image, records) = draft.next_step();
                self.check_fewer_replicas(image, &name, wanted)?;
                let record = self.reassign(image, &name, wanted, request.allow_replication_factor_change)?;
                if record.is_some() && records.len() >= MAX_RECORDS {
                    return Err(ApiError::code(ErrorCode::UnknownServerError)); // Kafka's error for too many records.
                }
                records.extend(record.map(Record::from));
                Ok(())
            };
            let partitions = partitions.iter().map(|wanted| (wanted.partition, messages.fit(alter(wanted)))).collect();
            results.push(ReassignmentResult { topic: name, partitions });
        }
        Decision::atomic(draft.into_records(), Reply::AlterReassignments(results))
    }

    /// Checks a reassignment against the topic rules if it lowers the replication factor.
    fn check_fewer_replicas(
        &mut self,
        image: &Image,
        name: &str,
        wanted: &ReassignedPartition,
    ) -> Result<(), ApiError> {
        let Some(target) = &wanted.replicas else { return Ok(()) };
        let Some(topic) = image.topic(name) else { return Ok(()) };
        let Some(partition) = topic.partitions.get(&wanted.partition) else { return Ok(()) };
        let before = Size { replicas: replication_factor(partition), ..Size::of(topic) };
        if target.len() >= before.replicas {
            return Ok(());
        }
        self.check_new_size(image, topic, before, Size { replicas: target.len(), ..before })
    }

    pub(crate) fn reassign(
        &mut self,
        image: &Image,
        name: &str,
        wanted: &ReassignedPartition,
        allow_factor_change: bool,
    ) -> Result<Option<PartitionChangeRecord>, ApiError> {
        let unknown = |message| ApiError::new(ErrorCode::UnknownTopicOrPartition, message);
        let topic = image.topic(name).ok_or_else(|| unknown(format!("Unable to find a topic named {name}.")))?;
        let index = wanted.partition;
        let partition = topic.partitions.get(&index);
        let partition = partition.ok_or_else(|| unknown(format!("Unable to find partition {name}:{index}.")))?;
        self.reports.memories.note_new_rules((topic.id, index), partition);
        match &wanted.replicas {
            None => self.cancel(image, topic, index, partition),
            Some(replicas) => self.start(image, topic, index, (partition, replicas), allow_factor_change),
        }
    }

    fn cancel(
        &mut self,
        image: &Image,
        topic: &Topic,
        index: PartitionIndex,
        partition: &Partition,
    ) -> Result<Option<PartitionChangeRecord>, ApiError> {
        if !partition.is_reassigning() {
            return Err(ApiError::code(ErrorCode::NoReassignmentInProgress));
        }
        let (min_isr, unclean) = self.effective_config.election_defaults(image).for_topic(image, topic);
        let remaining = |ids: &[NodeId]| without(ids, &partition.adding_replicas);
        let replicas = remaining(&partition.replicas);
        let mut isr = remaining(&partition.isr);
        if isr.is_empty() {
            // The whole ISR consists of replicas that are being added. Cancelling removes them and may lose records, so
            // it requires unclean leader election to be enabled.
            let Some(first) = replicas.first() else {
                return Err(invalid("Invalid replica assignment: addingReplicas contains all replicas."));
            };
            if !unclean {
                return Err(invalid(format!(
                    "Unable to revert partition assignment for {}:{index} because it would require an unclean leader election.",
                    topic.name
                )));
            }
            isr.push(*first);
        }
        let change = PartitionChange {
            election: Election::allowing(unclean),
            isr,
            replicas,
            removing: vec![],
            adding: vec![],
            sessions: Some(&self.sessions),
            ..PartitionChange::new(image, partition, min_isr)
        };
        Ok(change.record(topic.id, index))
    }

    /// Starts a reassignment. A reassignment that adds no replicas, such as a reordering, usually completes at
    /// once.
    fn start(
        &mut self,
        image: &Image,
        topic: &Topic,
        index: PartitionIndex,
        (partition, target): (&Partition, &[NodeId]),
        allow_factor_change: bool,
    ) -> Result<Option<PartitionChangeRecord>, ApiError> {
        check_manual(image, target, &partition.replicas, None)?;
        let current = replication_factor(partition);
        if !allow_factor_change && current != target.len() {
            let message = format!("The replication factor is changed from {current} to {}", target.len());
            return Err(ApiError::new(ErrorCode::InvalidReplicationFactor, message));
        }
        let (min_isr, _) = self.effective_config.election_defaults(image).for_topic(image, topic);
        let mut change = PartitionChange::new(image, partition, min_isr);
        change.sessions = Some(&self.sessions);
        let removing = difference(&partition.replicas, target);
        let adding = difference(target, &partition.replicas);
        change.replicas = target.iter().chain(&removing).copied().collect();
        // Overwrite `removing` even if the new list is empty. Kafka keeps the old list in that case, and so wrongly
        // removes replicas that are in the new target.
        change.removing = removing;
        // If the new target adds nothing, keep the `adding` list of any reassignment already in progress, so that
        // cancelling still removes those replicas.
        if !adding.is_empty() {
            // Kafka forgets what the earlier reassignment was adding. But a replica that has not caught up must stay
            // known as new. After an outage, its blank log would otherwise look like a lost disk, and stop the election.
            let unfinished = without(&partition.adding_replicas, &partition.isr);
            change.adding = Vec::from_iter(adding.into_iter().chain(unfinished).collect_set());
        }
        Ok(change.record(topic.id, index))
    }
}

/// Returns the ongoing reassignments of the given partitions, or of all topics (ListPartitionReassignments).
pub fn list_reassignments(
    image: &Image,
    requested: Option<&[(String, Vec<PartitionIndex>)]>,
) -> Vec<(String, Vec<OngoingReassignment>)> {
    let ongoing = |topic: &Topic, index: PartitionIndex| {
        let partition = topic.partitions.get(&index).filter(|partition| partition.is_reassigning())?;
        Some(OngoingReassignment {
            partition: index,
            replicas: partition.replicas.clone(),
            adding: partition.adding_replicas.clone(),
            removing: partition.removing_replicas.clone(),
        })
    };
    let all = |topic: &Topic| topic.partitions.keys().filter_map(|index| ongoing(topic, *index)).collect();
    let by_topic: Vec<(String, Vec<_>)> = match requested {
        None => image.topics().map(|topic| (topic.name.to_string(), all(topic))).collect(),
        Some(requested) => requested
            .iter()
            .filter_map(|(name, indexes)| {
                let topic = image.topic(name)?;
                Some((name.clone(), indexes.iter().filter_map(|index| ongoing(topic, *index)).collect()))
            })
            .collect(),
    };
    by_topic.into_iter().filter(|(_, partitions)| !partitions.is_empty()).collect()
}

/// Returns the final replicas and ISR if `isr` completes the reassignment, else `None`
/// (`PartitionReassignmentReplicas.maybeCompleteReassignment`).
pub(crate) fn completed(
    replicas: &[NodeId],
    removing: &[NodeId],
    adding: &[NodeId],
    isr: &[NodeId],
) -> Option<(Vec<NodeId>, Vec<NodeId>)> {
    if removing.is_empty() && adding.is_empty() {
        return None;
    }
    let (replicas, isr) = (without(replicas, removing), without(isr, removing));
    let leaves_none = !removing.is_empty() && (replicas.is_empty() || isr.is_empty());
    // A replica is in both `adding` and `removing` if this reassignment removes it while an earlier one was still
    // adding it. Do not wait for it to catch up (Kafka waits forever).
    let adding = without(adding, removing);
    let all_new_in_sync = adding.iter().all(|id| isr.contains(id));
    // If the replication factor decreases, wait until all remaining replicas are in sync. Completing earlier would
    // shrink the ISR needlessly.
    let keeps_isr = adding.len() >= removing.len() || replicas.iter().all(|id| isr.contains(id));
    (!leaves_none && all_new_in_sync && keeps_isr).then_some((replicas, isr))
}

/// Returns the replication factor. During a reassignment, this is the number of target replicas.
pub(crate) fn replication_factor(partition: &Partition) -> usize {
    if !partition.is_reassigning() {
        return partition.replicas.len();
    }
    let all = partition.replicas.iter().chain(&partition.adding_replicas).collect_set();
    all.iter().filter(|id| !partition.removing_replicas.contains(id)).count()
}

fn without(ids: &[NodeId], gone: &[NodeId]) -> Vec<NodeId> {
    ids.iter().copied().filter(|id| !gone.contains(id)).collect()
}

/// Returns the ids in `a` that are not in `b`, in ascending order.
fn difference(a: &[NodeId], b: &[NodeId]) -> Vec<NodeId> {
    let all = a.iter().copied().filter(|id| !b.contains(id)).collect_set();
    all.into_iter().collect()
}
