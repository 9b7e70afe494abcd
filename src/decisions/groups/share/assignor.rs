//! The assignor of share groups (`SimpleAssignor`). Every partition gets at least one member, and every member gets at
//! least one partition. Members share a partition only if there are more members than partitions. Members keep their
//! current partitions where possible.
//!
//! If all members subscribe to the same topics, the partitions of all topics are spread together. Otherwise each topic
//! is spread over its own subscribers.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{PartitionIndex, TopicId};
use sorting::{Collect as _, Order as _};

use super::ShareGroup;
use crate::consumer::partitions::Partitions;
use crate::{ClusterView, MemberId};

/// The name in configurations and responses.
pub(super) const NAME: &str = "simple";

type Partition = (TopicId, PartitionIndex);

/// A member while its assignment is computed.
struct Worker {
    current: Arc<Partitions>,
    next: Partitions,
    /// The number of partitions in `next`.
    load: usize,
}

/// Returns the initialized partitions of the existing topics that the group subscribes to.
pub(super) fn assignable(group: &ShareGroup, cluster: &ClusterView) -> Partitions {
    let topics = group.topics.keys().filter_map(|name| cluster.topic(name));
    let initialized =
        topics.filter_map(|topic| Some((topic.id, group.partitions.initialized.get(&topic.id)?.1.clone())));
    initialized.filter(|(_, partitions)| !partitions.is_empty()).collect_map()
}

/// Computes the target assignment.
pub(super) fn assign(group: &ShareGroup, cluster: &ClusterView) -> BTreeMap<MemberId, Arc<Partitions>> {
    let worker = |id: &str| Worker { current: group.target(id), next: Partitions::new(), load: 0 };
    let mut workers: Vec<_> = group.members().map(|member| worker(&member.id)).collect();
    let topics = assignable(group, cluster);
    let of_topic = |(id, partitions): (&TopicId, &BTreeSet<PartitionIndex>)| -> Vec<Partition> {
        partitions.iter().map(|partition| (*id, *partition)).collect()
    };
    if group.topics.values().all(|subscribers| *subscribers == group.len()) {
        spread(workers.iter_mut().collect(), &topics.iter().flat_map(of_topic).collect::<Vec<_>>());
    } else {
        for topic in &topics {
            let Some(name) = cluster.name(*topic.0) else { continue };
            let subscribers = group.members().zip(&mut workers).filter(|(member, _)| member.topics.contains(name));
            spread(subscribers.map(|(_, worker)| worker).collect(), &of_topic(topic));
        }
    }
    group.members().zip(workers).map(|(member, worker)| (member.id.clone(), Arc::new(worker.next))).collect_map()
}

/// Spreads `partitions`, which must be sorted, evenly over `workers`: their partition counts differ by at most one.
fn spread(workers: Vec<&mut Worker>, partitions: &[Partition]) {
    if workers.is_empty() || partitions.is_empty() {
        return;
    }
    let sharing = workers.len().div_ceil(partitions.len());
    let (least, larger) = (sharing * partitions.len() / workers.len(), sharing * partitions.len() % workers.len());
    let topics = partitions[0].0..=partitions[partitions.len() - 1].0;
    // Pair each worker with the partitions that it already holds, as positions in `partitions`.
    let with_held = workers.into_iter().map(|worker| {
        let current = worker.current.range(topics.clone());
        let current = current.flat_map(|(topic, indexes)| indexes.iter().map(|index| (*topic, *index)));
        let held: Vec<usize> = current.filter_map(|partition| partitions.binary_search(&partition).ok()).collect();
        (worker, held)
    });
    let mut workers: Vec<_> = with_held.collect();
    // If the partitions do not divide evenly, some members get one partition more than the others. Give the larger
    // count first to members that already hold that many, and then to those with the fewest partitions of other topics.
    workers.order_by_key(|(worker, held)| (held.len() <= least, worker.load));
    let share = |rank: usize| least + usize::from(rank < larger);
    let mut vacancies = vec![sharing; partitions.len()];
    for (rank, (_, held)) in workers.iter_mut().enumerate() {
        held.retain(|at| vacancies[*at] > 0);
        held.truncate(share(rank));
        held.iter().for_each(|at| vacancies[*at] -= 1);
    }
    let open = vacancies.into_iter().enumerate().filter(|(_, count)| *count > 0);
    let mut open = open.map(|(at, count)| (Reverse(count), at)).collect_set();
    for (rank, (worker, mut held)) in workers.into_iter().enumerate() {
        while held.len() < share(rank) {
            // A member cannot get the same partition twice. If it already holds every partition that still needs a
            // member, it gets no more. Those partitions may then end up with fewer members than the others.
            let is_new = |(_, at): &&(Reverse<usize>, usize)| sharing == 1 || !held.contains(at);
            let Some(&(Reverse(count), at)) = open.iter().find(is_new) else { break };
            open.remove(&(Reverse(count), at));
            if count > 1 {
                open.insert((Reverse(count - 1), at));
            }
            held.push(at);
        }
        worker.load += held.len();
        for (topic, index) in held.into_iter().map(|at| partitions[at]) {
            worker.next.entry(topic).or_default().insert(index);
        }
    }
}
