//! Groups with members of both protocols, under each `group.consumer.migration.policy`. In these tests, a "consumer" is
//! a member that uses the consumer protocol (KIP-848), as opposed to a classic member.

mod clients;
mod joins;
mod owners;
mod random;
mod rejected;

use bytes::Bytes;
use expect_test::{Expect, expect};

use super::*;

/// A group under test, and a transcript of what happens to it. Each line of the transcript is an event (`>`), a record
/// (`+`), or a response (`<`) with the number of its client.
struct Scenario {
    kit: Kit,
    text: String,
}

impl Scenario {
    fn of(policy: &str) -> Self {
        let settings = Settings { initial_rebalance_delay_ms: 0, ..Settings::default() };
        let consumer = ConsumerSettings {
            migration: MigrationPolicy::parse(policy),
            assignment_interval_ms: 0,
            ..settings.consumer.clone()
        };
        Self { kit: Kit::with(Settings { consumer, ..settings }), text: String::new() }
    }

    fn event(&mut self, title: &str, event: Event) {
        self.text += &format!("> {title}\n");
        let from = self.kit.records.len();
        let responses = self.kit.event(event);
        for record in &self.kit.records[from..] {
            self.text += &format!("+ {}\n", record_line(record));
        }
        for (to, body) in responses {
            self.text += &format!("< {} {}\n", to.0, response_line(body));
        }
    }

    fn send(&mut self, client: u64, title: &str, request: Request) {
        self.event(title, Event::Request { to: Token(client), request });
    }

    fn pass(&mut self, ms: i64) {
        self.kit.now += ms;
        self.event(&format!("{ms} ms later"), Event::Tick);
    }

    /// Sends a JoinGroup for a classic member that owns the partitions `owned` of topic `a`.
    fn joins(&mut self, client: u64, name: &str, owned: &[i32]) {
        self.send(client, &format!("{name} joins as a classic member"), Request::JoinGroup(classic(name, None, owned)));
    }

    fn syncs(&mut self, client: u64, name: &str, generation: i32, assignments: &[(&str, &[i32])]) {
        let request = SyncGroup {
            group: "g".into(),
            member: id(name),
            instance: None,
            generation,
            protocol_type: Some("consumer".into()),
            protocol_name: Some("range".into()),
            assignments: assignments.iter().map(|(name, has)| (id(name), assignment(has))).collect(),
        };
        self.send(client, &format!("{name} sends SyncGroup"), Request::SyncGroup(request));
    }

    fn heartbeats(&mut self, client: u64, name: &str, generation: i32) {
        let request = Heartbeat { group: "g".into(), member: id(name), instance: None, generation };
        self.send(client, &format!("{name} sends Heartbeat"), Request::Heartbeat(request));
    }

    fn consumer_heartbeats(&mut self, client: u64, title: &str, beat: ConsumerGroupHeartbeat) {
        self.send(client, title, Request::ConsumerGroupHeartbeat(Box::new(beat)));
    }

    fn leaves(&mut self, client: u64, name: &str) {
        let members = vec![MemberIdentity { member: id(name), instance: None, reason: None }];
        self.send(
            client,
            &format!("{name} sends LeaveGroup"),
            Request::LeaveGroup(LeaveGroup { group: "g".into(), members }),
        );
    }

    /// Adds the group's current state (`=`) to the transcript, and compares the transcript with `expected`. Then clears
    /// the transcript.
    fn expect(&mut self, expected: Expect) {
        let summary = match self.kit.shard.latest().group("g") {
            None => "no group".to_owned(),
            Some(other @ (Group::Share(_) | Group::Streams(_))) => format!("{} group", other.type_name()),
            Some(Group::Classic(saved)) => format!("classic group, {} members in its record", saved.members.len()),
            Some(Group::Consumer(group)) => {
                let member = |it: &Arc<super::super::Member>| {
                    let kind = if it.classic.is_some() { "classic" } else { "consumer" };
                    format!("{} ({kind}) at epoch {}: assigned {:?}", name(&it.id), it.epoch, held(&it.assigned))
                };
                let members: Vec<_> = group.members().map(member).collect();
                let (state, epoch) = (group.state().name(), group.epoch);
                format!("consumer group, {state}, epoch {epoch}: {}", members.join("; "))
            }
        };
        let text = std::mem::take(&mut self.text);
        expected.assert_eq(&format!("{text}= {summary}\n"));
    }
}

