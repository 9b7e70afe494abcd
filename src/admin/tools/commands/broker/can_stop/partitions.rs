//! The partitions and groups that would suffer if brokers stopped.

use std::collections::{BTreeMap, BTreeSet};

use client::admin::Answer;
use client::admin::log_dirs::LogDirs;
use client::cluster::Cluster;
use client::protocol::joined;
use kafka_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use model::space::{Writer, replicas_needed};
use model::{ErrorCode, InternalTopic};
use regex::Regex;
use wire::own_fields::{self, DirectoryShortages, NodeTroubles};

use super::Obstacle;
use crate::frame::error::ToolError;
use crate::frame::report::first_few;
use crate::queries::configs::{self, Query, Resource};
use crate::queries::hidden::HiddenTopics;
use crate::queries::partition::state::PartitionState;

const MIN_ISR: &str = "min.insync.replicas";

/// What a stop does to a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Harm {
    /// The partition has no leader, and its election may be waiting for this replica.
    StaysOffline,
    /// All of the partition's replicas would stop, so waiting does not help.
    NoOtherReplica,
    NoLeader,
    /// Too few of the partition's replicas would run, even if all were in sync.
    TooFewReplicas(usize),
    BelowMinIsr(usize),
    /// The partition would depend on this broker, which is in the ISR but cannot append records because its disk is
    /// full.
    FullDisk(i32),
    UnknownMinIsr,
}

/// The brokers, as the check sees them.
struct Brokers<'a> {
    stopping: &'a BTreeSet<i32>,
    /// The brokers that have just responded. Being in the ISR does not prove that a broker is alive, because a dead
    /// broker stays in the ISR for some seconds.
    responding: BTreeSet<i32>,
    /// The replicas without room for records: broker, topic and partition.
    full: BTreeSet<(i32, String, i32)>,
    /// For each broker with an offline log directory, the replicas in its online directories: topic and partition.
    online: BTreeMap<i32, BTreeSet<(String, i32)>>,
}

impl Brokers<'_> {
    fn note_offline_dirs(&mut self, dirs: &LogDirs) {
        let (replicas, gaps) = dirs.replicas().partial();
        if !gaps.is_empty() {
            let current = replicas.into_iter().filter(|(_, replica)| !replica.is_future_key);
            let online = self.online.entry(dirs.broker).or_default();
            online.extend(current.map(|(topic, replica)| (topic.to_owned(), replica.partition_index)));
        }
    }

    /// Returns true if a broker responds, and its replica is in an online directory.
    fn serves(&self, id: i32, partition: &PartitionState) -> bool {
        let is_online = |online: &BTreeSet<_>| online.contains(&(partition.topic.clone(), partition.partition));
        self.responding.contains(&id) && self.online.get(&id).is_none_or(is_online)
    }

    fn note_full_disks(&mut self, id: i32, dirs: &LogDirs) {
        for dir in &dirs.response.results {
            let shortages = own_fields::get(&dir.unknown_tagged_fields).map(DirectoryShortages::into_shortages);
            let Some(shortage) = shortages.as_ref().and_then(|it| it.of(None)) else { continue };
            for topic in dir.topics.iter().filter(|it| !shortage.admits(Writer::Client, &it.name.as_str().into())) {
                let current = topic.partitions.iter().filter(|partition| !partition.is_future_key);
                self.full.extend(current.map(|partition| (id, topic.name.to_string(), partition.partition_index)));
            }
        }
    }

    /// Checks whether the stop would leave a partition dependent on a replica whose disk is full. A partition that
    /// already refuses producers is no obstacle, because a stop may be needed to enlarge the disk.
    fn harm_by_full_disk(&self, partition: &PartitionState, min_isr: usize) -> Option<Harm> {
        let in_sync = partition.isr.iter().copied().filter(|id| self.serves(*id, partition));
        let is_full = |id: &i32| self.full.contains(&(*id, partition.topic.clone(), partition.partition));
        let (full, with_room): (Vec<i32>, Vec<i32>) = in_sync.partition(is_full);
        let blocker = full.into_iter().find(|id| !self.stopping.contains(id))?;
        let needed = replicas_needed(min_isr, partition.replicas.len());
        let left = with_room.iter().filter(|id| !self.stopping.contains(id)).count();
        if with_room.len() >= needed && left < needed { Some(Harm::FullDisk(blocker)) } else { None }
    }
}

