//! Replica placement for new partitions, striped over racks and brokers (`StripedReplicaPlacer`).

use std::collections::BTreeSet;

use metadata::Image;
use metadata::records::RegisterBrokerRecord;
use model::{DirectoryId, ErrorCode, NodeId, Uuid};
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng as _, SeedableRng as _};

use crate::ApiError;
use crate::default_replicas::Factor;

/// A seeded random number generator. The same seed always yields the same placement.
pub(crate) struct Random(SplitMix64);

impl Random {
    pub(crate) fn new(seed: u64) -> Self {
        Self(SplitMix64::seed_from_u64(seed))
    }

    /// Returns a number below `n`, or 0 if `n` is 0.
    fn below(&mut self, n: usize) -> usize {
        (self.0.next_u64() % n.max(1) as u64) as usize
    }

    fn shuffle<T>(&mut self, items: &mut [T]) {
        for i in (1..items.len()).rev() {
            items.swap(i, self.below(i + 1));
        }
    }
}

/// Places `partitions` partitions. The first replica of each is its preferred leader.
///
/// The brokers in `low_on_space` normally get no replicas. They are used if too few other brokers are unfenced, or if
/// the replicas would span fewer racks without them.
///
/// Brokers in controlled shutdown get replicas only if an automatic factor cannot be reached without them.
pub(crate) fn place(
    image: &Image,
    low_on_space: &BTreeSet<NodeId>,
    partitions: usize,
    factor: Factor,
    random: &mut Random,
) -> Result<Vec<Vec<NodeId>>, ApiError> {
    let replicas = factor.replicas();
    let mut racks = RackList::new(image, &is_usable, random);
    if matches!(factor, Factor::Automatic(_)) && racks.total < replicas as usize {
        racks = RackList::new(image, &has_uncordoned_dir, random);
    }
    racks.check(replicas)?;
    if !low_on_space.is_empty() {
        let has_room = |broker: &RegisterBrokerRecord| is_usable(broker) && !low_on_space.contains(&broker.broker_id);
        let roomy = RackList::new(image, &has_room, random);
        let wanted = replicas as usize;
        if roomy.unfenced >= wanted && roomy.racks.len() >= wanted.min(racks.racks.len()) {
            racks = roomy;
        }
    }
    Ok((0..partitions).map(|_| racks.next(replicas as usize, random)).collect())
}

/// Returns whether the broker has a log directory that is not cordoned (KIP-1066).
pub(crate) fn has_uncordoned_dir(broker: &RegisterBrokerRecord) -> bool {
    match &broker.cordoned_log_dirs {
        Some(cordoned) if !broker.log_dirs.is_empty() => broker.log_dirs.iter().any(|dir| !cordoned.contains(dir)),
        _ => true,
    }
}

/// Returns whether new replicas may be placed on the broker. Fenced brokers qualify. A broker in controlled shutdown
/// qualifies only once it has been fenced.
fn is_usable(broker: &RegisterBrokerRecord) -> bool {
    (broker.fenced || !broker.in_controlled_shutdown) && has_uncordoned_dir(broker)
}

/// Returns the directory of a new replica (`ClusterControlManager.defaultDir`). If the broker has several directories,
/// the replica stays unassigned until the broker chooses one.
pub(crate) fn default_directory(image: &Image, broker: NodeId) -> DirectoryId {
    match image.brokers.get(&broker).map(|broker| broker.log_dirs.as_slice()) {
        Some([]) => Uuid::MIGRATING_DIR,
        Some([only]) => *only,
        _ => Uuid::UNASSIGNED_DIR,
    }
}

/// A circular list of brokers to place replicas on. Placing the replicas of one partition is called a *round*. Each
/// round that uses the list starts one broker further along, so that the replicas are spread evenly.
#[derive(Default)]
struct BrokerList {
    brokers: Vec<NodeId>,
    offset: usize,
    index: usize,
    round: usize,
}

impl BrokerList {
    fn next(&mut self, round: usize) -> Option<NodeId> {
        let size = self.brokers.len();
        if size == 0 {
            return None;
        }
        if self.round != round {
            (self.round, self.index, self.offset) = (round, 0, (self.offset + 1) % size);
        }
        if self.index >= size {
            return None;
        }
        self.index += 1;
        self.brokers.get((self.index - 1 + self.offset) % size).copied()
    }
}

