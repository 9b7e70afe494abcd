//! Plans leaders so that the brokers serve about the same bytes to and from clients.
//!
//! The search only chooses a leader for each partition. If the new leader has no replica yet, it replaces one of the
//! existing replicas, so a partition is copied at most once. After each step, every broker involved has a lower rate
//! than the busiest of them had before the step. So the search ends, and the busiest broker never gets busier.
//!
//! Reads by rack do not follow the leader (see `loads.rs`). A broker gets rid of them only if the new leader is another
//! broker of its rack.
//!
//! Running the command twice should not move partitions back and forth. So the search gets the brokers close to the
//! mean rate, but a plan is accepted only if it gains at least `MIN_GAIN`. If rates then fluctuate by a tenth, the
//! ratio between two brokers changes by at most 1.1 / 0.9, which is less than that gain. A second run therefore finds
//! nothing worth doing, unless the first run has missed a much better plan.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use sorting::Order as _;

use crate::loads::{HOT, Load, QUIET};
use crate::plan::Brokers;
use crate::planner::keeps_racks;

/// How much a plan must relieve an overloaded broker to be accepted, as the old rate in percent of the new rate. For
/// example, a rate of 130 MB/s must fall below 100 MB/s.
const MIN_GAIN: i64 = 130;

/// If that gain takes copies of replicas, the broker's rate must also be above this percentage of the mean.
const HOT_FOR_COPIES: i64 = 150;

/// Replicas are copied only if changing leaders alone leaves a broker above this percentage of the mean...
const LEFT_BY_LEADERS: i64 = 120;

/// ...and above this percentage of the rate that it would have with copies.
const MIN_GAIN_OF_COPIES: i64 = 105;

/// A partition is small if the brokers' mean rate is at least this many times the partition's rate.
const SMALL: i64 = 8;

/// The rates of small partitions are similar if they differ by less than this factor.
const SIMILAR: i64 = 4;

/// The number of brokers that are tried as the new leader of a large partition in an exchange.
const TAKERS: usize = 8;

/// A partition that may move.
#[derive(Clone, Debug)]
pub struct Partition {
    /// The brokers with a replica, the current leader first.
    pub replicas: Vec<i32>,
    /// The size of one replica.
    pub bytes: i64,
    /// Its traffic with clients.
    pub load: Load,
}

/// A broker that takes part.
#[derive(Clone, Copy, Debug)]
pub struct Broker {
    /// The bytes per second that it exchanges with clients, also for partitions that may not move.
    pub rate: i64,
    /// The bytes that may still be copied to this broker. If this is negative, the broker gets no new replica, not even
    /// an empty one.
    pub room: i64,
}

/// Returns the new replicas of each partition, the leader first, or `None` if no plan gains enough. The partitions'
/// leaders must be among `brokers`.
pub fn plan(partitions: &[Partition], brokers: &BTreeMap<i32, Broker>, racks: &Brokers) -> Option<Vec<Vec<i32>>> {
    let mut search = Search::new(partitions, brokers, racks);
    let mean = search.mean;
    // Compare the brokers' sorted rates: the highest before the plan with the highest after it, the second with the
    // second, and so on. A gain at any position counts, because it may be impossible to relieve the busiest broker.
    let cools = |before: &[i64], after: &[i64], above: i64, gain: i64| {
        before.iter().zip(after).any(|(old, new)| *old >= QUIET && old * 100 > (mean * above).max(new * gain))
    };
    let before = search.sorted_rates();

    while search.round(Means::Leaders) {}
    let with_leaders = search.sorted_rates();
    let plan_of_leaders = search.replicas();

    while search.round(Means::Copies) {
        while search.round(Means::Leaders) {}
    }
    let with_copies = search.sorted_rates();

    let leaders_gain = cools(&before, &with_leaders, HOT, MIN_GAIN);
    let copies_gain = cools(&before, &with_copies, HOT_FOR_COPIES, MIN_GAIN);
    if !leaders_gain && !copies_gain {
        return None;
    }
    if cools(&with_leaders, &with_copies, LEFT_BY_LEADERS, MIN_GAIN_OF_COPIES) {
        return Some(search.replicas());
    }
    Some(plan_of_leaders)
}

/// Returns true if these changes of the brokers' rates lower the rate of `broker`.
fn lowers(changes: &BTreeMap<i32, i64>, broker: i32) -> bool {
    changes.get(&broker).is_some_and(|change| *change < 0)
}

/// Which brokers may become the leader of a partition.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Means {
    /// Only a broker that has a replica.
    Leaders,
    /// Also a broker that must first copy the partition.
    Copies,
}

struct Search<'a> {
    partitions: &'a [Partition],
    racks: &'a Brokers,
    brokers: BTreeMap<i32, Broker>,
    mean: i64,
    /// The planned leader of each partition.
    leaders: Vec<i32>,
    /// The rate and index of the partitions whose clients each broker serves, the busiest first.
    served: BTreeMap<i32, BTreeSet<(Reverse<i64>, usize)>>,
}

