//! Chooses each partition's preferred leader among its existing replicas, so nothing is copied.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::planner::{CANDIDATES, Partition, TopicCounts, shuffled};

/// Evens out the preferred leaders by reordering replicas. A broker passes a leadership to a broker that leads at least
/// two partitions fewer, either directly or through a chain (1 to 2, and 2 to 3). When no such handover is left, the
/// leaders are as even as the replicas allow.
pub fn even_out(partitions: &[Partition<'_>], replicas: &mut [Vec<i32>], brokers: &[i32]) {
    let counts = brokers.iter().map(|id| (*id, 0)).collect();
    let mut leaders = Leaders { partitions, replicas, counts, offers: BTreeMap::new(), topics: TopicCounts::default() };
    (0..partitions.len()).for_each(|index| leaders.count(index, 1));
    loop {
        let mut order = brokers.to_vec();
        order.sort_by_key(|id| Reverse(leaders.counts[id]));
        let Some(path) = order.into_iter().find_map(|from| leaders.path(from)) else { return };
        path.into_iter().for_each(|(from, to)| leaders.pass(from, to));
    }
}

struct Leaders<'a> {
    partitions: &'a [Partition<'a>],
    replicas: &'a mut [Vec<i32>],
    /// The number of partitions that each broker leads. Only these brokers take part.
    counts: BTreeMap<i32, i64>,
    /// For each pair (leader, follower), the partitions whose leadership could pass from the one to the other. Each is
    /// stored as its pseudo-random sort key (see `shuffled`) and its index.
    offers: BTreeMap<(i32, i32), BTreeSet<(u32, usize)>>,
    topics: TopicCounts<'a>,
}

impl Leaders<'_> {
    /// Finds the broker with the fewest leaderships that `start` can reach through a chain of handovers. If that broker
    /// has at least two fewer than `start`, returns the shortest such chain, with the last handover first.
    fn path(&self, start: i32) -> Option<Vec<(i32, i32)>> {
        let (mut reached_from, mut queue) = (BTreeMap::new(), VecDeque::from([start]));
        let mut end = start;
        while let Some(from) = queue.pop_front() {
            if self.counts[&from] < self.counts[&end] {
                end = from;
            }
            for ((_, to), offered) in self.offers.range((from, i32::MIN)..=(from, i32::MAX)) {
                if !offered.is_empty() && *to != start && !reached_from.contains_key(to) {
                    reached_from.insert(*to, from);
                    queue.push_back(*to);
                }
            }
        }
        let step = |to: i32| reached_from.get(&to).map(|from| (*from, to));
        let path = std::iter::successors(step(end), |(from, _)| step(*from));
        (self.counts[&start] > self.counts[&end] + 1).then(|| path.collect())
    }

    fn pass(&mut self, from: i32, to: i32) {
        let offered = self.offers[&(from, to)].iter().take(CANDIDATES).map(|(_, index)| *index);
        let best = offered.max_by_key(|index| self.topics.surplus(self.partitions[*index].topic, from, to));
        let Some(index) = best else { return };
        self.count(index, -1);
        self.replicas[index].sort_by_key(|id| *id != to);
        self.count(index, 1);
    }

    /// Counts a partition for its leader, or stops counting it if `sign` is -1.
    fn count(&mut self, index: usize, sign: i64) {
        let Some((leader, followers)) = self.replicas[index].split_first() else { return };
        let Some(count) = self.counts.get_mut(leader) else { return };
        *count += sign;
        self.topics.add(*leader, self.partitions[index].topic, sign);
        for follower in followers.iter().filter(|id| self.counts.contains_key(id)) {
            let (offered, entry) = (self.offers.entry((*leader, *follower)).or_default(), (shuffled(index), index));
            _ = if sign > 0 { offered.insert(entry) } else { offered.remove(&entry) };
        }
    }
}
