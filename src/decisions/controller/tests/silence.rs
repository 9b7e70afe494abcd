//! Brokers whose pings have stopped.

use model::NodeId;

use super::kit::*;
use crate::{BrokerUnreachable, Event, Evidence, SilentBroker};

fn with_topic(settings: &str) -> Script {
    let mut script = cluster_with(3, settings);
    send(&mut script, "", create_with_min_isr_2(1, &[(0, &[1, 2, 3])]));
    script
}

/// Lets the time pass, and reports that the brokers were silent throughout.
fn be_silent(script: &mut Script, brokers: &[i32], silent_ms: i64) {
    for step in (0..silent_ms).step_by(1_000) {
        script.now.0 += (silent_ms - step).min(1_000);
        send(script, "tick", Event::Tick);
    }
    report(script, brokers, silent_ms);
}

fn report(script: &mut Script, brokers: &[i32], silent_ms: i64) {
    let silent = |id: &i32| SilentBroker {
        broker: NodeId(*id),
        epoch: heartbeat(script, *id).epoch,
        silent_ms,
        claims: Vec::new(),
    };
    let event = Event::SilentBrokers(brokers.iter().map(silent).collect());
    send(script, "silent", event);
}

fn is_fenced(script: &Script, broker: i32) -> bool {
    !script.shard.latest().is_unfenced(NodeId(broker))
}

fn leader_and_isr(script: &Script, topic: &str) -> (i32, Vec<i32>) {
    let partition = partition(script.shard.latest(), topic, 0);
    (partition.leader.0, partition.isr.iter().map(|id| id.0).collect())
}

#[test]
fn a_silent_broker_is_fenced_unless_it_has_just_sent_a_heartbeat() {
    let mut script = with_topic("");
    report(&mut script, &[1], 5_000);
    be_silent(&mut script, &[1], 1_200);
    assert!(!is_fenced(&script, 1));
    be_silent(&mut script, &[1], 1_250);
    assert!(is_fenced(&script, 1));
    assert_eq!(leader_and_isr(&script, "t"), (2, vec![2, 3]));
}

#[test]
fn it_keeps_the_partitions_that_need_it_until_its_session_expires() {
    let mut script = with_topic("");
    send(&mut script, "", create(vec![assigned("single", 2, &[(0, &[1])])]));
    be_silent(&mut script, &[1], 1_250);
    assert!(!is_fenced(&script, 1));
    assert_eq!(leader_and_isr(&script, "t"), (2, vec![2, 3]));
    assert_eq!(leader_and_isr(&script, "single"), (1, vec![1]));
    pass_seconds(&mut script, 9, &[2, 3]);
    assert!(is_fenced(&script, 1));
}

#[test]
fn other_silent_brokers_do_not_count_towards_the_minimum_isr() {
    let mut script = with_topic("");
    be_silent(&mut script, &[1, 2], 2_000);
    assert!(!is_fenced(&script, 1) && !is_fenced(&script, 2));
    assert_eq!(leader_and_isr(&script, "t"), (1, vec![1, 2, 3]));
    send_heartbeat(&mut script, 2);
    report(&mut script, &[1], 2_100);
    assert_eq!(leader_and_isr(&script, "t"), (2, vec![2, 3]), "once the other is back, it should count again");
}

#[test]
fn it_leaves_an_isr_only_if_two_replicas_stay_whatever_the_minimum() {
    let mut script = cluster_with(3, "");
    let topics = [("led", 1, &[1, 2][..]), ("followed", 2, &[2, 1]), ("three", 3, &[1, 2, 3])];
    send(&mut script, "", create(topics.map(|(name, id, replicas)| assigned(name, id, &[(0, replicas)])).into()));
    be_silent(&mut script, &[1], 1_250);
    assert!(!is_fenced(&script, 1));
    assert_eq!(leader_and_isr(&script, "led"), (1, vec![1, 2]));
    assert_eq!(leader_and_isr(&script, "followed"), (2, vec![2, 1]));
    assert_eq!(leader_and_isr(&script, "three"), (2, vec![2, 3]));
    report(&mut script, &[3], 1_250);
    assert_eq!(leader_and_isr(&script, "three"), (2, vec![2, 3]));
}

#[test]
fn a_broker_that_flaps_returns_with_each_first_heartbeat() {
    let mut script = with_topic("");
    for _ in 0..4 {
        be_silent(&mut script, &[1], 1_250);
        assert!(is_fenced(&script, 1));
        send_heartbeat(&mut script, 1);
        assert!(!is_fenced(&script, 1));
    }
}

#[test]
fn wrong_evidence_does_not_hide_a_later_kill() {
    let observe = |script: &mut Script, second| {
        for evidence in [Evidence::Disconnected, second] {
            let report = BrokerUnreachable { broker: NodeId(1), epoch: heartbeat(script, 1).epoch, evidence };
            send(script, "", Event::BrokerUnreachable(report));
        }
    };
    for (wrong, seconds) in [(Evidence::NotServing, 1), (Evidence::ConnectionRefused, 601)] {
        let mut script = with_topic("");
        observe(&mut script, wrong);
        pass_seconds(&mut script, seconds, &[1, 2, 3]);
        assert!(!is_fenced(&script, 1));
        observe(&mut script, Evidence::ConnectionRefused);
        assert!(is_fenced(&script, 1), "{wrong:?}");
    }
}

#[test]
fn a_session_timeout_that_is_set_keeps_its_meaning() {
    for (more, is_early) in [("", false), ("ottla.broker.silence.timeout.ms=3000\n", true)] {
        let mut script = with_topic(&format!("broker.session.timeout.ms=9000\n{more}"));
        be_silent(&mut script, &[1], 3_000);
        assert_eq!(is_fenced(&script, 1), is_early);
    }
}
