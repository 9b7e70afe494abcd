//! JoinGroup.

use expect_test::expect;

use super::kit::*;
use crate::*;

#[test]
fn the_initial_rebalance_waits_for_more_members() {
    let mut script = script();
    join(&mut script, 1, joining("a"));
    pass(&mut script, 2_000);
    join(&mut script, 2, joining("b"));
    pass(&mut script, 4_000);
    expect![[r#"
        > a joins
        + GroupMetadataKey { group: "g" } = GroupMetadataValue { current_state_timestamp: 0 }
        > b joins
        > 3000 ms
        > 6000 ms
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: NONE, member: "a", generation: 1, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [JoinedMember { member: "a", instance: None, metadata: t }, JoinedMember { member: "b", instance: None, metadata: t }] }) }
        < Response { to: Token(2), body: JoinGroup(JoinGroupResult { error: NONE, member: "b", generation: 1, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [] }) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn the_initial_rebalance_delay_is_capped_by_the_rebalance_timeout() {
    let mut script = script();
    let with_short_timeout = |name| JoinGroup { rebalance_timeout_ms: 7_000, ..joining(name) };
    for (client, name) in [(1, "a"), (2, "b"), (3, "c"), (4, "d")] {
        join(&mut script, client, with_short_timeout(name));
        pass(&mut script, 2_000);
    }
    expect![[r#"
        > a joins
        + GroupMetadataKey { group: "g" } = GroupMetadataValue { current_state_timestamp: 0 }
        > b joins
        > 3000 ms
        > c joins
        > 6000 ms
        > d joins
        > 7000 ms
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: NONE, member: "a", generation: 1, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [JoinedMember { member: "a", instance: None, metadata: t }, JoinedMember { member: "b", instance: None, metadata: t }, JoinedMember { member: "c", instance: None, metadata: t }, JoinedMember { member: "d", instance: None, metadata: t }] }) }
        < Response { to: Token(2), body: JoinGroup(JoinGroupResult { error: NONE, member: "b", generation: 1, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [] }) }
        < Response { to: Token(3), body: JoinGroup(JoinGroupResult { error: NONE, member: "c", generation: 1, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [] }) }
        < Response { to: Token(4), body: JoinGroup(JoinGroupResult { error: NONE, member: "d", generation: 1, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [] }) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn a_new_member_rejoins_with_the_member_id_it_received() {
    let mut script = script();
    let requiring_member_id = |name| JoinGroup { requires_known_member: true, ..joining(name) };
    join(&mut script, 1, requiring_member_id("a"));
    join(&mut script, 1, rejoining("a"));
    join(&mut script, 2, requiring_member_id("b"));
    pass(&mut script, 9_999);
    expect![[r#"
        > a joins
        + GroupMetadataKey { group: "g" } = GroupMetadataValue { current_state_timestamp: 0 }
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: MEMBER_ID_REQUIRED, member: "a", .. }) }
        > a joins
        > b joins
        < Response { to: Token(2), body: JoinGroup(JoinGroupResult { error: MEMBER_ID_REQUIRED, member: "b", .. }) }
        > 3000 ms
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: NONE, member: "a", generation: 1, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [JoinedMember { member: "a", instance: None, metadata: t }] }) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn a_pending_member_expires() {
    let mut script = script();
    join(&mut script, 1, JoinGroup { requires_known_member: true, ..joining("a") });
    pass(&mut script, 10_000);
    join(&mut script, 1, rejoining("a"));
    assert_eq!(script.shard.machine().next_deadline(), None);
    expect![[r#"
        > a joins
        + GroupMetadataKey { group: "g" } = GroupMetadataValue { current_state_timestamp: 0 }
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: MEMBER_ID_REQUIRED, member: "a", .. }) }
        > 10000 ms
        > a joins
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: UNKNOWN_MEMBER_ID, member: "a", generation: -1, protocol_type: None, protocol_name: None, leader: "", skip_assignment: false, members: [] }) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn a_rebalance_waits_until_a_pending_member_expires() {
    let mut script = stable(&["a"]);
    join(&mut script, 2, JoinGroup { requires_known_member: true, ..joining("b") });
    join(&mut script, 1, rejoining("a"));
    pass(&mut script, 10_000);
    expect![[r#"
        > b joins
        < Response { to: Token(2), body: JoinGroup(JoinGroupResult { error: MEMBER_ID_REQUIRED, member: "b", .. }) }
        > a joins
        > 16000 ms
        > 16000 ms
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: NONE, member: "a", generation: 2, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [JoinedMember { member: "a", instance: None, metadata: t }] }) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn invalid_joins_are_rejected() {
    let mut script = script();
    join(&mut script, 1, JoinGroup { group: "".into(), member: "m".into(), ..joining("empty-group-id") });
    join(&mut script, 1, JoinGroup { session_timeout_ms: 5_999, ..joining("short-session-timeout") });
    join(&mut script, 1, JoinGroup { session_timeout_ms: 1_800_001, ..joining("long-session-timeout") });
    join(&mut script, 1, JoinGroup { protocol_type: "x".repeat(40_000), ..joining("huge-protocol-type") });
    join(&mut script, 1, JoinGroup { member: "m".into(), ..joining("unknown-member") });
    join(&mut script, 1, JoinGroup { protocols: vec![], ..joining("no-protocols") });
    expect![[r#"
        > empty-group-id joins
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: INVALID_GROUP_ID, member: "m", .. }) }
        > short-session-timeout joins
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: INVALID_SESSION_TIMEOUT, member: "", .. }) }
        > long-session-timeout joins
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: INVALID_SESSION_TIMEOUT, member: "", .. }) }
        > huge-protocol-type joins
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: UNKNOWN_SERVER_ERROR, member: "", .. }) }
        > unknown-member joins
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: UNKNOWN_MEMBER_ID, member: "m", .. }) }
        > no-protocols joins
        + GroupMetadataKey { group: "g" } = GroupMetadataValue { current_state_timestamp: 0 }
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: INCONSISTENT_GROUP_PROTOCOL, member: "", .. }) }
    "#]]
    .assert_eq(&transcript(&mut script));
}

