//! Broker sessions, and brokers whose process ends before the session expires.
//!
//! *Evidence* is a report that suggests a broker's process has ended, such as a closed or refused connection.

use expect_test::expect;
use model::NodeId;

use super::kit::*;
use crate::*;

fn unreachable(script: &mut Script, broker: i32, evidence: Evidence) {
    let epoch = heartbeat(script, broker).epoch;
    let report = BrokerUnreachable { broker: NodeId(broker), epoch, evidence };
    send(script, &format!("{broker} {evidence:?}"), Event::BrokerUnreachable(report));
}

fn leader(script: &Script) -> i32 {
    partition(script.shard.latest(), "t", 0).leader.0
}

#[test]
fn a_silent_broker_is_fenced_when_its_session_expires() {
    let mut script = cluster(3);
    send(&mut script, "create", create_with_min_isr_2(1, &[(0, &[1, 2, 3]), (1, &[3, 2, 1])]));
    pass_seconds(&mut script, 1, &[1, 2, 3]);
    script.text();
    pass_seconds(&mut script, 9, &[2, 3]);
    assert_eq!(written_records(&mut script), "", "the session should last nine seconds");
    pass_seconds(&mut script, 1, &[2, 3]);
    expect![[r#"
        > heartbeat 2
        < Reply { to: Token(7), body: BrokerHeartbeat(Ok(BrokerStatus { caught_up: true, fenced: false, in_controlled_shutdown: false, should_shut_down: false, awaits_peers: false })) }
        > heartbeat 3
        < Reply { to: Token(7), body: BrokerHeartbeat(Ok(BrokerStatus { caught_up: true, fenced: false, in_controlled_shutdown: false, should_shut_down: false, awaits_peers: false })) }
        > tick
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [2, 3], leader: 2 }
        + PartitionChangeRecord { partition_id: 1, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [3, 2] }
        + BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 9, fenced: 1 }
        < Reply { to: Token(7), body: Tick { next_tick_ms: 1125 } }
    "#]].assert_eq(&script.text());
    pass_seconds(&mut script, 20, &[2, 3]);
    assert_eq!(written_records(&mut script), "", "the broker should be fenced only once");
    send_heartbeat(&mut script, 1);
    expect![[r#"
        heartbeat 1
        + BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 9, fenced: -1 }
    "#]]
    .assert_eq(&written_records(&mut script));
}

#[test]
fn two_sessions_expire_at_once() {
    let mut script = cluster(3);
    send(&mut script, "create", create_with_min_isr_2(1, &[(0, &[1, 2, 3])]));
    pass_seconds(&mut script, 1, &[1, 2, 3]);
    script.text();
    pass_seconds(&mut script, 10, &[3]);
    expect![[r#"
        tick
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [2, 3], leader: 2 }
        + BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 9, fenced: 1 }
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [3], leader: 3, eligible_leader_replicas: [2] }
        + BrokerRegistrationChangeRecord { broker_id: 2, broker_epoch: 12, fenced: 1 }
    "#]].assert_eq(&written_records(&mut script));
}

#[test]
fn neither_a_clock_change_nor_a_suspended_controller_expires_sessions() {
    let mut script = cluster(2);
    pass_seconds(&mut script, 1, &[1, 2]);
    script.text();
    script.now.0 += 3_600_000;
    send(&mut script, "tick", Event::Tick);
    script.now.0 -= 7_200_000;
    send(&mut script, "tick", Event::Tick);
    pass_seconds(&mut script, 5, &[1, 2]);
    assert_eq!(written_records(&mut script), "");
}

#[test]
fn a_new_active_controller_restarts_the_session_timeouts() {
    let mut script = cluster(2);
    pass_seconds(&mut script, 8, &[]);
    script.shard.machine_mut().become_active();
    pass_seconds(&mut script, 9, &[]);
    assert_eq!(written_records(&mut script), "");
    pass_seconds(&mut script, 3, &[]);
    assert!((1..=2).all(|id| !script.shard.latest().is_unfenced(NodeId(id))));
}

