//! The `uniform` assignor for members with different subscriptions (`UniformHeterogeneousAssignmentBuilder`).
//!
//! 1. Members keep the partitions of topics that they still subscribe to.
//! 2. Unassigned partitions go to the least loaded subscribers. Topics with the most partitions per subscriber come
//!    first.
//! 3. Partitions move from the most loaded subscribers to the least loaded ones, topic by topic, until the balance no
//!    longer improves.

mod balancer;

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use model::{PartitionIndex, TopicId};
use sorting::{Collect as _, Order as _};

use super::{GroupAssignment, GroupSpec};
use balancer::Balancer;

/// The maximum number of rounds over all topics while balancing. With overlapping subscriptions, each round roughly
/// halves the imbalance, so 16 rounds are enough.
const MAX_ROUNDS: usize = 16;

/// The working state of one assignor run. Members are numbered in the order of their ids.
struct Builder {
    topics: BTreeMap<TopicId, Topic>,
    /// The number of partitions of each member.
    loads: Vec<usize>,
}

struct Topic {
    /// The members that subscribe to the topic, ascending.
    subscribers: Vec<usize>,
    /// The owner of each partition.
    owners: Vec<Option<usize>>,
}

pub(super) fn assign(spec: &GroupSpec) -> GroupAssignment {
    let mut builder = Builder::new(spec);
    if builder.topics.is_empty() {
        return GroupAssignment::new();
    }
    builder.assign_free();
    builder.balance();
    builder.shares(spec)
}

impl Builder {
    /// Starts with the current assignment, without topics that members no longer subscribe to.
    fn new(spec: &GroupSpec) -> Self {
        let mut topics = BTreeMap::new();
        for (number, member) in spec.members.values().enumerate() {
            for topic in member.topics.iter() {
                let unassigned = || Topic { subscribers: vec![], owners: vec![None; spec.count(*topic) as usize] };
                topics.entry(*topic).or_insert_with(unassigned).subscribers.push(number);
            }
        }
        let mut loads = vec![0; spec.members.len()];
        for ((number, member), load) in spec.members.values().enumerate().zip(&mut loads) {
            let kept = member.current.iter().filter(|(topic, _)| member.topics.contains(topic));
            for (topic, partitions) in kept {
                let Some(topic) = topics.get_mut(topic) else { continue };
                for partition in partitions {
                    if let Some(owner @ None) = topic.owners.get_mut(partition.0 as usize) {
                        *owner = Some(number);
                        *load += 1;
                    }
                }
            }
        }
        Self { topics, loads }
    }

    fn assign_free(&mut self) {
        for id in self.in_order(|topic| topic.owners.contains(&None)) {
            let Some(topic) = self.topics.get_mut(&id) else { continue };
            let mut balancer = Balancer::new(&topic.subscribers, &self.loads);
            for owner in topic.owners.iter_mut().filter(|owner| owner.is_none()) {
                let Some(member) = balancer.next_least_loaded(&self.loads) else { break };
                *owner = Some(member);
                add(&mut self.loads, member, 1);
            }
        }
    }

    /// Balances topic by topic, until a whole round has moved nothing.
    fn balance(&mut self) {
        let ids = self.in_order(|topic| topic.subscribers.len() >= 2);
        let mut last_moved = None;
        for _ in 0..MAX_ROUNDS {
            for id in &ids {
                if last_moved == Some(*id) {
                    return;
                }
                if self.balance_topic(*id) > 0 || last_moved.is_none() {
                    last_moved = Some(*id);
                }
            }
        }
    }

    /// Moves partitions of one topic from the most loaded subscribers to the least loaded ones. Returns the number of
    /// moves.
    fn balance_topic(&mut self, id: TopicId) -> usize {
        let Some(topic) = self.topics.get_mut(&id) else { return 0 };
        let mut balancer = Balancer::new(&topic.subscribers, &self.loads);
        if balancer.imbalance(&self.loads) <= 1 {
            return 0;
        }
        // Collect the partitions that each member can give away; the highest-numbered one moves first. A moved
        // partition is not added to its new owner's list, so no partition moves twice in one call.
        let mut giveable = BTreeMap::<usize, Vec<usize>>::new();
        for (partition, owner) in topic.owners.iter().enumerate() {
            if let Some(owner) = owner {
                giveable.entry(*owner).or_default().push(partition);
            }
        }
        let mut moved = 0;
        loop {
            let Some(giver) = balancer.next_most_loaded(&self.loads) else { return moved };
            let Some(partition) = giveable.get_mut(&giver).and_then(Vec::pop) else {
                balancer.exclude_most_loaded();
                continue;
            };
            let Some(taker) = balancer.next_least_loaded(&self.loads) else { return moved };
            if balancer.is_balanced() {
                return moved;
            }
            if let Some(owner) = topic.owners.get_mut(partition) {
                *owner = Some(taker);
            }
            add(&mut self.loads, giver, -1);
            add(&mut self.loads, taker, 1);
            moved += 1;
        }
    }

    /// Returns the selected topics, sorted by partitions per subscriber (most first), number of subscribers (fewest
    /// first), and topic id (as Java's `Uuid.compareTo` orders them).
    fn in_order(&self, wanted: impl Fn(&Topic) -> bool) -> Vec<TopicId> {
        let mut topics: Vec<_> = self.topics.iter().filter(|(_, topic)| wanted(topic)).collect();
        topics.order_by(|(id, topic), (other_id, other)| {
            let per_subscriber = |topic: &Topic| topic.owners.len() as f64 / topic.subscribers.len() as f64;
            let by_ratio = per_subscriber(other).partial_cmp(&per_subscriber(topic)).unwrap_or(Ordering::Equal);
            by_ratio
                .then(topic.subscribers.len().cmp(&other.subscribers.len()))
                .then(signed(**id).cmp(&signed(**other_id)))
        });
        topics.into_iter().map(|(id, _)| *id).collect()
    }

    fn shares(self, spec: &GroupSpec) -> GroupAssignment {
        let mut shares = vec![super::Partitions::new(); spec.members.len()];
        for (id, topic) in &self.topics {
            for (owner, partition) in topic.owners.iter().zip(0..) {
                if let Some(share) = owner.and_then(|owner| shares.get_mut(owner)) {
                    share.entry(*id).or_default().insert(PartitionIndex(partition));
                }
            }
        }
        spec.members.keys().cloned().zip(shares.into_iter().map(Arc::new)).collect_map()
    }
}

fn add(loads: &mut [usize], member: usize, change: isize) {
    if let Some(load) = loads.get_mut(member) {
        *load = load.saturating_add_signed(change);
    }
}

/// Returns a sort key that matches Java's `Uuid.compareTo`, which compares the halves as signed numbers.
fn signed(id: TopicId) -> (i64, i64) {
    let (high, low) = id.0.as_u64_pair();
    (high as i64, low as i64)
}
