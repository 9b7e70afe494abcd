use seed::Dice;

use super::*;
use crate::loads::is_hot;

const MIB: i64 = 1 << 20;

#[derive(Clone, Debug)]
struct Cluster {
    partitions: Vec<Partition>,
    racks: Brokers,
    /// The room of the brokers that take part.
    rooms: BTreeMap<i32, i64>,
}

fn on_leader(rate: i64) -> Load {
    Load { on_leader: rate, ..Load::default() }
}

impl Cluster {
    fn new(brokers: i32, racks: i32) -> Self {
        let racks = (0..brokers).map(|id| (id, id.checked_rem(racks).map(|rack| rack.to_string()))).collect();
        Self { partitions: Vec::new(), racks, rooms: (0..brokers).map(|id| (id, 1 << 60)).collect() }
    }

    /// Adds partitions with these rates in MiB/s.
    fn with(mut self, replicas: &[i32], rates: &[i64]) -> Self {
        let partition = |rate: &i64| Partition { replicas: replicas.to_vec(), bytes: MIB, load: on_leader(rate * MIB) };
        self.partitions.extend(rates.iter().map(partition));
        self
    }

    /// Most partitions are on the first brokers, and some are far busier than others.
    fn random(dice: &mut Dice, brokers: usize, partitions: usize) -> Self {
        let mut cluster = Self::new(brokers as i32, dice.below(4) as i32);
        let skew = 1 + dice.below(10);
        let factor = 1 + dice.index(3);
        for _ in 0..partitions {
            let mut left = Vec::from_iter(0..brokers as i32);
            let mut replicas = Vec::new();
            for _ in 0..factor {
                let among = 1 + dice.index(left.len());
                replicas.push(left.remove(dice.index(among)));
            }
            let rate = (dice.below(1 << 20) << dice.below(skew)) as i64;
            cluster.partitions.push(Partition { replicas, bytes: dice.below(1 << 34) as i64, load: on_leader(rate) });
        }
        cluster
    }

    fn small(dice: &mut Dice) -> Self {
        let brokers = 3 + dice.index(8);
        let partitions = dice.index(80);
        Self::random(dice, brokers, partitions)
    }

    fn rate(&self, id: i32) -> i64 {
        self.partitions.iter().filter_map(|it| it.load.by_broker(it.replicas[0]).remove(&id)).sum()
    }

    fn peak(&self) -> i64 {
        self.rooms.keys().map(|id| self.rate(*id)).max().unwrap()
    }

    fn mean(&self) -> i64 {
        self.partitions.iter().map(|it| it.load.total()).sum::<i64>() / self.rooms.len() as i64
    }

    fn balanced(&self) -> Option<Self> {
        let brokers = self.rooms.iter().map(|(id, room)| (*id, Broker { rate: self.rate(*id), room: *room })).collect();
        let mut after = self.clone();
        for (partition, replicas) in after.partitions.iter_mut().zip(plan(&self.partitions, &brokers, &self.racks)?) {
            partition.load = partition.load.moved(partition.replicas[0], &replicas, &self.racks);
            partition.replicas = replicas;
        }
        Some(after)
    }

    fn copied_to(&self, after: &Self, id: i32) -> i64 {
        let pairs = self.partitions.iter().zip(&after.partitions);
        pairs.filter(|(old, new)| new.replicas.contains(&id) && !old.replicas.contains(&id)).map(|it| it.0.bytes).sum()
    }

    /// Returns the busiest broker's rate after balancing, and what is copied, in MiB.
    fn outcome(&self) -> Option<(i64, i64)> {
        let after = self.balanced()?;
        Some((after.peak() / MIB, self.racks.keys().map(|id| self.copied_to(&after, *id)).sum::<i64>() / MIB))
    }
}

#[test]
fn replicas_are_copied_only_if_leaders_are_not_enough() {
    assert_eq!(Cluster::new(3, 3).with(&[0, 1, 2], &[1; 12]).outcome(), Some((4, 0)));
    assert_eq!(Cluster::new(6, 3).with(&[0, 1, 2], &[1; 12]).outcome(), Some((2, 6)));
    let nearly_even = Cluster::new(4, 0).with(&[0, 1, 2], &[1; 87]).with(&[3], &[13]);
    assert_eq!(nearly_even.outcome(), Some((29, 0)));
}

#[test]
fn of_equally_busy_partitions_the_smaller_is_copied() {
    let mut cluster = Cluster::new(2, 0).with(&[0], &[1, 1]);
    cluster.partitions[0].bytes = 1 << 40;
    assert_eq!(cluster.outcome(), Some((1, 1)));
}

#[test]
fn small_partitions_make_way_for_a_large_one() {
    let mut cluster = Cluster::new(5, 0).with(&[0, 1], &[10, 10]);
    for id in 1..5 {
        cluster = cluster.with(&[id, id % 4 + 1, 0], &[1; 10]);
    }
    let (peak, copied) = cluster.outcome().unwrap();
    assert!(peak <= 14 && copied == 0, "{peak}, {copied}");
}

