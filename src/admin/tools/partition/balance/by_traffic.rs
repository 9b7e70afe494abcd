//! Plans leaders so that the brokers serve about the same bytes to and from clients.
//!
//! The search only chooses a leader for each partition. A leader without a replica takes the place of one, so a
//! partition is copied at most once. Each step leaves all brokers that it touches below the former rate of the busiest
//! of them. So the search ends, and the busiest broker never gets busier.
//!
//! The search aims much nearer to the mean than it takes to accept a plan. Rates that wobble by a tenth change the ratio
//! of two brokers by at most 1.1 / 0.9, which is less than [`MIN_GAIN`], so a second run finds nothing worth doing,
//! unless the first one has missed a much better plan.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use sorting::Order as _;

use super::planner::keeps_racks;
use crate::partition::plan::Brokers;

/// A broker is hot above this percentage of the mean.
const HOT: i64 = 125;
/// No broker is hot below this many bytes per second.
const QUIET: i64 = 16 << 10;
/// A plan is accepted if the rate of a hot broker is this percentage of what it becomes.
const MIN_GAIN: i64 = 130;
/// A plan that gains this much only by copies needs a broker above this percentage of the mean.
const HOT_FOR_COPIES: i64 = 150;
/// Replicas are copied only if leaders alone leave a broker above this percentage of the mean...
const LEFT_BY_LEADERS: i64 = 120;
/// ...and above this percentage of what copies reach.
const MIN_GAIN_OF_COPIES: i64 = 105;
/// A partition is small if a broker's mean is at least this many times its rate.
const SMALL: i64 = 8;
/// The rates of small partitions are similar if they differ by less than this factor.
const SIMILAR: i64 = 4;
/// The number of brokers that are asked to make way for a large partition.
const TAKERS: usize = 8;

/// A partition that may move.
#[derive(Clone, Debug)]
pub struct Partition {
    /// The brokers with a replica, the current leader first.
    pub replicas: Vec<i32>,
    /// The size of one replica.
    pub bytes: i64,
    /// The bytes per second that its leader exchanges with clients.
    pub rate: i64,
}

/// A broker that takes part.
#[derive(Clone, Copy, Debug)]
pub struct Broker {
    /// The bytes per second that it exchanges with clients, also for partitions that may not move.
    pub rate: i64,
    /// The bytes that may be copied to it. If negative, it does not even get an empty replica.
    pub room: i64,
}

/// Returns true if a broker with this rate is hot.
pub fn is_hot(rate: i64, mean: i64) -> bool {
    rate >= QUIET && rate * 100 > mean * HOT
}

/// Returns the new replicas of each partition, the leader first, or `None` if no plan gains enough. The partitions'
/// leaders must be among `brokers`.
pub fn plan(partitions: &[Partition], brokers: &BTreeMap<i32, Broker>, racks: &Brokers) -> Option<Vec<Vec<i32>>> {
    let mut search = Search::new(partitions, brokers, racks);
    let mean = search.mean;
    // Compares the busiest with the busiest, the second with the second, and so on: the first may be beyond help.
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

/// Where a leadership may go.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Means {
    /// To a broker that has a replica.
    Leaders,
    /// Also to one that must copy the partition.
    Copies,
}

struct Search<'a> {
    partitions: &'a [Partition],
    racks: &'a Brokers,
    brokers: BTreeMap<i32, Broker>,
    mean: i64,
    /// The planned leader of each partition.
    leaders: Vec<i32>,
    /// The rate and index of the partitions that each broker leads, the busiest first.
    led: BTreeMap<i32, BTreeSet<(Reverse<i64>, usize)>>,
}

impl<'a> Search<'a> {
    fn new(partitions: &'a [Partition], brokers: &BTreeMap<i32, Broker>, racks: &'a Brokers) -> Self {
        let mean = brokers.values().map(|it| it.rate).sum::<i64>() / brokers.len().max(1) as i64;
        let leaders = Vec::from_iter(partitions.iter().map(|it| it.replicas[0]));
        let mut led = BTreeMap::<i32, BTreeSet<_>>::new();
        for (index, partition) in partitions.iter().enumerate() {
            led.entry(leaders[index]).or_default().insert((Reverse(partition.rate), index));
        }
        Self { partitions, racks, brokers: brokers.clone(), mean, leaders, led }
    }

