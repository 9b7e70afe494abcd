//! Elections that compare the logs of replicas.

use metadata::records::BrokerFeature;
use model::{BrokerEpoch, LeaderEpoch, LogSummary, NodeId, Offset, Origin, PartitionIndex};

use super::kit::*;
use crate::*;

/// Restarts a broker with the log directory of this number.
pub(super) fn restart(script: &mut Script, broker: i32, directory: u8, is_clean: bool) {
    let mut request = RegisterBroker {
        incarnation: id(50 + broker as u8),
        log_dirs: vec![id(directory)],
        previous_epoch: if is_clean { heartbeat(script, broker).epoch } else { BrokerEpoch(-1) },
        ..registration(broker)
    };
    let features = [REPORTS_FEATURE, MIRRORS_FEATURE];
    request.features.extend(features.map(|name| BrokerFeature { name: name.into(), ..Default::default() }));
    send(script, "", Event::RegisterBroker(request));
}

fn report(script: &mut Script, broker: i32, committed: i64, end: i64) {
    let epochs = Vec::from_iter((end > 0).then_some((LeaderEpoch(0), Offset(0))));
    let log = LogSummary { high_watermark: Offset(committed), end: Offset(end), epochs, ..LogSummary::default() };
    report_log(script, broker, log);
}

pub(super) fn report_log(script: &mut Script, broker: i32, log: LogSummary) {
    let report = BrokerReport {
        broker: NodeId(broker),
        epoch: heartbeat(script, broker).epoch,
        leaderless: [((id(1), PartitionIndex(0)), (partition(script.shard.latest(), "t", 0).leader_epoch, log))].into(),
        usable_bytes: None,
        shortages: Default::default(),
        wanted_replicas: Default::default(),
    };
    send(script, "", Event::BrokerReport(report));
}

/// Returns a cluster after an outage. The last leader 1 and the follower 3 have reported blank logs, and 2 is to report.
fn outage_with_two_blank_logs() -> Script {
    let mut script = cluster(3);
    send(&mut script, "", create_with_min_isr_2(1, &[(0, &[1, 2, 3])]));
    (1..=3).rev().for_each(|broker| fence(&mut script, broker));
    pass_seconds(&mut script, 20, &[]);
    (1..=3).for_each(|broker| restart(&mut script, broker, 100 + broker as u8, false));
    for broker in [1, 3] {
        send_heartbeat(&mut script, broker);
        report(&mut script, broker, 0, 0);
    }
    send_heartbeat(&mut script, 2);
    script
}

#[test]
fn replicas_that_the_first_records_never_reached_are_no_lost_disks() {
    for (committed, expected) in [(0, 2), (5, -1)] {
        let script = &mut outage_with_two_blank_logs();
        report(script, 2, committed, 9);
        assert_eq!(leader(script), expected);
    }
}

#[test]
fn offsets_that_a_mirror_has_skipped_are_no_commit() {
    for (origin, has_leader) in [(Origin::Skipped, true), (Origin::Trimmed, false)] {
        let script = &mut outage_with_two_blank_logs();
        let start = Offset(5);
        let log = LogSummary { start, high_watermark: start, end: start, origin: Some(origin), ..Default::default() };
        report_log(script, 2, log);
        assert_eq!(leader(script) != -1, has_leader, "{origin:?}");
    }
}