#[test]
fn a_controlled_shutdown_continues_with_a_new_active_controller() {
    let mut script = cluster(2);
    send(&mut script, "create", create(vec![assigned("t", 1, &[(0, &[1])])]));
    let stop = |script: &Script, offset: i64| BrokerHeartbeat {
        want_shut_down: true,
        metadata_offset: offset.into(),
        ..heartbeat(script, 1)
    };
    let event = Event::BrokerHeartbeat(stop(&script, 20));
    send(&mut script, "stop 1", event);
    script.shard.machine_mut().become_active();
    script.text();
    let event = Event::BrokerHeartbeat(stop(&script, 30));
    send(&mut script, "stop 1", event);
    expect![[r#"
        > stop 1
        + BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 9, fenced: 1 }
        < Reply { to: Token(7), body: BrokerHeartbeat(Ok(BrokerStatus { caught_up: true, fenced: true, in_controlled_shutdown: false, should_shut_down: true, awaits_peers: false })) }
    "#]].assert_eq(&script.text());
}

#[test]
fn a_killed_broker_is_fenced_at_once() {
    let mut script = cluster(3);
    send(&mut script, "create", create_with_min_isr_2(1, &[(0, &[1, 2, 3])]));
    script.text();
    unreachable(&mut script, 1, Evidence::Disconnected);
    unreachable(&mut script, 1, Evidence::ConnectionRefused);
    unreachable(&mut script, 1, Evidence::ConnectionRefused);
    expect![[r#"
        > 1 Disconnected
        < Reply { to: Token(7), body: BrokerUnreachable { fenced: false } }
        > 1 ConnectionRefused
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [2, 3], leader: 2 }
        + BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 9, fenced: 1 }
        < Reply { to: Token(7), body: BrokerUnreachable { fenced: true } }
        > 1 ConnectionRefused
        < Reply { to: Token(7), body: BrokerUnreachable { fenced: false } }
    "#]]
    .assert_eq(&script.text());
    // Deliver a late heartbeat, sent before the process ended. It should not unfence the broker.
    send_heartbeat(&mut script, 1);
    assert_eq!(written_records(&mut script), "");
    // Restart the broker. It should be able to register without waiting for the old session to expire.
    send(&mut script, "restart", Event::RegisterBroker(RegisterBroker { incarnation: id(9), ..registration(1) }));
    send_heartbeat(&mut script, 1);
    assert!(script.shard.latest().is_active(NodeId(1)));
}

#[test]
fn incomplete_or_stale_evidence_does_not_fence_a_broker() {
    let mut script = cluster(3);
    send(&mut script, "create", create_with_min_isr_2(1, &[(0, &[1, 2, 3])]));
    let fenced = |script: &Script| !script.shard.latest().is_unfenced(NodeId(1));
    for evidence in [Evidence::Disconnected, Evidence::ConnectionRefused] {
        unreachable(&mut script, 1, evidence);
        unreachable(&mut script, 1, evidence);
        assert!(!fenced(&script), "one kind of evidence alone should not fence the broker");
        send_heartbeat(&mut script, 1);
    }
    unreachable(&mut script, 1, Evidence::Disconnected);
    send_heartbeat(&mut script, 1);
    unreachable(&mut script, 1, Evidence::ConnectionRefused);
    assert!(!fenced(&script), "a heartbeat should clear earlier evidence");
    send_heartbeat(&mut script, 1);
    unreachable(&mut script, 1, Evidence::Disconnected);
    pass_seconds(&mut script, 3, &[2, 3]);
    unreachable(&mut script, 1, Evidence::ConnectionRefused);
    assert!(!fenced(&script), "reports that are too far apart should not fence the broker");
    go_silent(&mut script, 1);
    let epoch = heartbeat(&script, 1).epoch;
    let again = RegisterBroker { incarnation: id(9), previous_epoch: epoch, ..registration(1) };
    send(&mut script, "restart", Event::RegisterBroker(again));
    send_heartbeat(&mut script, 1);
    for evidence in [Evidence::Disconnected, Evidence::ConnectionRefused] {
        let report = BrokerUnreachable { broker: NodeId(1), epoch, evidence };
        send(&mut script, "evidence against the earlier incarnation", Event::BrokerUnreachable(report));
    }
    assert!(!fenced(&script), "evidence against an earlier incarnation should be ignored");
}

#[test]
fn a_live_broker_is_fenced_by_a_false_alarm_only_once() {
    let mut script = cluster(3);
    send(&mut script, "create", create_with_min_isr_2(1, &[(0, &[1, 2, 3])]));
    let report_evidence = |script: &mut Script| {
        unreachable(script, 1, Evidence::Disconnected);
        unreachable(script, 1, Evidence::ConnectionRefused);
    };
    report_evidence(&mut script);
    assert_eq!(leader(&script), 2);
    pass_seconds(&mut script, 1, &[1, 2, 3]);
    assert!(script.shard.latest().is_active(NodeId(1)), "a heartbeat should unfence the wrongly fenced broker");
    let wanted = new_isr(&script, &[2, 3, 1]);
    alter_isr(&mut script, 2, wanted);
    for _ in 0..5 {
        report_evidence(&mut script);
        pass_seconds(&mut script, 1, &[1, 2, 3]);
    }
    report_evidence(&mut script);
    assert!(script.shard.latest().is_active(NodeId(1)), "evidence should be ignored after a false alarm");
    pass_seconds(&mut script, 10, &[2, 3]);
    assert!(!script.shard.latest().is_active(NodeId(1)), "the broker's session should still expire");
}

#[test]
fn a_broker_with_new_disks_cannot_register_until_its_old_session_expires() {
    let mut script = cluster(1);
    let other = RegisterBroker { incarnation: id(9), log_dirs: vec![id(7)], ..registration(1) };
    pass_seconds(&mut script, 1, &[1]);
    send(&mut script, "other", Event::RegisterBroker(other.clone()));
    assert!(script.text().contains("DUPLICATE_BROKER_REGISTRATION"));
    pass_seconds(&mut script, 10, &[]);
    send(&mut script, "other", Event::RegisterBroker(other));
    assert!(written_records(&mut script).contains("RegisterBrokerRecord"));
}

/// Tries to register incarnation `n` of broker 2 with the same log directory id. That simulates a restart on the same
/// disk, or on a copy of the disk. Returns true if the registration was accepted.
fn register_on_the_disk_of_2(script: &mut Script, n: u8) -> bool {
    send(script, "again", Event::RegisterBroker(RegisterBroker { incarnation: id(n), ..registration(2) }));
    script.text().contains("RegisterBroker(Ok(")
}

#[test]
fn brokers_need_not_wait_for_session_expiry_after_a_cluster_wide_power_failure() {
    let at_once_and_later = |original_is_alive: bool| {
        let mut script = cluster(2);
        pass_seconds(&mut script, 1, &[1, 2]);
        script.shard.machine_mut().become_active();
        let at_once = register_on_the_disk_of_2(&mut script, 9);
        if original_is_alive {
            send_heartbeat(&mut script, 2);
        }
        script.now.0 += 600;
        (at_once, register_on_the_disk_of_2(&mut script, 9))
    };
    assert_eq!(at_once_and_later(false), (false, true));
    assert_eq!(at_once_and_later(true), (false, false), "a live incarnation should not be replaced");
}

#[test]
fn a_broker_on_a_copied_disk_cannot_register_while_the_original_lives() {
    let mut script = cluster(2);
    let epoch = heartbeat(&script, 2).epoch;
    for n in 20..40 {
        pass_seconds(&mut script, 1, &[1]);
        assert!(!register_on_the_disk_of_2(&mut script, n), "one second of silence should not let the copy register");
        unreachable(&mut script, 2, Evidence::Disconnected);
        assert!(!register_on_the_disk_of_2(&mut script, n), "a disconnect alone should not let the copy register");
        pass_seconds(&mut script, 1, &[1, 2]);
        assert!(!register_on_the_disk_of_2(&mut script, n), "the copy should be rejected right after a heartbeat");
    }
    for sends_heartbeat in [true, false] {
        unreachable(&mut script, 2, Evidence::Disconnected);
        unreachable(&mut script, 2, Evidence::NotServing);
        if sends_heartbeat {
            pass_seconds(&mut script, 1, &[1, 2]);
        }
        assert!(
            !register_on_the_disk_of_2(&mut script, 40),
            "evidence should be ignored after a heartbeat has shown that the original broker was only slow"
        );
    }
    assert!(script.shard.latest().is_active(NodeId(2)));
    assert_eq!(heartbeat(&script, 2).epoch, epoch);
    send_heartbeat(&mut script, 2);
    pass_seconds(&mut script, 6, &[1]);
    assert!(!register_on_the_disk_of_2(&mut script, 40));
    pass_seconds(&mut script, 1, &[1]);
    assert!(register_on_the_disk_of_2(&mut script, 40), "three missed heartbeats should let the copy register");
}

#[test]
fn a_restart_on_the_same_disk_does_not_wait_for_the_session_to_expire() {
    let killed = |script: &mut Script| {
        unreachable(script, 2, Evidence::Disconnected);
        unreachable(script, 2, Evidence::ConnectionRefused);
        send_heartbeat(script, 2); // A late heartbeat, sent before the process ended.
    };
    let stopped = |script: &mut Script| {
        let stop = BrokerHeartbeat { want_shut_down: true, ..heartbeat(script, 2) };
        send(script, "stop", Event::BrokerHeartbeat(stop));
    };
    let not_serving = |script: &mut Script| {
        unreachable(script, 2, Evidence::Disconnected);
        unreachable(script, 2, Evidence::NotServing);
        assert!(script.shard.latest().is_active(NodeId(2)), "a broker that may only be slow should not be fenced");
        send_heartbeat(script, 2);
    };
    for end in [killed, stopped, not_serving] {
        let mut script = cluster(2);
        pass_seconds(&mut script, 1, &[1, 2]);
        end(&mut script);
        assert!(register_on_the_disk_of_2(&mut script, 9));
        send_heartbeat(&mut script, 2);
        assert!(script.shard.latest().is_active(NodeId(2)));
        assert!(!register_on_the_disk_of_2(&mut script, 10), "a running incarnation should not be replaced");
    }
}

#[test]
fn the_broker_on_the_controller_node_registers_at_once_even_with_new_disks() {
    let mut script = cluster(2);
    pass_seconds(&mut script, 1, &[1, 2]);
    script.shard.machine_mut().become_active();
    script.text();
    for broker in [1, 2] {
        let new = RegisterBroker {
            incarnation: id(90 + broker as u8),
            log_dirs: vec![id(70 + broker as u8)],
            ..registration(broker)
        };
        send(&mut script, "new disks", Event::RegisterBroker(new));
    }
    let text = script.text();
    assert_eq!(text.matches("RegisterBrokerRecord { broker_id: 1").count(), 1, "{text}");
    assert_eq!(text.matches("DUPLICATE_BROKER_REGISTRATION").count(), 1, "{text}");
}

#[test]
fn a_broker_is_unfenced_once_it_has_applied_its_registration() {
    let mut script = cluster(2);
    send(&mut script, "create", create(vec![assigned("t", 1, &[(0, &[1, 2]), (1, &[1, 2])])]));
    go_silent(&mut script, 1);
    send(&mut script, "restart", Event::RegisterBroker(RegisterBroker { incarnation: id(9), ..registration(1) }));
    let end = script.shard.next_offset().0;
    script.text();
    for offset in [end - 2, end - 1] {
        let beat = BrokerHeartbeat { metadata_offset: offset.into(), ..heartbeat(&script, 1) };
        send(&mut script, "heartbeat", Event::BrokerHeartbeat(beat));
    }
    expect![[r#"
        > heartbeat
        + BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 18, cordoned_log_dirs: [] }
        < Reply { to: Token(7), body: BrokerHeartbeat(Ok(BrokerStatus { caught_up: false, fenced: true, in_controlled_shutdown: false, should_shut_down: false, awaits_peers: false })) }
        > heartbeat
        + BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 18, fenced: -1 }
        < Reply { to: Token(7), body: BrokerHeartbeat(Ok(BrokerStatus { caught_up: true, fenced: false, in_controlled_shutdown: false, should_shut_down: false, awaits_peers: false })) }
    "#]].assert_eq(&script.text());
}
