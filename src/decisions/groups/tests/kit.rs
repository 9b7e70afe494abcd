//! Test helpers that set up a coordinator and send it client requests.

use bytes::Bytes;
use machine::transcript::Transcript;
use model::{LeaderEpoch, Offset, PartitionIndex, Timestamp, Uuid};

use crate::*;

pub(super) type Script = Transcript<Groups>;

/// Creates the coordinator of an empty `__consumer_offsets` partition, at time 0.
pub(super) fn script() -> Script {
    with(Settings::default())
}

pub(super) fn with(settings: Settings) -> Script {
    let mut script = Script::new(Groups::new(settings));
    script.event("", Event::Loaded);
    script.text();
    script
}

/// Creates another coordinator that loads what `script` has written.
pub(super) fn take_over(script: &Script, settings: Settings) -> Script {
    let mut next = Script::new(Groups::new(Settings::default()));
    next.shard = machine::Shard::resume(Groups::new(settings), script.shard.latest().clone(), Offset(100));
    next.now = script.now;
    next
}

/// Sends a request from a client. The reply is addressed to `Token(client)`.
pub(super) fn send(script: &mut Script, client: u64, title: &str, request: Request) {
    script.event(title, Event::Request { to: Token(client), request });
}

/// Advances the time, with a tick at each deadline.
pub(super) fn pass(script: &mut Script, ms: i64) {
    let end = Timestamp(script.now.0 + ms);
    while let Some(at) = script.shard.machine().next_deadline().filter(|at| *at <= end) {
        script.now = script.now.max(at);
        script.event(&format!("{} ms", script.now.0), Event::Tick);
    }
    script.now = end;
}

/// A subscription as the Java consumer encodes it.
pub(super) fn subscription(topics: &[&str]) -> Bytes {
    let mut bytes = vec![0, 1, 0, 0, 0, topics.len() as u8];
    for topic in topics {
        bytes.extend([0, topic.len() as u8]);
        bytes.extend(topic.as_bytes());
    }
    bytes.extend([0xff; 4]); // No user data.
    bytes.extend([0; 4]); // No owned partitions.
    bytes.into()
}

pub(super) fn protocol(name: &str) -> Protocol {
    Protocol { name: name.into(), metadata: subscription(&["t"]) }
}

