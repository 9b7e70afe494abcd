//! A partition waits for the leader that has stopped last, but only for 30 seconds.

use metadata::records::BrokerFeature;
use model::{LeaderEpoch, LogSummary, NodeId, Offset};

use super::default_copies::{fail_over, founded, set_minimum};
use super::kit::*;
use super::recovery::{report_log, restart};
use crate::*;

fn start(script: &mut Script, broker: i32) {
    restart(script, broker, 100 + broker as u8, true);
    send_heartbeat(script, broker);
}

/// Registers a new incarnation of a broker after a clean stop. Without `sends_reports`, it runs Apache Kafka.
fn register_again(script: &mut Script, broker: i32, sends_reports: bool) {
    let request = if sends_reports { registration_with_reports(broker) } else { registration(broker) };
    let previous_epoch = heartbeat(script, broker).epoch;
    send(script, "", Event::RegisterBroker(RegisterBroker { incarnation: id(77), previous_epoch, ..request }));
}

fn registration_with_reports(broker: i32) -> RegisterBroker {
    let mut request = registration(broker);
    request.features.push(BrokerFeature { name: REPORTS_FEATURE.into(), ..Default::default() });
    request
}

fn stop(script: &mut Script, broker: i32) {
    for _ in 0..2 {
        let request = BrokerHeartbeat { want_shut_down: true, ..heartbeat(script, broker) };
        send(script, "", Event::BrokerHeartbeat(request));
    }
    pass_time(script);
}

/// Lets the sessions of the stopped brokers end, and the wait of a comparison too.
fn pass_time(script: &mut Script) {
    pass_seconds(script, 20, &running(script));
}

fn running(script: &Script) -> Vec<i32> {
    Vec::from_iter((1..=3).filter(|id| script.shard.latest().is_active(NodeId(*id))))
}

fn leader(script: &Script, topic: &str) -> i32 {
    partition(script.shard.latest(), topic, 0).leader.0
}

/// Returns a new cluster of three brokers, which has the automatic minimum of 2.
fn new_cluster() -> Script {
    let mut script = founded(1);
    for broker in 1..=3 {
        send(&mut script, "", Event::RegisterBroker(registration_with_reports(broker)));
        send_heartbeat(&mut script, broker);
    }
    script
}

/// Brokers 3 and 2 have stopped. Broker 1 leads `t` and `__consumer_offsets` alone, and broker 2 is eligible.
fn with_a_lone_leader() -> Script {
    let mut script = new_cluster();
    let topics = vec![assigned("t", 1, &[(0, &[1, 2, 3])]), assigned("__consumer_offsets", 2, &[(0, &[1, 2, 3])])];
    send(&mut script, "", create(topics));
    stop(&mut script, 3);
    stop(&mut script, 2);
    assert_eq!(partition(script.shard.latest(), "t", 0).elr, [NodeId(2)]);
    script
}

/// The running brokers report intact logs now, and then once a second.
fn report_for(script: &mut Script, seconds: usize) {
    let epochs = vec![(LeaderEpoch(0), Offset(0))];
    let log = LogSummary { end: Offset(5), epochs, intact_min_isr: Some(2), ..LogSummary::default() };
    for second in 0..=seconds {
        if second > 0 {
            pass_seconds(script, 1, &running(script));
        }
        for broker in running(script) {
            report_log(script, broker, log.clone());
        }
    }
}

fn after_all_have_stopped_and_two_have_returned() -> Script {
    let mut script = with_a_lone_leader();
    stop(&mut script, 1);
    start(&mut script, 2);
    start(&mut script, 3);
    report_for(&mut script, 20);
    script
}

#[test]
fn the_leader_that_stopped_last_leads_again() {
    let script = &mut after_all_have_stopped_and_two_have_returned();
    assert_eq!((leader(script, "t"), leader(script, "__consumer_offsets")), (-1, 2));
    start(script, 1);
    assert_eq!(leader(script, "t"), 1);
}

#[test]
fn an_operator_can_end_the_wait() {
    let script = &mut after_all_have_stopped_and_two_have_returned();
    send(script, "", Event::ElectLeaders(ElectLeaders { kind: ElectionKind::Unclean, partitions: None }));
    assert_eq!(leader(script, "t"), 2);
}

#[test]
fn a_leader_that_returns_without_its_directory_is_not_awaited() {
    let script = &mut after_all_have_stopped_and_two_have_returned();
    restart(script, 1, 77, true);
    send_heartbeat(script, 1);
    assert_eq!(leader(script, "t"), 2);
}

#[test]
fn an_unregistered_leader_is_not_awaited() {
    let script = &mut after_all_have_stopped_and_two_have_returned();
    send(script, "", Event::UnregisterBroker(NodeId(1)));
    report_for(script, 0);
    assert_eq!(leader(script, "t"), 2);
}

#[test]
fn a_leader_that_stopped_without_a_quorum_is_awaited() {
    let script = &mut with_a_lone_leader();
    fail_over(script, "", &[]);
    pass_seconds(script, 20, &[]);
    start(script, 2);
    assert_eq!((leader(script, "t"), leader(script, "__consumer_offsets")), (-1, 2));
}

#[test]
fn a_running_eligible_replica_replaces_a_leader_that_crashes_but_none_that_stops() {
    for (crashes, expected) in [(true, 2), (false, -1)] {
        let script = &mut with_a_lone_leader();
        start(script, 2);
        if crashes {
            fence(script, 1)
        } else {
            stop(script, 1)
        }
        assert_eq!(leader(script, "t"), expected);
    }
}

#[test]
fn the_wait_ends_after_30_seconds_whoever_has_set_the_minimum() {
    for (owner, returning) in [(None, &[2, 3][..]), (None, &[2]), (Some(""), &[2, 3]), (Some("t"), &[2])] {
        let script = &mut with_a_lone_leader();
        if let Some(owner) = owner {
            set_minimum(script, owner, Some("2"));
        }
        stop(script, 1);
        returning.iter().for_each(|broker| start(script, *broker));
        report_for(script, 29);
        assert_eq!(leader(script, "t"), -1, "{owner:?} {returning:?}");
        report_for(script, 2);
        let elected = partition(script.shard.latest(), "t", 0);
        assert_eq!((elected.leader, elected.recovering), (NodeId(2), false), "{owner:?} {returning:?}");
    }
}

#[test]
fn the_wait_counts_only_while_an_eligible_replica_runs() {
    let script = &mut with_a_lone_leader();
    stop(script, 1);
    start(script, 3);
    report_for(script, 40);
    start(script, 2);
    report_for(script, 20);
    stop(script, 2);
    register_again(script, 2, true);
    send_heartbeat(script, 2);
    report_for(script, 28);
    assert_eq!(leader(script, "t"), -1);
    report_for(script, 3);
    assert_eq!(leader(script, "t"), 2);
}

#[test]
fn a_partition_with_a_replica_on_kafka_does_not_wait() {
    let script = &mut with_a_lone_leader();
    stop(script, 1);
    register_again(script, 3, false);
    start(script, 2);
    assert_eq!(leader(script, "t"), 2);
}

#[test]
fn a_leader_is_not_awaited_after_a_crash_of_all() {
    let script = &mut new_cluster();
    send(script, "", create(vec![assigned("t", 1, &[(0, &[1, 2, 3])])]));
    (1..=3).rev().for_each(|broker| fence(script, broker));
    pass_time(script);
    for broker in [2, 3] {
        restart(script, broker, 100 + broker as u8, false);
        send_heartbeat(script, broker);
    }
    report_for(script, 11);
    assert_eq!(leader(script, "t"), 2);
}
