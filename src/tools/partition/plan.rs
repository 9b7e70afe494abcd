//! Plans replica assignments, with as few moves as possible.

use std::collections::{BTreeMap, BTreeSet};

use super::state::PartitionState;

/// The brokers that may get replicas, with their racks.
pub type Brokers = BTreeMap<i32, Option<String>>;

/// The planned replicas of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Move {
    /// The topic.
    pub topic: String,
    /// The partition number.
    pub partition: i32,
    /// The current replicas, excluding any that a reassignment in progress is adding.
    pub from: Vec<i32>,
    /// The new replicas, the preferred leader first.
    pub to: Vec<i32>,
    /// True if an earlier reassignment of the partition is still in progress.
    pub is_reassigning: bool,
}

impl Move {
    /// Plans to move `partition` to the replicas in `to`.
    pub fn new(partition: &PartitionState, to: Vec<i32>) -> Self {
        Self {
            topic: partition.topic.clone(),
            partition: partition.partition,
            from: partition.original(),
            to,
            is_reassigning: partition.is_reassigning(),
        }
    }
}

/// A reassignment plan, with one entry per partition. It may include partitions whose replicas do not change.
pub type Plan = Vec<Move>;

/// Plans replicas for `partitions`. Each replica on a `drained` broker moves to the least loaded of `brokers`,
/// preferably in a rack that the partition does not use yet. All other replicas stay where they are, even on brokers
/// that are down. A broker's load is the number of partitions in `counted` that have a replica on it.
///
/// `drained` holds the brokers that must give up their replicas. If `replication_factor` is given, replicas are added
/// or removed to match it.
///
/// # Errors
/// There are fewer brokers than replicas.
pub fn relocate(
    partitions: &[PartitionState],
    counted: &[PartitionState],
    brokers: &Brokers,
    drained: &BTreeSet<i32>,
    replication_factor: Option<usize>,
) -> Result<Plan, String> {
    let mut load: BTreeMap<i32, usize> = brokers.keys().map(|id| (*id, 0)).collect();
    for id in counted.iter().flat_map(PartitionState::target) {
        load.entry(id).and_modify(|count| *count += 1);
    }
    let mut plan = Plan::new();
    for partition in partitions {
        let mut to = partition.target();
        let count = replication_factor.unwrap_or(to.len());
        let usable = to.iter().chain(brokers.keys()).filter(|id| !drained.contains(id)).collect::<BTreeSet<_>>().len();
        if count > usable {
            let name = partition.name();
            return Err(format!("{name} needs {count} brokers for its replicas, but there are {usable}"));
        }
        // Remove excess replicas: first those on drained brokers, then those on brokers that are down, then those
        // that share a rack. Remove from the end of the list, so that the preferred leader stays.
        while to.len() > count {
            let excess = to.iter().rposition(|id| drained.contains(id));
            let excess = excess.or_else(|| to.iter().rposition(|id| !brokers.contains_key(id)));
            let excess = excess.or_else(|| last_in_shared_rack(&to, brokers));
            let removed = to.remove(excess.unwrap_or(to.len() - 1));
            load.entry(removed).and_modify(|count| *count = count.saturating_sub(1));
        }
        for at in 0..count {
            if to.get(at).is_some_and(|id| !drained.contains(id)) {
                continue;
            }
            let Some(new) = best(&to, to.get(at).copied(), brokers, &load) else { continue };
            load.entry(new).and_modify(|count| *count += 1);
            match to.get_mut(at) {
                Some(old) => *old = new,
                None => to.push(new),
            }
        }
        plan.push(Move::new(partition, to));
    }
    Ok(plan)
}

