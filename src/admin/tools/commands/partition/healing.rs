//! Finds the moves that the controller would undo, and writes the advice for them.
//!
//! The controller adds replicas to an internal topic until the topic has as many as the brokers' settings ask for. For
//! example, when a cluster shrinks from three brokers to two, the controller would put replicas of `__consumer_offsets`
//! back on the third broker.

use std::collections::{BTreeMap, BTreeSet};

use client::cluster::Cluster;
use kafka_protocol::messages::ListPartitionReassignmentsRequest;
use model::{ErrorCode, InternalTopic};
use planning::hosts::Hosts;
use planning::plan::{Move, key};
use sorting::Collect as _;
use wire::own_fields::{self, ReplicaHealing};

use super::execute::Extras;
use super::hosts::CORDONED;
use crate::frame::connect::command_line;
use crate::frame::error::ToolError;
use crate::queries::partition::state::PartitionState;

/// The replicas that the controller adds. The default is that it adds none.
#[derive(Debug, Default)]
struct Healing {
    /// The number of replicas that the controller aims for, by topic.
    wanted: BTreeMap<InternalTopic, usize>,
    /// The brokers that can take a replica.
    brokers: BTreeSet<i32>,
}

impl Healing {
    /// Asks the controller how many replicas it wants for each internal topic, and which brokers can take them. Apache
    /// Kafka and earlier releases of Ottla do not report that. The result is then empty, so the tool refuses no move.
    async fn read(cluster: &mut Cluster, hosts: &Hosts) -> Self {
        let request = ListPartitionReassignmentsRequest::default()
            .with_timeout_ms(cluster.timeout_ms())
            .with_topics(Some(Vec::new()))
            .with_unknown_tagged_fields(own_fields::request::<ReplicaHealing>());
        let Ok(response) = cluster.call(&request).await else { return Self::default() };
        let told: ReplicaHealing = own_fields::get(&response.unknown_tagged_fields).unwrap_or_default();
        let mut wanted = BTreeMap::new();
        for topic in &told.topics {
            if let Some(internal) = InternalTopic::named_or_schemas(&topic.name) {
                wanted.insert(internal, usize::try_from(topic.replicas).unwrap_or(0));
            }
        }
        // The controller learns of a new cordon only with the broker's next heartbeat.
        let brokers = hosts.open().filter(|id| told.brokers.contains(id)).collect_set();
        Self { wanted, brokers }
    }

    /// Returns the number of replicas to which the controller would grow a partition after a move to `replicas`, or
    /// `None` if the controller would leave the move alone. The controller adds replicas only if there are enough
    /// brokers to reach the full replication factor.
    fn grows_to(&self, topic: InternalTopic, replicas: &[i32]) -> Option<usize> {
        let wanted = *self.wanted.get(&topic)?;
        let spare = self.brokers.iter().filter(|id| !replicas.contains(id)).count();
        let would_grow = replicas.len() < wanted && replicas.len() + spare >= wanted;
        would_grow.then_some(wanted)
    }
}

/// Returns the topic of a move if that is an internal topic, and the move takes a replica away from a broker.
fn internal_topic_losing_a_replica(planned: &Move) -> Option<InternalTopic> {
    let removes_replica = planned.from.iter().any(|id| !planned.to.contains(id));
    InternalTopic::named_or_schemas(&planned.topic).filter(|_| removes_replica)
}

