//! SyncGroup and Heartbeat, and the removal of members that do not send them in time.

use expect_test::expect;

use super::kit::*;
use crate::*;

/// A group whose two members have joined but not yet synced. The clock is at 6 s.
fn joined() -> Script {
    let mut script = script();
    join(&mut script, 1, joining("a"));
    join(&mut script, 2, joining("b"));
    pass(&mut script, 6_000);
    script.text();
    script
}

#[test]
fn members_receive_their_assignments_once_the_group_metadata_is_committed() {
    let mut script = joined();
    script.commit = false;
    sync(&mut script, 2, syncing("b", 1, &[]));
    sync(&mut script, 1, syncing("a", 1, &[("a", "x"), ("stranger", "y")]));
    heartbeat(&mut script, 2, heartbeat_of("b", 1));
    script.commit();
    sync(&mut script, 2, syncing("b", 1, &[]));
    expect![[r#"
        > sync
        > sync
        + GroupMetadataKey { group: "g" } = GroupMetadataValue { protocol_type: "consumer", generation: 1, protocol: "range", leader: "a", since: 6000, members: [MemberMetadata { member_id: "a", client_id: "a", client_host: "/h", rebalance_timeout: 60000, session_timeout: 10000, subscription: t, assignment: b"x" }, MemberMetadata { member_id: "b", client_id: "b", client_host: "/h", rebalance_timeout: 60000, session_timeout: 10000, subscription: t }] }
        > heartbeat
        > committed
        < Response { to: Token(1), body: SyncGroup(SyncGroupResult { error: NONE, protocol_type: "consumer", protocol_name: "range", assignment: b"x" }) }
        < Response { to: Token(2), body: SyncGroup(SyncGroupResult { error: NONE, protocol_type: "consumer", protocol_name: "range", assignment: b"" }) }
        < Response { to: Token(2), body: Heartbeat(NONE) }
        > sync
        < Response { to: Token(2), body: SyncGroup(SyncGroupResult { error: NONE, protocol_type: "consumer", protocol_name: "range", assignment: b"" }) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn invalid_syncs_are_rejected() {
    let mut script = joined();
    sync(&mut script, 1, SyncGroup { group: "".into(), ..syncing("a", 1, &[]) });
    sync(&mut script, 1, SyncGroup { group: "other".into(), ..syncing("a", 1, &[]) });
    sync(&mut script, 1, syncing("stranger", 1, &[]));
    sync(&mut script, 1, SyncGroup { instance: Some("i".into()), ..syncing("a", 1, &[]) });
    sync(&mut script, 1, syncing("a", 2, &[]));
    sync(&mut script, 1, SyncGroup { protocol_type: Some("connect".into()), ..syncing("a", 1, &[]) });
    sync(&mut script, 1, SyncGroup { protocol_name: Some("sticky".into()), ..syncing("a", 1, &[]) });
    // The next sync is valid: the protocol type and name are optional.
    sync(&mut script, 1, SyncGroup { protocol_type: None, protocol_name: None, ..syncing("a", 1, &[]) });
    join(&mut script, 1, JoinGroup { protocols: vec![protocol("range"), protocol("x")], ..rejoining("a") });
    sync(&mut script, 2, syncing("b", 1, &[]));
    expect![[r#"
        > sync
        < Response { to: Token(1), body: SyncGroup(SyncGroupResult { error: INVALID_GROUP_ID, protocol_type: None, protocol_name: None, assignment: b"" }) }
        > sync
        < Response { to: Token(1), body: SyncGroup(SyncGroupResult { error: UNKNOWN_MEMBER_ID, protocol_type: None, protocol_name: None, assignment: b"" }) }
        > sync
        < Response { to: Token(1), body: SyncGroup(SyncGroupResult { error: UNKNOWN_MEMBER_ID, protocol_type: None, protocol_name: None, assignment: b"" }) }
        > sync
        < Response { to: Token(1), body: SyncGroup(SyncGroupResult { error: UNKNOWN_MEMBER_ID, protocol_type: None, protocol_name: None, assignment: b"" }) }
        > sync
        < Response { to: Token(1), body: SyncGroup(SyncGroupResult { error: ILLEGAL_GENERATION, protocol_type: None, protocol_name: None, assignment: b"" }) }
        > sync
        < Response { to: Token(1), body: SyncGroup(SyncGroupResult { error: INCONSISTENT_GROUP_PROTOCOL, protocol_type: None, protocol_name: None, assignment: b"" }) }
        > sync
        < Response { to: Token(1), body: SyncGroup(SyncGroupResult { error: INCONSISTENT_GROUP_PROTOCOL, protocol_type: None, protocol_name: None, assignment: b"" }) }
        > sync
        + GroupMetadataKey { group: "g" } = GroupMetadataValue { protocol_type: "consumer", generation: 1, protocol: "range", leader: "a", since: 6000, members: [MemberMetadata { member_id: "a", client_id: "a", client_host: "/h", rebalance_timeout: 60000, session_timeout: 10000, subscription: t }, MemberMetadata { member_id: "b", client_id: "b", client_host: "/h", rebalance_timeout: 60000, session_timeout: 10000, subscription: t }] }
        < Response { to: Token(1), body: SyncGroup(SyncGroupResult { error: NONE, protocol_type: "consumer", protocol_name: "range", assignment: b"" }) }
        > a joins
        > sync
        < Response { to: Token(2), body: SyncGroup(SyncGroupResult { error: REBALANCE_IN_PROGRESS, protocol_type: None, protocol_name: None, assignment: b"" }) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn an_assignment_that_is_too_large_restarts_the_rebalance() {
    let settings = Settings { max_batch_bytes: 500, ..Settings::default() };
    let mut script = with(settings);
    join(&mut script, 1, joining("a"));
    pass(&mut script, 3_000);
    script.text();
    sync(&mut script, 1, syncing("a", 1, &[("a", &"x".repeat(300))]));
    heartbeat(&mut script, 1, heartbeat_of("a", 1));
    expect![[r#"
        > sync
        < Response { to: Token(1), body: SyncGroup(SyncGroupResult { error: UNKNOWN_SERVER_ERROR, protocol_type: None, protocol_name: None, assignment: b"" }) }
        > heartbeat
        < Response { to: Token(1), body: Heartbeat(REBALANCE_IN_PROGRESS) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn members_that_do_not_sync_in_time_are_removed() {
    let mut script = joined();
    sync(&mut script, 1, syncing("a", 1, &[("a", "x"), ("b", "y")]));
    for _ in 0..7 {
        pass(&mut script, 8_000);
        heartbeat(&mut script, 1, heartbeat_of("a", 1));
        heartbeat(&mut script, 2, heartbeat_of("b", 1));
    }
    script.text();
    pass(&mut script, 4_000);
    heartbeat(&mut script, 1, heartbeat_of("a", 1));
    heartbeat(&mut script, 2, heartbeat_of("b", 1));
    expect![[r#"
        > 66000 ms
        > heartbeat
        < Response { to: Token(1), body: Heartbeat(REBALANCE_IN_PROGRESS) }
        > heartbeat
        < Response { to: Token(2), body: Heartbeat(UNKNOWN_MEMBER_ID) }
    "#]]
    .assert_eq(&transcript(&mut script));
}

#[test]
fn invalid_heartbeats_are_rejected() {
    let mut script = stable(&["a"]);
    heartbeat(&mut script, 1, Heartbeat { group: "".into(), ..heartbeat_of("a", 1) });
    heartbeat(&mut script, 1, Heartbeat { group: "other".into(), ..heartbeat_of("a", 1) });
    heartbeat(&mut script, 1, heartbeat_of("stranger", 1));
    heartbeat(&mut script, 1, Heartbeat { instance: Some("i".into()), ..heartbeat_of("a", 1) });
    heartbeat(&mut script, 1, heartbeat_of("a", 2));
    heartbeat(&mut script, 1, heartbeat_of("a", 1));
    expect![[r#"
        > heartbeat
        < Response { to: Token(1), body: Heartbeat(INVALID_GROUP_ID) }
        > heartbeat
        < Response { to: Token(1), body: Heartbeat(UNKNOWN_MEMBER_ID) }
        > heartbeat
        < Response { to: Token(1), body: Heartbeat(UNKNOWN_MEMBER_ID) }
        > heartbeat
        < Response { to: Token(1), body: Heartbeat(UNKNOWN_MEMBER_ID) }
        > heartbeat
        < Response { to: Token(1), body: Heartbeat(ILLEGAL_GENERATION) }
        > heartbeat
        < Response { to: Token(1), body: Heartbeat(NONE) }
    "#]]
    .assert_eq(&transcript(&mut script));
}

#[test]
fn an_expired_member_is_removed_and_the_others_rebalance() {
    let mut script = stable(&["a", "b"]);
    pass(&mut script, 9_000);
    heartbeat(&mut script, 1, heartbeat_of("a", 1));
    pass(&mut script, 1_000);
    heartbeat(&mut script, 1, heartbeat_of("a", 1));
    join(&mut script, 1, rejoining("a"));
    expect![[r#"
        > heartbeat
        < Response { to: Token(1), body: Heartbeat(NONE) }
        > 16000 ms
        > heartbeat
        < Response { to: Token(1), body: Heartbeat(REBALANCE_IN_PROGRESS) }
        > a joins
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: NONE, member: "a", generation: 2, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [JoinedMember { member: "a", instance: None, metadata: t }] }) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn a_member_with_a_parked_request_does_not_expire() {
    let mut script = stable(&["a", "b"]);
    join(&mut script, 1, rejoining("a"));
    pass(&mut script, 9_000);
    heartbeat(&mut script, 2, heartbeat_of("b", 1));
    pass(&mut script, 9_000);
    join(&mut script, 2, rejoining("b"));
    sync(&mut script, 2, syncing("b", 2, &[]));
    pass(&mut script, 9_000);
    script.text();
    sync(&mut script, 1, syncing("a", 2, &[]));
    expect![[r#"
        > sync
        + GroupMetadataKey { group: "g" } = GroupMetadataValue { protocol_type: "consumer", generation: 2, protocol: "range", leader: "a", since: 24000, members: [MemberMetadata { member_id: "a", client_id: "a", client_host: "/h", rebalance_timeout: 60000, session_timeout: 10000, subscription: t }, MemberMetadata { member_id: "b", client_id: "b", client_host: "/h", rebalance_timeout: 60000, session_timeout: 10000, subscription: t }] }
        < Response { to: Token(1), body: SyncGroup(SyncGroupResult { error: NONE, protocol_type: "consumer", protocol_name: "range", assignment: b"" }) }
        < Response { to: Token(2), body: SyncGroup(SyncGroupResult { error: NONE, protocol_type: "consumer", protocol_name: "range", assignment: b"" }) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn a_group_is_empty_when_all_members_have_expired() {
    let mut script = stable(&["a", "b"]);
    pass(&mut script, 100_000);
    assert_eq!(script.shard.machine().next_deadline(), None, "no timer should be running");
    expect![[r#"
        > 16000 ms
        > 16000 ms
        + GroupMetadataKey { group: "g" } = GroupMetadataValue { protocol_type: "consumer", generation: 2, since: 16000 }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn a_loaded_assignment_is_handed_out_only_once_it_is_committed() {
    let mut first = script();
    join(&mut first, 1, joining("a"));
    pass(&mut first, 6_000);
    let request = || Event::Request { to: Token(1), request: Request::SyncGroup(syncing("a", 1, &[("a", "a")])) };
    let append = first.shard.on_event(first.now, request()).append.unwrap();
    let uncommitted = append.records.iter().map(<Groups as machine::Machine>::record_scope).collect();
    let mut next = take_over(&first, Settings::default()).shard.with_uncommitted(model::Offset(99), uncommitted);
    next.on_event(first.now, Event::Loaded);
    assert_eq!(next.on_event(first.now, request()).effects, []);
    assert!(format!("{:?}", next.on_committed(model::Offset(100))).contains(r#"assignment: b"a""#));
}

#[test]
fn session_timeouts_restart_when_the_partition_is_loaded() {
    let mut script = stable(&["a", "b"]);
    pass(&mut script, 9_999);
    let mut successor = take_over(&script, Settings::default());
    successor.event("loaded", Event::Loaded);
    pass(&mut successor, 9_999);
    heartbeat(&mut successor, 1, heartbeat_of("a", 1));
    sync(&mut successor, 1, syncing("a", 1, &[]));
    pass(&mut successor, 1);
    heartbeat(&mut successor, 1, heartbeat_of("a", 1));
    expect![[r#"
        > loaded
        > heartbeat
        < Response { to: Token(1), body: Heartbeat(NONE) }
        > sync
        < Response { to: Token(1), body: SyncGroup(SyncGroupResult { error: NONE, protocol_type: "consumer", protocol_name: "range", assignment: b"a" }) }
        > 25999 ms
        > heartbeat
        < Response { to: Token(1), body: Heartbeat(REBALANCE_IN_PROGRESS) }
    "#]].assert_eq(&transcript(&mut successor));
}

#[test]
fn a_group_above_the_maximum_size_rebalances_when_it_is_loaded() {
    let script = stable(&["a", "b", "c"]);
    let mut successor = take_over(&script, Settings { max_size: 2, ..Settings::default() });
    successor.event("loaded", Event::Loaded);
    heartbeat(&mut successor, 1, heartbeat_of("a", 1));
    join(&mut successor, 1, rejoining("a"));
    join(&mut successor, 2, rejoining("b"));
    join(&mut successor, 3, rejoining("c"));
    expect![[r#"
        > loaded
        > heartbeat
        < Response { to: Token(1), body: Heartbeat(REBALANCE_IN_PROGRESS) }
        > a joins
        > b joins
        > c joins
        < Response { to: Token(3), body: JoinGroup(JoinGroupResult { error: GROUP_MAX_SIZE_REACHED, member: "", .. }) }
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: NONE, member: "a", generation: 2, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [JoinedMember { member: "a", instance: None, metadata: t }, JoinedMember { member: "b", instance: None, metadata: t }] }) }
        < Response { to: Token(2), body: JoinGroup(JoinGroupResult { error: NONE, member: "b", generation: 2, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [] }) }
    "#]]
    .assert_eq(&transcript(&mut successor));
}
