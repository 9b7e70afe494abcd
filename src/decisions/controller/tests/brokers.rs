//! Leaders and ISRs when brokers are fenced, restarted, shut down or unregistered. Also tests per-broker configs.

use expect_test::expect;
use model::NodeId;

use super::kit::*;
use crate::*;

#[test]
fn leaders_move_when_a_broker_is_fenced() {
    let mut script = cluster(3);
    let new_topic = NewTopic {
        configs: vec![("min.insync.replicas".into(), Some("2".into()))],
        ..assigned("t", 1, &[(0, &[1, 2, 3]), (1, &[2, 3, 1])])
    };
    send(&mut script, "create", create(vec![new_topic]));
    script.text();
    fence(&mut script, 1);
    fence(&mut script, 2);
    fence(&mut script, 3);
    send_heartbeat(&mut script, 3);
    send_heartbeat(&mut script, 1);
    expect![[r#"
        > fence 1
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [2, 3], leader: 2 }
        + PartitionChangeRecord { partition_id: 1, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [2, 3] }
        + BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 9, fenced: 1 }
        < Reply { to: Token(7), body: FenceBroker }
        > fence 2
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [3], leader: 3, eligible_leader_replicas: [2] }
        + PartitionChangeRecord { partition_id: 1, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [3], leader: 3, eligible_leader_replicas: [2] }
        + BrokerRegistrationChangeRecord { broker_id: 2, broker_epoch: 12, fenced: 1 }
        < Reply { to: Token(7), body: FenceBroker }
        > fence 3
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [], leader: -1, eligible_leader_replicas: [2, 3], last_known_elr: [3] }
        + PartitionChangeRecord { partition_id: 1, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [], leader: -1, eligible_leader_replicas: [2, 3], last_known_elr: [3] }
        + BrokerRegistrationChangeRecord { broker_id: 3, broker_epoch: 15, fenced: 1 }
        < Reply { to: Token(7), body: FenceBroker }
        > heartbeat 3
        + BrokerRegistrationChangeRecord { broker_id: 3, broker_epoch: 15, fenced: -1 }
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [3], leader: 3, eligible_leader_replicas: [2], last_known_elr: [] }
        + PartitionChangeRecord { partition_id: 1, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [3], leader: 3, eligible_leader_replicas: [2], last_known_elr: [] }
        < Reply { to: Token(7), body: BrokerHeartbeat(Ok(BrokerStatus { caught_up: true, fenced: false, in_controlled_shutdown: false, should_shut_down: false, awaits_peers: false })) }
        > heartbeat 1
        + BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 9, fenced: -1 }
        < Reply { to: Token(7), body: BrokerHeartbeat(Ok(BrokerStatus { caught_up: true, fenced: false, in_controlled_shutdown: false, should_shut_down: false, awaits_peers: false })) }
    "#]].assert_eq(&script.text());
}

#[test]
fn a_partition_with_one_replica_has_no_leader_until_its_broker_returns() {
    let mut script = cluster(1);
    send(&mut script, "create", create(vec![topic("t", 1, 1, 1)]));
    go_silent(&mut script, 1);
    script.text();
    fence(&mut script, 1);
    send(&mut script, "restart", Event::RegisterBroker(RegisterBroker { incarnation: id(9), ..registration(1) }));
    send_heartbeat(&mut script, 1);
    expect![[r#"
        > fence 1
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [], leader: -1, eligible_leader_replicas: [1], last_known_elr: [1] }
        + BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 9, fenced: 1 }
        < Reply { to: Token(7), body: FenceBroker }
        > restart
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, eligible_leader_replicas: [] }
        + RegisterBrokerRecord { broker_id: 1, incarnation_id: CQkJCQkJCQkJCQkJCQkJCQ, broker_epoch: 16, end_points: [BrokerEndpoint { name: "PLAINTEXT", host: "h", port: 9092 }], features: [BrokerFeature { name: "metadata.version", min_supported_version: 7, max_supported_version: 33 }, BrokerFeature { name: "eligible.leader.replicas.version", max_supported_version: 1 }, BrokerFeature { name: "group.version", max_supported_version: 1 }, BrokerFeature { name: "share.version", max_supported_version: 2 }, BrokerFeature { name: "streams.version", max_supported_version: 1 }, BrokerFeature { name: "transaction.version", max_supported_version: 2 }], log_dirs: [ZWVlZWVlZWVlZWVlZWVlZQ] }
        < Reply { to: Token(7), body: RegisterBroker(Ok(16)) }
        > heartbeat 1
        + BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 16, fenced: -1 }
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [1], leader: 1, leader_recovery_state: 1, last_known_elr: [] }
        + BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 16, cordoned_log_dirs: [] }
        < Reply { to: Token(7), body: BrokerHeartbeat(Ok(BrokerStatus { caught_up: true, fenced: false, in_controlled_shutdown: false, should_shut_down: false, awaits_peers: false })) }
    "#]].assert_eq(&script.text());
}