impl<'a> Search<'a> {
    fn new(partitions: &'a [Partition], brokers: &BTreeMap<i32, Broker>, racks: &'a Brokers) -> Self {
        let mean = brokers.values().map(|it| it.rate).sum::<i64>() / brokers.len().max(1) as i64;
        let leaders = Vec::from_iter(partitions.iter().map(|it| it.replicas[0]));
        let mut served = BTreeMap::<i32, BTreeSet<_>>::new();
        for (index, partition) in partitions.iter().enumerate() {
            for (id, rate) in partition.load.by_broker(leaders[index]) {
                served.entry(id).or_default().insert((Reverse(rate), index));
            }
        }
        Self { partitions, racks, brokers: brokers.clone(), mean, leaders, served }
    }

    /// Lets each broker give away its excess traffic, the busiest broker first. Returns true if anything has moved.
    fn round(&mut self, means: Means) -> bool {
        let mut order = Vec::from_iter(self.brokers.keys().copied());
        order.order_by_key(|id| Reverse(self.rate(*id)));
        let mut has_moved = false;
        for from in order {
            let Some((Reverse(busiest), _)) = self.served.get(&from).and_then(BTreeSet::first) else { continue };
            // The goal is never below the rate of the broker's busiest partition, because some broker must serve that.
            let goal = match means {
                Means::Leaders => self.mean.max(*busiest) * 102 / 100,
                Means::Copies => (self.mean * 115).max(busiest * 105) / 100,
            };
            if self.rate(from) > goal {
                has_moved |= !self.shed(from, goal, i64::MAX, means).is_empty() || self.exchange(from, means);
            }
        }
        has_moved
    }

    /// Moves leaderships from the broker `from` to other brokers, until its traffic rate is down to `goal`. No move
    /// raises another broker's rate above `ceiling`. Returns the partitions whose leader has changed, each with
    /// its previous leader.
    fn shed(&mut self, from: i32, goal: i64, ceiling: i64, means: Means) -> Vec<(usize, i32)> {
        let mut moved = Vec::new();
        for (index, rate) in self.offers(from, means) {
            if self.rate(from) <= goal {
                break;
            }
            // Require a margin: a step after which two brokers have merely swapped their rates is not worth a change of
            // leader.
            let margin = (rate / 10).max(self.mean / 100).max(1);
            let ceiling = ceiling.min(self.rate(from) - margin);
            let limit = ceiling - self.partitions[index].load.on_leader;
            let taker = self.takers(index, limit, means).find(|to| {
                let changes = self.changes(index, *to);
                lowers(&changes, from) && self.raises_none_above(&changes, ceiling)
            });
            if let Some(to) = taker {
                moved.push((index, self.assign(index, to)));
            }
        }
        moved
    }

    /// Gives a large partition to a broker that makes room for it by giving away other partitions. Returns true if such
    /// a broker was found.
    fn exchange(&mut self, from: i32, means: Means) -> bool {
        let large = self.rate(from) / 10;
        let ceiling = self.rate(from) * 97 / 100;
        let mut offers = self.offers(from, means);
        offers.retain(|(_, rate)| (large..=ceiling).contains(rate));
        for (index, _) in offers {
            for to in Vec::from_iter(self.takers(index, self.rate(from), means).take(TAKERS)) {
                let mut changes = self.changes(index, to);
                // The taker may exceed the ceiling until it has made room.
                changes.remove(&to);
                if !lowers(&changes, from) || !self.raises_none_above(&changes, ceiling) {
                    continue;
                }
                let old_leader = self.assign(index, to);
                let displaced = self.shed(to, ceiling, ceiling, means);
                if self.rate(to) <= ceiling {
                    return true;
                }
                for (other, leader) in displaced {
                    self.assign(other, leader);
                }
                self.assign(index, old_leader);
            }
        }
        false
    }

    /// Returns the partitions that the broker `from` may give away, each with its rate on that broker, the best candidate
    /// first. Nearly idle partitions are left out; together they have at most a twentieth of the broker's rate.
    ///
    /// The measured rates of small partitions are noisy, so similar rates count as equal. Otherwise a broker would give
    /// away the partitions whose rates were measured too high, keep those that were measured too low, and stay
    /// overloaded.
    fn offers(&self, from: i32, means: Means) -> Vec<(usize, i64)> {
        let Some(served) = self.served.get(&from) else { return Vec::new() };
        let idle = self.rate(from) / 20 / served.len().max(1) as i64;
        let busy = served.iter().take_while(|(Reverse(rate), _)| *rate > idle);
        let mut offers = Vec::new();
        let mut rough_rate = i64::MAX;
        for (Reverse(rate), index) in busy {
            let is_similar = rough_rate <= self.mean / SMALL && *rate > rough_rate / SIMILAR;
            if !is_similar {
                rough_rate = *rate;
            }
            let hours_of_traffic_to_copy = match means {
                Means::Leaders => 0,
                Means::Copies => self.partitions[*index].bytes / rough_rate / 3600,
            };
            offers.push((hours_of_traffic_to_copy, Reverse(rough_rate), *index, *rate));
        }
        offers.order();
        offers.into_iter().map(|(_, _, index, rate)| (index, rate)).collect()
    }

