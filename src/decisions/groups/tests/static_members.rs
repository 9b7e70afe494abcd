//! Static members (KIP-345, KIP-814).

use expect_test::expect;

use super::kit::*;
use crate::*;

/// A stable group of the static members `a` and `b`, led by `a`.
fn group() -> Script {
    let mut script = script();
    join(&mut script, 1, joining_static("a"));
    join(&mut script, 2, joining_static("b"));
    pass(&mut script, 6_000);
    assigned(&mut script, &["a", "b"], 1);
    script.text();
    script
}

/// The JoinGroup request of a static member that has restarted.
fn restarted(name: &str) -> JoinGroup {
    JoinGroup { random_id: uuid(1), ..joining_static(name) }
}

#[test]
fn a_restarted_static_follower_gets_a_new_member_id_without_a_rebalance() {
    let mut script = group();
    join(&mut script, 3, restarted("b"));
    heartbeat(&mut script, 2, Heartbeat { instance: Some("b".into()), ..heartbeat_of("b", 1) });
    heartbeat(&mut script, 2, heartbeat_of("b", 1));
    let new = format!("b-{}", uuid(1).0);
    sync(&mut script, 3, SyncGroup { member: new, instance: Some("b".into()), ..syncing("b", 1, &[]) });
    expect![[r#"
        > b joins
        + GroupMetadataKey { group: "g" } = GroupMetadataValue { protocol_type: "consumer", generation: 1, protocol: "range", leader: "a", since: 6000, members: [MemberMetadata { member_id: "a", group_instance_id: "a", client_id: "c", client_host: "/h", rebalance_timeout: 60000, session_timeout: 10000, subscription: t, assignment: b"a" }, MemberMetadata { member_id: "b-01010101-0101-0101-0101-010101010101", group_instance_id: "b", client_id: "c", client_host: "/h", rebalance_timeout: 60000, session_timeout: 10000, subscription: t, assignment: b"b" }] }
        < Response { to: Token(3), body: JoinGroup(JoinGroupResult { error: NONE, member: "b-01010101-0101-0101-0101-010101010101", generation: 1, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [] }) }
        > heartbeat
        < Response { to: Token(2), body: Heartbeat(FENCED_INSTANCE_ID) }
        > heartbeat
        < Response { to: Token(2), body: Heartbeat(UNKNOWN_MEMBER_ID) }
        > sync
        < Response { to: Token(3), body: SyncGroup(SyncGroupResult { error: NONE, protocol_type: "consumer", protocol_name: "range", assignment: b"b" }) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn a_static_leader_that_restarts_must_skip_the_assignment() {
    let mut script = group();
    join(&mut script, 3, restarted("a"));
    expect![[r#"
        > a joins
        + GroupMetadataKey { group: "g" } = GroupMetadataValue { protocol_type: "consumer", generation: 1, protocol: "range", leader: "a-01010101-0101-0101-0101-010101010101", since: 6000, members: [MemberMetadata { member_id: "a-01010101-0101-0101-0101-010101010101", group_instance_id: "a", client_id: "c", client_host: "/h", rebalance_timeout: 60000, session_timeout: 10000, subscription: t, assignment: b"a" }, MemberMetadata { member_id: "b", group_instance_id: "b", client_id: "c", client_host: "/h", rebalance_timeout: 60000, session_timeout: 10000, subscription: t, assignment: b"b" }] }
        < Response { to: Token(3), body: JoinGroup(JoinGroupResult { error: NONE, member: "a-01010101-0101-0101-0101-010101010101", generation: 1, protocol_type: "consumer", protocol_name: "range", leader: "a-01010101-0101-0101-0101-010101010101", skip_assignment: true, members: [JoinedMember { member: "a-01010101-0101-0101-0101-010101010101", instance: "a", metadata: t }, JoinedMember { member: "b", instance: "b", metadata: t }] }) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn a_restarted_leader_that_cannot_skip_the_assignment_is_told_that_its_old_member_id_leads() {
    let mut script = group();
    join(&mut script, 3, JoinGroup { supports_skipping_assignment: false, ..restarted("a") });
    expect![[r#"
        > a joins
        + GroupMetadataKey { group: "g" } = GroupMetadataValue { protocol_type: "consumer", generation: 1, protocol: "range", leader: "a-01010101-0101-0101-0101-010101010101", since: 6000, members: [MemberMetadata { member_id: "a-01010101-0101-0101-0101-010101010101", group_instance_id: "a", client_id: "c", client_host: "/h", rebalance_timeout: 60000, session_timeout: 10000, subscription: t, assignment: b"a" }, MemberMetadata { member_id: "b", group_instance_id: "b", client_id: "c", client_host: "/h", rebalance_timeout: 60000, session_timeout: 10000, subscription: t, assignment: b"b" }] }
        < Response { to: Token(3), body: JoinGroup(JoinGroupResult { error: NONE, member: "a-01010101-0101-0101-0101-010101010101", generation: 1, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [] }) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn a_restart_that_changes_the_protocol_starts_a_rebalance() {
    let mut script = script();
    let both = vec![protocol("range"), protocol("sticky")];
    join(&mut script, 1, JoinGroup { protocols: both.clone(), ..joining_static("a") });
    join(&mut script, 2, JoinGroup { protocols: both.clone(), ..joining_static("b") });
    pass(&mut script, 6_000);
    assigned(&mut script, &["a", "b"], 1);
    script.text();
    join(&mut script, 3, JoinGroup { protocols: vec![protocol("sticky")], ..restarted("b") });
    join(&mut script, 1, JoinGroup { instance: Some("a".into()), protocols: both, ..rejoining("a") });
    expect![[r#"
        > b joins
        > a joins
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: NONE, member: "a", generation: 2, protocol_type: "consumer", protocol_name: "sticky", leader: "a", skip_assignment: false, members: [JoinedMember { member: "a", instance: "a", metadata: t }, JoinedMember { member: "b-01010101-0101-0101-0101-010101010101", instance: "b", metadata: t }] }) }
        < Response { to: Token(3), body: JoinGroup(JoinGroupResult { error: NONE, member: "b-01010101-0101-0101-0101-010101010101", generation: 2, protocol_type: "consumer", protocol_name: "sticky", leader: "a", skip_assignment: false, members: [] }) }
    "#]]
    .assert_eq(&transcript(&mut script));
}

#[test]
fn parked_requests_of_the_old_member_id_are_fenced() {
    let mut script = group();
    let a = JoinGroup { instance: Some("a".into()), ..rejoining("a") };
    let b = JoinGroup { instance: Some("b".into()), ..rejoining("b") };
    join(&mut script, 1, a.clone());
    join(&mut script, 3, restarted("a"));
    join(&mut script, 1, a);
    join(&mut script, 2, b);
    sync(&mut script, 2, syncing("b", 2, &[]));
    join(&mut script, 4, restarted("b"));
    expect![[r#"
        > a joins
        > a joins
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: FENCED_INSTANCE_ID, member: "a", generation: -1, protocol_type: None, protocol_name: None, leader: "", skip_assignment: false, members: [] }) }
        > a joins
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: FENCED_INSTANCE_ID, member: "a", generation: -1, protocol_type: None, protocol_name: None, leader: "", skip_assignment: false, members: [] }) }
        > b joins
        < Response { to: Token(3), body: JoinGroup(JoinGroupResult { error: NONE, member: "a-01010101-0101-0101-0101-010101010101", generation: 2, protocol_type: "consumer", protocol_name: "range", leader: "a-01010101-0101-0101-0101-010101010101", skip_assignment: false, members: [JoinedMember { member: "a-01010101-0101-0101-0101-010101010101", instance: "a", metadata: t }, JoinedMember { member: "b", instance: "b", metadata: t }] }) }
        < Response { to: Token(2), body: JoinGroup(JoinGroupResult { error: NONE, member: "b", generation: 2, protocol_type: "consumer", protocol_name: "range", leader: "a-01010101-0101-0101-0101-010101010101", skip_assignment: false, members: [] }) }
        > sync
        > b joins
        < Response { to: Token(2), body: SyncGroup(SyncGroupResult { error: FENCED_INSTANCE_ID, protocol_type: None, protocol_name: None, assignment: b"" }) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn a_rebalance_keeps_static_members_that_have_not_rejoined() {
    let mut script = group();
    let long = JoinGroup { session_timeout_ms: 100_000, ..restarted("b") };
    join(&mut script, 3, long);
    let b = Heartbeat { member: format!("b-{}", uuid(1).0), ..heartbeat_of("b", 1) };
    heartbeat(&mut script, 3, b); // The longer session timeout applies from this heartbeat on.
    let a = JoinGroup { instance: Some("a".into()), ..rejoining("a") };
    join(&mut script, 1, a);
    script.text();
    pass(&mut script, 60_000);
    expect![[r#"
        > 16000 ms
        > 66000 ms
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: NONE, member: "a", generation: 2, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [JoinedMember { member: "a", instance: "a", metadata: t }, JoinedMember { member: "b-01010101-0101-0101-0101-010101010101", instance: "b", metadata: t }] }) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn an_administrator_removes_a_static_member_by_its_instance_id() {
    let mut script = group();
    leave(&mut script, 9, vec![leaving("", Some("b")), leaving("", Some("c")), leaving("", None)]);
    leave(&mut script, 9, vec![leaving(&id("b"), Some("a")), leaving(&id("a"), Some("b"))]);
    expect![[r#"
        > leave
        < Response { to: Token(9), body: LeaveGroup(Ok([LeaveMemberResult { member: "", instance: "b", error: NONE }, LeaveMemberResult { member: "", instance: "c", error: UNKNOWN_MEMBER_ID }, LeaveMemberResult { member: "", instance: None, error: UNKNOWN_MEMBER_ID }])) }
        > leave
        < Response { to: Token(9), body: LeaveGroup(Ok([LeaveMemberResult { member: "b", instance: "a", error: FENCED_INSTANCE_ID }, LeaveMemberResult { member: "a", instance: "b", error: UNKNOWN_MEMBER_ID }])) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn a_restart_that_makes_the_group_metadata_record_too_large_changes_nothing() {
    let settings = Settings { max_batch_bytes: 420, ..Settings::default() };
    let mut script = with(settings);
    join(&mut script, 1, joining_static("a"));
    join(&mut script, 2, joining_static("b"));
    pass(&mut script, 6_000);
    assigned(&mut script, &["a", "b"], 1);
    script.text();
    let metadata = bytes::Bytes::from(vec![1; 400]);
    join(&mut script, 3, JoinGroup { protocols: vec![Protocol { name: "range".into(), metadata }], ..restarted("b") });
    heartbeat(&mut script, 2, Heartbeat { instance: Some("b".into()), ..heartbeat_of("b", 1) });
    expect![[r#"
        > b joins
        < Response { to: Token(3), body: JoinGroup(JoinGroupResult { error: UNKNOWN_SERVER_ERROR, member: "", generation: 1, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [] }) }
        > heartbeat
        < Response { to: Token(2), body: Heartbeat(NONE) }
    "#]].assert_eq(&transcript(&mut script));
}
