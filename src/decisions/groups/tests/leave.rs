//! LeaveGroup.

use expect_test::expect;

use super::kit::*;
use crate::*;

#[test]
fn leaving_triggers_a_rebalance_or_empties_the_group() {
    let mut script = stable(&["a", "b"]);
    leave(&mut script, 1, vec![leaving(&id("a"), None)]);
    heartbeat(&mut script, 2, heartbeat_of("b", 1));
    join(&mut script, 2, rejoining("b"));
    leave(&mut script, 2, vec![leaving(&id("b"), None)]);
    assert_eq!(script.shard.machine().next_deadline(), None, "no timer should be running");
    expect![[r#"
        > leave
        < Response { to: Token(1), body: LeaveGroup(Ok([LeaveMemberResult { member: "a", instance: None, error: NONE }])) }
        > heartbeat
        < Response { to: Token(2), body: Heartbeat(REBALANCE_IN_PROGRESS) }
        > b joins
        < Response { to: Token(2), body: JoinGroup(JoinGroupResult { error: NONE, member: "b", generation: 2, protocol_type: "consumer", protocol_name: "range", leader: "b", skip_assignment: false, members: [JoinedMember { member: "b", instance: None, metadata: t }] }) }
        > leave
        + GroupMetadataKey { group: "g" } = GroupMetadataValue { protocol_type: "consumer", generation: 3, since: 6000 }
        < Response { to: Token(2), body: LeaveGroup(Ok([LeaveMemberResult { member: "b", instance: None, error: NONE }])) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn each_member_in_a_leave_request_gets_its_own_result() {
    let mut script = stable(&["a", "b", "c"]);
    leave(&mut script, 1, vec![leaving(&id("a"), None), leaving("stranger", None), leaving(&id("b"), Some("i"))]);
    send(
        &mut script,
        1,
        "leave an unknown group",
        Request::LeaveGroup(LeaveGroup { group: "other".into(), members: vec![leaving("m", Some("i"))] }),
    );
    send(&mut script, 1, "leave", Request::LeaveGroup(LeaveGroup { group: "".into(), members: vec![] }));
    expect![[r#"
        > leave
        < Response { to: Token(1), body: LeaveGroup(Ok([LeaveMemberResult { member: "a", instance: None, error: NONE }, LeaveMemberResult { member: "stranger", instance: None, error: UNKNOWN_MEMBER_ID }, LeaveMemberResult { member: "b", instance: "i", error: UNKNOWN_MEMBER_ID }])) }
        > leave an unknown group
        < Response { to: Token(1), body: LeaveGroup(Ok([LeaveMemberResult { member: "m", instance: "i", error: UNKNOWN_MEMBER_ID }])) }
        > leave
        < Response { to: Token(1), body: LeaveGroup(Err(INVALID_GROUP_ID)) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn a_pending_member_can_leave() {
    let mut script = stable(&["a"]);
    join(&mut script, 2, JoinGroup { requires_known_member: true, ..joining("b") });
    join(&mut script, 1, rejoining("a"));
    script.text();
    leave(&mut script, 2, vec![leaving(&id("b"), None)]);
    expect![[r#"
        > leave
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: NONE, member: "a", generation: 2, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [JoinedMember { member: "a", instance: None, metadata: t }] }) }
        < Response { to: Token(2), body: LeaveGroup(Ok([LeaveMemberResult { member: "b", instance: None, error: NONE }])) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn leaving_fails_the_parked_requests_of_the_member() {
    let mut script = script();
    join(&mut script, 1, joining("a"));
    leave(&mut script, 9, vec![leaving(&id("a"), None)]);
    pass(&mut script, 3_000);
    join(&mut script, 1, joining("a"));
    join(&mut script, 2, joining("b"));
    pass(&mut script, 6_000);
    sync(&mut script, 2, syncing("b", 2, &[]));
    script.text();
    leave(&mut script, 9, vec![leaving(&id("b"), None)]);
    expect![[r#"
        > leave
        < Response { to: Token(2), body: SyncGroup(SyncGroupResult { error: UNKNOWN_MEMBER_ID, protocol_type: None, protocol_name: None, assignment: b"" }) }
        < Response { to: Token(9), body: LeaveGroup(Ok([LeaveMemberResult { member: "b", instance: None, error: NONE }])) }
    "#]].assert_eq(&transcript(&mut script));
}
