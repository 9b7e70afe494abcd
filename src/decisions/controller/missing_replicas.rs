//! Starts reassignments automatically, for two purposes: to add replicas to internal topics that have too few, and to
//! replace the replicas of a broker that stays down. Brokers throttle the replicas that are added in either way.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use metadata::records::PartitionChangeRecord;
use metadata::{Image, Partition, Topic};
use model::{BrokerEpoch, InternalTopic, NodeId};
use sorting::Collect as _;

use crate::placement::has_uncordoned_dir;
use crate::sessions::Elapsed;
use crate::{Controller, ReassignedPartition, Reply};

const CHECK_MS: i64 = 2_000;
/// This module adds no replica to a broker that is already copying this many. Replicas are placed by the brokers'
/// free space, and that figure does not yet include the data that is still to be copied.
const MAX_ADDING: usize = 10;
/// A broker with less usable space gets no replica.
const MIN_USABLE_BYTES: u64 = 1 << 30;

#[derive(Default)]
pub(crate) struct MissingReplicas {
    next_check: Elapsed,
    /// The time at which this controller first saw each broker incarnation as fenced or unregistered.
    down_since: BTreeMap<(NodeId, BrokerEpoch), Elapsed>,
}

/// A broker that can take replicas.
struct Target {
    id: NodeId,
    /// `None` if the broker does not report its usable space.
    usable_bytes: Option<u64>,
    adding: usize,
}

impl Controller {
    /// Returns the changes that are due, each with a line for the log.
    pub(crate) fn add_missing_replicas(&mut self, image: &Image, now: Elapsed) -> Vec<(PartitionChangeRecord, String)> {
        if now < self.missing_replicas.next_check {
            return Vec::new();
        }
        self.missing_replicas.next_check = now + CHECK_MS;
        let (dead, mut targets, mut changes) = (self.dead_brokers(image, now), None, Vec::new());
        let internal = InternalTopic::with_schemas().filter_map(|topic| image.topic(topic.name()));
        let others = image
            .topics()
            .take_while(|_| !dead.is_empty())
            .filter(|it| InternalTopic::named_or_schemas(&it.name).is_none());
        for topic in internal.chain(others) {
            let wanted = self.wanted_replicas(image, topic);
            for (index, partition) in topic.partitions.iter().filter(|(_, it)| it.leader != NodeId::NONE) {
                // A reassignment is left alone, unless it waits for a dead broker.
                let waits_for_dead = partition.adding_replicas.iter().any(|id| dead.contains(id));
                let is_lacking =
                    partition.replicas.len() < wanted || partition.replicas.iter().any(|id| dead.contains(id));
                if !is_lacking || (partition.is_reassigning() && !waits_for_dead) {
                    continue;
                }
                let targets = targets.get_or_insert_with(|| self.targets(image));
                let (replicas, what) = match plan(image, partition, wanted, &dead, targets) {
                    _ if waits_for_dead => (None, "cancelling the move to a broker that stays down".to_owned()),
                    Some(replicas) if replicas.starts_with(&partition.replicas) => {
                        (Some(replicas), format!("adding replicas, up to the configured {wanted}"))
                    }
                    Some(replicas) => (Some(replicas), "replacing the replica of a broker that stays down".to_owned()),
                    None => continue,
                };
                let to = replicas.iter().flatten().map(NodeId::to_string).reduce(|all, id| format!("{all},{id}"));
                let notice =
                    format!("{}-{index}: {what}{}", topic.name, to.map_or(String::new(), |to| format!(": {to}")));
                let record =
                    self.reassign(image, &topic.name, &ReassignedPartition { partition: *index, replicas }, true);
                changes.extend(record.ok().flatten().map(|record| (record, notice)));
            }
        }
        changes
    }

    /// Tells an admin tool how many replicas [`Self::add_missing_replicas`] maintains for each internal topic, and
    /// which brokers can take them. If the tool removed such replicas, the controller would add them back.
    pub(crate) fn describe_replica_healing(&self, image: &Image) -> Reply {
        let mut topics = Vec::new();
        for internal in InternalTopic::with_schemas() {
            let Some(topic) = image.topic(internal.name()) else { continue };
            let wanted = self.wanted_replicas(image, topic);
            if wanted > 0 {
                topics.push((internal, wanted));
            }
        }
        let brokers = self.targets(image).iter().map(|target| target.id).collect();
        Reply::ReplicaHealing { topics, brokers }
    }