#[test]
fn a_record_of_the_last_leaders_epoch_settles_a_fork_after_its_disk_is_lost() {
    // Broker 2 leads in epoch 2. A record of epoch 1 does not show what it had.
    for (epoch, leader) in [(2, NodeId(3)), (1, NodeId::NONE)] {
        let script = &mut cluster(4);
        send(script, "", create_with_min_isr_2(1, &[(0, &[1, 4, 2, 3])]));
        [1, 4, 3, 2].into_iter().for_each(|broker| fence(script, broker));
        assert_eq!(partition(script.shard.latest(), "t", 0).leader_epoch, LeaderEpoch(3));
        pass_seconds(script, 20, &[]);
        [1, 3, 4].into_iter().for_each(|broker| restart(script, broker, 100 + broker as u8, false));
        restart(script, 2, 77, false);
        let log = |epochs: &[(i32, i64)], end| {
            let epochs = Vec::from_iter(epochs.iter().map(|(epoch, start)| (LeaderEpoch(*epoch), Offset(*start))));
            LogSummary { high_watermark: Offset(5), end: Offset(end), epochs, ..LogSummary::default() }
        };
        let logs = [log(&[(0, 0)], 7), LogSummary::default(), log(&[(0, 0), (epoch, 5)], 6), log(&[(0, 0)], 5)];
        for _ in 0..2 {
            pass_seconds(script, 20, &[1, 2, 3, 4]);
            for (broker, log) in (1..).zip(&logs) {
                report_log(script, broker, log.clone());
            }
        }
        assert_eq!(partition(script.shard.latest(), "t", 0).leader, leader);
    }
}

#[test]
fn a_leader_that_could_commit_nothing_leaves_a_fork_to_the_one_before() {
    let nothing: fn(&mut Script) = |_| {};
    let stale_replica_rejoins: fn(&mut Script) = |script| {
        send_heartbeat(script, 1);
        alter_isr(script, 3, new_isr(script, &[3, 1]));
        fence(script, 1);
    };
    let lower_minimum: fn(&mut Script) = |script| {
        for minimum in ["1", "2"] {
            send(script, "", alter(2, "t", &[("min.insync.replicas", 0, Some(minimum))]));
        }
    };
    for (meanwhile, expected) in [(nothing, 2), (stale_replica_rejoins, -1), (lower_minimum, -1)] {
        let script = &mut reporting_cluster();
        // Broker 2 leads in epoch 1. Broker 3 leads in epoch 2, alone in the ISR, and then loses its disk.
        fence(script, 1);
        fence(script, 2);
        meanwhile(script);
        fence(script, 3);
        pass_seconds(script, 20, &[]);
        for (broker, directory) in [(1, 101), (2, 102), (3, 77)] {
            let features = script.shard.latest().brokers[&NodeId(broker)].features.clone();
            let log_dirs = vec![id(directory)];
            send(script, "", Event::RegisterBroker(RegisterBroker { features, log_dirs, ..registration(broker) }));
        }
        let stale = LogSummary { end: Offset(6), ..five_records() };
        let mut later = LogSummary { end: Offset(9), ..five_records() };
        later.epochs.push((LeaderEpoch(1), Offset(5)));
        for _ in 0..2 {
            pass_seconds(script, 20, &[1, 2, 3]);
            for (broker, log) in (1..).zip([&stale, &later, &LogSummary::default()]) {
                report_log(script, broker, log.clone());
            }
        }
        assert_eq!(leader(script), expected);
    }
}

#[test]
fn replicas_that_damage_has_emptied_wait_for_the_one_with_the_records() {
    let script = &mut cluster(3);
    send(script, "", create_with_min_isr_2(1, &[(0, &[1, 2, 3])]));
    (1..=3).rev().for_each(|broker| fence(script, broker));
    pass_seconds(script, 20, &[]);
    (1..=3).for_each(|broker| restart(script, broker, 100 + broker as u8, false));
    for broker in [1, 3, 1, 3] {
        send_heartbeat(script, broker);
        report_log(script, broker, LogSummary { lost_end: Some(Offset(5)), ..LogSummary::default() });
        pass_seconds(script, 20, &[1, 3]);
    }
    assert_eq!(partition(script.shard.latest(), "t", 0).leader, NodeId::NONE);
    send_heartbeat(script, 2);
    report(script, 2, 5, 5);
    assert_eq!(partition(script.shard.latest(), "t", 0).leader, NodeId(2));
}