pub async fn obstacles(
    cluster: &mut Cluster,
    states: &[PartitionState],
    registered: &[DescribeClusterBroker],
    stopping: &BTreeSet<i32>,
    ignored: &[Regex],
) -> Result<Vec<Obstacle>, ToolError> {
    let mut obstacles = Vec::new();
    let mut brokers = Brokers { stopping, responding: BTreeSet::new(), full: BTreeSet::new(), online: BTreeMap::new() };
    let mut troubles = BTreeMap::new();
    for (id, dirs) in crate::queries::broker::log_dirs(cluster, registered).await {
        let dirs = match dirs {
            Ok(dirs) => dirs,
            // Give up the check. Without its response, a running broker would count as down.
            Err(error) if error.is(ErrorCode::ClusterAuthorizationFailed) => {
                let message = "cannot be checked: reading its log directories needs Describe on the cluster";
                return Ok(vec![Obstacle::new(format!("broker {id}"), message)]);
            }
            Err(_) => continue,
        };
        brokers.responding.insert(id);
        troubles.insert(id, own_fields::get::<NodeTroubles>(&dirs.response.unknown_tagged_fields).unwrap_or_default());
        brokers.note_full_disks(id, &dirs);
        brokers.note_offline_dirs(&dirs);
        if stopping.contains(&id) {
            let hidden = HiddenTopics::in_log_dirs(cluster, &[&dirs], states).await?;
            if !hidden.is_empty() {
                obstacles.push(Obstacle::new(format!("broker {id}"), format!("cannot be checked: it has {hidden}")));
            }
        }
    }
    obstacles.extend(super::troubles::obstacles(&troubles, stopping));
    let mut topics = Vec::from_iter(states.chunk_by(|a, b| a.topic == b.topic));
    topics.retain(|partitions| !ignored.iter().any(|pattern| pattern.is_match(&partitions[0].topic)));
    topics.retain(|partitions| partitions.iter().flat_map(|it| &it.replicas).any(|id| stopping.contains(id)));
    let resources = Vec::from_iter(topics.iter().map(|partitions| Resource::topic(&partitions[0].topic)));
    let described = configs::describe_each(cluster, &resources, &Query::of(&[MIN_ISR])).await?;
    for (partitions, described) in topics.into_iter().zip(described) {
        let min_isr = match described {
            Answer::Known(entries) => configs::values(entries).get(MIN_ISR).and_then(|value| value.parse().ok()),
            Answer::Absent => continue,
            Answer::Hidden(_) => None,
            Answer::Unreachable(error) => return Err(error.into()),
        };
        let mut by_harm = BTreeMap::<Harm, Vec<i32>>::new();
        for partition in partitions {
            if let Some(harm) = harm(partition, min_isr, &brokers) {
                by_harm.entry(harm).or_default().push(partition.partition);
            }
        }
        for (harm, harmed) in by_harm {
            obstacles.push(obstacle(cluster, partitions, harm, harmed).await);
        }
    }
    Ok(obstacles)
}

fn harm(partition: &PartitionState, min_isr: Option<usize>, brokers: &Brokers<'_>) -> Option<Harm> {
    let stops = |id: &i32| brokers.stopping.contains(id);
    if partition.leader.is_none() {
        let loses_candidate = partition.replicas.iter().any(|id| stops(id) && brokers.serves(*id, partition));
        return if loses_candidate { Some(Harm::StaysOffline) } else { None };
    }
    if !partition.isr.iter().any(stops) {
        return None;
    }
    let other_replicas = partition.replicas.iter().filter(|id| !stops(id)).count();
    let in_sync = partition.isr.iter().filter(|id| !stops(id) && brokers.serves(**id, partition)).count();
    if other_replicas == 0 {
        return Some(Harm::NoOtherReplica);
    }
    if in_sync == 0 {
        return Some(Harm::NoLeader);
    }
    let Some(min_isr) = min_isr else { return Some(Harm::UnknownMinIsr) };
    // Brokers cap min.insync.replicas at the number of replicas.
    let needed = min_isr.min(partition.replicas.len());
    if other_replicas < needed {
        Some(Harm::TooFewReplicas(min_isr))
    } else if in_sync < needed {
        Some(Harm::BelowMinIsr(min_isr))
    } else {
        brokers.harm_by_full_disk(partition, min_isr)
    }
}

