//! The replacement of brokers that stay down.

use model::NodeId;

use super::kit::*;
use crate::{BrokerHeartbeat, BrokerReport, Event, RegisterBroker};

/// Returns the replicas that are being added to `t-0`, which is on the first three brokers. Each broker has a rack, and
/// as many GiB free as its id says.
fn added_without(racks: &str, down: &[i32]) -> Vec<i32> {
    added_with_cordons(racks, down, &[])
}

fn added_with_cordons(racks: &str, down: &[i32], cordoned: &[i32]) -> Vec<i32> {
    let script = &mut cluster_with(0, "ottla.broker.replace.after.ms=20000");
    for (id, rack) in (1..).zip(racks.chars()) {
        send(script, "", Event::RegisterBroker(RegisterBroker { rack: Some(rack.into()), ..registration(id) }));
        send_heartbeat(script, id);
    }
    send(script, "", create(vec![assigned("t", 1, &[(0, &[1, 2, 3])])]));
    let alive = Vec::from_iter((1..=racks.len() as i32).filter(|id| !down.contains(id)));
    for _ in 0..20 {
        pass_seconds(script, 2, &alive);
        for id in cordoned {
            let beat =
                BrokerHeartbeat { cordoned_log_dirs: Some(registration(*id).log_dirs), ..heartbeat(script, *id) };
            send(script, "", Event::BrokerHeartbeat(beat));
        }
        for id in &alive {
            let (broker, epoch, usable_bytes) = (NodeId(*id), heartbeat(script, *id).epoch, Some((*id as u64) << 30));
            let (leaderless, wanted_replicas) = Default::default();
            send(
                script,
                "",
                Event::BrokerReport(BrokerReport {
                    broker,
                    epoch,
                    leaderless,
                    usable_bytes,
                    shortages: Default::default(),
                    wanted_replicas,
                }),
            );
        }
    }
    partition(script.shard.latest(), "t", 0).adding_replicas.iter().map(|id| id.0).collect()
}

#[test]
fn the_replacement_is_in_the_missing_rack_and_has_the_most_space() {
    assert_eq!(added_without("abcaabc", &[1]), [5]);
    assert_eq!(added_without("aabbcc", &[1, 2]), [5, 6]);
}

#[test]
fn nothing_moves_while_two_racks_or_more_than_a_third_of_the_brokers_are_down() {
    assert_eq!(added_without("abcabcabc", &[1, 2]), [0; 0]);
    assert_eq!(added_without("aabbc", &[1, 2]), [0; 0]);
}

#[test]
fn a_cordoned_broker_keeps_its_replica_and_gets_no_new_one() {
    assert_eq!(added_with_cordons("abcaabc", &[1], &[2, 5]), [4]);
}

/// Returns the brokers of a new topic with three replicas, while broker 1 is short of space.
fn placed_beside_full_disk(racks: &str) -> Vec<i32> {
    let script = &mut cluster_with(0, "");
    for (id, rack) in (1..).zip(racks.chars()) {
        send(script, "", Event::RegisterBroker(RegisterBroker { rack: Some(rack.into()), ..registration(id) }));
        send_heartbeat(script, id);
    }
    let report = BrokerReport {
        broker: NodeId(1),
        epoch: heartbeat(script, 1).epoch,
        leaderless: Default::default(),
        usable_bytes: Some(0),
        shortages: Default::default(),
        wanted_replicas: Default::default(),
    };
    send(script, "", Event::BrokerReport(report));
    send(script, "", create(vec![crate::NewTopic { partitions: 8, replication_factor: 3, ..assigned("t", 1, &[]) }]));
    let replicas = (0..8).flat_map(|index| partition(script.shard.latest(), "t", index).replicas.clone());
    Vec::from_iter(std::collections::BTreeSet::from_iter(replicas.map(|id| id.0)))
}

#[test]
fn a_new_topic_avoids_a_full_disk_unless_that_costs_a_replica_or_a_rack() {
    assert_eq!(placed_beside_full_disk("aabc"), [2, 3, 4]);
    assert_eq!(placed_beside_full_disk("aaa"), [1, 2, 3]);
    assert_eq!(placed_beside_full_disk("abbc"), [1, 2, 3, 4]);
}

#[test]
fn an_internal_topic_gets_replicas_only_if_every_broker_reports_its_factor() {
    let topic = model::InternalTopic::named("__consumer_offsets").unwrap();
    for (reporting, expected) in [(1..=3, 3), (2..=3, 1)] {
        let script = &mut cluster_with(3, "min.insync.replicas=2");
        send(script, "", create(vec![assigned(topic.name(), 1, &[(0, &[1])])]));
        for id in reporting {
            let report = BrokerReport {
                broker: NodeId(id),
                epoch: heartbeat(script, id).epoch,
                leaderless: Default::default(),
                usable_bytes: None,
                shortages: Default::default(),
                wanted_replicas: [(topic, 3)].into(),
            };
            send(script, "", Event::BrokerReport(report));
            // The controller checks when a report arrives, at most every two seconds.
            pass_seconds(script, 4, &[1, 2, 3]);
        }
        assert_eq!(partition(script.shard.latest(), topic.name(), 0).replicas.len(), expected);
    }
}
