//! Plans replica assignments, with as few moves as possible.

use std::collections::{BTreeMap, BTreeSet};

use sorting::Collect as _;

use crate::hosts::Hosts;

/// Brokers with their racks.
pub type Brokers = BTreeMap<i32, Option<String>>;

/// A partition, as far as a plan needs it.
#[derive(Clone, Debug, Default)]
pub struct Partition {
    /// The topic.
    pub topic: String,
    /// The partition number.
    pub partition: i32,
    /// The leader; `None` if the partition is offline.
    pub leader: Option<i32>,
    /// The brokers with a replica, the preferred leader first.
    pub replicas: Vec<i32>,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
    /// The replicas that a reassignment adds.
    pub adding: Vec<i32>,
    /// The replicas that a reassignment removes on completion.
    pub removing: Vec<i32>,
}

impl Partition {
    fn original(&self) -> Vec<i32> {
        self.replicas.iter().filter(|id| !self.adding.contains(id)).copied().collect()
    }

    fn target(&self) -> Vec<i32> {
        self.replicas.iter().filter(|id| !self.removing.contains(id)).copied().collect()
    }
}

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
    /// Why the move could not complete. It is then reported as failed, and not started.
    pub obstacle: Option<Obstacle>,
}

/// What keeps a move from completing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    /// The partition is offline.
    #[error("the partition has no leader to copy from")]
    NoLeader,
    /// This broker is not registered.
    #[error("broker {0} keeps a replica, but is not registered: drain it too")]
    Unregistered(i32),
    /// This broker is down.
    #[error("a move to fewer replicas waits for all that stay, and broker {0} is down: start it, or drain it")]
    WaitsFor(i32),
}

impl Obstacle {
    fn of(partition: &Partition, to: &[i32], hosts: &Hosts) -> Option<Self> {
        if partition.leader.is_none() {
            return Some(Self::NoLeader);
        }
        if let Some(id) = to.iter().find(|id| !hosts.racks.contains_key(id)) {
            return Some(Self::Unregistered(*id));
        }
        let down = to.iter().find(|id| hosts.is_down(**id) && !partition.isr.contains(id))?;
        // A move to fewer replicas cannot complete while a replica that stays is down, so compare the replica counts.
        // If this move adds no new replica, it may continue a reassignment in progress. In that case compare it with
        // the replicas from before that reassignment.
        let adds = to.iter().any(|id| !partition.replicas.contains(id));
        let before = if adds { partition.replicas.len() } else { partition.original().len() };
        (to.len() < before).then_some(Self::WaitsFor(*down))
    }
}

impl Move {
    /// Plans to move `partition` to the replicas in `to`.
    pub fn new(partition: &Partition, to: Vec<i32>) -> Self {
        Self {
            topic: partition.topic.clone(),
            partition: partition.partition,
            from: partition.original(),
            to,
            is_reassigning: !(partition.adding.is_empty() && partition.removing.is_empty()),
            obstacle: None,
        }
    }

    /// Returns the brokers that have to copy the partition.
    pub fn added(&self) -> impl Iterator<Item = i32> {
        self.to.iter().copied().filter(|id| !self.from.contains(id))
    }
}

/// A reassignment plan, with one entry per partition. It may include partitions whose replicas do not change.
pub type Plan = Vec<Move>;

/// Plans replicas for `partitions`. Each replica on a `drained` broker moves to the least loaded broker that is neither
/// down nor cordoned, preferably in a rack that the partition does not use yet. A replica that is still being added to
/// a broker that is down moves in the same way. All other replicas stay where they are. A broker's load is the number
/// of partitions in `counted` that have a replica on it.
///
/// `drained` holds the brokers that must give up their replicas. If `replication_factor` is given, replicas are added
/// or removed to match it.
///
/// # Errors
/// There are fewer brokers than replicas.
pub fn relocate(
    partitions: &[Partition],
    counted: &[Partition],
    hosts: &Hosts,
    drained: &BTreeSet<i32>,
    replication_factor: Option<usize>,
) -> Result<Plan, String> {
    let mut load: BTreeMap<i32, usize> =
        hosts.open().filter(|id| !drained.contains(id)).map(|id| (id, 0)).collect_map();
    for id in counted.iter().flat_map(Partition::target) {
        load.entry(id).and_modify(|count| *count += 1);
    }
    let mut plan = Plan::new();
    for partition in partitions {
        let mut to = partition.target();
        let count = replication_factor.unwrap_or(to.len());
        let is_in_sync = |id: &i32| partition.isr.contains(id);
        let is_lost = |id: &i32| hosts.is_down(*id) && !is_in_sync(id);
        let leaves = |id: &i32| drained.contains(id) || (partition.adding.contains(id) && is_lost(id));
        let usable = to.iter().chain(load.keys()).filter(|id| !leaves(id)).collect_set().len();
        if count > usable {
            let name = format!("{}-{}", partition.topic, partition.partition);
            let closed: String = hosts.closed.iter().map(|(id, why)| format!("; broker {id} {why}")).collect();
            let needed = if count == 1 { "1 broker".to_owned() } else { format!("{count} brokers") };
            let verb = if usable == 1 { "is" } else { "are" };
            return Err(format!("{name} needs {needed} for its replicas, but there {verb} {usable}{closed}"));
        }
        // Remove excess replicas, the least useful first. Among equally useful replicas, remove the last, so that the
        // preferred leader stays.
        while to.len() > count {
            let uselessness = |at: &usize| {
                let (id, rack) = (&to[*at], hosts.racks.get(&to[*at]));
                let shares_rack = to.iter().any(|other| other != id && hosts.racks.get(other) == rack);
                (leaves(id), is_lost(id), shares_rack, !is_in_sync(id), hosts.closed.contains_key(id))
            };
            let excess = (0..to.len()).max_by_key(uselessness);
            let removed = to.remove(excess.unwrap_or(to.len() - 1));
            load.entry(removed).and_modify(|count| *count = count.saturating_sub(1));
        }
        for at in 0..count {
            if to.get(at).is_some_and(|id| !leaves(id)) {
                continue;
            }
            let staying = Vec::from_iter(to.iter().copied().filter(|id| !leaves(id)));
            let Some(new) = best(&staying, &hosts.racks, &load) else { continue };
            load.entry(new).and_modify(|count| *count += 1);
            match to.get_mut(at) {
                Some(old) => *old = new,
                None => to.push(new),
            }
        }
        plan.push(Move { obstacle: Obstacle::of(partition, &to, hosts), ..Move::new(partition, to) });
    }
    Ok(plan)
}

