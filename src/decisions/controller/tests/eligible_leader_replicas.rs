//! Eligible leader replicas (KIP-966) when `min.insync.replicas` changes.

use expect_test::expect;
use model::{NodeId, PartitionIndex, Uuid};

use super::kit::*;
use crate::*;

const MIN_ISR: &str = "min.insync.replicas";

/// Returns a cluster of brokers 1 to 3 with `t-0` on all of them, `min.insync.replicas=2`, and no leader. Brokers 2 and
/// 3 are in the ELR.
fn without_leader() -> Script {
    let mut script = cluster(3);
    send(&mut script, "create", create_with_min_isr_2(1, &[(0, &[1, 2, 3])]));
    (1..=3).for_each(|broker| fence(&mut script, broker));
    assert_eq!(partition(script.shard.latest(), "t", 0).elr, [2.into(), 3.into()]);
    script.text();
    script
}

/// Returns the newly written records of all types except `BrokerRegistrationChangeRecord`.
fn partition_changes(script: &mut Script) -> String {
    let text = written_records(script);
    let lines = text.lines().filter(|line| !line.contains("BrokerRegistrationChange"));
    lines.map(|line| format!("{line}\n")).collect()
}

#[test]
fn a_partition_without_a_leader_keeps_its_elr_when_the_topics_min_isr_changes() {
    let mut script = without_leader();
    send(&mut script, "set", alter(2, "t", &[(MIN_ISR, 0, Some("1"))]));
    send(&mut script, "delete", alter(2, "t", &[(MIN_ISR, 1, None)]));
    send_heartbeat(&mut script, 3);
    expect![[r#"
        set
        + ConfigRecord { resource_type: 2, resource_name: "t", name: "min.insync.replicas", value: "1" }
        delete
        + ConfigRecord { resource_type: 2, resource_name: "t", name: "min.insync.replicas" }
        heartbeat 3
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [3], leader: 3, eligible_leader_replicas: [], last_known_elr: [] }
    "#]].assert_eq(&partition_changes(&mut script));
}

#[test]
fn a_partition_without_a_leader_keeps_its_elr_when_the_cluster_wide_min_isr_changes() {
    let mut script = without_leader();
    send(&mut script, "keep the default at 1", alter(4, "", &[(MIN_ISR, 0, Some("1"))]));
    send(&mut script, "raise the default to 3", alter(4, "", &[(MIN_ISR, 0, Some("3"))]));
    send_heartbeat(&mut script, 2);
    expect![[r#"
        keep the default at 1
        + ConfigRecord { resource_type: 4, name: "min.insync.replicas", value: "1" }
        raise the default to 3
        + ConfigRecord { resource_type: 4, name: "min.insync.replicas", value: "3" }
        heartbeat 2
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [2], leader: 2, eligible_leader_replicas: [3], last_known_elr: [] }
    "#]].assert_eq(&partition_changes(&mut script));
}

#[test]
fn electing_a_leader_clears_the_elr_if_min_isr_is_1() {
    let mut script = without_leader();
    send(&mut script, "lower to 1", alter(2, "t", &[(MIN_ISR, 0, Some("1"))]));
    script.text();
    // Let broker 2 lead, then fence it. Broker 2 may have committed records while it was alone in the ISR. Broker 3
    // would lack those records, so it must not be elected.
    send_heartbeat(&mut script, 2);
    fence(&mut script, 2);
    send_heartbeat(&mut script, 3);
    expect![[r#"
        heartbeat 2
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [2], leader: 2, eligible_leader_replicas: [], last_known_elr: [] }
        fence 2
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, isr: [], leader: -1, eligible_leader_replicas: [2], last_known_elr: [2] }
        heartbeat 3
    "#]].assert_eq(&partition_changes(&mut script));
}

#[test]
fn the_elr_is_kept_while_the_isr_is_still_below_its_minimum() {
    let mut script = cluster(3);
    send(&mut script, "create", create_with_min_isr_2(1, &[(0, &[1, 2, 3]), (1, &[1, 2, 3]), (2, &[3, 2, 1])]));
    fence(&mut script, 2);
    fence(&mut script, 3);
    script.text();
    for (title, min_isr) in [("raise to 3", "3"), ("lower to 2", "2"), ("lower to 1", "1")] {
        send(&mut script, title, alter(2, "t", &[(MIN_ISR, 0, Some(min_isr))]));
    }
    expect![[r#"
        raise to 3
        + ConfigRecord { resource_type: 2, resource_name: "t", name: "min.insync.replicas", value: "3" }
        lower to 2
        + ConfigRecord { resource_type: 2, resource_name: "t", name: "min.insync.replicas", value: "2" }
        lower to 1
        + ConfigRecord { resource_type: 2, resource_name: "t", name: "min.insync.replicas", value: "1" }
        + ClearElrRecord { topic_name: "t" }
    "#]]
    .assert_eq(&partition_changes(&mut script));
}

#[test]
fn partitions_with_a_leader_lose_their_elr_while_leaderless_ones_keep_it() {
    let mut script = cluster(3);
    send(&mut script, "create", create_with_min_isr_2(1, &[(0, &[1, 2]), (1, &[2, 3])]));
    fence(&mut script, 2);
    fence(&mut script, 3);
    script.text();
    send(&mut script, "lower to 1", alter(2, "t", &[(MIN_ISR, 0, Some("1"))]));
    expect![[r#"
        lower to 1
        + ConfigRecord { resource_type: 2, resource_name: "t", name: "min.insync.replicas", value: "1" }
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, eligible_leader_replicas: [], last_known_elr: [] }
    "#]].assert_eq(&partition_changes(&mut script));
}

#[test]
fn lowering_the_cluster_wide_min_isr_clears_the_elr_only_where_there_is_a_leader() {
    let mut script = cluster(3);
    send(&mut script, "default", alter(4, "", &[(MIN_ISR, 0, Some("2"))]));
    let topics: [(&str, u8, &[i32]); 3] = [("keeps", 1, &[2, 3]), ("loses", 2, &[1, 2]), ("has-none", 3, &[1])];
    let new = topics.map(|(name, n, replicas)| assigned(name, n, &[(0, replicas)]));
    send(&mut script, "create", create(new.to_vec()));
    fence(&mut script, 2);
    fence(&mut script, 3);
    script.text();
    send(&mut script, "default", alter(4, "", &[(MIN_ISR, 0, Some("1"))]));
    expect![[r#"
        default
        + ConfigRecord { resource_type: 4, name: "min.insync.replicas", value: "1" }
        + ClearElrRecord { topic_name: "loses" }
    "#]]
    .assert_eq(&partition_changes(&mut script));
}

#[test]
fn disabling_the_feature_clears_the_elr_of_partitions_with_a_leader() {
    let mut script = cluster(3);
    send(&mut script, "create", create_with_min_isr_2(1, &[(0, &[1, 2]), (1, &[2, 3])]));
    fence(&mut script, 2);
    fence(&mut script, 3);
    let feature = |level, kind| {
        let updates = vec![FeatureUpdate { name: "eligible.leader.replicas.version".into(), level, kind }];
        let request = UpdateFeatures { updates, validate_only: false, kraft_version: 1, voters: vec![1.into()] };
        Event::UpdateFeatures(request)
    };
    script.text();
    send(&mut script, "disable", feature(0, UpgradeType::SafeDowngrade));
    send(&mut script, "lower to 1", alter(2, "t", &[(MIN_ISR, 0, Some("1"))]));
    send(&mut script, "raise to 2", alter(2, "t", &[(MIN_ISR, 0, Some("2"))]));
    send(&mut script, "enable", feature(1, UpgradeType::Upgrade));
    expect![[r#"
        disable
        + PartitionChangeRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, eligible_leader_replicas: [], last_known_elr: [] }
        + FeatureLevelRecord { name: "eligible.leader.replicas.version" }
        lower to 1
        + ConfigRecord { resource_type: 2, resource_name: "t", name: "min.insync.replicas", value: "1" }
        raise to 2
        + ConfigRecord { resource_type: 2, resource_name: "t", name: "min.insync.replicas", value: "2" }
        enable
        + FeatureLevelRecord { name: "eligible.leader.replicas.version", feature_level: 1 }
    "#]].assert_eq(&partition_changes(&mut script));
}

/// Crashes all brokers of a partition that broker 1 leads, and restarts them, broker 1 last and with the log directory
/// `directory`. It reports `reported` for its replica, in this order. Returns the cluster with all brokers unfenced.
fn after_crash(replicas: &[i32], directory: Uuid, reported: &[Uuid], unfences_first: bool) -> Script {
    let mut script = cluster(3);
    send(&mut script, "create", create_with_min_isr_2(1, &[(0, replicas)]));
    (1..=3).rev().for_each(|broker| fence(&mut script, broker));
    pass_seconds(&mut script, 20, &[]);
    for broker in [3, 2, 1] {
        let mut request = RegisterBroker { incarnation: id(50 + broker as u8), ..registration(broker) };
        if broker == 1 {
            request.log_dirs = vec![directory];
        }
        send(&mut script, "register", Event::RegisterBroker(request));
    }
    (if unfences_first { 1 } else { 2 }..=3).for_each(|broker| send_heartbeat(&mut script, broker));
    for directory in reported {
        let (epoch, replicas) = (heartbeat(&script, 1).epoch, vec![(*directory, id(1), PartitionIndex(0))]);
        send(&mut script, "assign", Event::AssignReplicas(AssignReplicas { broker: NodeId(1), epoch, replicas }));
    }
    send_heartbeat(&mut script, 1);
    script
}

#[test]
fn the_last_leader_is_not_elected_with_a_new_disk() {
    let leader = |script: &Script| partition(script.shard.latest(), "t", 0).leader;
    let (old, new) = (id(101), id(200));
    for unfences_first in [false, true] {
        let mut script = after_crash(&[1, 2, 3], new, &[new], unfences_first);
        assert_eq!(leader(&script), NodeId::NONE);
        fence(&mut script, 1);
        send_heartbeat(&mut script, 1);
        assert_eq!(leader(&script), NodeId::NONE, "the empty replica should stay unelectable");

        assert_eq!(leader(&after_crash(&[1], new, &[new], unfences_first)), NodeId(1), "no other replica has records");
        assert_eq!(leader(&after_crash(&[1, 2, 3], old, &[], unfences_first)), NodeId(1));
    }
    assert_eq!(leader(&after_crash(&[1, 2, 3], old, &[Uuid::LOST_DIR, old], false)), NodeId(1));
}

/// KAFKA-21266.
#[test]
fn a_partition_has_eligible_replicas_although_the_first_one_of_its_topic_has_one_replica() {
    let mut script = cluster(3);
    send(&mut script, "create", create_with_min_isr_2(1, &[(0, &[1, 2, 3]), (1, &[1, 2, 3])]));
    reassign(&mut script, Some(&[1]));
    assert_eq!(partition(script.shard.latest(), "t", 0).replicas, [NodeId(1)]);
    (1..=3).for_each(|broker| fence(&mut script, broker));
    // Broker 3 could commit nothing alone, so broker 2 has all committed records.
    send_heartbeat(&mut script, 2);
    assert_eq!(partition(script.shard.latest(), "t", 1).leader, NodeId(2));
}