#[test]
fn an_unclean_election_gives_the_others_time_if_the_first_replica_is_short() {
    let script = &mut cluster(3);
    send(script, "", create_with_min_isr_2(1, &[(0, &[1, 2, 3])]));
    (1..=3).rev().for_each(|broker| fence(script, broker));
    send(script, "", alter(2, "t", &[("unclean.leader.election.enable", 0, Some("true"))]));
    pass_seconds(script, 20, &[]);
    (1..=3).for_each(|broker| restart(script, broker, 100 + broker as u8, false));
    send_heartbeat(script, 1);
    report_log(script, 1, LogSummary { lost_end: Some(Offset(5)), ..LogSummary::default() });
    assert_eq!(leader(script), -1);
    send_heartbeat(script, 2);
    report(script, 2, 5, 5);
    assert_eq!(leader(script), 2);
}

/// Returns three brokers that report their logs, and a partition that broker 1 leads.
fn reporting_cluster() -> Script {
    let mut script = cluster(3);
    pass_seconds(&mut script, 20, &[]);
    for broker in 1..=3 {
        restart(&mut script, broker, 100 + broker as u8, true);
        send_heartbeat(&mut script, broker);
    }
    send(&mut script, "", create_with_min_isr_2(1, &[(0, &[1, 2, 3])]));
    script
}

fn five_records() -> LogSummary {
    let epochs = vec![(LeaderEpoch(0), Offset(0))];
    LogSummary { high_watermark: Offset(5), end: Offset(5), epochs, ..LogSummary::default() }
}

fn leader(script: &Script) -> i32 {
    partition(script.shard.latest(), "t", 0).leader.0
}

#[test]
fn a_follower_gets_one_comparison_in_a_row() {
    let script = &mut reporting_cluster();
    let object = |script: &mut Script, broker, leader_epoch| {
        let objections = [((id(1), PartitionIndex(0)), (LeaderEpoch(leader_epoch), five_records()))].into();
        let epoch = heartbeat(script, broker).epoch;
        send(script, "", Event::Doubts(Doubts { broker: NodeId(broker), epoch, short: vec![], objections }));
        leader(script)
    };
    assert_eq!(object(script, 2, 0), -1);
    (1..=3).for_each(|broker| report(script, broker, 5, 5));
    assert_eq!(object(script, 3, 0), 1, "that leadership is over");
    assert_eq!(object(script, 2, 2), 1);
    assert_eq!(object(script, 3, 2), -1);
}

#[test]
fn intact_replicas_prove_nothing_if_others_may_have_committed_without_them() {
    let nothing: fn(&mut Script) = |_| {};
    let lower_minimum: fn(&mut Script) = |script| {
        for minimum in ["1", "2"] {
            send(script, "", alter(2, "t", &[("min.insync.replicas", 0, Some(minimum))]));
        }
    };
    let cancelled_move: fn(&mut Script) = |script| {
        for broker in [4, 5] {
            register(script, broker);
            send_heartbeat(script, broker);
        }
        reassign(script, Some(&[1, 2, 3, 4, 5]));
        alter_isr(script, 1, new_isr(script, &[1, 4]));
        reassign(script, None);
    };
    let cases = [
        (Some(2), nothing, 2),
        (Some(1), nothing, -1),
        (None, nothing, -1),
        (Some(2), lower_minimum, -1),
        (Some(2), cancelled_move, -1),
    ];
    for (intact_min_isr, meanwhile, expected) in cases {
        let script = &mut reporting_cluster();
        alter_isr(script, 1, new_isr(script, &[1]));
        fence(script, 2);
        fence(script, 3);
        meanwhile(script);
        fence(script, 1);
        pass_seconds(script, 20, &[]);
        for broker in [2, 3] {
            let features = script.shard.latest().brokers[&NodeId(broker)].features.clone();
            send(script, "", Event::RegisterBroker(RegisterBroker { features, ..registration(broker) }));
        }
        for broker in [2, 3, 2] {
            pass_seconds(script, 11, &[2, 3]);
            report_log(script, broker, LogSummary { intact_min_isr, ..five_records() });
        }
        assert_eq!(leader(script), expected);
    }
}

