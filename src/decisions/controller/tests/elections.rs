//! Elections on request (KIP-460), periodic elections, and eligible leader replicas (KIP-966).

use expect_test::expect;
use model::PartitionIndex;

use super::kit::*;
use crate::*;

fn elect(script: &mut Script, kind: ElectionKind, partitions: Option<&[(&str, &[i32])]>) {
    let partitions = partitions.map(|topics| {
        let indexes = |ids: &[i32]| ids.iter().copied().map(PartitionIndex).collect();
        topics.iter().map(|(topic, ids)| ((*topic).to_owned(), indexes(ids))).collect()
    });
    send(script, &format!("elect {kind:?}"), Event::ElectLeaders(ElectLeaders { kind, partitions }));
}

/// Returns a cluster of brokers 1 to 3, where broker 2 leads `t-0` because its preferred leader 1 was fenced for a
/// while.
fn with_another_leader() -> Script {
    let mut script = cluster(3);
    send(&mut script, "create", create_with_min_isr_2(1, &[(0, &[1, 2, 3]), (1, &[2, 3, 1])]));
    fence(&mut script, 1);
    send_heartbeat(&mut script, 1);
    script.text();
    script
}

#[test]
fn leaders_that_hand_over_one_after_another_reach_every_replica() {
    let script = &mut cluster(3);
    send(script, "", create_with_min_isr_2(1, &[(0, &[1, 2, 3])]));
    for (broker, successor) in [(1, 2), (2, 3), (3, 1)] {
        for directory in [model::DirectoryId::LOST_DIR, id(100 + broker as u8)] {
            let (epoch, replicas) = (heartbeat(script, broker).epoch, vec![(directory, id(1), PartitionIndex(0))]);
            send(script, "", Event::AssignReplicas(AssignReplicas { broker: broker.into(), epoch, replicas }));
        }
        assert_eq!(partition(script.shard.latest(), "t", 0).leader.0, successor);
        alter_isr(script, successor, new_isr(script, &[1, 2, 3]));
        assert_eq!(partition(script.shard.latest(), "t", 0).isr.len(), 3);
    }
}