    /// Returns the replication factor to maintain for an internal topic: the lowest one that any active broker has
    /// configured. The count is 0 if some active broker has not reported its setting. Apache Kafka's brokers never
    /// report it.
    fn wanted_replicas(&self, image: &Image, topic: &Topic) -> usize {
        let Some(topic) = InternalTopic::named_or_schemas(&topic.name) else { return 0 };
        if !self.config.node.healing.add_internal_replicas {
            return 0;
        }
        let mut counts = Vec::new();
        for id in image.brokers.keys().filter(|id| image.is_active(**id)) {
            let wanted = self.reports.of(image, *id).and_then(|report| report.wanted_replicas.get(&topic));
            counts.push(wanted.copied().unwrap_or(0));
        }
        counts.into_iter().min().unwrap_or(0)
    }

    /// Returns the brokers whose replicas are due to be replaced. Returns an empty set if more than a third of the
    /// brokers are down, or if brokers in several racks are down. That suggests a wider outage, rather than a fault of
    /// the brokers themselves.
    fn dead_brokers(&mut self, image: &Image, now: Elapsed) -> BTreeSet<NodeId> {
        let after_ms = self.config.node.healing.broker_replace_after_ms;
        let fenced = image.brokers.values().filter(|broker| broker.fenced && after_ms > 0);
        let before = std::mem::take(&mut self.missing_replicas.down_since);
        let replicas = partitions(image).take_while(|_| after_ms > 0).flat_map(|partition| &partition.replicas);
        let unregistered = replicas.filter(|id| !image.brokers.contains_key(id)).map(|id| (*id, BrokerEpoch(-1)));
        let down = fenced.map(|it| (it.broker_id, it.broker_epoch)).chain(unregistered);
        let since = down.map(|key| (key, *before.get(&key).unwrap_or(&now)));
        self.missing_replicas.down_since = since.collect_map();
        // A broker that is down and has no replicas left has already been replaced. It counts neither among the brokers
        // that are down, nor in the total.
        let has_replicas = |id: &NodeId| partitions(image).any(|partition| partition.replicas.contains(id));
        let down = Vec::from_iter(self.missing_replicas.down_since.iter().filter(|((id, _), _)| has_replicas(id)));
        let racks = down.iter().map(|((id, _), _)| rack(image, *id)).collect_set();
        let brokers = down.len() + image.brokers.values().filter(|broker| !broker.fenced).count();
        let is_local = racks.len() <= 1 && down.len() * 3 <= brokers;
        down.iter().filter(|(_, since)| is_local && now - **since >= after_ms).map(|((id, _), _)| *id).collect_set()
    }

    fn targets(&self, image: &Image) -> Vec<Target> {
        let open = image.brokers.iter().filter(|(id, broker)| image.is_active(**id) && has_uncordoned_dir(broker));
        let adding = Vec::from_iter(partitions(image).flat_map(|partition| &partition.adding_replicas));
        let targets = open.map(|(id, _)| Target {
            id: *id,
            usable_bytes: self.reports.of(image, *id).and_then(|report| report.usable_bytes),
            adding: adding.iter().filter(|it| **it == id).count(),
        });
        targets.filter(|target| target.usable_bytes.is_none_or(|bytes| bytes >= MIN_USABLE_BYTES)).collect()
    }
}

/// Returns the partition's new replica list: the replicas on `dead` brokers are removed, and new replicas are added.
/// Returns `None` if too few brokers can take a replica now.
fn plan(
    image: &Image,
    partition: &Partition,
    wanted: usize,
    dead: &BTreeSet<NodeId>,
    targets: &mut [Target],
) -> Option<Vec<NodeId>> {
    let mut replicas = Vec::from_iter(partition.replicas.iter().copied().filter(|id| !dead.contains(id)));
    // A reassignment that keeps an unregistered broker would be refused. Do not plan it, or it would count towards
    // `MAX_ADDING` and hold up other partitions.
    if replicas.iter().any(|id| !image.brokers.contains_key(id)) {
        return None;
    }
    let kept = replicas.len();
    let count = if kept < partition.replicas.len() { partition.replicas.len() } else { wanted };
    while replicas.len() < count {
        let free = targets.iter().filter(|target| !replicas.contains(&target.id));
        let best = free.min_by_key(|target| {
            let in_rack = replicas.iter().filter(|id| rack(image, **id) == rack(image, target.id)).count();
            (in_rack, Reverse(target.usable_bytes.map(|bytes| bytes / (target.adding as u64 + 1))), target.adding)
        });
        replicas.push(best.filter(|target| target.adding < MAX_ADDING)?.id);
    }
    targets.iter_mut().filter(|target| replicas[kept..].contains(&target.id)).for_each(|target| target.adding += 1);
    Some(replicas)
}

fn partitions(image: &Image) -> impl Iterator<Item = &Partition> {
    image.topics().flat_map(|topic| topic.partitions.values())
}

fn rack(image: &Image, broker: NodeId) -> Option<&str> {
    image.brokers.get(&broker)?.rack.as_deref()
}