/// Shortens `a-00000000-..` to `a`.
fn name(id: &str) -> &str {
    id.split_once("-0000").map_or(id, |(name, _)| name)
}

fn id(name: &str) -> String {
    format!("{name}-00000000-0000-0000-0000-000000000000")
}

fn held(held: &super::super::partitions::AssignedPartitions) -> Vec<i32> {
    each_partition(held.values().flat_map(|it| it.keys()))
}

fn each_partition<'a>(all: impl Iterator<Item = &'a model::PartitionIndex>) -> Vec<i32> {
    all.map(|it| it.0).collect()
}

fn topic_of(partitions: &[i32]) -> Vec<u8> {
    let mut bytes = vec![0, 0, 0, 1, 0, 1, b'a'];
    bytes.extend((partitions.len() as u32).to_be_bytes());
    partitions.iter().for_each(|it| bytes.extend(it.to_be_bytes()));
    bytes
}

fn assignment(has: &[i32]) -> Bytes {
    [&[0, 1][..], &topic_of(has), &[0xff; 4]].concat().into()
}

fn classic(client: &str, instance: Option<&str>, owned: &[i32]) -> JoinGroup {
    let subscription = [&[0, 1, 0, 0, 0, 1, 0, 1, b'a', 0xff, 0xff, 0xff, 0xff][..], &topic_of(owned)].concat();
    JoinGroup {
        group: "g".into(),
        member: id(client),
        instance: instance.map(Into::into),
        client_id: client.into(),
        client_host: "/h".into(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 20_000,
        protocol_type: "consumer".into(),
        protocols: vec![Protocol { name: "range".into(), metadata: subscription.into() }],
        requires_known_member: false,
        supports_skipping_assignment: true,
        reason: None,
        random_id: Uuid::ZERO,
    }
}

fn record_line(record: &Record) -> String {
    let kind = |deleted: bool| if deleted { "delete" } else { "write" };
    match record {
        Record::GroupMetadata(_, None) => "delete classic group".into(),
        Record::GroupMetadata(_, Some(it)) => {
            format!("write classic group: generation {}, members {}", it.generation, it.members.len())
        }
        Record::ConsumerGroupMetadata(_, None) => "delete consumer group".into(),
        Record::ConsumerGroupMetadata(_, Some(it)) => format!("write group epoch {}", it.epoch),
        Record::ConsumerGroupPartitionMetadata(_, it) => format!("{} partition metadata", kind(it.is_none())),
        Record::ConsumerGroupMemberMetadata(key, it) => {
            format!("{} member {}", kind(it.is_none()), name(&key.member_id))
        }
        Record::ConsumerGroupTargetAssignmentMetadata(_, None) => "delete target epoch".into(),
        Record::ConsumerGroupTargetAssignmentMetadata(_, Some(it)) => {
            format!("write target epoch {}", it.assignment_epoch)
        }
        Record::ConsumerGroupTargetAssignmentMember(key, it) => {
            let all = it.iter().flat_map(|it| &it.topic_partitions).flat_map(|it| &it.partitions);
            format!("{} target of {}: {:?}", kind(it.is_none()), name(&key.member_id), each_partition(all))
        }
        Record::ConsumerGroupCurrentMemberAssignment(key, None) => format!("delete state of {}", name(&key.member_id)),
        Record::ConsumerGroupCurrentMemberAssignment(key, Some(it)) => {
            let has = it.assigned_partitions.iter().flat_map(|it| &it.partitions);
            let gives = it.partitions_pending_revocation.iter().flat_map(|it| &it.partitions);
            let (has, gives) = (each_partition(has), each_partition(gives));
            format!("write {} at epoch {}: assigned {has:?}, revoking {gives:?}", name(&key.member_id), it.member_epoch)
        }
        other => format!("{other:?}"),
    }
}

fn response_line(response: Response) -> String {
    match response {
        Response::JoinGroup(it) if it.error == ErrorCode::None => format!("generation {}", it.generation),
        Response::JoinGroup(JoinGroupResult { error, .. }) | Response::Heartbeat(error) => error.to_string(),
        Response::SyncGroup(it) if it.error == ErrorCode::None => {
            let numbers = it.assignment.get(13..it.assignment.len() - 4).unwrap_or_default();
            let has: Vec<u8> = numbers.chunks(4).map(|four| four[3]).collect();
            format!("assigned {has:?}")
        }
        Response::SyncGroup(it) => it.error.to_string(),
        Response::LeaveGroup(Ok(left)) => format!("{:?}", left.iter().map(|it| it.error).collect::<Vec<_>>()),
        Response::ConsumerGroupHeartbeat(Ok(it)) => {
            let has = it.assignment.map(|it| each_partition(it.values().flatten()));
            format!("epoch {}, {}", it.epoch, has.map_or("unchanged".into(), |has| format!("assigned {has:?}")))
        }
        Response::ConsumerGroupHeartbeat(Err(it)) => format!("{it:?}"),
        other => format!("{other:?}"),
    }
}

fn owning(member: &str, epoch: i32, has: &[i32]) -> ConsumerGroupHeartbeat {
    let has: std::collections::BTreeSet<_> = has.iter().map(|it| model::PartitionIndex(*it)).collect();
    let owned = if has.is_empty() { Partitions::new() } else { [(Uuid::from_bytes([1; 16]), has)].into() };
    beat(member, epoch, Some(owned))
}

/// A stable classic group with one member.
fn one_classic(policy: &str) -> Scenario {
    let mut scenario = Scenario::of(policy);
    scenario.send(1, "", Request::JoinGroup(JoinGroup { member: String::new(), ..classic("a", None, &[]) }));
    scenario.pass(0);
    scenario.syncs(1, "a", 1, &[("a", &[0, 1, 2, 3])]);
    scenario.text.clear();
    scenario
}

/// A consumer group with two members. The consumer `c` owns all partitions, and the classic member `a` is waiting for
/// its share.
fn one_of_each(policy: &str) -> Scenario {
    let mut scenario = Scenario::of(policy);
    scenario.consumer_heartbeats(1, "", join("c", &["a"]));
    scenario.joins(2, "a", &[]);
    scenario.text.clear();
    scenario
}

#[test]
fn the_first_consumer_upgrades_the_group() {
    let mut scenario = one_classic("upgrade");
    scenario.consumer_heartbeats(2, "c joins", join("c", &["a"]));
    scenario.heartbeats(1, "a", 1);
    scenario.syncs(1, "a", 1, &[]);
    scenario.joins(1, "a", &[0, 1, 2, 3]);
    scenario.syncs(1, "a", 1, &[]);
    scenario.joins(1, "a", &[0, 1]);
    scenario.syncs(1, "a", 2, &[]);
    scenario.consumer_heartbeats(2, "c sends a heartbeat", beat("c", 2, None));
    scenario.heartbeats(1, "a", 2);
    scenario.expect(expect![[r#"
        > c joins
        + delete classic group
        + write member a
        + write group epoch 1
        + write target of a: [0, 1, 2, 3]
        + write target epoch 1
        + write a at epoch 1: assigned [0, 1, 2, 3], revoking []
        + write member c
        + write group epoch 2
        + write target of a: [0, 1]
        + write target of c: [2, 3]
        + write target epoch 2
        + write c at epoch 2: assigned [], revoking []
        < 2 epoch 2, assigned []
        > a sends Heartbeat
        < 1 REBALANCE_IN_PROGRESS
        > a sends SyncGroup
        < 1 REBALANCE_IN_PROGRESS
        > a joins as a classic member
        + write member a
        + write a at epoch 1: assigned [0, 1], revoking [2, 3]
        < 1 generation 1
        > a sends SyncGroup
        < 1 assigned [0, 1]
        > a joins as a classic member
        + write member a
        + write a at epoch 2: assigned [0, 1], revoking []
        < 1 generation 2
        > a sends SyncGroup
        < 1 assigned [0, 1]
        > c sends a heartbeat
        + write c at epoch 2: assigned [2, 3], revoking []
        < 2 epoch 2, assigned [2, 3]
        > a sends Heartbeat
        < 1 NONE
        = consumer group, Stable, epoch 2: a (classic) at epoch 2: assigned [0, 1]; c (consumer) at epoch 2: assigned [2, 3]
    "#]]);
    scenario.leaves(1, "a");
    scenario.consumer_heartbeats(2, "c sends a heartbeat", beat("c", 2, None));
    scenario.expect(expect![[r#"
        > a sends LeaveGroup
        + delete state of a
        + delete target of a: []
        + delete member a
        + write group epoch 3
        < 1 [NONE]
        > c sends a heartbeat
        + write target of c: [0, 1, 2, 3]
        + write target epoch 3
        + write c at epoch 3: assigned [0, 1, 2, 3], revoking []
        < 2 epoch 3, assigned [0, 1, 2, 3]
        = consumer group, Stable, epoch 3: c (consumer) at epoch 3: assigned [0, 1, 2, 3]
    "#]]);
}

#[test]
fn an_upgrade_answers_parked_joins_with_rebalance_in_progress() {
    let mut scenario = one_classic("bidirectional");
    scenario.send(2, "b joins", Request::JoinGroup(JoinGroup { member: String::new(), ..classic("b", None, &[]) }));
    scenario.consumer_heartbeats(3, "c joins", join("c", &["a"]));
    scenario.joins(2, "b", &[]);
    scenario.expect(expect![[r#"
        > b joins
        > c joins
        + delete classic group
        + write member a
        + write member b
        + write group epoch 2
        + write target of a: [0, 1, 2, 3]
        + write target of b: []
        + write target epoch 1
        + write a at epoch 1: assigned [0, 1, 2, 3], revoking []
        + write b at epoch 1: assigned [], revoking []
        + write member c
        + write group epoch 3
        + write target of a: [0, 1]
        + write target of b: [2]
        + write target of c: [3]
        + write target epoch 3
        + write c at epoch 3: assigned [], revoking []
        < 2 REBALANCE_IN_PROGRESS
        < 3 epoch 3, assigned []
        > b joins as a classic member
        + write b at epoch 3: assigned [], revoking []
        < 2 generation 3
        = consumer group, Reconciling, epoch 3: a (classic) at epoch 1: assigned [0, 1, 2, 3]; b (classic) at epoch 3: assigned []; c (consumer) at epoch 3: assigned []
    "#]]);
}

#[test]
fn the_group_is_downgraded_when_the_last_consumer_leaves() {
    let mut scenario = one_of_each("downgrade");
    scenario.consumer_heartbeats(1, "c sends a heartbeat", beat("c", 2, None));
    scenario.consumer_heartbeats(1, "c sends a heartbeat", owning("c", 2, &[0, 1]));
    scenario.heartbeats(2, "a", 3);
    scenario.joins(2, "a", &[]);
    scenario.syncs(2, "a", 3, &[]);
    scenario.expect(expect![[r#"
        > c sends a heartbeat
        + write c at epoch 2: assigned [0, 1], revoking [2, 3]
        < 1 epoch 2, assigned [0, 1]
        > c sends a heartbeat
        + write c at epoch 3: assigned [0, 1], revoking []
        < 1 epoch 3, unchanged
        > a sends Heartbeat
        < 2 REBALANCE_IN_PROGRESS
        > a joins as a classic member
        + write a at epoch 3: assigned [2, 3], revoking []
        < 2 generation 3
        > a sends SyncGroup
        < 2 assigned [2, 3]
        = consumer group, Stable, epoch 3: a (classic) at epoch 3: assigned [2, 3]; c (consumer) at epoch 3: assigned [0, 1]
    "#]]);
    scenario.consumer_heartbeats(1, "c leaves", beat("c", -1, None));
    scenario.heartbeats(2, "a", 3);
    scenario.joins(2, "a", &[2, 3]);
    scenario.pass(0);
    scenario.expect(expect![[r#"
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
        > a sends Heartbeat
        < 2 REBALANCE_IN_PROGRESS
        > a joins as a classic member
        < 2 generation 4
        > 0 ms later
        = classic group, 1 members in its record
    "#]]);
}

#[test]
fn the_group_is_downgraded_when_the_last_consumer_expires() {
    let mut scenario = Scenario::of("bidirectional");
    scenario.consumer_heartbeats(1, "c joins", join("c", &["a"]));
    scenario.kit.now += 40_000;
    scenario.joins(2, "a", &[]);
    scenario.text.clear();
    scenario.pass(5_000);
    scenario.expect(expect![[r#"
        > 5000 ms later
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
        = classic group, 1 members in its record
    "#]]);
}

#[test]
fn the_group_is_downgraded_when_a_static_consumer_rejoins_as_a_classic_member() {
    let mut scenario = Scenario::of("bidirectional");
    let as_static = |beat| ConsumerGroupHeartbeat { instance: Some("i".into()), ..beat };
    scenario.consumer_heartbeats(1, "c joins", as_static(join("c", &["a"])));
    scenario.consumer_heartbeats(1, "c leaves temporarily", as_static(beat("c", -2, None)));
    let rejoin = JoinGroup { member: String::new(), ..classic("c", Some("i"), &[]) };
    scenario.send(2, "c rejoins as a classic member", Request::JoinGroup(rejoin));
    scenario.expect(expect![[r#"
        > c joins
        + write member c
        + write group epoch 2
        + write target of c: [0, 1, 2, 3]
        + write target epoch 2
        + write c at epoch 2: assigned [0, 1, 2, 3], revoking []
        < 1 epoch 2, assigned [0, 1, 2, 3]
        > c leaves temporarily
        + write c at epoch -2: assigned [0, 1, 2, 3], revoking []
        < 1 epoch -2, unchanged
        > c rejoins as a classic member
        + delete state of c
        + delete target of c: []
        + delete member c
        + write member AAAAAAAAAAAAAAAAAAAAAA
        + write target of AAAAAAAAAAAAAAAAAAAAAA: [0, 1, 2, 3]
        + write AAAAAAAAAAAAAAAAAAAAAA at epoch 0: assigned [0, 1, 2, 3], revoking []
        + write member AAAAAAAAAAAAAAAAAAAAAA
        + write AAAAAAAAAAAAAAAAAAAAAA at epoch 2: assigned [0, 1, 2, 3], revoking []
        + delete state of AAAAAAAAAAAAAAAAAAAAAA
        + delete target of AAAAAAAAAAAAAAAAAAAAAA: []
        + delete target epoch
        + delete member AAAAAAAAAAAAAAAAAAAAAA
        + delete partition metadata
        + delete consumer group
        + write classic group: generation 2, members 1
        < 2 generation 2
        = classic group, 1 members in its record
    "#]]);
}

#[test]
fn an_upgrade_is_rejected_unless_the_migration_policy_allows_it() {
    let mut scenario = one_classic("disabled");
    scenario.consumer_heartbeats(2, "c joins", join("c", &["a"]));
    scenario.heartbeats(1, "a", 1);
    scenario.expect(expect![[r#"
        > c joins
        < 2 GROUP_ID_NOT_FOUND "Cannot upgrade classic group g to consumer group because online upgrade is disabled."
        > a sends Heartbeat
        < 1 NONE
        = classic group, 1 members in its record
    "#]]);
    let mut scenario = one_classic("downgrade");
    scenario.consumer_heartbeats(2, "c joins", join("c", &["a"]));
    scenario.expect(expect![[r#"
        > c joins
        < 2 GROUP_ID_NOT_FOUND "Cannot upgrade classic group g to consumer group because online upgrade is disabled."
        = classic group, 1 members in its record
    "#]]);
}

#[test]
fn with_migration_disabled_a_consumer_group_rejects_classic_members() {
    let mut scenario = Scenario::of("disabled");
    scenario.consumer_heartbeats(1, "c joins", join("c", &["a"]));
    scenario.joins(2, "a", &[]);
    scenario.expect(expect![[r#"
        > c joins
        + write member c
        + write group epoch 2
        + write target of c: [0, 1, 2, 3]
        + write target epoch 2
        + write c at epoch 2: assigned [0, 1, 2, 3], revoking []
        < 1 epoch 2, assigned [0, 1, 2, 3]
        > a joins as a classic member
        < 2 INCONSISTENT_GROUP_PROTOCOL
        = consumer group, Stable, epoch 2: c (consumer) at epoch 2: assigned [0, 1, 2, 3]
    "#]]);
}

#[test]
fn classic_members_stay_in_a_consumer_group_if_downgrade_is_disabled() {
    let mut scenario = one_of_each("upgrade");
    scenario.consumer_heartbeats(1, "c leaves", beat("c", -1, None));
    scenario.heartbeats(2, "a", 3);
    scenario.joins(2, "a", &[]);
    scenario.syncs(2, "a", 4, &[]);
    scenario.expect(expect![[r#"
        > c leaves
        + delete state of c
        + delete target of c: []
        + delete member c
        + write group epoch 4
        < 1 epoch -1, unchanged
        > a sends Heartbeat
        < 2 REBALANCE_IN_PROGRESS
        > a joins as a classic member
        + write target of a: [0, 1, 2, 3]
        + write target epoch 4
        + write a at epoch 4: assigned [0, 1, 2, 3], revoking []
        < 2 generation 4
        > a sends SyncGroup
        < 2 assigned [0, 1, 2, 3]
        = consumer group, Stable, epoch 4: a (classic) at epoch 4: assigned [0, 1, 2, 3]
    "#]]);
}

#[test]
fn a_consumer_that_does_not_revoke_in_time_is_fenced() {
    let mut scenario = one_of_each("bidirectional");
    scenario.consumer_heartbeats(1, "c sends a heartbeat", beat("c", 2, None));
    scenario.text.clear();
    scenario.kit.now += 8_000;
    scenario.heartbeats(2, "a", 3);
    scenario.pass(999);
    scenario.pass(1);
    scenario.consumer_heartbeats(1, "c sends a heartbeat", beat("c", 2, None));
    scenario.expect(expect![[r#"
        > a sends Heartbeat
        < 2 NONE
        > 999 ms later
        > 1 ms later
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
        > c sends a heartbeat
        < 1 GROUP_ID_NOT_FOUND "Group g is not a consumer group."
        = classic group, 1 members in its record
    "#]]);
}

#[test]
fn a_classic_member_that_does_not_rejoin_in_time_is_fenced() {
    let mut scenario = one_of_each("upgrade");
    scenario.syncs(2, "a", 3, &[]);
    scenario.consumer_heartbeats(1, "c sends a heartbeat", beat("c", 2, None));
    scenario.consumer_heartbeats(1, "c has revoked partitions", owning("c", 2, &[0, 1]));
    scenario.heartbeats(2, "a", 3);
    scenario.text.clear();
    for _ in 0..4 {
        scenario.kit.now += 4_900;
        scenario.heartbeats(2, "a", 3);
        scenario.consumer_heartbeats(1, "c sends a heartbeat", beat("c", 3, None));
    }
    scenario.pass(400);
    scenario.expect(expect![[r#"
        > a sends Heartbeat
        < 2 REBALANCE_IN_PROGRESS
        > c sends a heartbeat
        < 1 epoch 3, unchanged
        > a sends Heartbeat
        < 2 REBALANCE_IN_PROGRESS
        > c sends a heartbeat
        < 1 epoch 3, unchanged
        > a sends Heartbeat
        < 2 REBALANCE_IN_PROGRESS
        > c sends a heartbeat
        < 1 epoch 3, unchanged
        > a sends Heartbeat
        < 2 REBALANCE_IN_PROGRESS
        > c sends a heartbeat
        < 1 epoch 3, unchanged
        > 400 ms later
        + delete state of a
        + delete target of a: []
        + delete member a
        + write group epoch 4
        = consumer group, Assigning, epoch 4: c (consumer) at epoch 3: assigned [0, 1]
    "#]]);
}

#[test]
fn classic_members_take_over_the_partitions_of_the_last_consumer() {
    let mut scenario = one_of_each("upgrade");
    scenario.consumer_heartbeats(1, "", beat("c", 2, None));
    scenario.consumer_heartbeats(1, "", owning("c", 2, &[0, 1]));
    scenario.joins(2, "a", &[]);
    scenario.syncs(2, "a", 3, &[]);
    scenario.consumer_heartbeats(1, "", beat("c", -1, None));
    scenario.text.clear();
    scenario.heartbeats(2, "a", 3);
    scenario.joins(2, "a", &[]);
    scenario.heartbeats(2, "a", 4);
    scenario.expect(expect![[r#"
        > a sends Heartbeat
        < 2 REBALANCE_IN_PROGRESS
        > a joins as a classic member
        + write target of a: [0, 1, 2, 3]
        + write target epoch 4
        + write a at epoch 4: assigned [0, 1, 2, 3], revoking []
        < 2 generation 4
        > a sends Heartbeat
        < 2 NONE
        = consumer group, Stable, epoch 4: a (classic) at epoch 4: assigned [0, 1, 2, 3]
    "#]]);
}

#[test]
fn a_group_with_only_classic_members_is_assigned_new_partitions() {
    let mut scenario = one_of_each("upgrade");
    scenario.consumer_heartbeats(1, "", beat("c", -1, None));
    scenario.joins(2, "a", &[]);
    scenario.syncs(2, "a", 4, &[]);
    scenario.text.clear();
    let mut cluster = ClusterView::clone(&scenario.kit.cluster);
    for (topic, byte) in [("b", 2), ("a", 1)] {
        let racks: Vec<Vec<Arc<str>>> = vec![vec![]; 5];
        cluster.insert(TopicName::from(topic), Topic { id: Uuid::from_bytes([byte; 16]), racks: racks.into() });
        scenario.event(&format!("topic {topic} gains partitions"), Event::ClusterView(Arc::new(cluster.clone())));
        scenario.heartbeats(2, "a", 4);
    }
    scenario.expect(expect![[r#"
        > topic b gains partitions
        > a sends Heartbeat
        < 2 NONE
        > topic a gains partitions
        > a sends Heartbeat
        < 2 REBALANCE_IN_PROGRESS
        = consumer group, Stable, epoch 4: a (classic) at epoch 4: assigned [0, 1, 2, 3]
    "#]]);
    scenario.joins(2, "a", &[]);
    scenario.text.clear();
    scenario.heartbeats(2, "a", 5);
    scenario.expect(expect![[r#"
        > a sends Heartbeat
        < 2 NONE
        = consumer group, Stable, epoch 5: a (classic) at epoch 5: assigned [0, 1, 2, 3, 4]
    "#]]);
}