#[test]
fn preferred_leaders_are_elected_on_request() {
    let mut script = with_another_leader();
    elect(&mut script, ElectionKind::Preferred, Some(&[("t", &[0, 1, 9]), ("u", &[0])]));
    let wanted = new_isr(&script, &[2, 3, 1]);
    alter_isr(&mut script, 2, wanted);
    script.text();
    elect(&mut script, ElectionKind::Preferred, None);
    elect(&mut script, ElectionKind::Preferred, None);
    elect(&mut script, ElectionKind::Unclean, Some(&[("t", &[0])]));
    expect![[r#"
        > elect Preferred
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, leader: 1 }
        < Reply { to: Token(7), body: ElectLeaders([ElectionResult { topic: "t", partitions: [(0, Ok(()))] }]) }
        > elect Preferred
        < Reply { to: Token(7), body: ElectLeaders([ElectionResult { topic: "t", partitions: [] }]) }
        > elect Unclean
        < Reply { to: Token(7), body: ElectLeaders([ElectionResult { topic: "t", partitions: [(0, Err(ELECTION_NOT_NEEDED "Leader election not needed for topic partition."))] }]) }
    "#]].assert_eq(&script.text());
}

#[test]
fn a_preferred_leader_that_is_not_in_sync_is_not_elected() {
    let mut script = with_another_leader();
    elect(&mut script, ElectionKind::Preferred, Some(&[("t", &[0, 1, 9]), ("u", &[0])]));
    expect![[r#"
        > elect Preferred
        < Reply { to: Token(7), body: ElectLeaders([ElectionResult { topic: "t", partitions: [(0, Err(PREFERRED_LEADER_NOT_AVAILABLE "The preferred leader was not available.")), (1, Err(ELECTION_NOT_NEEDED "Leader election not needed for topic partition.")), (9, Err(UNKNOWN_TOPIC_OR_PARTITION "No such partition as t-9"))] }, ElectionResult { topic: "u", partitions: [(0, Err(UNKNOWN_TOPIC_OR_PARTITION "No such topic as u"))] }]) }
    "#]].assert_eq(&script.text());
}

#[test]
fn unclean_leaders_are_elected_on_request() {
    let mut script = cluster(2);
    send(&mut script, "create", create(vec![assigned("t", 1, &[(0, &[1, 2])])]));
    fence(&mut script, 2);
    fence(&mut script, 1);
    script.text();
    elect(&mut script, ElectionKind::Unclean, None);
    send_heartbeat(&mut script, 2);
    elect(&mut script, ElectionKind::Unclean, None);
    expect![[r#"
        > elect Unclean
        < Reply { to: Token(7), body: ElectLeaders([ElectionResult { topic: "t", partitions: [(0, Err(ELIGIBLE_LEADERS_NOT_AVAILABLE "Eligible topic partition leaders are not available."))] }]) }
        > heartbeat 2
        + BrokerRegistrationChangeRecord { broker_id: 2, broker_epoch: 12, fenced: -1 }
        < Reply { to: Token(7), body: BrokerHeartbeat(Ok(BrokerStatus { caught_up: true, fenced: false, in_controlled_shutdown: false, should_shut_down: false, awaits_peers: false })) }
        > elect Unclean
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [2], leader: 2, leader_recovery_state: 1, eligible_leader_replicas: [], last_known_elr: [] }
        < Reply { to: Token(7), body: ElectLeaders([ElectionResult { topic: "t", partitions: [(0, Ok(()))] }]) }
    "#]].assert_eq(&script.text());
}

#[test]
fn preferred_leaders_are_elected_periodically() {
    let mut script = with_another_leader();
    pass_seconds(&mut script, 1, &[1, 2, 3]);
    let wanted = new_isr(&script, &[2, 3, 1]);
    alter_isr(&mut script, 2, wanted);
    script.text();
    pass_seconds(&mut script, 299, &[1, 2, 3]);
    assert_eq!(written_records(&mut script), "", "there should be no election in the first five minutes");
    pass_seconds(&mut script, 1, &[1, 2, 3]);
    expect![[r#"
        tick
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, leader: 1 }
    "#]]
    .assert_eq(&written_records(&mut script));
    pass_seconds(&mut script, 301, &[1, 2, 3]);
    assert_eq!(written_records(&mut script), "");
}

#[test]
fn periodic_elections_are_limited_to_a_thousand_at_a_time() {
    let mut script = cluster(2);
    let assignments: Vec<(i32, &[i32])> = (0..2500).map(|index| (index, &[1, 2][..])).collect();
    send(&mut script, "create", create(vec![assigned("t", 1, &assignments)]));
    fence(&mut script, 1);
    send_heartbeat(&mut script, 1);
    let topic = script.shard.latest().topic("t").unwrap().clone();
    let wanted = |(index, it): (&PartitionIndex, &metadata::Partition)| NewIsr {
        partition: *index,
        leader_epoch: it.leader_epoch,
        partition_epoch: it.partition_epoch,
        ..new_isr(&script, &[2, 1])
    };
    let partitions = topic.partitions.iter().map(wanted).collect();
    let request = AlterPartition { broker: 2.into(), epoch: heartbeat(&script, 2).epoch, partitions };
    send(&mut script, "alter", Event::AlterPartition(request));
    send(&mut script, "tick", Event::Tick);
    pass_seconds(&mut script, 299, &[1, 2]);
    script.now.0 += 1000;
    script.text();
    let elected = |script: &mut Script| {
        send(script, "tick", Event::Tick);
        let text = script.text();
        (text.matches("PartitionChangeRecord").count(), text.contains("next_tick_ms: 0"))
    };
    assert_eq!([(); 4].map(|()| elected(&mut script)), [(1000, true), (1000, true), (500, false), (0, false)]);
}

#[test]
fn unclean_leaders_are_elected_periodically_where_allowed() {
    let mut script = cluster(3);
    send(&mut script, "create", create(vec![assigned("t", 1, &[(0, &[1, 2])])]));
    fence(&mut script, 2);
    send_heartbeat(&mut script, 2);
    fence(&mut script, 1);
    let allow = alter(2, "t", &[("unclean.leader.election.enable", 0, Some("true"))]);
    send(&mut script, "allow", allow);
    script.text();
    pass_seconds(&mut script, 301, &[2, 3]);
    expect![[r#"
        tick
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [2], leader: 2, leader_recovery_state: 1, eligible_leader_replicas: [], last_known_elr: [] }
    "#]].assert_eq(&written_records(&mut script));
}

#[test]
fn a_replica_moves_to_the_elr_if_the_isr_falls_below_min_insync_replicas() {
    let mut script = cluster(3);
    send(&mut script, "create", create_with_min_isr_2(1, &[(0, &[1, 2, 3])]));
    script.text();
    for isr in [&[1, 2][..], &[1], &[1, 3]] {
        let wanted = new_isr(&script, isr);
        alter_isr(&mut script, 1, wanted);
    }
    let wanted = new_isr(&script, &[1]);
    alter_isr(&mut script, 1, wanted);
    send(&mut script, "min isr", alter(2, "t", &[("min.insync.replicas", 0, Some("1"))]));
    expect![[r#"
        alter
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [1, 2] }
        alter
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [1], eligible_leader_replicas: [2] }
        alter
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [1, 3], eligible_leader_replicas: [] }
        alter
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [1], eligible_leader_replicas: [3] }
        min isr
        + ConfigRecord { resource_type: 2, resource_name: "t", name: "min.insync.replicas", value: "1" }
        + ClearElrRecord { topic_name: "t" }
    "#]].assert_eq(&written_records(&mut script));
}

#[test]
fn after_an_unclean_restart_a_replica_is_not_eligible() {
    let mut script = cluster(3);
    send(&mut script, "create", create_with_min_isr_2(1, &[(0, &[1, 2, 3])]));
    for broker in 1..=3 {
        fence(&mut script, broker);
    }
    script.text();
    // Brokers 2 and 3 are now in the ELR. Restart brokers 3 and 1 uncleanly. Neither may be elected: broker 3 may have
    // lost its last writes, and broker 1 left the ISR while writes could still be committed.
    for broker in [3, 1] {
        go_silent(&mut script, broker);
        let again = RegisterBroker { incarnation: id(50 + broker as u8), ..registration(broker) };
        send(&mut script, &format!("restart {broker}"), Event::RegisterBroker(again));
        send_heartbeat(&mut script, broker);
    }
    go_silent(&mut script, 2);
    let previous_epoch = heartbeat(&script, 2).epoch;
    let clean = RegisterBroker { incarnation: id(60), previous_epoch, ..registration(2) };
    send(&mut script, "restart 2", Event::RegisterBroker(clean));
    send_heartbeat(&mut script, 2);
    let text = written_records(&mut script);
    let lines = text.lines().filter(|it| !it.contains("RegisterBroker") && !it.contains("cordoned"));
    expect![[r#"
        restart 3
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, eligible_leader_replicas: [2] }
        heartbeat 3
        + BrokerRegistrationChangeRecord { broker_id: 3, broker_epoch: 28, fenced: -1 }
        restart 1
        heartbeat 1
        + BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 32, fenced: -1 }
        restart 2
        heartbeat 2
        + BrokerRegistrationChangeRecord { broker_id: 2, broker_epoch: 35, fenced: -1 }
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [2], leader: 2, eligible_leader_replicas: [], last_known_elr: [] }"#]].assert_eq(&lines.collect::<Vec<_>>().join("\n"));
}

#[test]
fn with_elr_disabled_the_last_replica_stays_in_the_isr() {
    let mut script = cluster(2);
    let off = metadata::records::FeatureLevelRecord {
        name: "eligible.leader.replicas.version".into(),
        feature_level: 0,
        ..Default::default()
    };
    send(&mut script, "create", create_with_min_isr_2(1, &[(0, &[1, 2])]));
    let mut image = script.shard.latest().clone();
    image.replay(&off.into());
    let next = script.shard.next_offset();
    let machine = std::mem::replace(script.shard.machine_mut(), empty_machine());
    script.shard = machine::Shard::resume(machine, image, next);
    fence(&mut script, 1);
    fence(&mut script, 2);
    send_heartbeat(&mut script, 1);
    send_heartbeat(&mut script, 2);
    expect![[r#"
        create
        + TopicRecord { name: "t", topic_id: AQEBAQEBAQEBAQEBAQEBAQ }
        + ConfigRecord { resource_type: 2, resource_name: "t", name: "min.insync.replicas", value: "2" }
        + ClearElrRecord { topic_name: "t" }
        + PartitionRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, replicas: [1, 2], isr: [1, 2], leader: 1, leader_epoch: 0, partition_epoch: 0, directories: [ZWVlZWVlZWVlZWVlZWVlZQ, ZmZmZmZmZmZmZmZmZmZmZg] }
        fence 1
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [2], leader: 2 }
        + BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 9, fenced: 1 }
        fence 2
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, leader: -1 }
        + BrokerRegistrationChangeRecord { broker_id: 2, broker_epoch: 12, fenced: 1 }
        heartbeat 1
        + BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 9, fenced: -1 }
        heartbeat 2
        + BrokerRegistrationChangeRecord { broker_id: 2, broker_epoch: 12, fenced: -1 }
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, leader: 2 }
    "#]].assert_eq(&written_records(&mut script));
}