#[test]
fn a_replica_stays_in_the_elr_after_a_clean_restart() {
    let mut script = cluster(1);
    send(&mut script, "create", create(vec![topic("t", 1, 1, 1)]));
    let previous_epoch = heartbeat(&script, 1).epoch;
    script.text();
    let stop = BrokerHeartbeat { want_shut_down: true, ..heartbeat(&script, 1) };
    send(&mut script, "stop", Event::BrokerHeartbeat(stop.clone()));
    send(&mut script, "stop", Event::BrokerHeartbeat(BrokerHeartbeat { metadata_offset: 999.into(), ..stop }));
    let again = RegisterBroker { incarnation: id(9), previous_epoch, ..registration(1) };
    send(&mut script, "restart", Event::RegisterBroker(again));
    send_heartbeat(&mut script, 1);
    expect![[r#"
        > stop
        + BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 9, in_controlled_shutdown: 1 }
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [], leader: -1, eligible_leader_replicas: [1], last_known_elr: [1] }
        < Reply { to: Token(7), body: BrokerHeartbeat(Ok(BrokerStatus { caught_up: true, fenced: false, in_controlled_shutdown: true, should_shut_down: false, awaits_peers: false })) }
        > stop
        + BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 9, fenced: 1 }
        < Reply { to: Token(7), body: BrokerHeartbeat(Ok(BrokerStatus { caught_up: true, fenced: true, in_controlled_shutdown: false, should_shut_down: true, awaits_peers: false })) }
        > restart
        + RegisterBrokerRecord { broker_id: 1, incarnation_id: CQkJCQkJCQkJCQkJCQkJCQ, broker_epoch: 17, end_points: [BrokerEndpoint { name: "PLAINTEXT", host: "h", port: 9092 }], features: [BrokerFeature { name: "metadata.version", min_supported_version: 7, max_supported_version: 33 }, BrokerFeature { name: "eligible.leader.replicas.version", max_supported_version: 1 }, BrokerFeature { name: "group.version", max_supported_version: 1 }, BrokerFeature { name: "share.version", max_supported_version: 2 }, BrokerFeature { name: "streams.version", max_supported_version: 1 }, BrokerFeature { name: "transaction.version", max_supported_version: 2 }], log_dirs: [ZWVlZWVlZWVlZWVlZWVlZQ] }
        < Reply { to: Token(7), body: RegisterBroker(Ok(17)) }
        > heartbeat 1
        + BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 17, fenced: -1 }
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [1], leader: 1, eligible_leader_replicas: [], last_known_elr: [] }
        + BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 17, cordoned_log_dirs: [] }
        < Reply { to: Token(7), body: BrokerHeartbeat(Ok(BrokerStatus { caught_up: true, fenced: false, in_controlled_shutdown: false, should_shut_down: false, awaits_peers: false })) }
    "#]].assert_eq(&script.text());
}

#[test]
fn a_controlled_shutdown_waits_until_active_brokers_have_applied_the_leader_changes() {
    let mut script = cluster(2);
    send(&mut script, "create", create(vec![assigned("t", 1, &[(0, &[1, 2])])]));
    script.text();
    let stop = BrokerHeartbeat { want_shut_down: true, ..heartbeat(&script, 1) };
    send(&mut script, "stop 1", Event::BrokerHeartbeat(stop.clone()));
    send(&mut script, "stop 1", Event::BrokerHeartbeat(stop.clone()));
    send_heartbeat(&mut script, 2);
    send(&mut script, "stop 1", Event::BrokerHeartbeat(stop));
    expect![[r#"
        > stop 1
        + BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 9, in_controlled_shutdown: 1 }
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [2], leader: 2 }
        < Reply { to: Token(7), body: BrokerHeartbeat(Ok(BrokerStatus { caught_up: true, fenced: false, in_controlled_shutdown: true, should_shut_down: false, awaits_peers: false })) }
        > stop 1
        < Reply { to: Token(7), body: BrokerHeartbeat(Ok(BrokerStatus { caught_up: true, fenced: false, in_controlled_shutdown: true, should_shut_down: false, awaits_peers: false })) }
        > heartbeat 2
        < Reply { to: Token(7), body: BrokerHeartbeat(Ok(BrokerStatus { caught_up: true, fenced: false, in_controlled_shutdown: false, should_shut_down: false, awaits_peers: false })) }
        > stop 1
        + BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 9, fenced: 1 }
        < Reply { to: Token(7), body: BrokerHeartbeat(Ok(BrokerStatus { caught_up: true, fenced: true, in_controlled_shutdown: false, should_shut_down: true, awaits_peers: false })) }
    "#]].assert_eq(&script.text());
}

