use std::collections::BTreeSet;

use proptest::prelude::*;
use proptest::sample::subsequence;

use crate::plan::Brokers;
use crate::planner::{Partition, Tolerance, plan};

const GIB: i64 = 1 << 30;

const TOPICS: [&str; 3] = ["clicks", "orders", "payments"];

fn without_racks(count: i32) -> Brokers {
    (0..count).map(|id| (id, None)).collect()
}

fn two_in_the_first_rack() -> Brokers {
    [(0, "a"), (1, "b"), (2, "c"), (3, "a")].map(|(id, rack)| (id, Some(rack.to_owned()))).into()
}

fn balanced(partitions: &[Partition<'static>], brokers: &Brokers, excluded: &[i32]) -> Vec<Partition<'static>> {
    let planned = plan(partitions, brokers, &excluded.iter().copied().collect(), Tolerance::DEFAULT);
    partitions.iter().zip(planned).map(|(it, replicas)| Partition { replicas, ..it.clone() }).collect()
}

/// Returns partitions of these sizes, with their replicas in turn on the first `brokers` brokers.
fn topic(
    topic: &'static str,
    sizes: impl IntoIterator<Item = i64>,
    factor: i32,
    brokers: i32,
) -> Vec<Partition<'static>> {
    let partition =
        |(bytes, at)| Partition { topic, replicas: (at..at + factor).map(|id| id % brokers).collect(), bytes };
    sizes.into_iter().zip(0..).map(partition).collect()
}

fn per_broker(partitions: &[Partition<'_>], brokers: &Brokers, load: impl Fn(&Partition<'_>, i32) -> i64) -> Vec<i64> {
    brokers.keys().map(|id| partitions.iter().map(|it| load(it, *id)).sum()).collect()
}

fn replicas(partition: &Partition<'_>, id: i32) -> i64 {
    partition.replicas.contains(&id).into()
}

fn leaders(partition: &Partition<'_>, id: i32) -> i64 {
    (partition.replicas[0] == id).into()
}

fn bytes(partition: &Partition<'_>, id: i32) -> i64 {
    replicas(partition, id) * partition.bytes
}

fn spread(loads: &[i64]) -> i64 {
    loads.iter().max().unwrap() - loads.iter().min().unwrap()
}

/// Returns the size of each new replica.
fn copies(before: &[Partition<'_>], after: &[Partition<'_>]) -> Vec<i64> {
    let added = |(old, new): (&Partition<'_>, &Partition<'_>)| {
        vec![old.bytes; new.replicas.iter().filter(|id| !old.replicas.contains(id)).count()]
    };
    before.iter().zip(after).flat_map(added).collect()
}

fn lists(partitions: &[Partition<'_>]) -> Vec<Vec<i32>> {
    partitions.iter().map(|it| it.replicas.clone()).collect()
}

#[test]
fn a_new_broker_gets_its_share_of_each_topic_and_nothing_else_is_copied() {
    let before = [topic("offsets", [0; 48], 3, 3), topic("orders", [10 * GIB; 12], 3, 3)].concat();
    let brokers = without_racks(4);
    let after = balanced(&before, &brokers, &[]);
    assert_eq!(per_broker(&after, &brokers, replicas), [45; 4]);
    assert_eq!(per_broker(&after, &brokers, leaders), [15; 4]);
    assert_eq!(per_broker(&after, &brokers, bytes), [90 * GIB; 4]);
    assert_eq!(copies(&before, &after).iter().sum::<i64>(), 90 * GIB);
}

#[test]
fn large_replicas_are_exchanged_for_small_ones_if_only_the_disks_are_uneven() {
    let before = topic("orders", [10, 0, 10, 0, 10, 0, 10, 0].map(|size| size * GIB), 1, 2);
    let after = balanced(&before, &without_racks(2), &[]);
    assert_eq!(per_broker(&after, &without_racks(2), bytes), [20 * GIB; 2]);
    assert_eq!(copies(&before, &after).iter().sum::<i64>(), 20 * GIB);
}

#[test]
fn nothing_is_copied_for_a_small_gain() {
    for sizes in [[100 * GIB, 95 * GIB, GIB, 0], [200 << 20, 0, 200 << 20, 0], [100 * GIB, 0, 1 << 20, 0]] {
        let before = topic("orders", sizes, 1, 2);
        assert_eq!(lists(&balanced(&before, &without_racks(2), &[])), lists(&before), "{sizes:?}");
    }
}

#[test]
fn a_new_broker_relieves_only_its_own_rack_if_each_rack_has_one_replica() {
    let brokers = two_in_the_first_rack();
    let after = balanced(&topic("orders", [GIB; 12], 3, 3), &brokers, &[]);
    assert_eq!(per_broker(&after, &brokers, replicas), [6, 12, 12, 6]);
    assert_eq!(per_broker(&after, &brokers, leaders), [3; 4]);
}

#[test]
fn a_new_broker_gets_its_share_of_each_topic_in_its_rack() {
    let brokers = two_in_the_first_rack();
    for unit in [0, 1 << 10, 1 << 20, GIB] {
        let topics = [("offsets", 0, 50), ("orders", 10, 12), ("clicks", 2, 100), ("payments", 1, 6)];
        let before = topics.map(|(name, size, count)| topic(name, vec![size * unit; count], 3, 3)).concat();
        let after = balanced(&before, &brokers, &[]);
        let shares = after.chunk_by(|a, b| a.topic == b.topic).map(|it| per_broker(it, &brokers, replicas)[3]);
        assert_eq!(Vec::from_iter(shares), [25, 6, 50, 3], "{unit}");
    }
}

#[test]
fn disks_are_evened_out_within_a_rack_that_is_below_the_average() {
    let on = |id, bytes, count| vec![Partition { topic: "orders", replicas: vec![id, 1, 2], bytes }; count];
    let before = [on(0, GIB, 9), on(3, GIB, 3), on(3, 0, 6)].concat();
    let brokers = two_in_the_first_rack();
    assert_eq!(per_broker(&balanced(&before, &brokers, &[]), &brokers, bytes), [6, 12, 12, 6].map(|it| it * GIB));
}

#[test]
fn ten_thousand_partitions_are_balanced() {
    let before = topic("orders", (0..10_000).map(|at| (at * 7_919 % 1_000) << 20), 3, 3);
    let brokers = without_racks(4);
    let after = balanced(&before, &brokers, &[]);
    assert_eq!(per_broker(&after, &brokers, replicas), [7_500; 4]);
    assert_eq!(per_broker(&after, &brokers, leaders), [2_500; 4]);
    let disks = per_broker(&after, &brokers, bytes);
    assert!(spread(&disks) < disks[0] / 20, "{disks:?}");
}

/// Partitions with this many replicas, on the first four brokers.
fn partitions(factor: std::ops::RangeInclusive<usize>) -> impl Strategy<Value = Vec<Partition<'static>>> {
    let size = prop_oneof![Just(0), 0..GIB, 0..100 * GIB];
    let one = (0..TOPICS.len(), subsequence(vec![0, 1, 2, 3], factor).prop_shuffle(), size);
    prop::collection::vec(one.prop_map(|(at, replicas, bytes)| Partition { topic: TOPICS[at], replicas, bytes }), 0..60)
}

/// Four to seven brokers, most of them in one of three racks.
fn brokers_in_racks() -> impl Strategy<Value = Brokers> {
    let rack = prop::option::weighted(0.9, (0..3u8).prop_map(|rack| rack.to_string()));
    prop::collection::vec(rack, 4..8).prop_map(|racks| (0..).zip(racks).collect())
}

proptest! {
    #![proptest_config(seed::cases(200))]

    #[test]
    fn without_racks_replicas_and_leaders_end_within_one_of_even(
        before in (1..=3usize).prop_flat_map(|factor| partitions(factor..=factor)),
        count in 4..8,
    ) {
        let brokers = without_racks(count);
        let after = balanced(&before, &brokers, &[]);
        prop_assert!(spread(&per_broker(&after, &brokers, replicas)) <= 1);
        prop_assert!(spread(&per_broker(&after, &brokers, leaders)) <= 1);
    }

    #[test]
    fn partitions_keep_their_replica_count_and_racks_and_a_second_plan_is_empty(
        before in partitions(1..=4),
        brokers in brokers_in_racks(),
        excluded in subsequence(vec![0, 3, 4], 0..=2),
    ) {
        let after = balanced(&before, &brokers, &excluded);
        let racks = |it: &Partition<'_>| it.replicas.iter().flat_map(|id| &brokers[id]).collect::<BTreeSet<_>>().len();
        for (old, new) in before.iter().zip(&after) {
            prop_assert_eq!(new.replicas.len(), old.replicas.len());
            prop_assert_eq!(new.replicas.iter().collect::<BTreeSet<_>>().len(), old.replicas.len());
            prop_assert!(racks(new) >= racks(old));
            for id in excluded.iter().copied() {
                prop_assert_eq!((replicas(new, id), leaders(new, id)), (replicas(old, id), leaders(old, id)));
            }
        }
        let counts = per_broker(&after, &brokers, replicas);
        let taking_part = || brokers.iter().filter(|(id, _)| !excluded.contains(id));
        for (_, rack) in taking_part() {
            let in_rack = taking_part().filter(|(_, it)| *it == rack).map(|(id, _)| counts[*id as usize]);
            prop_assert!(spread(&in_rack.collect::<Vec<_>>()) <= 1, "{counts:?}");
        }
        prop_assert_eq!(lists(&balanced(&after, &brokers, &excluded)), lists(&after));
    }

    #[test]
    fn with_equal_sizes_no_plan_has_fewer_moves(mut before in partitions(1..=3), count in 4..8) {
        before.iter_mut().for_each(|it| it.bytes = GIB);
        let brokers = without_racks(count);
        let mut counts = per_broker(&before, &brokers, replicas);
        counts.sort_unstable_by(|a, b| b.cmp(a));
        let (total, count) = (counts.iter().sum::<i64>(), i64::from(count));
        let share = |at: i64| total / count + i64::from(at < total % count);
        let fewest: i64 = counts.iter().zip(0..).map(|(held, at)| (held - share(at)).max(0)).sum();
        prop_assert_eq!(copies(&before, &balanced(&before, &brokers, &[])).len() as i64, fewest);
    }

    #[test]
    fn many_partitions_of_moderate_size_end_within_the_disk_tolerance(
        sizes in prop::collection::vec(prop_oneof![Just(0), 0..4 * GIB], 200..300),
        factor in 1..=3,
        count in 4..7,
    ) {
        let (before, brokers) = (topic("orders", sizes, factor, 3), without_racks(count));
        let after = balanced(&before, &brokers, &[]);
        let disks = per_broker(&after, &brokers, bytes);
        let average = disks.iter().sum::<i64>() / i64::from(count);
        prop_assert!(disks.iter().all(|disk| (disk - average).abs() <= average / 10), "{disks:?}");
        // The new brokers cannot be filled with less than they hold in the end. The planner is greedy, and now and then
        // copies over a quarter more.
        let (copied, needed) = (copies(&before, &after).iter().sum::<i64>(), disks[3..].iter().sum::<i64>());
        prop_assert!(copied <= needed + needed / 2, "{copied} bytes were copied for {needed}");
    }
}