#[test]
fn a_member_must_have_the_same_protocol_type_as_the_group_and_share_a_protocol_with_it() {
    let mut script = stable(&["a"]);
    join(&mut script, 2, JoinGroup { protocol_type: "connect".into(), ..joining("b") });
    join(&mut script, 2, JoinGroup { protocols: vec![protocol("roundrobin")], ..joining("b") });
    join(&mut script, 2, JoinGroup { member: "m".into(), ..joining("b") });
    join(&mut script, 1, JoinGroup { protocols: vec![protocol("roundrobin")], ..rejoining("a") });
    expect![[r#"
        > b joins
        < Response { to: Token(2), body: JoinGroup(JoinGroupResult { error: INCONSISTENT_GROUP_PROTOCOL, member: "", .. }) }
        > b joins
        < Response { to: Token(2), body: JoinGroup(JoinGroupResult { error: INCONSISTENT_GROUP_PROTOCOL, member: "", .. }) }
        > b joins
        < Response { to: Token(2), body: JoinGroup(JoinGroupResult { error: UNKNOWN_MEMBER_ID, member: "m", generation: -1, protocol_type: None, protocol_name: None, leader: "", skip_assignment: false, members: [] }) }
        > a joins
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: INCONSISTENT_GROUP_PROTOCOL, member: "a", .. }) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn the_protocol_with_most_votes_wins() {
    let mut script = script();
    let with_protocols = |name, protocols: &[&str]| JoinGroup {
        protocols: protocols.iter().map(|name| protocol(name)).collect(),
        ..joining(name)
    };
    join(&mut script, 1, with_protocols("a", &["range", "sticky", "only-a"]));
    join(&mut script, 2, with_protocols("b", &["sticky", "range", "sticky"]));
    join(&mut script, 3, with_protocols("c", &["other", "sticky", "range"]));
    pass(&mut script, 6_000);
    let text = script.text();
    assert_eq!(text.matches(r#"protocol_name: "sticky""#).count(), 3, "{text}");
}

#[test]
fn a_full_group_rejects_new_members() {
    let mut script = with(Settings { max_size: 2, ..Settings::default() });
    join(&mut script, 1, joining("a"));
    join(&mut script, 2, joining("b"));
    join(&mut script, 3, joining("c"));
    pass(&mut script, 6_000);
    assigned(&mut script, &["a", "b"], 1);
    script.text();
    join(&mut script, 3, joining("c"));
    join(&mut script, 3, JoinGroup { requires_known_member: true, ..joining("c") });
    join(&mut script, 2, rejoining("b"));
    expect![[r#"
        > c joins
        < Response { to: Token(3), body: JoinGroup(JoinGroupResult { error: GROUP_MAX_SIZE_REACHED, member: "", .. }) }
        > c joins
        < Response { to: Token(3), body: JoinGroup(JoinGroupResult { error: GROUP_MAX_SIZE_REACHED, member: "", .. }) }
        > b joins
        < Response { to: Token(2), body: JoinGroup(JoinGroupResult { error: NONE, member: "b", generation: 1, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [] }) }
    "#]].assert_eq(&transcript(&mut script));
}

/// KAFKA-21362.
#[test]
fn a_rebalance_ends_when_the_last_awaited_member_is_rejected() {
    let mut script = take_over(&stable(&["a", "b"]), Settings { max_size: 2, ..Settings::default() });
    script.event("loaded", Event::Loaded);
    join(&mut script, 1, rejoining("a"));
    join(&mut script, 3, joining("c"));
    script.text();
    join(&mut script, 2, rejoining("b"));
    let text = script.text();
    assert!(text.contains("GROUP_MAX_SIZE_REACHED"), "{text}");
    assert_eq!(text.matches("generation: 2").count(), 2, "{text}");
}

#[test]
fn a_follower_that_rejoins_with_the_same_metadata_receives_the_current_generation() {
    let mut script = stable(&["a", "b"]);
    join(&mut script, 2, rejoining("b"));
    expect![[r#"
        > b joins
        < Response { to: Token(2), body: JoinGroup(JoinGroupResult { error: NONE, member: "b", generation: 1, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [] }) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn a_rebalance_starts_when_the_leader_rejoins_or_a_member_changes_its_metadata() {
    let mut script = stable(&["a", "b"]);
    join(&mut script, 1, rejoining("a"));
    join(&mut script, 2, rejoining("b"));
    assigned(&mut script, &["a", "b"], 2);
    script.text();
    let protocols = vec![Protocol { name: "range".into(), metadata: subscription(&["u"]) }];
    join(&mut script, 2, JoinGroup { protocols, ..rejoining("b") });
    heartbeat(&mut script, 1, heartbeat_of("a", 2));
    join(&mut script, 1, rejoining("a"));
    expect![[r#"
        > b joins
        > heartbeat
        < Response { to: Token(1), body: Heartbeat(REBALANCE_IN_PROGRESS) }
        > a joins
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: NONE, member: "a", generation: 3, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [JoinedMember { member: "a", instance: None, metadata: t }, JoinedMember { member: "b", instance: None, metadata: b"\0\x01\0\0\0\x01\0\x01u\xff\xff\xff\xff\0\0\0\0" }] }) }
        < Response { to: Token(2), body: JoinGroup(JoinGroupResult { error: NONE, member: "b", generation: 3, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [] }) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn a_rejoin_restarts_a_completing_rebalance_only_if_the_members_metadata_changed() {
    let mut script = stable(&["a", "b"]);
    join(&mut script, 1, rejoining("a"));
    join(&mut script, 2, rejoining("b"));
    sync(&mut script, 2, syncing("b", 2, &[]));
    script.text();
    join(&mut script, 1, rejoining("a"));
    let protocols = vec![Protocol { name: "range".into(), metadata: subscription(&["u"]) }];
    join(&mut script, 1, JoinGroup { protocols, ..rejoining("a") });
    join(&mut script, 2, rejoining("b"));
    expect![[r#"
        > a joins
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: NONE, member: "a", generation: 2, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [JoinedMember { member: "a", instance: None, metadata: t }, JoinedMember { member: "b", instance: None, metadata: t }] }) }
        > a joins
        < Response { to: Token(2), body: SyncGroup(SyncGroupResult { error: REBALANCE_IN_PROGRESS, protocol_type: None, protocol_name: None, assignment: b"" }) }
        > b joins
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: NONE, member: "a", generation: 3, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [JoinedMember { member: "a", instance: None, metadata: b"\0\x01\0\0\0\x01\0\x01u\xff\xff\xff\xff\0\0\0\0" }, JoinedMember { member: "b", instance: None, metadata: t }] }) }
        < Response { to: Token(2), body: JoinGroup(JoinGroupResult { error: NONE, member: "b", generation: 3, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [] }) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn a_member_that_does_not_rejoin_in_time_is_removed() {
    let mut script = stable(&["a", "b"]);
    join(&mut script, 2, JoinGroup { protocols: vec![protocol("range"), protocol("x")], ..rejoining("b") });
    for _ in 0..7 {
        pass(&mut script, 8_000);
        heartbeat(&mut script, 1, heartbeat_of("a", 1));
    }
    script.text();
    pass(&mut script, 4_000);
    heartbeat(&mut script, 1, heartbeat_of("a", 2));
    expect![[r#"
        > 66000 ms
        < Response { to: Token(2), body: JoinGroup(JoinGroupResult { error: NONE, member: "b", generation: 2, protocol_type: "consumer", protocol_name: "range", leader: "b", skip_assignment: false, members: [JoinedMember { member: "b", instance: None, metadata: t }] }) }
        > heartbeat
        < Response { to: Token(1), body: Heartbeat(UNKNOWN_MEMBER_ID) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn a_waiting_join_fails_when_the_same_member_joins_again() {
    let mut script = stable(&["a", "b"]);
    join(&mut script, 1, rejoining("a"));
    join(&mut script, 11, rejoining("a"));
    expect![[r#"
        > a joins
        > a joins
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: REBALANCE_IN_PROGRESS, member: "a", .. }) }
    "#]]
    .assert_eq(&transcript(&mut script));
}

#[test]
fn a_new_member_expires_if_its_first_join_waits_for_five_minutes() {
    let mut script = stable(&["a"]);
    let with_long_timeout = JoinGroup { rebalance_timeout_ms: 600_000, ..joining("b") };
    join(&mut script, 2, with_long_timeout);
    script.text();
    for _ in 0..37 {
        pass(&mut script, 8_000);
        heartbeat(&mut script, 1, heartbeat_of("a", 1));
    }
    script.text();
    pass(&mut script, 8_000);
    expect![[r#"
        > 306000 ms
        < Response { to: Token(2), body: JoinGroup(JoinGroupResult { error: UNKNOWN_MEMBER_ID, member: "", .. }) }
    "#]]
    .assert_eq(&transcript(&mut script));
}
