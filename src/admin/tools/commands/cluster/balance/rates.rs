//! Applies the measured traffic to balancing: which partitions may move, and which brokers a plan leaves hot.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::cluster::Cluster;
use kafka_protocol::messages::DescribeLogDirsResponse;
use model::ErrorCode;
use planning::by_traffic::{self, Broker, Partition};
use planning::loads::{Load, is_hot};
use planning::plan::{Brokers, Key};
use sorting::Collect as _;

use super::{BalancePlan, BrokerLoad};
use crate::frame::error::ToolError;
use crate::frame::report::first_few;
use crate::queries::partition::state::PartitionState;
use crate::queries::traffic::{self, PartitionTraffic, Traffic, TrafficScope, format_rate};

/// No copy may fill a disk beyond this percentage.
const MAX_DISK_USAGE: i64 = 80;

/// If a partition is read more than this many times as fast as it is written, a consumer may be replaying old records.
const USUAL_READERS: i64 = 5;

/// The time that clients are given to find a new leader. Until they have, that leader looks idle.
const SETTLING_MS: i64 = 5_000;

/// A broker's rate is not trusted if more than this percentage of it comes from partitions that have not been measured
/// for long enough.
const MAX_YOUNG_SHARE: i64 = 20;

/// A partition with its planned leader, and the load that it will have.
type Planned<'a> = (&'a Key, i32, Load);

/// Reads the traffic for a plan.
///
/// # Errors
/// The traffic of one of `brokers` is unknown.
pub async fn read(cluster: &mut Cluster, brokers: &Brokers) -> Result<Traffic, ToolError> {
    let mut traffic = traffic::read(cluster, TrafficScope::All).await?;
    let could_move = traffic.partitions.values().any(|it| it.is_mature() && it.rates().total() > 0);
    if could_move && traffic.partitions.values().any(|it| it.measured_ms < SETTLING_MS) {
        host::task::sleep(Duration::from_millis(SETTLING_MS as u64)).await;
        traffic = traffic::read(cluster, TrafficScope::All).await?;
    }
    check_is_known(&traffic, brokers)?;
    Ok(traffic)
}

fn check_is_known(traffic: &Traffic, brokers: &Brokers) -> Result<(), ToolError> {
    let Some(id) = brokers.keys().find(|id| !traffic.brokers.contains_key(id)) else { return Ok(()) };
    let reason = traffic.unknown.get(id).map_or("it has not reported any", String::as_str);
    let message = format!("cannot plan by traffic, because that of broker {id} is unknown: {reason}");
    Err(ToolError::kafka(ErrorCode::BrokerNotAvailable, message))
}

/// Returns the bytes that may be copied to a broker. The broker chooses the log directory, so assume the fullest one.
pub fn room(dirs: &DescribeLogDirsResponse) -> i64 {
    let working = dirs.results.iter().filter(|dir| dir.error_code == 0);
    // An unknown size is -1, and so leaves no room.
    working.map(|dir| dir.usable_bytes - dir.total_bytes / 100 * (100 - MAX_DISK_USAGE)).min().unwrap_or(-1)
}

/// Returns the load of a partition, unless it has not been measured under its current leader for long enough.
pub fn mature_load(traffic: &Traffic, state: &PartitionState) -> Option<Load> {
    let measured = traffic.partitions.get(&(state.topic.clone(), state.partition))?;
    if Some(measured.leader) != state.leader || !measured.is_mature() {
        return None;
    }
    Some(load_of(measured))
}

/// Returns the brokers whose rate cannot be trusted yet, because too much of it comes from partitions that have been
/// measured only briefly. For example, the first batch after an idle period shows as a high rate, and that must not
/// cause other partitions to be moved away.
fn young_brokers(traffic: &Traffic) -> BTreeSet<i32> {
    let mut young_rates = BTreeMap::<i32, i64>::new();
    for partition in traffic.partitions.values().filter(|it| !it.is_mature()) {
        for (id, rate) in load_of(partition).by_broker(partition.leader) {
            *young_rates.entry(id).or_default() += rate;
        }
    }
    young_rates
        .retain(|id, young| traffic.brokers.get(id).is_some_and(|all| *young * 100 > all.total() * MAX_YOUNG_SHARE));
    young_rates.into_keys().collect_set()
}

