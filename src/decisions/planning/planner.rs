//! Plans a balanced cluster from the replicas and sizes of its partitions.

use std::collections::{BTreeMap, BTreeSet};

use crate::leaders;
use crate::plan::Brokers;
use crate::replicas::Placement;

/// If several partitions suit a move equally well, up to this many are compared by their topics.
pub(crate) const CANDIDATES: usize = 16;

/// A partition, as far as balancing needs it.
#[derive(Clone, Debug)]
pub struct Partition<'a> {
    /// The topic.
    pub topic: &'a str,
    /// The brokers with a replica, the preferred leader first.
    pub replicas: Vec<i32>,
    /// The size of one replica.
    pub bytes: i64,
}

/// How far a broker's disk use may be from the average. The larger of the two limits applies.
#[derive(Clone, Copy, Debug)]
pub struct Tolerance {
    /// The limit in percent of the average.
    pub percent: u16,
    /// The limit in bytes.
    pub bytes: i64,
}

impl Tolerance {
    /// The tolerance that applies unless the operator sets one.
    pub const DEFAULT: Self = Self { percent: 10, bytes: 256 << 20 };
}

/// Returns the new replicas of each partition, the preferred leader first.
///
/// 1. Replicas move from the brokers with the most to those with the fewest, until the counts differ by at most one.
///    The planner prefers a replica whose move does not spread its topic less evenly, and whose size brings both
///    brokers to the average disk use.
/// 2. If a broker's disk use is still outside the tolerance, large replicas are exchanged for small ones.
/// 3. Replicas are reordered, so that the preferred leaders are as even as the replicas allow.
///
/// No step leaves a partition in fewer racks, or touches a broker in `excluded`. Planning again changes nothing.
pub fn plan(
    partitions: &[Partition<'_>],
    racks: &Brokers,
    excluded: &BTreeSet<i32>,
    tolerance: Tolerance,
) -> Vec<Vec<i32>> {
    let brokers: Vec<i32> = racks.keys().copied().filter(|id| !excluded.contains(id)).collect();
    let mut placement = Placement::new(partitions, racks, &brokers);
    loop {
        placement.even_out_counts();
        // If racks kept the counts from becoming even, an exchange may have made another move possible. So repeat.
        match placement.with_even_disks(tolerance) {
            Some(better) => placement = better,
            None => break,
        }
    }
    let mut replicas = placement.into_replicas();
    leaders::even_out(partitions, &mut replicas, &brokers);
    replicas
}

/// Returns true if a partition stays in at least as many racks when its replica on `from` goes to `to`.
pub(crate) fn keeps_racks(racks: &Brokers, replicas: &[i32], from: i32, to: i32) -> bool {
    let rack = |id: &i32| racks.get(id).and_then(Option::as_deref);
    let adds_rack = |id: i32| rack(&id).is_some() && !replicas.iter().any(|it| *it != from && rack(it) == rack(&id));
    adds_rack(to) || !adds_rack(from)
}

/// How many replicas, or leaders, each broker has of each topic. The partitions of a topic tend to have the same
/// traffic, so each topic should be spread evenly too. The planner therefore prefers to move a partition of a topic
/// that is spread unevenly.
#[derive(Clone, Debug, Default)]
pub(crate) struct TopicCounts<'a>(BTreeMap<(i32, &'a str), i64>);

impl<'a> TopicCounts<'a> {
    pub fn add(&mut self, broker: i32, topic: &'a str, count: i64) {
        *self.0.entry((broker, topic)).or_default() += count;
    }

    /// Returns how many more of `topic` the broker `from` has than the broker `to`.
    pub fn surplus(&self, topic: &'a str, from: i32, to: i32) -> i64 {
        let count = |broker| self.0.get(&(broker, topic)).copied().unwrap_or_default();
        count(from) - count(to)
    }
}

/// Returns a pseudo-random sort key, the *rank*, for the partition at `index`. The list of partitions is grouped by
/// topic, and sorting by rank mixes the topics.
pub(crate) fn shuffled(index: usize) -> u32 {
    (index as u32).wrapping_mul(0x9e37_79b9)
}