#[derive(Default)]
struct Rack {
    name: Option<String>,
    unfenced: BrokerList,
    fenced: BrokerList,
}

struct RackList {
    racks: Vec<Rack>,
    total: usize,
    unfenced: usize,
    round: usize,
    offset: usize,
}

impl RackList {
    fn new(image: &Image, may_host: &dyn Fn(&RegisterBrokerRecord) -> bool, random: &mut Random) -> Self {
        let mut racks: Vec<Rack> = Vec::new();
        let (mut total, mut unfenced) = (0, 0);
        for (id, broker) in image.brokers.iter().filter(|(_, broker)| may_host(broker)) {
            let at = racks.iter().position(|rack| rack.name == broker.rack).unwrap_or_else(|| {
                racks.push(Rack { name: broker.rack.clone(), ..Rack::default() });
                racks.len() - 1
            });
            let Some(rack) = racks.get_mut(at) else { continue };
            // A broker that is stopping cannot lead, so it is treated as if it were fenced already.
            let is_active = image.is_active(*id);
            let list = if is_active { &mut rack.unfenced } else { &mut rack.fenced };
            list.brokers.push(*id);
            total += 1;
            unfenced += usize::from(is_active);
        }
        racks.sort_by(|a, b| a.name.cmp(&b.name));
        for rack in &mut racks {
            rack.fenced.offset = random.below(rack.fenced.brokers.len());
            rack.unfenced.offset = random.below(rack.unfenced.brokers.len());
        }
        let offset = random.below(racks.len());
        Self { racks, total, unfenced, round: 0, offset }
    }

    fn check(&self, replicas: i16) -> Result<(), ApiError> {
        let reject = |message| Err(ApiError::new(ErrorCode::InvalidReplicationFactor, message));
        if replicas <= 0 {
            return reject(format!("Invalid replication factor {replicas}: the replication factor must be positive."));
        }
        if self.unfenced == 0 {
            return reject("All brokers are currently fenced, or have all their log directories cordoned.".to_owned());
        }
        if replicas as usize > self.total {
            return reject(format!(
                "The target replication factor of {replicas} cannot be reached because only {} broker(s) are registered or some brokers have all their log directories cordoned.",
                self.total
            ));
        }
        Ok(())
    }

    /// Returns the replicas of the next partition. The first is an unfenced broker. The rest are chosen round-robin
    /// across racks, preferring unfenced brokers within each rack.
    fn next(&mut self, replicas: usize, random: &mut Random) -> Vec<NodeId> {
        if self.round == self.unfenced && self.unfenced > 1 {
            self.shuffle(random); // Shuffle after each full rotation, so that replica lists do not repeat.
            self.round = 0;
        }
        let rack_count = self.racks.len().max(1);
        self.offset %= rack_count;
        let (round, start) = (self.round, self.offset);
        let mut brokers = Vec::with_capacity(replicas.min(self.total));
        let mut leader_rack = None;
        for at in (0..rack_count).map(|step| (start + step) % rack_count) {
            if let Some(broker) = self.racks.get_mut(at).and_then(|rack| rack.unfenced.next(round)) {
                brokers.push(broker);
                leader_rack = Some(at);
                break;
            }
        }
        let mut at = start;
        let mut racks_tried = 0;
        while brokers.len() < replicas && racks_tried <= rack_count {
            racks_tried += 1;
            if leader_rack == Some(at) {
                leader_rack = None; // Skip the leader's rack once: it already holds a replica.
            } else if let Some(rack) = self.racks.get_mut(at)
                && let Some(broker) = rack.unfenced.next(round).or_else(|| rack.fenced.next(round))
            {
                brokers.push(broker);
                racks_tried = 0;
            }
            at = (at + 1) % rack_count;
        }
        self.round += 1;
        self.offset += 1;
        brokers
    }

    fn shuffle(&mut self, random: &mut Random) {
        random.shuffle(&mut self.racks);
        for rack in &mut self.racks {
            random.shuffle(&mut rack.fenced.brokers);
            random.shuffle(&mut rack.unfenced.brokers);
        }
    }
}