#[test]
fn replicas_in_a_failed_directory_leave_the_isr() {
    let mut script = cluster(2);
    send(&mut script, "create", create(vec![assigned("t", 1, &[(0, &[1, 2])])]));
    script.text();
    let failed = BrokerHeartbeat { offline_log_dirs: vec![id(101)], ..heartbeat(&script, 1) };
    send(&mut script, "directory fails", Event::BrokerHeartbeat(failed));
    send(&mut script, "unregister", Event::UnregisterBroker(NodeId(2)));
    send(&mut script, "unregister again", Event::UnregisterBroker(NodeId(2)));
    expect![[r#"
        > directory fails
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [2], leader: 2 }
        + BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 9 }
        < Reply { to: Token(7), body: BrokerHeartbeat(Ok(BrokerStatus { caught_up: true, fenced: false, in_controlled_shutdown: false, should_shut_down: false, awaits_peers: false })) }
        > unregister
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [], leader: -1, eligible_leader_replicas: [2], last_known_elr: [2] }
        + UnregisterBrokerRecord { broker_id: 2, broker_epoch: 12 }
        < Reply { to: Token(7), body: UnregisterBroker(Ok(())) }
        > unregister again
        < Reply { to: Token(7), body: UnregisterBroker(Err(BROKER_ID_NOT_REGISTERED "Broker ID 2 is not currently registered")) }
    "#]].assert_eq(&script.text());
}

#[test]
fn unclean_leaders_are_elected_only_where_allowed() {
    let mut script = cluster(2);
    let allowed = ("unclean.leader.election.enable".to_owned(), Some("true".to_owned()));
    let unclean = NewTopic { configs: vec![allowed], ..assigned("unclean", 1, &[(0, &[1, 2])]) };
    send(&mut script, "create", create(vec![unclean, assigned("clean", 2, &[(0, &[1, 2])])]));
    fence(&mut script, 2);
    go_silent(&mut script, 1);
    script.text();
    send(
        &mut script,
        "unclean restart",
        Event::RegisterBroker(RegisterBroker { incarnation: id(9), ..registration(1) }),
    );
    send_heartbeat(&mut script, 2);
    expect![[r#"
        > unclean restart
        + PartitionChangeRecord { partition_id: 0, topic_id: AgICAgICAgICAgICAgICAg, isr: [], leader: -1, last_known_elr: [1] }
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [], leader: -1, last_known_elr: [1] }
        + RegisterBrokerRecord { broker_id: 1, incarnation_id: CQkJCQkJCQkJCQkJCQkJCQ, broker_epoch: 23, end_points: [BrokerEndpoint { name: "PLAINTEXT", host: "h", port: 9092 }], features: [BrokerFeature { name: "metadata.version", min_supported_version: 7, max_supported_version: 33 }, BrokerFeature { name: "eligible.leader.replicas.version", max_supported_version: 1 }, BrokerFeature { name: "group.version", max_supported_version: 1 }, BrokerFeature { name: "share.version", max_supported_version: 2 }, BrokerFeature { name: "streams.version", max_supported_version: 1 }, BrokerFeature { name: "transaction.version", max_supported_version: 2 }], log_dirs: [ZWVlZWVlZWVlZWVlZWVlZQ] }
        < Reply { to: Token(7), body: RegisterBroker(Ok(23)) }
        > heartbeat 2
        + BrokerRegistrationChangeRecord { broker_id: 2, broker_epoch: 12, fenced: -1 }
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [2], leader: 2, leader_recovery_state: 1, last_known_elr: [] }
        < Reply { to: Token(7), body: BrokerHeartbeat(Ok(BrokerStatus { caught_up: true, fenced: false, in_controlled_shutdown: false, should_shut_down: false, awaits_peers: false })) }
    "#]].assert_eq(&script.text());
}

#[test]
fn dynamic_configs_can_be_set_on_a_broker_that_is_not_a_controller() {
    let mut script = cluster(2);
    script.text();
    send(&mut script, "broker 2", alter(4, "2", &[("leader.replication.throttled.rate", 0, Some("1000"))]));
    expect![[r#"
        > broker 2
        + ConfigRecord { resource_type: 4, resource_name: "2", name: "leader.replication.throttled.rate", value: "1000" }
        < Reply { to: Token(7), body: AlterConfigs([(ConfigResource { kind: ResourceType(4), name: "2" }, Ok(()))]) }
    "#]].assert_eq(&script.text());
}

#[test]
fn a_broker_can_cordon_a_log_dir_that_the_controller_does_not_have() {
    let mut script = cluster(2);
    send(&mut script, "cordon", alter(4, "2", &[("cordoned.log.dirs", 0, Some("/of-broker-2"))]));
    let text = script.text();
    assert!(text.contains("+ ConfigRecord"), "{text}");
}