/// Returns the new replicas of each partition, or `None` for a partition that stays as it is. `rooms` lists the brokers
/// that take part in the balancing, each with the number of bytes that may be copied to it.
pub fn targets(
    states: &[PartitionState],
    sizes: &[i64],
    traffic: &Traffic,
    rooms: &BTreeMap<i32, i64>,
    racks: &Brokers,
) -> Vec<Option<Vec<i32>>> {
    let young = young_brokers(traffic);
    let mut indexes = Vec::new();
    let mut movable = Vec::new();
    for (index, state) in states.iter().enumerate() {
        let Some(load) = mature_load(traffic, state) else { continue };
        let Some(leader) = state.leader else { continue };
        if load.total() > 0 && rooms.contains_key(&leader) && !young.contains(&leader) && state.lagging().is_empty() {
            // A leader that stays must also become the preferred one, or the controller would undo the plan.
            let mut replicas = vec![leader];
            replicas.extend(state.replicas.iter().filter(|id| **id != leader));
            indexes.push(index);
            movable.push(Partition { replicas, bytes: sizes[index], load });
        }
    }
    let rate = |id: &i32| traffic.brokers.get(id).map_or(0, |it| it.total());
    let brokers = rooms.iter().map(|(id, room)| (*id, Broker { rate: rate(id), room: *room })).collect_map();
    let planned = by_traffic::plan(&movable, &brokers, racks).unwrap_or_default();
    let mut targets = vec![None; states.len()];
    for (index, replicas) in indexes.into_iter().zip(planned) {
        targets[index] = Some(replicas);
    }
    targets
}

impl BalancePlan {
    /// Fills in each broker's traffic before and after the plan, and warns of brokers that stay overloaded. Does
    /// nothing if any broker's traffic is unknown. `preview` is the command line that the warnings suggest for showing
    /// a plan by traffic.
    pub(super) fn weigh(&mut self, traffic: &Traffic, is_by_traffic: bool, preview: &str) {
        if self.brokers.iter().any(|it| !traffic.brokers.contains_key(&it.id)) {
            return;
        }
        let loads = self.loads_after(traffic);
        let mut after: BTreeMap<i32, i64> = traffic.brokers.iter().map(|(id, it)| (*id, it.total())).collect_map();
        for (measured, (_, leader, load)) in traffic.partitions.values().zip(&loads) {
            for (id, rate) in load_of(measured).by_broker(measured.leader) {
                *after.entry(id).or_default() -= rate;
            }
            for (id, rate) in load.by_broker(*leader) {
                *after.entry(id).or_default() += rate;
            }
        }
        for broker in &mut self.brokers {
            broker.before.bytes_per_second = Some(traffic.brokers[&broker.id].total());
            broker.after.bytes_per_second = Some(after[&broker.id].max(0));
        }
        if is_by_traffic {
            self.warn_of_replays(traffic);
        }
        self.warn_of_hot_brokers(traffic, &loads, is_by_traffic, preview);
    }

