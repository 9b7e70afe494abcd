//! OffsetCommit, OffsetFetch, OffsetDelete.

use expect_test::expect;
use model::{LeaderEpoch, Offset, PartitionIndex, Uuid};

use super::kit::*;
use crate::*;

fn as_member(name: &str, generation: i32) -> OffsetCommit {
    OffsetCommit { member: id(name), generation, ..committing("t", 5) }
}

#[test]
fn an_offset_commit_is_acknowledged_once_its_records_are_replicated() {
    let mut script = script();
    script.commit = false;
    let mut request = committing("t", 5);
    request.topics[0].id = uuid(7);
    request.topics[0].partitions.push(CommitPartition {
        index: PartitionIndex(1),
        offset: Offset(6),
        leader_epoch: LeaderEpoch(3),
        metadata: Some("m".into()),
    });
    commit(&mut script, request);
    fetch(&mut script, fetching());
    script.commit();
    expect![[r#"
        > commit
        + OffsetCommitKey { group: "g", topic: "t" } = OffsetCommitValue { offset: 5, topic_id: BwcHBwcHBwcHBwcHBwcHBw }
        + OffsetCommitKey { group: "g", topic: "t", partition: 1 } = OffsetCommitValue { offset: 6, leader_epoch: 3, metadata: "m", topic_id: BwcHBwcHBwcHBwcHBwcHBw }
        > fetch
        < Response { to: Token(9), body: OffsetFetch(Ok([])) }
        > committed
        < Response { to: Token(9), body: OffsetCommit(Ok([])) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn an_unknown_group_accepts_commits_only_without_a_generation() {
    let mut script = script();
    commit(&mut script, OffsetCommit { generation: 0, ..committing("t", 5) });
    commit(&mut script, OffsetCommit { generation: 0, knows_epochs: false, ..committing("t", 5) });
    commit(&mut script, OffsetCommit { member: "m".into(), ..committing("t", 5) });
    commit(&mut script, OffsetCommit { generation: 0, ..committing("t", 6) });
    commit(&mut script, OffsetCommit { group: "".into(), ..committing("t", 7) });
    expect![[r#"
        > commit
        < Response { to: Token(9), body: OffsetCommit(Err(GROUP_ID_NOT_FOUND)) }
        > commit
        < Response { to: Token(9), body: OffsetCommit(Err(ILLEGAL_GENERATION)) }
        > commit
        + OffsetCommitKey { group: "g", topic: "t" } = OffsetCommitValue { offset: 5 }
        < Response { to: Token(9), body: OffsetCommit(Ok([])) }
        > commit
        < Response { to: Token(9), body: OffsetCommit(Err(UNKNOWN_MEMBER_ID)) }
        > commit
        + OffsetCommitKey { topic: "t" } = OffsetCommitValue { offset: 7 }
        < Response { to: Token(9), body: OffsetCommit(Ok([])) }
    "#]]
    .assert_eq(&transcript(&mut script));
}

#[test]
fn a_commit_needs_a_known_member_and_the_current_generation() {
    let mut script = stable(&["a"]);
    commit(&mut script, as_member("a", 1));
    commit(&mut script, as_member("a", 2));
    commit(&mut script, as_member("stranger", 1));
    commit(&mut script, OffsetCommit { instance: Some("i".into()), ..as_member("a", 1) });
    commit(&mut script, committing("t", 6));
    commit(&mut script, OffsetCommit { generation: 1, ..committing("t", 6) });
    commit(&mut script, OffsetCommit { member: id("a"), ..committing("t", 6) });
    expect![[r#"
        > commit
        + OffsetCommitKey { group: "g", topic: "t" } = OffsetCommitValue { offset: 5, commit_timestamp: 6000 }
        < Response { to: Token(9), body: OffsetCommit(Ok([])) }
        > commit
        < Response { to: Token(9), body: OffsetCommit(Err(ILLEGAL_GENERATION)) }
        > commit
        < Response { to: Token(9), body: OffsetCommit(Err(UNKNOWN_MEMBER_ID)) }
        > commit
        < Response { to: Token(9), body: OffsetCommit(Err(UNKNOWN_MEMBER_ID)) }
        > commit
        < Response { to: Token(9), body: OffsetCommit(Err(UNKNOWN_MEMBER_ID)) }
        > commit
        < Response { to: Token(9), body: OffsetCommit(Err(UNKNOWN_MEMBER_ID)) }
        > commit
        < Response { to: Token(9), body: OffsetCommit(Err(ILLEGAL_GENERATION)) }
    "#]]
    .assert_eq(&transcript(&mut script));
}

#[test]
fn commits_are_accepted_in_the_join_phase_but_not_in_the_sync_phase() {
    let mut script = stable(&["a", "b"]);
    join(&mut script, 1, rejoining("a"));
    commit(&mut script, as_member("b", 1));
    join(&mut script, 2, rejoining("b"));
    commit(&mut script, as_member("b", 1));
    commit(&mut script, as_member("b", 2));
    assigned(&mut script, &["a", "b"], 2);
    commit(&mut script, as_member("b", 2));
    expect![[r#"
        > a joins
        > commit
        + OffsetCommitKey { group: "g", topic: "t" } = OffsetCommitValue { offset: 5, commit_timestamp: 6000 }
        < Response { to: Token(9), body: OffsetCommit(Ok([])) }
        > b joins
        < Response { to: Token(1), body: JoinGroup(JoinGroupResult { error: NONE, member: "a", generation: 2, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [JoinedMember { member: "a", instance: None, metadata: t }, JoinedMember { member: "b", instance: None, metadata: t }] }) }
        < Response { to: Token(2), body: JoinGroup(JoinGroupResult { error: NONE, member: "b", generation: 2, protocol_type: "consumer", protocol_name: "range", leader: "a", skip_assignment: false, members: [] }) }
        > commit
        < Response { to: Token(9), body: OffsetCommit(Err(ILLEGAL_GENERATION)) }
        > commit
        < Response { to: Token(9), body: OffsetCommit(Err(REBALANCE_IN_PROGRESS)) }
        > sync
        + GroupMetadataKey { group: "g" } = GroupMetadataValue { protocol_type: "consumer", generation: 2, protocol: "range", leader: "a", since: 6000, members: [MemberMetadata { member_id: "a", client_id: "a", client_host: "/h", rebalance_timeout: 60000, session_timeout: 10000, subscription: t, assignment: b"a" }, MemberMetadata { member_id: "b", client_id: "b", client_host: "/h", rebalance_timeout: 60000, session_timeout: 10000, subscription: t, assignment: b"b" }] }
        < Response { to: Token(1), body: SyncGroup(SyncGroupResult { error: NONE, protocol_type: "consumer", protocol_name: "range", assignment: b"a" }) }
        > sync
        < Response { to: Token(2), body: SyncGroup(SyncGroupResult { error: NONE, protocol_type: "consumer", protocol_name: "range", assignment: b"b" }) }
        > commit
        + OffsetCommitKey { group: "g", topic: "t" } = OffsetCommitValue { offset: 5, commit_timestamp: 6000 }
        < Response { to: Token(9), body: OffsetCommit(Ok([])) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn a_commit_renews_the_session() {
    let mut script = stable(&["a"]);
    pass(&mut script, 9_000);
    commit(&mut script, as_member("a", 1));
    pass(&mut script, 9_999);
    script.text();
    heartbeat(&mut script, 1, heartbeat_of("a", 1));
    expect![[r#"
        > heartbeat
        < Response { to: Token(1), body: Heartbeat(NONE) }
    "#]]
    .assert_eq(&transcript(&mut script));
}

#[test]
fn the_offset_metadata_limit_counts_utf16_code_units() {
    let mut script = with(Settings { offset_metadata_max_bytes: 4, ..Settings::default() });
    let with_metadata = |text: &str| {
        let mut request = committing("t", 5);
        request.topics[0].partitions[0].metadata = Some(text.into());
        request
    };
    commit(&mut script, with_metadata("éééé"));
    let mut request = with_metadata("abcde");
    request.topics.extend(committing("u", 6).topics);
    commit(&mut script, request);
    expect![[r#"
        > commit
        + OffsetCommitKey { group: "g", topic: "t" } = OffsetCommitValue { offset: 5, metadata: "éééé" }
        < Response { to: Token(9), body: OffsetCommit(Ok([])) }
        > commit
        + OffsetCommitKey { group: "g", topic: "u" } = OffsetCommitValue { offset: 6 }
        < Response { to: Token(9), body: OffsetCommit(Ok([RejectedOffset { topic: 0, partition: 0, error: OFFSET_METADATA_TOO_LARGE }])) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn a_commit_larger_than_a_batch_is_rejected() {
    let mut script = with(Settings { max_batch_bytes: 1_000, ..Settings::default() });
    let mut request = committing("t", 5);
    request.topics[0].partitions = vec![request.topics[0].partitions[0].clone(); 16];
    commit(&mut script, request);
    commit(&mut script, committing(&"x".repeat(40_000), 5));
    expect![[r#"
        > commit
        < ReportLargeCommit("g")
        < Response { to: Token(9), body: OffsetCommit(Err(UNKNOWN_SERVER_ERROR)) }
        > commit
        < ReportLargeCommit("g")
        < Response { to: Token(9), body: OffsetCommit(Err(UNKNOWN_SERVER_ERROR)) }
    "#]]
    .assert_eq(&transcript(&mut script));
}

#[test]
fn an_offset_fetch_returns_the_requested_offsets() {
    let mut script = script();
    let mut request = committing("t", 5);
    request.topics[0].id = uuid(7);
    commit(&mut script, request);
    commit(&mut script, committing("u", 6));
    script.text();
    let partitions = vec![PartitionIndex(0), PartitionIndex(1)];
    let topic = |name: &str, id| FetchTopic { name: name.into(), id, partitions: partitions.clone() };
    let topics = |topics| OffsetFetch { topics: Some(topics), ..fetching() };
    fetch(&mut script, topics(vec![topic("t", Uuid::ZERO), topic("u", uuid(8))]));
    fetch(&mut script, topics(vec![topic("t", uuid(7))]));
    fetch(&mut script, topics(vec![topic("t", uuid(8))]));
    fetch(&mut script, fetching());
    fetch(&mut script, OffsetFetch { group: "other".into(), ..fetching() });
    fetch(&mut script, OffsetFetch { group: "other".into(), ..topics(vec![topic("t", Uuid::ZERO)]) });
    expect![[r#"
        > fetch
        < Response { to: Token(9), body: OffsetFetch(Ok([FetchedTopic { name: "t", partitions: [FetchedOffset { index: 0, error: NONE, offset: 5, leader_epoch: -1, metadata: "", is_copy: false }, FetchedOffset { index: 1, error: NONE, offset: -1, leader_epoch: -1, metadata: "", is_copy: false }] }, FetchedTopic { name: "u", id: CAgICAgICAgICAgICAgICA, partitions: [FetchedOffset { index: 0, error: NONE, offset: 6, leader_epoch: -1, metadata: "", is_copy: false }, FetchedOffset { index: 1, error: NONE, offset: -1, leader_epoch: -1, metadata: "", is_copy: false }] }])) }
        > fetch
        < Response { to: Token(9), body: OffsetFetch(Ok([FetchedTopic { name: "t", id: BwcHBwcHBwcHBwcHBwcHBw, partitions: [FetchedOffset { index: 0, error: NONE, offset: 5, leader_epoch: -1, metadata: "", is_copy: false }, FetchedOffset { index: 1, error: NONE, offset: -1, leader_epoch: -1, metadata: "", is_copy: false }] }])) }
        > fetch
        < Response { to: Token(9), body: OffsetFetch(Ok([FetchedTopic { name: "t", id: CAgICAgICAgICAgICAgICA, partitions: [FetchedOffset { index: 0, error: NONE, offset: -1, leader_epoch: -1, metadata: "", is_copy: false }, FetchedOffset { index: 1, error: NONE, offset: -1, leader_epoch: -1, metadata: "", is_copy: false }] }])) }
        > fetch
        < Response { to: Token(9), body: OffsetFetch(Ok([FetchedTopic { name: "t", partitions: [FetchedOffset { index: 0, error: NONE, offset: 5, leader_epoch: -1, metadata: "", is_copy: false }] }, FetchedTopic { name: "u", partitions: [FetchedOffset { index: 0, error: NONE, offset: 6, leader_epoch: -1, metadata: "", is_copy: false }] }])) }
        > fetch
        < Response { to: Token(9), body: OffsetFetch(Ok([])) }
        > fetch
        < Response { to: Token(9), body: OffsetFetch(Ok([FetchedTopic { name: "t", partitions: [FetchedOffset { index: 0, error: NONE, offset: -1, leader_epoch: -1, metadata: "", is_copy: false }, FetchedOffset { index: 1, error: NONE, offset: -1, leader_epoch: -1, metadata: "", is_copy: false }] }])) }
    "#]].assert_eq(&transcript(&mut script));
}

fn delete(script: &mut Script, group: &str, topics: &[&str]) {
    let topics = topics.iter().map(|name| ((*name).into(), vec![PartitionIndex(0), PartitionIndex(1)])).collect();
    send(script, 9, "delete", Request::OffsetDelete(OffsetDelete { group: group.into(), topics }));
}

#[test]
fn offsets_of_subscribed_topics_are_not_deleted() {
    let mut script = script();
    commit(&mut script, committing("t", 5));
    commit(&mut script, committing("u", 6));
    join(&mut script, 1, joining("a"));
    pass(&mut script, 3_000);
    assigned(&mut script, &["a"], 1);
    script.text();
    delete(&mut script, "g", &["t", "u"]);
    delete(&mut script, "", &["t"]);
    delete(&mut script, "other", &["t"]);
    leave(&mut script, 1, vec![leaving(&id("a"), None)]);
    delete(&mut script, "g", &["t"]);
    fetch(&mut script, fetching());
    expect![[r#"
        > delete
        + OffsetCommitKey { group: "g", topic: "u" } = tombstone
        < Response { to: Token(9), body: OffsetDelete(Ok([TopicErrors { name: "t", partitions: [(0, GROUP_SUBSCRIBED_TO_TOPIC), (1, GROUP_SUBSCRIBED_TO_TOPIC)] }, TopicErrors { name: "u", partitions: [(0, NONE), (1, NONE)] }])) }
        > delete
        < Response { to: Token(9), body: OffsetDelete(Err(INVALID_GROUP_ID)) }
        > delete
        < Response { to: Token(9), body: OffsetDelete(Err(GROUP_ID_NOT_FOUND)) }
        > leave
        + GroupMetadataKey { group: "g" } = GroupMetadataValue { protocol_type: "consumer", generation: 2, since: 3000 }
        < Response { to: Token(1), body: LeaveGroup(Ok([LeaveMemberResult { member: "a", instance: None, error: NONE }])) }
        > delete
        + OffsetCommitKey { group: "g", topic: "t" } = tombstone
        < Response { to: Token(9), body: OffsetDelete(Ok([TopicErrors { name: "t", partitions: [(0, NONE), (1, NONE)] }])) }
        > fetch
        < Response { to: Token(9), body: OffsetFetch(Ok([])) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn no_offset_can_be_deleted_if_subscriptions_cannot_be_decoded() {
    let mut script = script();
    commit(&mut script, committing("t", 5));
    let unreadable = vec![Protocol { name: "range".into(), metadata: "x".into() }];
    join(&mut script, 1, JoinGroup { protocols: unreadable, ..joining("a") });
    pass(&mut script, 3_000);
    script.text();
    delete(&mut script, "g", &["u"]);
    join(&mut script, 2, JoinGroup { group: "h".into(), protocol_type: "connect".into(), ..joining("b") });
    delete(&mut script, "h", &["u"]);
    expect![[r#"
        > delete
        < Response { to: Token(9), body: OffsetDelete(Ok([TopicErrors { name: "u", partitions: [(0, GROUP_SUBSCRIBED_TO_TOPIC), (1, GROUP_SUBSCRIBED_TO_TOPIC)] }])) }
        > b joins
        + GroupMetadataKey { group: "h" } = GroupMetadataValue { current_state_timestamp: 3000 }
        > delete
        < Response { to: Token(9), body: OffsetDelete(Err(NON_EMPTY_GROUP)) }
    "#]]
    .assert_eq(&transcript(&mut script));
}

#[test]
fn no_records_are_built_for_a_commit_larger_than_a_batch() {
    let mut request = OffsetCommit { group: "g".repeat(32_000), ..committing("t", 5) };
    request.topics[0].partitions = vec![request.topics[0].partitions[0].clone(); 100];
    let (script, mut groups) = (script(), Groups::new(Settings::default()));
    let mut out = crate::Decision::new(script.now);
    let result = groups.offset_commit(script.shard.latest(), script.now, request, &mut out);
    assert_eq!(result, Err(model::ErrorCode::UnknownServerError));
    assert_eq!(out.records.capacity(), 0);
    assert!(matches!(out.effects[..], [crate::Effect::ReportLargeCommit(_)]));
}

#[test]
fn an_offset_that_is_repeated_in_a_delete_request_gets_one_tombstone() {
    let mut script = script();
    commit(&mut script, committing("t", 5));
    delete(&mut script, "g", &["t", "t", "t"]);
    assert_eq!(script.text().matches("tombstone").count(), 1);
}

#[test]
fn subscriptions_are_not_decoded_if_their_total_size_exceeds_the_batch_limit() {
    let mut script = with(Settings { max_batch_bytes: 500, ..Settings::default() });
    for (client, name) in [(1, "a"), (2, "b")] {
        let protocols = vec![Protocol { name: "range".into(), metadata: subscription(&[""; 200]) }];
        join(&mut script, client, JoinGroup { protocols, ..joining(name) });
    }
    pass(&mut script, 6_000);
    let group = script.shard.machine().classic_group("g").unwrap();
    assert_eq!((group.generation, group.members.len()), (1, 2));
    assert_eq!(group.subscribed, None);
}
