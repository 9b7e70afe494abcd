//! When the log rejects the records of an upgrade or downgrade, all members stay, and the next attempt succeeds.

use super::*;

#[test]
fn a_rejected_upgrade_leaves_the_classic_group_unchanged() {
    let mut scenario = one_classic("upgrade");
    scenario.kit.rejects = true; // Only the next append is rejected.
    scenario.consumer_heartbeats(2, "c joins, and the log rejects the records", join("c", &["a"]));
    scenario.heartbeats(1, "a", 1);
    scenario.syncs(1, "a", 1, &[]);
    scenario.expect(expect![[r#"
        > c joins, and the log rejects the records
        > a sends Heartbeat
        < 1 NONE
        > a sends SyncGroup
        < 1 assigned [0, 1, 2, 3]
        = classic group, 1 members in its record
    "#]]);
    scenario.consumer_heartbeats(2, "", join("c", &["a"]));
    scenario.text.clear();
    scenario.expect(expect![[r#"
        = consumer group, Reconciling, epoch 2: a (classic) at epoch 1: assigned [0, 1, 2, 3]; c (consumer) at epoch 2: assigned []
    "#]]);
}

#[test]
fn a_rejected_downgrade_keeps_the_last_consumer_in_the_group() {
    let mut scenario = one_of_each("downgrade");
    scenario.kit.rejects = true;
    scenario.consumer_heartbeats(1, "c leaves, and the log rejects the records", beat("c", -1, None));
    scenario.consumer_heartbeats(1, "c sends a heartbeat", beat("c", 2, None));
    scenario.heartbeats(2, "a", 3);
    scenario.consumer_heartbeats(1, "c leaves", beat("c", -1, None));
    scenario.joins(2, "a", &[]);
    scenario.syncs(2, "a", 4, &[("a", &[0, 1, 2, 3])]);
    scenario.expect(expect![[r#"
        > c leaves, and the log rejects the records
        > c sends a heartbeat
        + write c at epoch 2: assigned [0, 1], revoking [2, 3]
        < 1 epoch 2, assigned [0, 1]
        > a sends Heartbeat
        < 2 NONE
        > c leaves
        + delete state of a
        + delete state of c
        + delete target of a: []
        + delete target of c: []
        + delete target epoch
        + delete member a
        + delete member c
        + delete partition metadata
        + delete consumer group
        + write classic group: generation 3, members 1
        < 1 epoch -1, unchanged
        > a joins as a classic member
        < 2 generation 4
        > a sends SyncGroup
        + write classic group: generation 4, members 1
        < 2 assigned [0, 1, 2, 3]
        = classic group, 1 members in its record
    "#]]);
}

#[test]
fn a_rejected_replacement_of_an_empty_consumer_group_can_be_retried() {
    let mut scenario = Scenario::of("bidirectional");
    scenario.consumer_heartbeats(1, "", join("c", &["a"]));
    scenario.consumer_heartbeats(1, "", beat("c", -1, None));
    scenario.text.clear();
    let first_join = || Request::JoinGroup(JoinGroup { member: String::new(), ..classic("a", None, &[]) });
    scenario.kit.rejects = true;
    scenario.send(2, "a joins, and the log rejects the records", first_join());
    scenario.pass(0);
    scenario.send(2, "a joins", first_join());
    scenario.pass(0);
    scenario.syncs(2, "a", 1, &[("a", &[0, 1, 2, 3])]);
    scenario.expect(expect![[r#"
        > a joins, and the log rejects the records
        > 0 ms later
        > a joins
        + delete target epoch
        + delete partition metadata
        + delete consumer group
        + write classic group: generation 0, members 0
        > 0 ms later
        < 2 generation 1
        > a sends SyncGroup
        + write classic group: generation 1, members 1
        < 2 assigned [0, 1, 2, 3]
        = classic group, 1 members in its record
    "#]]);
}