    /// Returns each partition of `traffic` as it will be after the plan.
    fn loads_after<'a>(&self, traffic: &'a Traffic) -> Vec<Planned<'a>> {
        let racks: Brokers = self.brokers.iter().map(|it| (it.id, it.rack.clone())).collect_map();
        let mut loads = Vec::new();
        for (key, measured) in &traffic.partitions {
            let load = load_of(measured);
            match self.placements.get(key) {
                Some(replicas) => loads.push((key, replicas[0], load.moved(measured.leader, replicas, &racks))),
                None => loads.push((key, measured.leader, load)),
            }
        }
        loads
    }

    /// Warns of brokers that are overloaded only because of reads that far exceed the writes. Such a load ends soon if
    /// one consumer is replaying old records, but lasts if many consumers are keeping up. The rates look the same in
    /// both cases, so the plan counts the load and only warns.
    fn warn_of_replays(&mut self, traffic: &Traffic) {
        let brokers = self.brokers.iter().filter(|it| !it.is_excluded);
        let rates: BTreeMap<i32, i64> = brokers.map(|it| (it.id, traffic.brokers[&it.id].total())).collect_map();
        let mut lasting = rates.clone();
        let mut replayed = BTreeMap::<i32, Vec<String>>::new();
        for ((topic, partition), measured) in &traffic.partitions {
            let Some(rate) = lasting.get_mut(&measured.leader) else { continue };
            let served = measured.served_by_leader();
            if served.bytes_out > served.bytes_in * USUAL_READERS {
                *rate -= served.bytes_out;
                replayed.entry(measured.leader).or_default().push(format!("{topic}-{partition}"));
            }
        }
        let mean = |rates: &BTreeMap<i32, i64>| rates.values().sum::<i64>() / rates.len() as i64;
        for (id, names) in replayed {
            if is_hot(rates[&id], mean(&rates)) && !is_hot(lasting[&id], mean(&lasting)) {
                self.warnings.push(format!(
                    "broker {id} is hot only because of reads from {} that far exceed the writes; if a consumer is \
                     replaying old records, plan again three minutes after it has caught up",
                    first_few(names)
                ));
            }
        }
    }

    fn warn_of_hot_brokers(&mut self, traffic: &Traffic, loads: &[Planned<'_>], is_by_traffic: bool, preview: &str) {
        let rate = |load: &BrokerLoad| load.bytes_per_second.unwrap_or_default();
        let brokers = Vec::from_iter(self.brokers.iter().filter(|it| !it.is_excluded));
        let mean = brokers.iter().map(|it| rate(&it.after)).sum::<i64>() / brokers.len().max(1) as i64;
        let share =
            |rate: i64| format!("{}, {:.2} times the brokers' mean", format_rate(rate), rate as f64 / mean as f64);
        let all_in_racks: i64 = loads.iter().flat_map(|(_, _, load)| load.by_rack.values()).sum();
        let mean_in_rack = all_in_racks / brokers.len().max(1) as i64;
        let young = young_brokers(traffic);
        for broker in brokers.into_iter().filter(|it| is_hot(rate(&it.after), mean)) {
            let id = broker.id;
            let hot = share(rate(&broker.after));
            if !is_by_traffic {
                self.warnings.push(format!(
                    "this plan ignores traffic: broker {id} has {}, and will have {hot}; see `{preview}`",
                    format_rate(rate(&broker.before))
                ));
                continue;
            }
            if young.contains(&id) {
                self.warnings.push(format!(
                    "broker {id} stays at {hot}: much of that is too young to trust; try again in a minute"
                ));
                continue;
            }
            let named = self.too_hot.len();
            let mut in_rack = 0;
            for (key, leader, load) in loads {
                let read_by_rack = load.by_rack.get(&id).copied().unwrap_or_default();
                in_rack += read_by_rack;
                // A plan can separate these two parts of a partition's traffic, but it can divide neither.
                let indivisible = read_by_rack.max(if *leader == id { load.on_leader } else { 0 });
                if is_hot(indivisible, mean) && traffic.partitions[*key].is_mature() {
                    let name = format!("{}-{}", key.0, key.1);
                    self.warnings.push(format!(
                        "{name} is too hot for any plan: it alone has {}; spread its records over more partitions",
                        share(indivisible)
                    ));
                    self.too_hot.push(name);
                }
            }
            // Racks are the cause if the broker's reads by rack exceed the average by enough to make it hot.
            if is_hot(mean + in_rack - mean_in_rack, mean) {
                let rack = broker.rack.as_deref().unwrap_or_default();
                self.warnings.push(format!(
                    "broker {id} stays at {hot}: consumers in its rack {rack} read {} from it, and such reads stay in \
                     that rack whoever leads; run consumers in the other racks too, or spread the replicas over more \
                     brokers in rack {rack}",
                    format_rate(in_rack)
                ));
            } else if self.too_hot.len() == named {
                self.warnings.push(format!(
                    "broker {id} stays at {hot}: its partitions cannot move, or would gain too little; see \
                     \"By traffic\" in docs/reference/cluster.md"
                ));
            }
        }
    }
}