    /// Lets each broker give away what it has too much, the busiest first. Returns true if something has moved.
    fn round(&mut self, means: Means) -> bool {
        let mut order = Vec::from_iter(self.brokers.keys().copied());
        order.order_by_key(|id| Reverse(self.rate(*id)));
        let mut has_moved = false;
        for from in order {
            let Some((Reverse(busiest), _)) = self.led.get(&from).and_then(BTreeSet::first) else { continue };
            // Some broker has to lead the busiest partition.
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

    /// Gives partitions away until `from` is down to `goal`, and takes no broker above `ceiling`. Returns them.
    fn shed(&mut self, from: i32, goal: i64, ceiling: i64, means: Means) -> Vec<usize> {
        let mut moved = Vec::new();
        for index in self.offers(from, means) {
            if self.rate(from) <= goal {
                break;
            }
            let rate = self.partitions[index].rate;
            // A step that only makes two brokers change places is not worth a new leader.
            let margin = (rate / 10).max(self.mean / 100).max(1);
            let limit = ceiling.min(self.rate(from) - margin) - rate;
            let taker = self.takers(index, limit, means).next();
            if let Some(to) = taker {
                self.assign(index, to);
                moved.push(index);
            }
        }
        moved
    }

    /// Gives a large partition to a broker that makes way for it by giving away others. Returns true if one could.
    fn exchange(&mut self, from: i32, means: Means) -> bool {
        let large = self.rate(from) / 10;
        let ceiling = self.rate(from) * 97 / 100;
        let mut offers = self.offers(from, means);
        offers.retain(|index| (large..=ceiling).contains(&self.partitions[*index].rate));
        for index in offers {
            for to in Vec::from_iter(self.takers(index, self.rate(from), means).take(TAKERS)) {
                self.assign(index, to);
                let displaced = self.shed(to, ceiling, ceiling, means);
                if self.rate(to) <= ceiling {
                    return true;
                }
                for other in displaced {
                    self.assign(other, to);
                }
                self.assign(index, from);
            }
        }
        false
    }

    /// Returns the partitions that `from` may give away, the best first. It keeps those that are nearly idle, which
    /// together have at most a twentieth of its rate.
    ///
    /// The rates of small partitions are noisy, so similar ones count as equal. A broker that gave away those that
    /// measured highest would keep those that measured too low, and stay hot.
    fn offers(&self, from: i32, means: Means) -> Vec<usize> {
        let led = &self.led[&from];
        let idle = self.rate(from) / 20 / led.len().max(1) as i64;
        let busy = led.iter().take_while(|(Reverse(rate), _)| *rate > idle);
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
            offers.push((hours_of_traffic_to_copy, Reverse(rough_rate), *index));
        }
        offers.order();
        offers.into_iter().map(|(_, _, index)| index).collect()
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

    /// Returns the replica whose place a leader takes: its own, or else the first that the racks can do without.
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

    fn assign(&mut self, index: usize, to: i32) {
        let partition = &self.partitions[index];
        let from = std::mem::replace(&mut self.leaders[index], to);
        self.led.entry(from).or_default().remove(&(Reverse(partition.rate), index));
        self.led.entry(to).or_default().insert((Reverse(partition.rate), index));
        for (id, sign) in [(from, -1), (to, 1)] {
            let Some(broker) = self.brokers.get_mut(&id) else { continue };
            broker.rate += sign * partition.rate;
            // A replica that leaves makes no room: it is deleted only when its move ends.
            if !partition.replicas.contains(&id) {
                broker.room -= sign * partition.bytes;
            }
        }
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
        let mut planned = Vec::new();
        for (partition, leader) in self.partitions.iter().zip(&self.leaders) {
            let replaced = self.replaced(partition, *leader);
            let mut replicas = vec![*leader];
            replicas.extend(partition.replicas.iter().filter(|id| Some(**id) != replaced));
            planned.push(replicas);
        }
        planned
    }
}
