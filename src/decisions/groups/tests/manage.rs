//! DescribeGroups, ListGroups, DeleteGroups.

use expect_test::expect;

use super::kit::*;
use crate::*;

fn describe(script: &mut Script, group: &str) {
    let request = DescribeGroup { group: group.into(), knows_missing_groups: true };
    send(script, 9, "describe", Request::DescribeGroup(request));
}

fn list(script: &mut Script, states: &[&str], types: &[&str]) {
    send(script, 9, "list", Request::ListGroups(ListGroups::new(states, types)));
}

fn delete(script: &mut Script, group: &str) {
    send(script, 9, "delete", crate::DeleteGroup(group.into()).into());
}

#[test]
fn a_group_is_described_in_each_of_its_states() {
    let mut script = script();
    let mut text = String::new();
    let mut describe_state = |script: &mut Script| {
        // Discard the transcript so far.
        script.text();
        describe(script, "g");
        text += &transcript(script);
    };
    join(&mut script, 1, joining("a"));
    describe_state(&mut script);
    pass(&mut script, 3_000);
    describe_state(&mut script);
    assigned(&mut script, &["a"], 1);
    describe_state(&mut script);
    leave(&mut script, 1, vec![leaving(&id("a"), None)]);
    describe_state(&mut script);
    describe(&mut script, "other");
    let old = DescribeGroup { group: "other".into(), knows_missing_groups: false };
    send(&mut script, 9, "describe from an old client", Request::DescribeGroup(old));
    text += &transcript(&mut script);
    expect![[r#"
        > describe
        < Response { to: Token(9), body: DescribeGroup(DescribedGroup { error: NONE, message: None, state: "PreparingRebalance", protocol_type: "consumer", protocol: "", members: [DescribedMember { member: "a", instance: None, client_id: "a", client_host: "/h", metadata: b"", assignment: b"" }] }) }
        > describe
        < Response { to: Token(9), body: DescribeGroup(DescribedGroup { error: NONE, message: None, state: "CompletingRebalance", protocol_type: "consumer", protocol: "", members: [DescribedMember { member: "a", instance: None, client_id: "a", client_host: "/h", metadata: b"", assignment: b"" }] }) }
        > describe
        < Response { to: Token(9), body: DescribeGroup(DescribedGroup { error: NONE, message: None, state: "Stable", protocol_type: "consumer", protocol: "range", members: [DescribedMember { member: "a", instance: None, client_id: "a", client_host: "/h", metadata: t, assignment: b"a" }] }) }
        > describe
        < Response { to: Token(9), body: DescribeGroup(DescribedGroup { error: NONE, message: None, state: "Empty", protocol_type: "consumer", protocol: "", members: [] }) }
        > describe
        < Response { to: Token(9), body: DescribeGroup(DescribedGroup { error: GROUP_ID_NOT_FOUND, message: "Group other not found.", state: "Dead", protocol_type: "", protocol: "", members: [] }) }
        > describe from an old client
        < Response { to: Token(9), body: DescribeGroup(DescribedGroup { error: NONE, message: None, state: "Dead", protocol_type: "", protocol: "", members: [] }) }
    "#]].assert_eq(&text);
}

#[test]
fn groups_are_listed_by_state_and_type() {
    let mut script = stable(&["a"]);
    commit(&mut script, OffsetCommit { group: "simple".into(), ..committing("t", 5) });
    script.text();
    list(&mut script, &[], &[]);
    list(&mut script, &["stable"], &[]);
    list(&mut script, &["EMPTY ", "nonsense"], &["Classic"]);
    list(&mut script, &[], &["consumer", "nonsense"]);
    expect![[r#"
        > list
        < Response { to: Token(9), body: ListGroups([ListedGroup { group: "g", protocol_type: "consumer", state: "Stable", group_type: "classic" }, ListedGroup { group: "simple", protocol_type: "", state: "Empty", group_type: "classic" }]) }
        > list
        < Response { to: Token(9), body: ListGroups([ListedGroup { group: "g", protocol_type: "consumer", state: "Stable", group_type: "classic" }]) }
        > list
        < Response { to: Token(9), body: ListGroups([ListedGroup { group: "simple", protocol_type: "", state: "Empty", group_type: "classic" }]) }
        > list
        < Response { to: Token(9), body: ListGroups([]) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn a_group_without_members_is_deleted_with_its_offsets() {
    let mut script = stable(&["a"]);
    commit(&mut script, OffsetCommit { member: id("a"), generation: 1, ..committing("t", 5) });
    script.text();
    delete(&mut script, "g");
    leave(&mut script, 1, vec![leaving(&id("a"), None)]);
    delete(&mut script, "g");
    delete(&mut script, "g");
    fetch(&mut script, fetching());
    expect![[r#"
        > delete
        < Response { to: Token(9), body: DeleteGroup(NON_EMPTY_GROUP) }
        > leave
        + GroupMetadataKey { group: "g" } = GroupMetadataValue { protocol_type: "consumer", generation: 2, since: 6000 }
        < Response { to: Token(1), body: LeaveGroup(Ok([LeaveMemberResult { member: "a", instance: None, error: NONE }])) }
        > delete
        + OffsetCommitKey { group: "g", topic: "t" } = tombstone
        + GroupMetadataKey { group: "g" } = tombstone
        < Response { to: Token(9), body: DeleteGroup(NONE) }
        > delete
        < Response { to: Token(9), body: DeleteGroup(GROUP_ID_NOT_FOUND) }
        > fetch
        < Response { to: Token(9), body: OffsetFetch(Ok([])) }
    "#]]
    .assert_eq(&transcript(&mut script));
}

#[test]
fn a_pending_member_does_not_prevent_deletion() {
    let mut script = script();
    join(&mut script, 1, JoinGroup { requires_known_member: true, ..joining("a") });
    script.text();
    delete(&mut script, "g");
    join(&mut script, 1, rejoining("a"));
    assert_eq!(script.shard.machine().next_deadline(), None);
    expect![[r#"
        > delete
        + GroupMetadataKey { group: "g" } = tombstone
        < Response { to: Token(9), body: DeleteGroup(NONE) }
        > a joins
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: UNKNOWN_MEMBER_ID, member: "a", .. }) }
    "#]]
    .assert_eq(&transcript(&mut script));
}