fn load_of(measured: &PartitionTraffic) -> Load {
    Load { on_leader: measured.on_leader.total(), by_rack: measured.by_rack.clone() }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::describe_log_dirs_response::DescribeLogDirsResult;

    use super::*;
    use crate::queries::traffic::{MATURE_MS, Rates};

    fn racks() -> Brokers {
        [(1, None), (2, None)].into()
    }

    /// Returns partitions on two brokers, each with its leader and its MiB/s.
    fn measured(partitions: &[(i32, i64)]) -> (Vec<PartitionState>, Traffic) {
        let mut traffic = Traffic { brokers: [1, 2].map(|id| (id, Rates::default())).into(), ..Traffic::default() };
        let mut states = Vec::new();
        for (partition, &(leader, rate)) in (0..).zip(partitions) {
            let on_leader = Rates { bytes_in: rate << 20, bytes_out: 0 };
            let measured = PartitionTraffic { leader, on_leader, measured_ms: MATURE_MS, ..Default::default() };
            traffic.partitions.insert(("t".to_owned(), partition), measured);
            traffic.brokers.entry(leader).or_default().bytes_in += on_leader.bytes_in;
            let on_both = PartitionState { replicas: vec![1, 2], isr: vec![1, 2], ..Default::default() };
            states.push(PartitionState { topic: "t".to_owned(), partition, leader: Some(leader), ..on_both });
        }
        (states, traffic)
    }

    #[test]
    fn young_lagging_and_idle_partitions_stay_put_and_other_leaders_become_preferred() {
        let (mut states, mut traffic) = measured(&[(1, 1), (1, 5), (2, 0), (1, 2), (1, 2), (2, 1)]);
        traffic.partitions.values_mut().next().unwrap().measured_ms -= 1;
        states[1].isr = vec![1];
        let planned = targets(&states, &[0; 6], &traffic, &[(1, 0), (2, 0)].into(), &racks());
        assert_eq!(planned, [vec![None; 3], vec![Some(vec![2, 1]); 3]].concat());
    }

    #[test]
    fn a_young_burst_drives_no_partition_away() {
        let (states, mut traffic) = measured(&[(1, 4), (1, 1), (1, 1), (2, 2)]);
        let rooms = [(1, 0), (2, 0)].into();
        assert_eq!(targets(&states, &[0; 4], &traffic, &rooms, &racks())[1], Some(vec![2, 1]));
        traffic.partitions.values_mut().next().unwrap().measured_ms = SETTLING_MS;
        assert_eq!(targets(&states, &[0; 4], &traffic, &rooms, &racks()), vec![None; 4]);
        let mut plan = BalancePlan::new(&racks(), &Default::default());
        plan.weigh(&traffic, true, "preview");
        assert!(plan.warnings.concat().ends_with("try again in a minute"), "{plan:?}");
    }

    #[test]
    fn a_broker_that_is_hot_only_by_a_replay_gets_a_warning() {
        let warning = |written: i64, read: i64| {
            let (_, mut traffic) = measured(&[(1, 1), (1, written), (2, 2)]);
            traffic.partitions.values_mut().next().unwrap().on_leader.bytes_out = read << 20;
            traffic.brokers.entry(1).or_default().bytes_out = read << 20;
            let mut plan = BalancePlan::new(&racks(), &Default::default());
            plan.weigh(&traffic, true, "preview");
            plan.warnings.concat()
        };
        assert!(warning(1, 6).contains("broker 1 is hot only because of reads from t-0"));
        assert!(!warning(1, 3).contains("hot only"));
        assert!(!warning(9, 6).contains("hot only"));
    }

    #[test]
    fn unknown_traffic_is_not_taken_for_none() {
        let (_, mut traffic) = measured(&[]);
        assert!(check_is_known(&traffic, &racks()).is_ok());
        traffic.brokers.remove(&2);
        assert!(check_is_known(&traffic, &racks()).unwrap_err().to_string().contains("broker 2 is unknown"));
    }

    #[test]
    fn a_partition_that_is_too_hot_is_named() {
        let mut plan = BalancePlan::new(&racks(), &Default::default());
        plan.weigh(&measured(&[(1, 1), (1, 9), (2, 2)]).1, true, "preview");
        assert_eq!(plan.too_hot, ["t-1"]);
        assert!(plan.warnings.concat().starts_with("t-1 is too hot for any plan: it alone has 9.0 MiB/s, 1.50 times"));
    }

    #[test]
    fn a_plan_by_counts_warns_if_it_makes_a_broker_hot() {
        let (states, traffic) = measured(&[(1, 4), (2, 2), (2, 2)]);
        let mut plan = BalancePlan::new(&racks(), &Default::default());
        plan.weigh(&traffic, false, "preview");
        assert!(plan.warnings.is_empty());
        plan.add(&states[1], 0, Some(vec![1, 2]));
        plan.weigh(&traffic, false, "preview");
        assert!(plan.warnings.concat().contains("broker 1 has 4.0 MiB/s, and will have 6.0 MiB/s"), "{plan:?}");
    }

    #[test]
    fn reads_by_rack_are_predicted_to_stay_and_are_named_as_the_cause() {
        let (states, mut traffic) = measured(&[(1, 1); 4]);
        traffic.partitions.values_mut().for_each(|it| it.by_rack = [(1, 3 << 20)].into());
        traffic.brokers.entry(1).or_default().bytes_out = 12 << 20;
        let racks = [(1, Some("a".to_owned())), (2, Some("b".to_owned()))].into();
        let mut plan = BalancePlan::new(&racks, &Default::default());
        states.iter().for_each(|state| plan.add(state, 0, Some(vec![2, 1])));
        plan.weigh(&traffic, true, "preview");
        let after = Vec::from_iter(plan.brokers.iter().map(|it| it.after.bytes_per_second));
        assert_eq!(after, [Some(12 << 20), Some(4 << 20)]);
        assert!(plan.warnings.concat().contains("consumers in its rack a read 12.0 MiB/s from it"), "{plan:?}");
    }

    #[test]
    fn the_fullest_disk_limits_the_copies_and_an_unknown_one_takes_none() {
        let dir =
            |&(total, usable): &_| DescribeLogDirsResult::default().with_total_bytes(total).with_usable_bytes(usable);
        let of = |dirs: &[(i64, i64)]| {
            room(&DescribeLogDirsResponse::default().with_results(dirs.iter().map(dir).collect()))
        };
        assert_eq!([of(&[(1000, 900), (1000, 250)]), of(&[(1000, 150)]), of(&[(-1, -1)]), of(&[])], [50, -50, -1, -1]);
    }
}
