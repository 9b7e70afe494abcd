//! Finds the moves that leave a partition with fewer replicas, or in fewer racks.

use client::cluster::Cluster;
use planning::plan::{Brokers, Move};
use sorting::Collect as _;

use crate::frame::report::first_few;

/// Returns a warning for each kind of redundancy that a plan lowers.
pub async fn warnings(cluster: &mut Cluster, plan: &[Move]) -> Vec<String> {
    let drops_replicas = |planned: &Move| planned.from.iter().any(|id| !planned.to.contains(id));
    if !plan.iter().any(drops_replicas) {
        return Vec::new();
    }
    match crate::queries::broker::registered(cluster, &[]).await {
        Ok(brokers) => {
            let racks = brokers.into_iter().map(|it| (it.broker_id.0, it.rack.map(|rack| rack.to_string())));
            of_plan(plan, &racks.collect_map())
        }
        Err(error) => {
            let mut warnings = of_plan(plan, &Brokers::new());
            warnings.push(format!("it is not known whether the replicas stay in as many racks: {error}"));
            warnings
        }
    }
}

fn of_plan(plan: &[Move], racks: &Brokers) -> Vec<String> {
    let count_racks = |ids: &[i32]| ids.iter().filter_map(|id| racks.get(id)?.as_deref()).collect_set().len();
    let mut with_fewer_replicas = Vec::new();
    let mut in_fewer_racks = Vec::new();
    for Move { topic, partition, from, to, .. } in plan {
        let describe = |before: usize, after: usize| format!("{topic}-{partition} (from {before} to {after})");
        if to.len() < from.len() {
            with_fewer_replicas.push(describe(from.len(), to.len()));
        }
        // One replica less may well mean one rack less. That needs no second warning.
        if count_racks(to) < count_racks(from).min(to.len()) {
            in_fewer_racks.push(describe(count_racks(from), count_racks(to)));
        }
    }
    let mut warnings = Vec::new();
    if !with_fewer_replicas.is_empty() {
        let partitions = first_few(with_fewer_replicas);
        warnings.push(format!("fewer replicas remain, so fewer brokers may fail: {partitions}"));
    }
    if !in_fewer_racks.is_empty() {
        let partitions = first_few(in_fewer_racks);
        warnings.push(format!("the replicas end up in fewer racks, so the loss of one rack takes more: {partitions}"));
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fewer_replicas_and_fewer_racks_are_reported() {
        let racks = Brokers::from([(1, "a"), (2, "b"), (3, "c"), (4, "a")].map(|(id, rack)| (id, Some(rack.into()))));
        let warn = |to: &[i32]| {
            let planned = Move { topic: "t".to_owned(), from: vec![1, 2, 3], to: to.to_vec(), ..Move::default() };
            of_plan(&[planned], &racks)
        };
        assert_eq!(warn(&[4, 2, 3]), [""; 0]);
        assert_eq!(warn(&[1]), ["fewer replicas remain, so fewer brokers may fail: t-0 (from 3 to 1)"]);
        let [warning]: [String; 1] = warn(&[1, 2, 4]).try_into().unwrap();
        assert!(warning.contains("fewer racks") && warning.ends_with("t-0 (from 3 to 2)"), "{warning}");
        assert_eq!(warn(&[1, 4]).len(), 2);
    }
}