async fn obstacle(cluster: &mut Cluster, all: &[PartitionState], harm: Harm, harmed: Vec<i32>) -> Obstacle {
    let topic = all[0].topic.as_str();
    let effect = match harm {
        Harm::StaysOffline => "no leader, and electing one may need a replica that would stop".to_owned(),
        Harm::NoOtherReplica => "would be offline, with no replica on another broker".to_owned(),
        Harm::NoLeader => "would be offline, with no other replica running and in sync".to_owned(),
        Harm::TooFewReplicas(min) => format!("would reject acks=all, with too few other replicas for {MIN_ISR}={min}"),
        Harm::BelowMinIsr(min) => format!("would reject acks=all, with too few replicas in sync for {MIN_ISR}={min}"),
        Harm::FullDisk(id) => format!("would refuse producers, because the disk of broker {id} is full"),
        Harm::UnknownMinIsr => format!("cannot be checked: reading {MIN_ISR} needs DescribeConfigs on the topic"),
    };
    let noun = if harmed.len() == 1 { "partition" } else { "partitions" };
    let mut message = format!("{noun} {}: {effect}", joined(&harmed));
    let mut groups = Vec::new();
    if topic == InternalTopic::Offsets.name() {
        groups = crate::queries::group::names(cluster).await.unwrap_or_default();
        groups.retain(|group| harmed.contains(&model::coordinator_partition(group, all.len()).0));
    }
    if !groups.is_empty() {
        message += &format!("; these groups could not commit: {}", first_few(&groups));
    }
    Obstacle { subject: format!("topic {topic}"), partitions: harmed, groups, message }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::describe_log_dirs_response::{
        DescribeLogDirsPartition, DescribeLogDirsResponse, DescribeLogDirsResult, DescribeLogDirsTopic,
    };

    use super::*;

    #[test]
    fn only_replicas_that_are_in_sync_and_respond_stand_in_for_a_broker() {
        let mut brokers = Brokers {
            stopping: &BTreeSet::from([1]),
            responding: BTreeSet::from([1, 2, 3, 5, 6, 7]),
            full: BTreeSet::from([(5, String::new(), 0)]),
            online: BTreeMap::new(),
        };
        // Brokers 6 and 7 have an offline directory. Only 7 has the partition in its other one.
        for (id, index) in [(6, 1), (7, 0)] {
            let partition = DescribeLogDirsPartition::default().with_partition_index(index);
            let topic = DescribeLogDirsTopic::default().with_partitions(vec![partition]);
            let offline = DescribeLogDirsResult::default().with_error_code(ErrorCode::KafkaStorageError.code());
            let dirs = vec![offline, DescribeLogDirsResult::default().with_topics(vec![topic])];
            brokers.note_offline_dirs(&LogDirs {
                broker: id,
                response: DescribeLogDirsResponse::default().with_results(dirs),
            });
        }
        for (replicas, isr, min_isr, expected) in [
            (&[1, 2, 3][..], &[1, 2, 3][..], Some(2), None),
            (&[1, 2, 5], &[1, 2, 5], Some(1), Some(Harm::FullDisk(5))),
            (&[1, 2, 3, 5], &[1, 2, 3, 5], Some(2), None),
            (&[1, 2, 6], &[1, 2, 6], Some(2), Some(Harm::BelowMinIsr(2))),
            (&[1, 2, 7], &[1, 2, 7], Some(2), None),
            (&[1, 2, 3], &[2], Some(2), None),
            (&[1, 2, 3], &[1, 2], Some(2), Some(Harm::BelowMinIsr(2))),
            (&[1, 2, 4], &[1, 2, 4], Some(2), Some(Harm::BelowMinIsr(2))),
            (&[1, 2], &[1, 2], Some(3), Some(Harm::TooFewReplicas(3))),
            (&[1, 2], &[1], Some(1), Some(Harm::NoLeader)),
            (&[1], &[1], Some(1), Some(Harm::NoOtherReplica)),
            (&[1, 2], &[1, 2], None, Some(Harm::UnknownMinIsr)),
            (&[1, 4], &[], Some(1), Some(Harm::StaysOffline)),
        ] {
            let leader = isr.first().copied();
            let state = PartitionState { leader, replicas: replicas.into(), isr: isr.into(), ..Default::default() };
            assert_eq!(harm(&state, min_isr, &brokers), expected, "{state:?}");
        }
    }
}
