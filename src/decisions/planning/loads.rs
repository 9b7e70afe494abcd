//! Predicts which brokers serve a partition's clients after its leader or its replicas have changed.
//!
//! Producers and most consumers follow the leader. A consumer that reads by rack (KIP-392) stays in its rack for as
//! long as that rack has a replica.

use std::collections::BTreeMap;

use crate::plan::Brokers;

/// The bytes per second that a partition's replicas exchange with clients, as measured.
#[derive(Clone, Debug, Default)]
pub struct Load {
    /// The traffic that follows the leader.
    pub on_leader: i64,
    /// The reads that stay in a rack, by the broker that serves them.
    pub by_rack: BTreeMap<i32, i64>,
}

impl Load {
    /// Returns the sum over all replicas.
    pub fn total(&self) -> i64 {
        self.on_leader + self.by_rack.values().sum::<i64>()
    }

    /// Returns the load once the partition has these replicas, the leader first. `old_leader` led it during the
    /// measurement.
    pub fn moved(&self, old_leader: i32, replicas: &[i32], racks: &Brokers) -> Self {
        let mut moved = Self { on_leader: self.on_leader, by_rack: BTreeMap::new() };
        for (server, rate) in &self.by_rack {
            let rack = racks.get(server).and_then(Option::as_ref);
            let is_in_rack = |id: &i32| rack.is_some() && racks.get(id).and_then(Option::as_ref) == rack;
            // A new leader takes over the consumers of its own rack (`RackAwareReplicaSelector`).
            let is_taken_over = replicas.first().is_some_and(|leader| *leader != old_leader && is_in_rack(leader));
            let next_server = if replicas.contains(server) && !is_taken_over {
                Some(*server)
            } else {
                replicas.iter().copied().find(is_in_rack)
            };
            match next_server {
                Some(id) => *moved.by_rack.entry(id).or_default() += rate,
                None => moved.on_leader += rate,
            }
        }
        moved
    }

    /// Returns the rate of each broker that serves a part of this load.
    pub fn by_broker(&self, leader: i32) -> BTreeMap<i32, i64> {
        let mut rates = self.by_rack.clone();
        *rates.entry(leader).or_default() += self.on_leader;
        rates
    }
}

/// A broker is *hot* if its rate is above this percentage of the mean.
pub const HOT: i64 = 125;

/// No broker is hot below this many bytes per second.
pub const QUIET: i64 = 16 << 10;

/// Returns true if a broker with this rate is hot.
pub fn is_hot(rate: i64, mean: i64) -> bool {
    rate >= QUIET && rate * 100 > mean * HOT
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_by_rack_stay_in_their_rack_while_it_has_a_replica() {
        let racks = [(1, "a"), (2, "b"), (3, "c"), (4, "a")].map(|(id, rack)| (id, Some(rack.to_owned()))).into();
        let load = Load { on_leader: 1, by_rack: [(1, 10)].into() };
        let after = |replicas: &[i32]| Vec::from_iter(load.moved(1, replicas, &racks).by_broker(replicas[0]));
        assert_eq!(after(&[1, 2]), [(1, 11)]);
        assert_eq!(after(&[2, 1]), [(1, 10), (2, 1)]);
        assert_eq!(after(&[2, 4]), [(2, 1), (4, 10)]);
        assert_eq!(after(&[4, 1]), [(4, 11)]);
        assert_eq!(after(&[2, 3]), [(2, 11)]);
    }
}