    /// Returns the other brokers that may lead a partition and whose rate is at most `limit`, the quietest first.
    fn takers(&self, index: usize, limit: i64, means: Means) -> impl Iterator<Item = i32> {
        let partition = &self.partitions[index];
        let mut takers: Vec<(i32, Broker)> = match means {
            Means::Leaders => partition.replicas.iter().filter_map(|id| Some((*id, *self.brokers.get(id)?))).collect(),
            Means::Copies => self.brokers.iter().map(|(id, broker)| (*id, *broker)).collect(),
        };
        takers.retain(|(id, broker)| *id != self.leaders[index] && broker.rate <= limit);
        takers.order_by_key(|(_, broker)| broker.rate);
        let may_lead = move |(id, broker): &(i32, Broker)| {
            let has_room = partition.replicas.contains(id) || broker.room >= partition.bytes;
            has_room && self.replaced(partition, *id).is_some()
        };
        takers.into_iter().filter(may_lead).map(|(id, _)| id)
    }

    /// Returns the broker whose replica is replaced when `leader` becomes the leader. If `leader` already has a
    /// replica, that is `leader` itself. Otherwise it is the first replica that can be replaced without leaving the
    /// partition in fewer racks.
    fn replaced(&self, partition: &Partition, leader: i32) -> Option<i32> {
        let replicas = &partition.replicas;
        if replicas.contains(&leader) {
            return Some(leader);
        }
        replicas
            .iter()
            .copied()
            .find(|id| self.brokers.contains_key(id) && keeps_racks(self.racks, replicas, *id, leader))
    }

    /// Returns the replicas of a partition with this leader, the leader first.
    fn replicas_with(&self, partition: &Partition, leader: i32) -> Vec<i32> {
        let replaced = self.replaced(partition, leader);
        let mut replicas = vec![leader];
        replicas.extend(partition.replicas.iter().filter(|id| Some(**id) != replaced));
        replicas
    }

    /// Returns the rate that each broker gets from a partition with this leader.
    fn rates_with(&self, index: usize, leader: i32) -> BTreeMap<i32, i64> {
        let partition = &self.partitions[index];
        let replicas = self.replicas_with(partition, leader);
        partition.load.moved(partition.replicas[0], &replicas, self.racks).by_broker(leader)
    }

    /// Returns how the brokers' rates would change if `to` became the leader of a partition.
    fn changes(&self, index: usize, to: i32) -> BTreeMap<i32, i64> {
        let mut changes = self.rates_with(index, to);
        for (id, rate) in self.rates_with(index, self.leaders[index]) {
            *changes.entry(id).or_default() -= rate;
        }
        changes
    }

    fn raises_none_above(&self, changes: &BTreeMap<i32, i64>, ceiling: i64) -> bool {
        let mut raised = changes.iter().filter(|(_, change)| **change > 0);
        raised.all(|(id, change)| self.brokers.get(id).is_none_or(|broker| broker.rate + change <= ceiling))
    }

    /// Makes `to` the leader of a partition, and returns the leader that was planned before.
    fn assign(&mut self, index: usize, to: i32) -> i32 {
        let partition = &self.partitions[index];
        let from = std::mem::replace(&mut self.leaders[index], to);
        for (id, rate) in self.rates_with(index, from) {
            self.served.entry(id).or_default().remove(&(Reverse(rate), index));
            self.brokers.entry(id).and_modify(|broker| broker.rate -= rate);
        }
        for (id, rate) in self.rates_with(index, to) {
            self.served.entry(id).or_default().insert((Reverse(rate), index));
            self.brokers.entry(id).and_modify(|broker| broker.rate += rate);
        }
        // A replica that leaves a broker frees no room there, because it is deleted only when its move ends.
        for (id, sign) in [(from, -1), (to, 1)] {
            if !partition.replicas.contains(&id) {
                self.brokers.entry(id).and_modify(|broker| broker.room -= sign * partition.bytes);
            }
        }
        from
    }

    fn rate(&self, broker: i32) -> i64 {
        self.brokers[&broker].rate
    }

    fn sorted_rates(&self) -> Vec<i64> {
        let mut rates = Vec::from_iter(self.brokers.values().map(|it| it.rate));
        rates.order();
        rates
    }

    fn replicas(&self) -> Vec<Vec<i32>> {
        let planned = self.partitions.iter().zip(&self.leaders);
        planned.map(|(partition, leader)| self.replicas_with(partition, *leader)).collect()
    }
}
