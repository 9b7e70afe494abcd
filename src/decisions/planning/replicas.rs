//! Chooses the replicas that move to other brokers.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::plan::Brokers;
use crate::planner::{CANDIDATES, Partition, Tolerance, TopicCounts, keeps_racks, shuffled};

/// An exchange must bring two brokers closer by at least this fraction of the bytes that it copies.
const MIN_GAIN_DIVISOR: i64 = 4;

/// Sizes that differ by less than this count as equal.
const SMALL_BYTES: i64 = 1 << 20;

/// Where the replicas are, while the plan takes shape.
#[derive(Clone, Debug)]
pub struct Placement<'a> {
    partitions: &'a [Partition<'a>],
    racks: &'a Brokers,
    /// The replicas of each of `partitions`.
    replicas: Vec<Vec<i32>>,
    /// The brokers that take part.
    brokers: BTreeMap<i32, Held>,
    topics: TopicCounts<'a>,
}

/// The replicas on a broker.
#[derive(Clone, Debug, Default)]
struct Held {
    /// The size, the rank and the index of each partition.
    partitions: BTreeSet<(i64, u32, usize)>,
    /// The same partitions ordered by rank alone, for picking some of any size.
    by_rank: BTreeSet<(u32, usize)>,
    bytes: i64,
}