#[test]
fn a_partition_that_is_too_hot_stays_and_other_brokers_are_still_cooled() {
    let cluster = Cluster::new(6, 0).with(&[0, 1], &[100, 1]);
    assert_eq!(cluster.outcome(), None);
    let after = cluster.with(&[2, 3], &[20; 3]).balanced().unwrap();
    assert_eq!([after.rate(0), after.rate(2)], [101 * MIB, 20 * MIB]);
}

#[test]
fn a_cluster_that_is_nearly_idle_is_left_alone() {
    let mut cluster = Cluster::new(3, 0).with(&[0, 1, 2], &[0; 9]);
    assert_eq!(cluster.outcome(), None);
    cluster.partitions.iter_mut().for_each(|it| it.load.on_leader = 1000);
    assert_eq!(cluster.outcome(), None);
}

#[test]
fn random_clusters_never_end_worse_than_they_began() {
    let mut plans = 0;
    for seed in seed::series(300) {
        let dice = &mut Dice::new(seed);
        let mut before = Cluster::small(dice);
        before.rooms.values_mut().for_each(|room| *room = dice.below(1 << 36) as i64 >> dice.below(8));
        let excluded = dice.below(12) as i32;
        before.rooms.remove(&excluded);
        before.partitions.retain(|it| it.replicas[0] != excluded);
        if dice.below(2) == 0 {
            for partition in &mut before.partitions {
                let server = partition.replicas[dice.index(partition.replicas.len())];
                partition.load.by_rack.insert(server, partition.load.on_leader * dice.below(4) as i64);
            }
        }
        let Some(after) = before.balanced() else { continue };
        plans += 1;
        assert!(after.peak() <= before.peak(), "seed {seed}");
        assert!(before.rooms.iter().all(|(id, room)| before.copied_to(&after, *id) <= *room), "seed {seed}");
        let racks = |it: &Partition| BTreeSet::from_iter(it.replicas.iter().flat_map(|id| &before.racks[id])).len();
        for (old, new) in before.partitions.iter().zip(&after.partitions) {
            assert_eq!(new.replicas.len(), old.replicas.len(), "seed {seed}");
            assert_eq!(BTreeSet::from_iter(&new.replicas).len(), old.replicas.len(), "seed {seed}");
            assert!(racks(new) >= racks(old), "seed {seed}");
            assert_eq!(new.replicas.contains(&excluded), old.replicas.contains(&excluded), "seed {seed}");
            assert_ne!(new.replicas[0], excluded, "seed {seed}");
        }
    }
    assert!(plans > 0);
}

#[test]
fn a_second_run_moves_nothing_even_if_the_rates_wobble_by_a_tenth() {
    for seed in seed::series(200) {
        let dice = &mut Dice::new(seed);
        let Some(after) = Cluster::small(dice).balanced() else { continue };
        assert!(after.balanced().is_none(), "seed {seed}");
        let mut wobbled = after;
        for partition in &mut wobbled.partitions {
            partition.load.on_leader = partition.load.on_leader * [90, 110][dice.index(2)] / 100;
        }
        assert!(wobbled.balanced().is_none(), "seed {seed}");
    }
}

/// Java's default partitioner writes to one partition after another, so equal partitions measure differently.
#[test]
fn noise_in_the_rates_of_many_equal_partitions_leaves_no_broker_hot() {
    for seed in seed::series(50) {
        let dice = &mut Dice::new(seed);
        let mut measured = Cluster::new(4, 0).with(&[0, 1, 2], &[0; 80]);
        for _ in 0..3400 {
            measured.partitions[dice.index(80)].load.on_leader += MIB;
        }
        let mut after = measured.balanced().unwrap();
        after.partitions.iter_mut().for_each(|it| it.load.on_leader = MIB);
        assert!(!is_hot(after.peak(), after.mean()), "seed {seed}: a broker leads {}", after.peak() / MIB);
    }
}

#[test]
fn a_large_cluster_ends_without_a_hot_broker() {
    let before = Cluster::random(&mut Dice::seeded(), 30, seed::short_or_long(10_000, 100_000));
    let after = before.balanced().unwrap();
    assert!(before.peak() > 2 * before.mean() && !is_hot(after.peak(), after.mean()));
}

#[test]
fn reads_by_rack_are_spread_only_within_their_rack() {
    let outcome = |brokers| {
        let mut cluster = Cluster::new(brokers, 3).with(&[0, 1, 2], &[1; 12]);
        cluster.partitions.iter_mut().for_each(|it| it.load.by_rack = [(0, 5 * MIB)].into());
        cluster.outcome()
    };
    assert_eq!(outcome(3), None);
    let (peak, copied) = outcome(6).unwrap();
    assert!((30..=36).contains(&peak) && copied >= 5, "{peak}, {copied}");
}