/// A JoinGroup request from a new member of the group `g`. The client predates KIP-394, so it needs no second join.
pub(crate) fn joining(client: &str) -> JoinGroup {
    JoinGroup {
        group: "g".into(),
        member: "".into(),
        instance: None,
        client_id: client.into(),
        client_host: "/h".into(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 60_000,
        protocol_type: "consumer".into(),
        protocols: vec![protocol("range")],
        requires_known_member: false,
        supports_skipping_assignment: true,
        reason: None,
        random_id: Uuid::ZERO,
    }
}

pub(super) fn joining_static(name: &str) -> JoinGroup {
    JoinGroup { instance: Some(name.into()), ..joining("c") }
}

/// The member id that the coordinator generates for the client id or instance id `name`.
pub(super) fn id(name: &str) -> String {
    format!("{name}-00000000-0000-0000-0000-000000000000")
}

/// A fixed UUID, for a topic id or for the member id of a restarted static member.
pub(super) fn uuid(n: u8) -> Uuid {
    Uuid::from_bytes([n; 16])
}

/// A JoinGroup request from the existing member `name`.
pub(super) fn rejoining(name: &str) -> JoinGroup {
    JoinGroup { member: id(name), ..joining(name) }
}

pub(super) fn syncing(name: &str, generation: i32, assignments: &[(&str, &str)]) -> SyncGroup {
    SyncGroup {
        group: "g".into(),
        member: id(name),
        instance: None,
        generation,
        protocol_type: Some("consumer".into()),
        protocol_name: Some("range".into()),
        assignments: assignments.iter().map(|(name, it)| (id(name), Bytes::copy_from_slice(it.as_bytes()))).collect(),
    }
}

pub(super) fn heartbeat_of(name: &str, generation: i32) -> Heartbeat {
    Heartbeat { group: "g".into(), member: id(name), instance: None, generation }
}

pub(super) fn join(script: &mut Script, client: u64, request: JoinGroup) {
    let name = request.instance.as_ref().unwrap_or(&request.client_id).clone();
    send(script, client, &format!("{name} joins"), Request::JoinGroup(request));
}

pub(super) fn sync(script: &mut Script, client: u64, request: SyncGroup) {
    send(script, client, "sync", Request::SyncGroup(request));
}

pub(super) fn heartbeat(script: &mut Script, client: u64, request: Heartbeat) {
    send(script, client, "heartbeat", Request::Heartbeat(request));
}

pub(super) fn leaving(member: &str, instance: Option<&str>) -> MemberIdentity {
    MemberIdentity { member: member.into(), instance: instance.map(Into::into), reason: None }
}

pub(super) fn leave(script: &mut Script, client: u64, members: Vec<MemberIdentity>) {
    send(script, client, "leave", Request::LeaveGroup(LeaveGroup { group: "g".into(), members }));
}

/// A stable group of these dynamic members, led by the first. The clock is at 6 s, and the transcript is empty.
pub(super) fn stable(names: &[&str]) -> Script {
    let mut script = script();
    for (client, name) in (1..).zip(names) {
        join(&mut script, client, joining(name));
    }
    pass(&mut script, 6_000);
    assigned(&mut script, names, 1);
    script.text();
    script
}

/// Sends SyncGroup from every member. Each member's assignment is simply its name.
pub(super) fn assigned(script: &mut Script, names: &[&str], generation: i32) {
    let all: Vec<_> = names.iter().map(|name| (*name, *name)).collect();
    for (client, name) in (1..).zip(names) {
        sync(script, client, syncing(name, generation, &all));
    }
}

/// An OffsetCommit request for partition 0 of `topic`, from a client that is not a member.
pub(crate) fn committing(topic: &str, offset: i64) -> OffsetCommit {
    OffsetCommit {
        group: "g".into(),
        member: "".into(),
        instance: None,
        generation: -1,
        knows_epochs: true,
        retention_ms: None,
        is_copy: false,
        topics: vec![CommitTopic {
            name: topic.into(),
            id: Uuid::ZERO,
            partitions: vec![CommitPartition {
                index: PartitionIndex(0),
                offset: Offset(offset),
                leader_epoch: LeaderEpoch::NONE,
                metadata: None,
            }],
        }],
    }
}

pub(super) fn commit(script: &mut Script, request: OffsetCommit) {
    send(script, 9, "commit", Request::OffsetCommit(request));
}

/// An OffsetFetch request for all offsets of the group `g`.
pub(crate) fn fetching() -> OffsetFetch {
    OffsetFetch { group: "g".into(), member: None, member_epoch: -1, topics: None, require_stable: false }
}

pub(super) fn fetch(script: &mut Script, request: OffsetFetch) {
    send(script, 9, "fetch", Request::OffsetFetch(request));
}

/// Returns the transcript without noise: random ids, subscriptions, and the empty fields of error responses.
pub(super) fn transcript(script: &mut Script) -> String {
    let metadata = format!("metadata: {:?}", subscription(&["t"]));
    let zero_topic_id = format!("id: {}, ", Uuid::ZERO);
    let empty_join_fields =
        r#"generation: -1, protocol_type: None, protocol_name: "", leader: "", skip_assignment: false, members: []"#;
    let text = script.text();
    let text =
        text.replace("-00000000-0000-0000-0000-000000000000", "").replace(", current_state_timestamp", ", since");
    text.replace(&metadata, "metadata: t")
        .replace(&metadata.replace("metadata", "subscription"), "subscription: t")
        .replace(empty_join_fields, "..")
        .replace(&zero_topic_id, "")
}