/// Plans replicas on `brokers` only, and spreads both replicas and preferred leaders evenly.
///
/// # Errors
/// As for [`relocate`].
pub fn spread(
    partitions: &[PartitionState],
    brokers: &Brokers,
    replication_factor: Option<usize>,
) -> Result<Plan, String> {
    let used = partitions.iter().flat_map(PartitionState::target);
    let drained: BTreeSet<i32> = used.filter(|id| !brokers.contains_key(id)).collect();
    let mut plan = relocate(partitions, partitions, brokers, &drained, replication_factor)?;
    even_out(&mut plan, brokers);
    let mut leaders: BTreeMap<i32, usize> = BTreeMap::new();
    for planned in &mut plan {
        let first = planned.to.iter().enumerate().min_by_key(|(at, id)| (leaders.get(id).copied().unwrap_or(0), *at));
        if let Some((at, id)) = first.map(|(at, id)| (at, *id)) {
            *leaders.entry(id).or_default() += 1;
            planned.to.swap(0, at);
        }
    }
    Ok(plan)
}

/// Balances replica counts: moves a replica whenever another broker has at least two fewer replicas than its current
/// broker. Skips moves that would leave the partition in fewer racks.
fn even_out(plan: &mut Plan, brokers: &Brokers) {
    let mut load: BTreeMap<i32, usize> = brokers.keys().map(|id| (*id, 0)).collect();
    for id in plan.iter().flat_map(|planned| &planned.to) {
        *load.entry(*id).or_default() += 1;
    }
    let mut has_changed = true;
    while std::mem::take(&mut has_changed) {
        for planned in plan.iter_mut() {
            for at in 0..planned.to.len() {
                let old = planned.to[at];
                let old_load = load.get(&old).copied().unwrap_or_default();
                let others = || planned.to.iter().filter(|id| **id != old).copied().collect::<Vec<i32>>();
                let is_better = |(id, count): &(&i32, &usize)| {
                    **count + 1 < old_load
                        && !planned.to.contains(id)
                        && racks(&others(), brokers, **id) >= racks(&others(), brokers, old)
                };
                let new = load.iter().filter(is_better).min_by_key(|(id, count)| (**count, **id)).map(|(id, _)| *id);
                if let Some(new) = new {
                    planned.to[at] = new;
                    load.entry(old).and_modify(|count| *count -= 1);
                    load.entry(new).and_modify(|count| *count += 1);
                    has_changed = true;
                }
            }
        }
    }
}

/// Picks the broker for a new replica, which replaces `old` if given. Prefers an unused rack, then the lowest load.
fn best(replicas: &[i32], old: Option<i32>, brokers: &Brokers, load: &BTreeMap<i32, usize>) -> Option<i32> {
    let others: Vec<i32> = replicas.iter().filter(|id| Some(**id) != old).copied().collect();
    let candidates = brokers.keys().filter(|id| !replicas.contains(id));
    candidates.min_by_key(|id| (usize::MAX - racks(&others, brokers, **id), load.get(id).copied(), **id)).copied()
}

/// Returns the position of the last replica that is in the same rack as an earlier one.
fn last_in_shared_rack(replicas: &[i32], brokers: &Brokers) -> Option<usize> {
    (1..replicas.len()).rfind(|&at| replicas[..at].iter().any(|id| brokers.get(id) == brokers.get(&replicas[at])))
}