/// Plans replicas on `brokers` only, and spreads both replicas and preferred leaders evenly.
///
/// # Errors
/// As for [`relocate`].
pub fn spread(partitions: &[Partition], brokers: &Brokers, replication_factor: Option<usize>) -> Result<Plan, String> {
    let used = partitions.iter().flat_map(Partition::target);
    let drained: BTreeSet<i32> = used.filter(|id| !brokers.contains_key(id)).collect_set();
    let hosts = Hosts { racks: brokers.clone(), ..Hosts::default() };
    let mut plan = relocate(partitions, partitions, &hosts, &drained, replication_factor)?;
    even_out(&mut plan, brokers);
    let mut leaders: BTreeMap<i32, usize> = BTreeMap::new();
    for planned in &mut plan {
        // Do not refuse any of these moves. The operator has named the brokers explicitly, and may intend to give up
        // the records of a partition that has no leader.
        planned.obstacle = None;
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
    let mut load: BTreeMap<i32, usize> = brokers.keys().map(|id| (*id, 0)).collect_map();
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

/// Picks one of the brokers in `load` for a new replica. Prefers an unused rack, then the lowest load.
fn best(replicas: &[i32], brokers: &Brokers, load: &BTreeMap<i32, usize>) -> Option<i32> {
    let candidates = load.keys().filter(|id| !replicas.contains(id));
    candidates.min_by_key(|id| (usize::MAX - racks(replicas, brokers, **id), load[id], **id)).copied()
}

/// Returns the number of distinct racks among `replicas` and `new`.
fn racks(replicas: &[i32], brokers: &Brokers, new: i32) -> usize {
    let rack = |id: &i32| brokers.get(id).and_then(Option::as_deref);
    replicas.iter().chain([&new]).filter_map(rack).collect_set().len()
}

/// A topic name and partition number.
pub type Key = (String, i32);

/// Returns the partition of a move.
pub fn key(planned: &Move) -> Key {
    (planned.topic.clone(), planned.partition)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hosts::Closed::{Cordoned, Down};

    fn topic(replicas: &[&[i32]]) -> Vec<Partition> {
        let state = |(partition, replicas): (usize, &&[i32])| Partition {
            topic: "orders".to_owned(),
            partition: partition as i32,
            leader: replicas.first().copied(),
            replicas: replicas.to_vec(),
            ..Partition::default()
        };
        replicas.iter().enumerate().map(state).collect()
    }

    fn brokers(racks: &[(i32, &str)]) -> Hosts {
        let racks = racks.iter().map(|(id, rack)| (*id, Some((*rack).to_owned()).filter(|rack| !rack.is_empty())));
        Hosts { racks: racks.collect(), ..Hosts::default() }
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
        assert_eq!(error, "orders-0 needs 2 brokers for its replicas, but there is 1");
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
        let expected =
            Move { from: vec![1], to: vec![2], is_reassigning: true, topic: "orders".into(), ..Move::default() };
        assert_eq!(plan, [expected]);
    }

    #[test]
    fn closed_brokers_get_no_replica_but_their_racks_count() {
        let mut hosts = brokers(&[(1, "a"), (2, "b"), (3, "c"), (4, "b"), (5, "c"), (6, "c")]);
        hosts.closed = [(2, Down), (5, Cordoned)].into();
        let plan = |replicas: &[i32], count| relocate(&topic(&[replicas]), &[], &hosts, &[3].into(), count);
        assert_eq!(to(&plan(&[1, 2, 3], None).unwrap()), [[1, 2, 6]]);
        assert_eq!(to(&plan(&[5, 6, 1], Some(2)).unwrap()), [[6, 1]]);
        assert!(plan(&[1], Some(4)).unwrap_err().ends_with("are 3; broker 2 is not available; broker 5 is cordoned"));
    }

    #[test]
    fn no_planned_move_waits_for_a_broker_that_is_down() {
        let mut hosts = brokers(&[(1, ""), (2, ""), (3, ""), (4, "")]);
        hosts.closed = [(2, Down), (3, Down)].into();
        let mut partitions = topic(&[&[1, 2], &[2], &[1, 2, 3], &[1, 9]]);
        (partitions[0].adding, partitions[1].leader) = (vec![2], None);
        let plan = relocate(&partitions, &partitions, &hosts, &BTreeSet::new(), Some(2)).unwrap();
        assert_eq!(plan[0].to, [1, 4]);
        let expected = [None, Some(Obstacle::NoLeader), Some(Obstacle::WaitsFor(2)), Some(Obstacle::Unregistered(9))];
        assert_eq!(Vec::from_iter(plan.iter().map(|it| it.obstacle)), expected);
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
        let plan = spread(&partitions, &brokers(&[(1, ""), (2, ""), (3, ""), (4, "")]).racks, None).unwrap();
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