#[test]
fn an_isr_shrink_bumps_the_leader_epoch_before_metadata_version_3_6() {
    let mut script = old_cluster(3, 10);
    send(&mut script, "create", create(vec![assigned("t", 1, &[(0, &[1, 2, 3])])]));
    script.text();
    for isr in [&[1, 2][..], &[1, 2, 3]] {
        let wanted = new_isr(&script, isr);
        alter_isr(&mut script, 1, wanted);
    }
    expect![[r#"
        alter
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [1, 2], leader: 1 }
        alter
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [1, 2, 3] }
    "#]]
    .assert_eq(&written_records(&mut script));
}

/// Lets time pass, with heartbeats from the `running` brokers. Those in `without_keys` lack OAuth keys.
fn pass_without_keys(script: &mut Script, seconds: i64, running: &[i32], without_keys: &[i32]) {
    for _ in 0..seconds {
        script.now.0 += 1000;
        for broker in running {
            let lacks_oauth_keys = without_keys.contains(broker);
            let heartbeat = BrokerHeartbeat { lacks_oauth_keys, ..heartbeat(script, *broker) };
            send(script, "heartbeat", Event::BrokerHeartbeat(heartbeat));
        }
        send(script, "tick", Event::Tick);
    }
}

#[test]
fn a_broker_without_oauth_keys_leads_only_while_no_other_replica_can() {
    let leader = |script: &Script| partition(script.shard.latest(), "t", 0).leader.0;
    let mut script = with_another_leader();
    let wanted = new_isr(&script, &[2, 3, 1]);
    alter_isr(&mut script, 2, wanted);
    pass_without_keys(&mut script, 310, &[1, 2, 3], &[1]);
    script.text();
    elect(&mut script, ElectionKind::Preferred, None);
    assert!(script.text().contains("has no OAuth keys"));
    assert_eq!(leader(&script), 2);

    fence(&mut script, 2);
    assert_eq!(leader(&script), 3);
    fence(&mut script, 3);
    assert_eq!(leader(&script), 1);

    send_heartbeat(&mut script, 3);
    let wanted = new_isr(&script, &[1, 3]);
    alter_isr(&mut script, 1, wanted);
    pass_without_keys(&mut script, 310, &[1, 3], &[1, 3]);
    assert_eq!(leader(&script), 1);
    pass_without_keys(&mut script, 310, &[1, 3], &[1]);
    assert_eq!(leader(&script), 3);
    pass_without_keys(&mut script, 310, &[1, 3], &[]);
    assert_eq!(leader(&script), 1);
}