/// Returns the number of distinct racks among `replicas` and `new`.
fn racks(replicas: &[i32], brokers: &Brokers, new: i32) -> usize {
    let rack = |id: &i32| brokers.get(id).and_then(Option::as_deref);
    replicas.iter().chain([&new]).filter_map(rack).collect::<BTreeSet<_>>().len()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(replicas: &[&[i32]]) -> Vec<PartitionState> {
        let state = |(partition, replicas): (usize, &&[i32])| PartitionState {
            topic: "orders".to_owned(),
            partition: partition as i32,
            replicas: replicas.to_vec(),
            ..PartitionState::default()
        };
        replicas.iter().enumerate().map(state).collect()
    }

    fn brokers(racks: &[(i32, &str)]) -> Brokers {
        racks.iter().map(|(id, rack)| (*id, Some((*rack).to_owned()).filter(|rack| !rack.is_empty()))).collect()
    }

    fn to(plan: &[Move]) -> Vec<&[i32]> {
        plan.iter().map(|planned| planned.to.as_slice()).collect()
    }

    #[test]
    fn only_replicas_on_drained_brokers_move() {
        let partitions = topic(&[&[1, 2], &[2, 3], &[3, 1]]);
        let available = brokers(&[(1, ""), (2, ""), (4, "")]);
        let plan = relocate(&partitions, &partitions, &available, &BTreeSet::from([3]), None).unwrap();
        assert_eq!(to(&plan), [[1, 2], [2, 4], [4, 1]]);
        let error =
            relocate(&partitions, &partitions, &brokers(&[(1, "")]), &BTreeSet::from([2, 3]), None).unwrap_err();
        assert_eq!(error, "orders-0 needs 2 brokers for its replicas, but there are 1");
    }

    #[test]
    fn a_new_replica_goes_to_a_rack_that_the_partition_does_not_use_yet() {
        let partitions = topic(&[&[1, 3]]);
        let available = brokers(&[(1, "a"), (2, "a"), (4, "b")]);
        let plan = relocate(&partitions, &partitions, &available, &BTreeSet::from([3]), None).unwrap();
        assert_eq!(to(&plan), [[1, 4]]);
    }

    #[test]
    fn the_preferred_leader_stays_when_replicas_are_removed() {
        let partitions = topic(&[&[1, 2, 3]]);
        let all = brokers(&[(1, ""), (2, ""), (3, "")]);
        let none = BTreeSet::new();
        assert_eq!(to(&relocate(&partitions, &partitions, &all, &none, Some(1)).unwrap()), [[1]]);
        assert_eq!(to(&relocate(&partitions, &partitions, &all, &none, Some(3)).unwrap()), [[1, 2, 3]]);
    }

    #[test]
    fn a_replica_is_not_moved_just_because_its_broker_is_down() {
        let partitions = topic(&[&[1, 3]]);
        let plan = relocate(&partitions, &partitions, &brokers(&[(1, ""), (2, "")]), &BTreeSet::new(), Some(3));
        assert_eq!(to(&plan.unwrap()), [[1, 3, 2]]);
    }

    #[test]
    fn a_reassignment_in_progress_is_included_in_the_plan() {
        let mut partitions = topic(&[&[2, 1]]);
        (partitions[0].adding, partitions[0].removing) = (vec![2], vec![1]);
        let plan = relocate(&partitions, &partitions, &brokers(&[(2, "")]), &BTreeSet::from([1]), None).unwrap();
        let expected = Move { from: vec![1], to: vec![2], is_reassigning: true, topic: "orders".into(), partition: 0 };
        assert_eq!(plan, [expected]);
    }

    #[test]
    fn many_partitions_are_spread_evenly() {
        let replicas: Vec<Vec<i32>> = (0..10_000).map(|at| vec![at % 3, (at + 1) % 3, (at + 2) % 3]).collect();
        let partitions = topic(&replicas.iter().map(Vec::as_slice).collect::<Vec<_>>());
        let plan = spread(&partitions, &(0..6).map(|id| (id, None)).collect(), None).unwrap();
        for id in 0..6 {
            assert_eq!(plan.iter().filter(|planned| planned.to.contains(&id)).count(), 5_000);
        }
    }

    #[test]
    fn replicas_and_leaders_spread_to_new_brokers() {
        let partitions = topic(&[&[1, 2], &[1, 2], &[1, 2], &[1, 2]]);
        let plan = spread(&partitions, &brokers(&[(1, ""), (2, ""), (3, ""), (4, "")]), None).unwrap();
        for id in 1..=4 {
            assert_eq!(plan.iter().filter(|planned| planned.to.contains(&id)).count(), 2, "{plan:?}");
            assert_eq!(plan.iter().filter(|planned| planned.to[0] == id).count(), 1, "{plan:?}");
        }
    }

    #[test]
    fn removing_replicas_keeps_as_many_racks_as_possible() {
        let partitions = topic(&[&[1, 2, 3], &[3, 1, 2]]);
        let all = brokers(&[(1, "a"), (2, "a"), (3, "b")]);
        let plan = relocate(&partitions, &partitions, &all, &BTreeSet::new(), Some(2)).unwrap();
        assert_eq!(to(&plan), [[1, 3], [3, 1]]);
    }
}