/// Refuses the moves that the controller would undo, with a warning that names the ways out.
pub async fn refuse_undone_moves(cluster: &mut Cluster, hosts: &Hosts, plan: &[Move]) -> Extras {
    let mut extras = Extras::default();
    if !plan.iter().any(|planned| internal_topic_losing_a_replica(planned).is_some()) {
        return extras;
    }
    let healing = Healing::read(cluster, hosts).await;
    let mut topics = BTreeSet::new();
    let mut leaving = healing.brokers.clone();
    let mut count = usize::MAX;
    for planned in plan {
        let Some(topic) = internal_topic_losing_a_replica(planned) else { continue };
        let Some(wanted) = healing.grows_to(topic, &planned.to) else { continue };
        let setting = topic.replication_factor_key();
        let reason = format!("the controller would add replicas again, because {setting} is {wanted}");
        extras.refused.insert(key(planned), ToolError::kafka(ErrorCode::InvalidReplicationFactor, reason));
        topics.insert(topic);
        leaving.retain(|id| !planned.to.contains(id));
        count = count.min(planned.to.len());
    }
    if !topics.is_empty() {
        let ways_out = ways_out(cluster, &topics, count, &leaving);
        extras.warnings.push(format!("before internal topics can have fewer replicas, {ways_out}"));
    }
    extras
}

/// If internal topics keep brokers from being drained, returns advice on how to lower their replication factor.
pub async fn advice_for_drain(
    cluster: &mut Cluster,
    hosts: &Hosts,
    affected: &[PartitionState],
    drained: &BTreeSet<i32>,
) -> Option<String> {
    let staying = Vec::from_iter(hosts.racks.keys().copied().filter(|id| !drained.contains(id)));
    let count = staying.len();
    let too_wide = affected.iter().filter(|partition| partition.target().len() > count);
    let mut topics = too_wide.filter_map(|partition| InternalTopic::named_or_schemas(&partition.topic)).collect_set();
    if count == 0 || topics.is_empty() {
        return None;
    }
    let named = String::from_iter(topics.iter().map(|topic| format!("--topic {} ", topic.name())));
    let lower = command_line(cluster, &format!("partition move {named}--replication-factor {count}"));
    let healing = Healing::read(cluster, hosts).await;
    topics.retain(|topic| healing.grows_to(*topic, &staying).is_some());
    if topics.is_empty() {
        return Some(format!("to give the internal topics fewer replicas, run `{lower}`"));
    }
    let leaving = drained.intersection(&healing.brokers).copied().collect_set();
    let ways_out = ways_out(cluster, &topics, count, &leaving);
    Some(format!("to give the internal topics fewer replicas, {ways_out}; then run `{lower}`"))
}

/// The controller adds replicas to internal topics by itself. Returns advice on the two ways to keep `topics` at
/// `count` replicas: cordon the `leaving` brokers, or lower the replication factor settings. `leaving` is empty if the
/// plan does not show which brokers leave.
fn ways_out(cluster: &Cluster, topics: &BTreeSet<InternalTopic>, count: usize, leaving: &BTreeSet<i32>) -> String {
    let mut brokers = String::from_iter(leaving.iter().map(|id| format!("--broker {id} ")));
    if brokers.is_empty() {
        brokers += "--broker ID ";
    }
    let cordon = command_line(cluster, &format!("config set {brokers}'{CORDONED}=*'"));
    let settings = topics.iter().map(|topic| format!("{}={count}", topic.replication_factor_key())).collect_set();
    let settings = Vec::from_iter(settings).join(" and ");
    format!("cordon the brokers that leave with `{cordon}`, or set {settings} in the brokers' files and restart them")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_grows_again_only_if_brokers_can_take_all_missing_replicas() {
        let healing = |brokers: &[i32]| Healing {
            wanted: [(InternalTopic::Offsets, 3)].into(),
            brokers: brokers.iter().copied().collect_set(),
        };
        assert_eq!(healing(&[1, 2, 3]).grows_to(InternalTopic::Offsets, &[1, 2]), Some(3));
        assert_eq!(healing(&[3]).grows_to(InternalTopic::Offsets, &[1, 2]), Some(3));
        assert_eq!(healing(&[1, 2]).grows_to(InternalTopic::Offsets, &[1, 2]), None);
        assert_eq!(healing(&[1, 2]).grows_to(InternalTopic::Offsets, &[1]), None);
        assert_eq!(healing(&[1, 2, 3, 4]).grows_to(InternalTopic::Offsets, &[1, 2, 4]), None);
        assert_eq!(healing(&[1, 2, 3]).grows_to(InternalTopic::Transactions, &[1, 2]), None);
    }
}
