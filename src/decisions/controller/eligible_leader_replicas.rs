//! Updates the eligible leader replicas (ELRs, KIP-966) after a change of `min.insync.replicas`.
//!
//! A partition keeps its ELR if it has no leader, or if its ISR is smaller than the new `min.insync.replicas`. Such a
//! partition cannot commit new records, so the ELR members still have all committed ones. Kafka instead clears the ELRs
//! whenever that config changes, which leaves leaderless partitions in need of an unclean election.

use metadata::records::{ClearElrRecord, ConfigRecord, PartitionChangeRecord};
use metadata::{Image, Partition, Record, ResourceType, Topic};
use model::NodeId;

use crate::Controller;
use crate::configs::MIN_ISR;
use crate::effective_config::ElectionDefaults;

impl Controller {
    /// Returns `records` as metadata records. If they change `min.insync.replicas`, the result also clears the stale
    /// ELRs. An ELR is stale if its partition has a leader and at least the new minimum number of in-sync replicas.
    pub(crate) fn with_cleared_elr(&mut self, image: &Image, records: Vec<ConfigRecord>) -> Vec<Record> {
        for record in records.iter().filter(|it| it.name == MIN_ISR) {
            self.reports.memories.note_new_min_isr(image, record);
        }
        let changes: Vec<_> = records.iter().filter(|it| it.name == MIN_ISR && image.has_elr()).cloned().collect();
        let mut all: Vec<_> = records.into_iter().map(Record::from).collect();
        if changes.is_empty() {
            return all;
        }
        let mut after = image.clone();
        changes.iter().for_each(|change| after.replay(&change.clone().into()));
        let defaults = self.effective_config.election_defaults(&after);
        for change in &changes {
            if change.resource_type == ResourceType::TOPIC.0 {
                match after.topic(&change.resource_name) {
                    Some(topic) => all.extend(outdated_in_topic(&after, topic, &defaults)),
                    // The topic is being created and is not in the image yet. It has no ELR to keep, so a
                    // ClearElrRecord for the whole topic is safe.
                    None => all.push(clear(&change.resource_name)),
                }
            } else if after.topics().all(|topic| kept(&after, topic, &defaults).next().is_none()) {
                all.push(clear(""));
            } else {
                let with_elr = after.topics().filter(|topic| topic.partitions.values().any(Partition::has_elr));
                all.extend(with_elr.flat_map(|topic| outdated_in_topic(&after, topic, &defaults)));
            }
        }
        all
    }
}

/// Returns records that clear the ELR of every partition with a leader. Needed whenever the ELR feature is toggled:
/// while the feature is disabled, leaders may commit records that the eligible replicas lack.
pub(crate) fn clear_where_led(image: &Image) -> Vec<Record> {
    image.topics().flat_map(|topic| outdated(topic, |partition| partition.leader != NodeId::NONE)).collect()
}

/// Returns records that clear a topic's stale ELRs: a single ClearElrRecord if no partition keeps its ELR, otherwise
/// one change per affected partition.
fn outdated_in_topic(image: &Image, topic: &Topic, defaults: &ElectionDefaults) -> Vec<Record> {
    if kept(image, topic, defaults).next().is_none() {
        return vec![clear(&topic.name)];
    }
    let (min_isr, _) = defaults.for_topic(image, topic);
    outdated(topic, |partition| commits_alone(partition, min_isr)).collect()
}

fn outdated(topic: &Topic, is_outdated: impl Fn(&Partition) -> bool) -> impl Iterator<Item = Record> {
    let partitions = topic.partitions.iter().filter(move |(_, it)| it.has_elr() && is_outdated(it));
    partitions.map(|(index, _)| {
        let change = PartitionChangeRecord {
            topic_id: topic.id,
            partition_id: *index,
            eligible_leader_replicas: Some(vec![]),
            last_known_elr: Some(vec![]),
            ..Default::default()
        };
        change.into()
    })
}

/// Returns the partitions whose eligible replicas stay eligible.
fn kept<'a>(image: &Image, topic: &'a Topic, defaults: &ElectionDefaults) -> impl Iterator<Item = &'a Partition> {
    let (min_isr, _) = defaults.for_topic(image, topic);
    topic.partitions.values().filter(move |it| it.has_elr() && !commits_alone(it, min_isr))
}

/// Returns true if the ISR can commit records without the eligible leader replicas.
fn commits_alone(partition: &Partition, min_isr: usize) -> bool {
    partition.leader != NodeId::NONE && partition.isr.len() >= min_isr.min(partition.replicas.len())
}

/// Returns the record that clears the ELRs of a topic, or of all topics if `topic` is empty.
fn clear(topic: &str) -> Record {
    ClearElrRecord { topic_name: topic.into(), ..Default::default() }.into()
}