impl<'a> Placement<'a> {
    pub fn new(partitions: &'a [Partition<'a>], racks: &'a Brokers, brokers: &[i32]) -> Self {
        let replicas = partitions.iter().map(|it| it.replicas.clone()).collect();
        let brokers = brokers.iter().map(|id| (*id, Held::default())).collect();
        let mut placement = Self { partitions, racks, replicas, brokers, topics: TopicCounts::default() };
        for (index, partition) in partitions.iter().enumerate() {
            partition.replicas.iter().for_each(|id| placement.count(index, *id, 1));
        }
        placement
    }

    pub fn into_replicas(self) -> Vec<Vec<i32>> {
        self.replicas
    }

    /// Moves replicas until no broker can give one to a broker that has at least two fewer.
    pub fn even_out_counts(&mut self) {
        // Rack constraints may allow no move between two brokers, and finding that out takes the longest search. So
        // remember such pairs of brokers, and try them again only when no other move is left.
        let mut blocked = BTreeSet::new();
        let mut has_moved = false;
        loop {
            let order = self.sorted_by(|held| (held.partitions.len(), held.bytes));
            let differ =
                |(from, to): &(i32, i32)| self.held(*from).partitions.len() > self.held(*to).partitions.len() + 1;
            let next = pairs(&order).filter(differ).find(|pair| !blocked.contains(pair));
            match next {
                Some((from, to)) => match self.nearest(from, to, self.ideal_size(from, to)) {
                    Some(index) => {
                        self.transfer(index, from, to);
                        has_moved = true;
                    }
                    None => _ = blocked.insert((from, to)),
                },
                None if std::mem::take(&mut has_moved) => blocked.clear(),
                None => return,
            }
        }
    }

    /// Returns the best size for a replica that moves from `from` to `to`. For example, if `from` exceeds the average
    /// by 4 replicas and by 20 GB, it should give away replicas of 5 GB, which evens out both. The size that `to`
    /// should receive is computed likewise. Returns the smaller of the two sizes, because less has to be copied.
    fn ideal_size(&self, from: i32, to: i32) -> i64 {
        // Replicas may be unable to leave their rack, and the rack's brokers then cannot reach the cluster's average.
        // So a move within a rack aims for the rack's average.
        let mut peers = self.rack_of(from);
        if !peers.contains(&to) {
            peers = self.brokers.keys().copied().collect();
        }
        let replicas: usize = peers.iter().map(|id| self.held(*id).partitions.len()).sum();
        let count = (replicas / peers.len()) as i64;
        let bytes = self.average_bytes(&peers);
        let size = |id: i32, sign: i64| {
            let held = self.held(id);
            sign * (held.bytes - bytes) / (sign * (held.partitions.len() as i64 - count)).max(1)
        };
        size(from, 1).min(size(to, -1)).max(0)
    }

    /// Returns a placement with the same replica counts and more even disk use. Returns `None` if the disk use is
    /// within the tolerance, or if the gain is not worth the moves.
    ///
    /// The new placement aims to bring each broker within half the tolerance, and must gain at least half the
    /// tolerance. Without that margin, growing partitions would soon cause new moves.
    pub fn with_even_disks(&self, tolerance: Tolerance) -> Option<Self> {
        let all = Vec::from_iter(self.brokers.keys().copied());
        let average = self.average_bytes(&all);
        let allowed = (average / 100).saturating_mul(tolerance.percent.into()).max(tolerance.bytes);
        if let Some(better) = self.with_even_disks_among(&all, allowed) {
            return Some(better);
        }
        // A broker that cannot reach the average of the cluster may still reach that of its rack.
        let far = all.iter().filter(|id| (self.held(**id).bytes - average).abs() > allowed);
        let racks = BTreeSet::from_iter(far.map(|id| self.rack_of(*id)));
        racks.iter().find_map(|rack| self.with_even_disks_among(rack, allowed))
    }

    fn with_even_disks_among(&self, peers: &[i32], allowed: i64) -> Option<Self> {
        let average = self.average_bytes(peers);
        let distances = |it: &Self| Vec::from_iter(peers.iter().map(|id| (it.held(*id).bytes - average).abs()));
        if distances(self).iter().all(|distance| *distance <= allowed) {
            return None;
        }
        let mut better = self.clone();
        loop {
            let mut order = better.sorted_by(|held| held.bytes);
            order.retain(|id| peers.contains(id));
            let is_far = |id: i32| (better.held(id).bytes - average).abs() > allowed / 2;
            let mut far = pairs(&order).filter(|(from, to)| is_far(*from) || is_far(*to));
            let Some((from, to, (large, small))) =
                far.find_map(|(from, to)| Some((from, to, better.exchange(from, to, average)?)))
            else {
                break;
            };
            better.transfer(large, from, to);
            small.into_iter().for_each(|small| better.transfer(small, to, from));
        }
        let gain = distances(self).iter().sum::<i64>() - distances(&better).iter().sum::<i64>();
        (gain > 0 && gain >= allowed / 2).then_some(better)
    }

    /// Chooses an exchange that evens out the disk use of two brokers. Returns the partition that the fuller broker
    /// `from` gives to `to`. If the replica counts would become uneven, also returns a small partition that `from` gets
    /// back.
    fn exchange(&self, from: i32, to: i32, average: i64) -> Option<(usize, Option<usize>)> {
        let giver = self.held(from);
        let taker = self.held(to);
        let gap = giver.bytes - taker.bytes;
        if giver.bytes <= average || taker.bytes >= average {
            return None;
        }
        let small = match giver.partitions.len() > taker.partitions.len() {
            true => None,
            false => Some(taker.partitions.iter().find(|(.., index)| self.may_move(*index, to, from))?.2),
        };
        let returned = small.map_or(0, |index| self.partitions[index].bytes);
        let wanted = (giver.bytes - average).min(average - taker.bytes) + returned;
        let is_worthwhile = |size: i64| {
            let gain = (size - returned).min(gap - (size - returned));
            gain > 0 && gain >= (size + returned) / MIN_GAIN_DIVISOR
        };
        let sizes = self.around(from, to, wanted, 1).filter(|(size, _)| is_worthwhile(*size));
        sizes.min_by_key(|(size, _)| (size - wanted).abs()).map(|(_, large)| (large, small))
    }

    /// Returns a partition of about the `ideal` size that may move from `from` to `to`. Prefers a topic of which `from`
    /// has more replicas than `to`.
    fn nearest(&self, from: i32, to: i32, ideal: i64) -> Option<usize> {
        let step = (ideal / 4).max(SMALL_BYTES);
        let surplus = |index: usize| self.topics.surplus(self.partitions[index].topic, from, to);
        let rank = |(size, index): &(i64, usize)| {
            let distance = (size - ideal).abs();
            let surplus = surplus(*index);
            (surplus <= 0, distance / step, Reverse(surplus), distance)
        };
        let (size, index) = self.around(from, to, ideal, CANDIDATES).min_by_key(rank)?;
        if surplus(index) > 0 {
            return Some(index);
        }
        // We want a partition of a topic of which `from` has more replicas than `to`, because any other move would
        // spread its topic less evenly. None was found near the ideal size, so also consider some partitions of other
        // sizes.
        let by_rank = &self.held(from).by_rank;
        let start = (shuffled(self.held(to).partitions.len()), 0);
        let drawn = by_rank.range(start..).chain(by_rank.range(..start)).take(2 * CANDIDATES);
        let movable = drawn.filter(|(_, index)| self.may_move(*index, from, to));
        let of_any_size = movable.map(|(_, index)| (self.partitions[*index].bytes, *index));
        of_any_size.chain([(size, index)]).min_by_key(rank).map(|(_, index)| index)
    }

    /// Returns the size and index of up to `count` partitions on either side of `size` that may move.
    fn around(&self, from: i32, to: i32, size: i64, count: usize) -> impl Iterator<Item = (i64, usize)> {
        let held = &self.held(from).partitions;
        // Among partitions of equal size, start the search at a different position each time. The partitions that `to`
        // already has cannot move there, and a search from a fixed position would have to skip them all again and
        // again.
        let start = (size, shuffled(self.held(to).partitions.len()), 0);
        let may_move =
            move |(size, _, index): &(i64, u32, usize)| self.may_move(*index, from, to).then_some((*size, *index));
        let smaller = held.range(..start).rev().filter_map(may_move).take(count);
        smaller.chain(held.range(start..).filter_map(may_move).take(count))
    }

    /// Returns true if `to` has no replica of the partition, and the partition stays in at least as many racks.
    fn may_move(&self, index: usize, from: i32, to: i32) -> bool {
        let replicas = &self.replicas[index];
        !replicas.contains(&to) && keeps_racks(self.racks, replicas, from, to)
    }

    fn transfer(&mut self, index: usize, from: i32, to: i32) {
        self.replicas[index].iter_mut().filter(|id| **id == from).for_each(|id| *id = to);
        self.count(index, from, -1);
        self.count(index, to, 1);
    }

    /// Adds a replica to what a broker holds, or removes it if `sign` is -1.
    fn count(&mut self, index: usize, broker: i32, sign: i64) {
        let Some(held) = self.brokers.get_mut(&broker) else { return };
        let partition = &self.partitions[index];
        let entry = (partition.bytes, shuffled(index), index);
        let is_changed = if sign > 0 { held.partitions.insert(entry) } else { held.partitions.remove(&entry) };
        debug_assert!(is_changed, "a broker has at most one replica of a partition");
        if sign > 0 {
            held.by_rank.insert((shuffled(index), index));
        } else {
            held.by_rank.remove(&(shuffled(index), index));
        }
        held.bytes += sign * partition.bytes;
        self.topics.add(broker, partition.topic, sign);
    }

    fn held(&self, broker: i32) -> &Held {
        &self.brokers[&broker]
    }

    /// Returns the brokers that take part and have the same rack as `broker`.
    fn rack_of(&self, broker: i32) -> Vec<i32> {
        let rack = self.racks.get(&broker);
        self.brokers.keys().copied().filter(|id| self.racks.get(id) == rack).collect()
    }

    fn average_bytes(&self, brokers: &[i32]) -> i64 {
        brokers.iter().map(|id| self.held(*id).bytes).sum::<i64>() / brokers.len().max(1) as i64
    }

    fn sorted_by<K: Ord>(&self, key: impl Fn(&Held) -> K) -> Vec<i32> {
        let mut ids: Vec<i32> = self.brokers.keys().copied().collect();
        ids.sort_by_key(|id| key(self.held(*id)));
        ids
    }
}

/// Returns each pair of a later and an earlier broker, starting with the last and the first.
fn pairs(order: &[i32]) -> impl Iterator<Item = (i32, i32)> {
    order.iter().enumerate().rev().flat_map(|(at, from)| order[..at].iter().map(|to| (*from, *to)))
}