/// Restarts a broker of [`reporting_cluster`] after a crash, with the log directory of this number.
fn return_from_crash(script: &mut Script, broker: i32, directory: u8) {
    let features = script.shard.latest().brokers[&NodeId(broker)].features.clone();
    let log_dirs = vec![id(directory)];
    send(script, "", Event::RegisterBroker(RegisterBroker { features, log_dirs, ..registration(broker) }));
}

/// Returns a cluster that has lost power while broker 2 was the leader. Broker 2 is back. Broker 3 is alone in the ISR,
/// but the new controller has not heard from it.
fn outage_with_an_unheard_replica(min_isr: &str) -> Script {
    let mut script = reporting_cluster();
    send(&mut script, "", alter(2, "t", &[("min.insync.replicas", 0, Some(min_isr))]));
    fence(&mut script, 1);
    script.shard.machine_mut().become_active();
    pass_seconds(&mut script, 2, &[]);
    return_from_crash(&mut script, 2, 102);
    assert_eq!(partition(script.shard.latest(), "t", 0).isr, [NodeId(3)]);
    assert_eq!(leader(&script), -1);
    script
}

fn elect_preferred_leaders(script: &mut Script) {
    send(script, "", Event::ElectLeaders(ElectLeaders { kind: ElectionKind::Preferred, partitions: None }));
}

#[test]
fn no_request_elects_a_broker_that_may_have_died_in_an_outage() {
    let assign_directory: fn(&mut Script) = |script| {
        let (epoch, replicas) = (heartbeat(script, 2).epoch, vec![(id(102), id(1), PartitionIndex(0))]);
        send(script, "", Event::AssignReplicas(AssignReplicas { broker: NodeId(2), epoch, replicas }));
    };
    let report_lost_records: fn(&mut Script) = |script| {
        let (epoch, short) = (heartbeat(script, 1).epoch, vec![(id(1), PartitionIndex(0))]);
        send(script, "", Event::Doubts(Doubts { broker: NodeId(1), epoch, short, objections: Default::default() }));
    };
    let leaders = [elect_preferred_leaders, assign_directory, report_lost_records].map(|request| {
        // With this minimum broker 1 stays eligible, so the controller acts on its report.
        let script = &mut outage_with_an_unheard_replica("3");
        request(script);
        let before_heartbeat = leader(script);
        send_heartbeat(script, 3);
        (before_heartbeat, leader(script))
    });
    assert_eq!(leaders, [(-1, 3); 3]);
}

#[test]
fn an_operators_election_during_an_outage_leaves_a_fork_to_the_last_leader() {
    let script = &mut outage_with_an_unheard_replica("2");
    elect_preferred_leaders(script);
    pass_seconds(script, 20, &[2]);
    // A further controller does not know in which epochs nothing could be committed.
    script.shard.machine_mut().become_active();
    return_from_crash(script, 1, 101);
    return_from_crash(script, 3, 77);
    let stale = LogSummary { end: Offset(6), ..five_records() };
    let mut later = LogSummary { end: Offset(7), ..five_records() };
    later.epochs.push((LeaderEpoch(1), Offset(5)));
    for _ in 0..2 {
        pass_seconds(script, 20, &[1, 2, 3]);
        for (broker, log) in (1..).zip([&stale, &later, &LogSummary::default()]) {
            report_log(script, broker, log.clone());
        }
    }
    assert_eq!(leader(script), 2);
}

#[test]
fn a_replica_that_a_replaced_reassignment_was_adding_is_no_lost_disk() {
    let script = &mut cluster(4);
    send(script, "", create_with_min_isr_2(1, &[(0, &[4, 1])]));
    reassign(script, Some(&[4, 3]));
    reassign(script, Some(&[1, 2]));
    (1..=4).for_each(|broker| fence(script, broker));
    pass_seconds(script, 20, &[]);
    (1..=4).for_each(|broker| restart(script, broker, 100 + broker as u8, false));
    pass_seconds(script, 1, &[1, 2, 3, 4]);
    (2..=4).for_each(|broker| report(script, broker, 0, 0));
    report(script, 1, 9, 9);
    assert_eq!(leader(script), 1);
}
