//! Expiration of offsets and groups (KIP-211).

use expect_test::expect;
use model::Timestamp;

use super::kit::*;
use crate::*;

const DAY: i64 = 24 * 60 * 60 * 1000;

fn expire(script: &mut Script) {
    script.event("expire", Event::Expire(Default::default()));
}

fn at(script: &mut Script, ms: i64) {
    script.now = Timestamp(ms);
}

#[test]
fn retention_counts_from_each_commit_if_the_group_only_stores_offsets() {
    let mut script = script();
    commit(&mut script, committing("t", 5));
    at(&mut script, DAY);
    commit(&mut script, committing("u", 6));
    script.text();
    at(&mut script, 7 * DAY - 1);
    expire(&mut script);
    at(&mut script, 7 * DAY);
    expire(&mut script);
    at(&mut script, 8 * DAY);
    expire(&mut script);
    expire(&mut script);
    expect![[r#"
        > expire
        > expire
        + OffsetCommitKey { group: "g", topic: "t" } = tombstone
        > expire
        + OffsetCommitKey { group: "g", topic: "u" } = tombstone
        + GroupMetadataKey { group: "g" } = tombstone
        > expire
    "#]]
    .assert_eq(&transcript(&mut script));
}

#[test]
fn retention_in_an_empty_group_counts_from_when_it_became_empty() {
    let mut script = stable(&["a"]);
    commit(&mut script, OffsetCommit { member: id("a"), generation: 1, ..committing("t", 5) });
    at(&mut script, DAY);
    leave(&mut script, 1, vec![leaving(&id("a"), None)]);
    script.text();
    at(&mut script, 8 * DAY - 1);
    expire(&mut script);
    at(&mut script, 8 * DAY);
    expire(&mut script);
    expect![[r#"
        > expire
        > expire
        + OffsetCommitKey { group: "g", topic: "t" } = tombstone
        + GroupMetadataKey { group: "g" } = tombstone
    "#]]
    .assert_eq(&transcript(&mut script));
}

#[test]
fn offsets_of_subscribed_topics_do_not_expire() {
    let mut script = script();
    commit(&mut script, committing("t", 5));
    commit(&mut script, committing("u", 6));
    join(&mut script, 1, joining("a"));
    pass(&mut script, 3_000);
    script.text();
    at(&mut script, 8 * DAY);
    expire(&mut script);
    sync(&mut script, 1, syncing("a", 1, &[]));
    expire(&mut script);
    expect![[r#"
        > expire
        > sync
        + GroupMetadataKey { group: "g" } = GroupMetadataValue { protocol_type: "consumer", generation: 1, protocol: "range", leader: "a", since: 3000, members: [MemberMetadata { member_id: "a", client_id: "a", client_host: "/h", rebalance_timeout: 60000, session_timeout: 10000, subscription: t }] }
        < Response { to: Token(1), body: SyncGroup(SyncGroupResult { error: NONE, protocol_type: "consumer", protocol_name: "range", assignment: b"" }) }
        > expire
        + OffsetCommitKey { group: "g", topic: "u" } = tombstone
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn offsets_of_a_stable_connect_group_do_not_expire() {
    let mut script = script();
    commit(&mut script, committing("t", 5));
    join(&mut script, 1, JoinGroup { protocol_type: "connect".into(), ..joining("a") });
    pass(&mut script, 3_000);
    sync(&mut script, 1, SyncGroup { protocol_type: None, ..syncing("a", 1, &[]) });
    script.text();
    at(&mut script, 8 * DAY);
    expire(&mut script);
    expect![[r#"
        > expire
    "#]]
    .assert_eq(&transcript(&mut script));
}

#[test]
fn the_retention_time_in_a_commit_overrides_the_default() {
    let mut script = script();
    commit(&mut script, OffsetCommit { retention_ms: Some(DAY), ..committing("t", 5) });
    at(&mut script, DAY - 1);
    expire(&mut script);
    at(&mut script, DAY);
    expire(&mut script);
    expect![[r#"
        > commit
        + OffsetCommitKey { group: "g", topic: "t" } = OffsetCommitValue { offset: 5, expire_timestamp: 86400000 }
        < Response { to: Token(9), body: OffsetCommit(Ok([])) }
        > expire
        > expire
        + OffsetCommitKey { group: "g", topic: "t" } = tombstone
        + GroupMetadataKey { group: "g" } = tombstone
    "#]]
    .assert_eq(&transcript(&mut script));
}

#[test]
fn an_empty_group_without_offsets_is_deleted_by_the_next_expiration_check() {
    let mut script = script();
    join(&mut script, 1, JoinGroup { requires_known_member: true, ..joining("a") });
    expire(&mut script);
    join(&mut script, 1, rejoining("a"));
    assert_eq!(script.shard.machine().next_deadline(), None);
    expect![[r#"
        > a joins
        + GroupMetadataKey { group: "g" } = GroupMetadataValue { current_state_timestamp: 0 }
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: MEMBER_ID_REQUIRED, member: "a", .. }) }
        > expire
        + GroupMetadataKey { group: "g" } = tombstone
        > a joins
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: UNKNOWN_MEMBER_ID, member: "a", .. }) }
    "#]]
    .assert_eq(&transcript(&mut script));
}

/// Returns a commit request for `topic`, with the topic id `uuid(n)`.
fn with_id(topic: &str, n: u8) -> OffsetCommit {
    let mut request = committing(topic, 5);
    request.topics[0].id = uuid(n);
    request
}

#[test]
fn a_new_coordinator_deletes_offsets_of_deleted_topics() {
    let mut view = ClusterView::new(1);
    let topic = |n| Topic { id: uuid(n), racks: vec![vec![]].into() };
    for (name, n) in [("t", 1), ("u", 2), ("v", 3)] {
        view.insert(name.into(), topic(n));
    }
    view.remove("t");
    view.insert("u".into(), topic(4)); // Deleted and created again.
    view.insert("v".into(), Topic { racks: vec![vec![]; 2].into(), ..topic(3) }); // Has more partitions now.
    let mut script = script();
    for (name, n) in [("t", 1), ("u", 2), ("v", 3)] {
        commit(&mut script, with_id(name, n));
    }
    commit(&mut script, OffsetCommit { group: "created again".into(), ..with_id("u", 4) });
    commit(&mut script, OffsetCommit { group: "newer than the view".into(), ..with_id("t", 5) });
    commit(&mut script, OffsetCommit { group: "without topic id".into(), ..committing("t", 5) });
    let mut new_coordinator = take_over(&script, Settings::default());
    new_coordinator.event("cluster view", Event::ClusterView(view.into()));
    new_coordinator.event("delete orphaned offsets", Event::DeleteOrphanedOffsets);
    new_coordinator.event("expire", Event::Expire(Default::default()));
    expect![[r#"
        > cluster view
        > delete orphaned offsets
        + OffsetCommitKey { group: "g", topic: "t" } = tombstone
        + OffsetCommitKey { group: "g", topic: "u" } = tombstone
        > expire
    "#]]
    .assert_eq(&transcript(&mut new_coordinator));
}

#[test]
fn offsets_of_a_deleted_topic_are_deleted() {
    let mut script = script();
    commit(&mut script, with_id("t", 1));
    commit(&mut script, with_id("u", 1));
    commit(&mut script, OffsetCommit { group: "h".into(), ..committing("t", 5) });
    commit(&mut script, OffsetCommit { group: "i".into(), ..with_id("t", 2) });
    script.text();
    script.event("topic t is deleted", Event::TopicsDeleted(vec![("t".into(), uuid(1))]));
    expect![[r#"
        > topic t is deleted
        + OffsetCommitKey { group: "g", topic: "t" } = tombstone
        + OffsetCommitKey { group: "h", topic: "t" } = tombstone
    "#]]
    .assert_eq(&transcript(&mut script));
}
