//! A lag is either complete, or says that it is not.

use std::net::TcpStream;

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    ConsumerGroupHeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, RequestHeader,
    ResponseHeader, SaslAuthenticateRequest, SaslHandshakeRequest, SyncGroupRequest,
};
use kafka_protocol::protocol::{self, Decodable as _, Encodable as _, HeaderVersion};
use tools::queries::Report;

use super::*;

const QUICK_GROUPS: [(&str, &str); 3] = [
    ("offsets.topic.num.partitions", "1"),
    ("share.coordinator.state.topic.num.partitions", "1"),
    ("group.initial.rebalance.delay.ms", "0"),
];

async fn run(console: &Console, user: &str, line: &str) -> Result<Report, ToolError> {
    tools::queries::run(connect_as(console, user).await, &Vec::from_iter(line.split(' ').map(String::from))).await
}

async fn prepare(console: &Console, lines: &[&str]) {
    for line in lines {
        let report = run(console, "root", line).await.unwrap();
        assert!(!report.has_failures(), "{line}: {report:?}");
    }
}

/// Repeats a command until its output has this text. A change takes a moment to reach the broker.
async fn until(console: &Console, user: &str, line: &str, text: &str) -> Report {
    let started = host::clock::monotonic();
    loop {
        match run(console, user, line).await {
            Ok(report) if report.text().contains(text) => return report,
            other => assert!(started.elapsed_ms() < 30_000, "`{line}` lacks {text}: {other:?}"),
        }
        host::task::sleep(Duration::from_millis(10)).await;
    }
}

/// The only member of the classic group `billing`. Ottla's own client does not speak the classic protocol.
struct ClassicMember {
    stream: TcpStream,
    joined: JoinGroupResponse,
}

impl ClassicMember {
    /// Joins with a subscription to `orders`, which leaves the group rebalancing.
    fn join(console: &Console) -> Self {
        let text = StrBytes::from_static_str;
        let stream = TcpStream::connect(&console.listener.address).unwrap();
        let mut member = Self { stream, joined: JoinGroupResponse::default() };
        member.send(1, &SaslHandshakeRequest::default().with_mechanism(text("PLAIN")));
        member.send(1, &SaslAuthenticateRequest::default().with_auth_bytes(Bytes::from_static(b"\0root\0secret")));
        let subscription = Bytes::from_static(b"\0\0\0\0\0\x01\0\x06orders\xff\xff\xff\xff");
        let protocol = JoinGroupRequestProtocol::default().with_name(text("range")).with_metadata(subscription);
        let request = JoinGroupRequest::default()
            .with_group_id(text("billing").into())
            .with_session_timeout_ms(300_000)
            .with_rebalance_timeout_ms(300_000)
            .with_protocol_type(text("consumer"))
            .with_protocols(vec![protocol]);
        member.joined = member.send(3, &request);
        assert_eq!(member.joined.error_code, 0);
        member
    }

    /// Ends the rebalance, and assigns only partition 0.
    fn sync(&mut self) {
        let id = self.joined.member_id.clone();
        let bytes = Bytes::from_static(b"\0\0\0\0\0\x01\0\x06orders\0\0\0\x01\0\0\0\0\xff\xff\xff\xff");
        let assignment = SyncGroupRequestAssignment::default().with_member_id(id.clone()).with_assignment(bytes);
        let request = SyncGroupRequest::default()
            .with_group_id(StrBytes::from_static_str("billing").into())
            .with_generation_id(self.joined.generation_id)
            .with_member_id(id)
            .with_assignments(vec![assignment]);
        assert_eq!(self.send(2, &request).error_code, 0);
    }

    fn leave(mut self) {
        let request = LeaveGroupRequest::default()
            .with_group_id(StrBytes::from_static_str("billing").into())
            .with_member_id(self.joined.member_id.clone());
        assert_eq!(self.send(2, &request).error_code, 0);
    }

    fn send<R: protocol::Request>(&mut self, version: i16, request: &R) -> R::Response {
        let mut frame = BytesMut::new();
        let header = RequestHeader::default().with_request_api_key(R::KEY).with_request_api_version(version);
        header.encode(&mut frame, R::header_version(version)).unwrap();
        request.encode(&mut frame, version).unwrap();
        let length = u32::try_from(frame.len()).unwrap().to_be_bytes();
        self.stream.write_all(&[&length[..], &frame[..]].concat()).unwrap();
        let mut length = [0; 4];
        self.stream.read_exact(&mut length).unwrap();
        let mut response = vec![0; u32::from_be_bytes(length) as usize];
        self.stream.read_exact(&mut response).unwrap();
        let mut response = Bytes::from(response);
        ResponseHeader::decode(&mut response, <R::Response as HeaderVersion>::header_version(version)).unwrap();
        R::Response::decode(&mut response, version).unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn added_partitions_count_unless_the_group_assigns_by_hand() {
    let (_dir, running, console) = start(&[&SECURED[..], &QUICK_GROUPS].concat()).await;
    let mut root = connect_as(&console, "root").await;
    write(&mut root, "orders", &[("key", "value")]).await;
    prepare(&console, &["group seek billing orders --to-latest", "group seek by-hand orders --to-latest"]).await;
    let mut member = ClassicMember::join(&console);
    let rebalancing = until(&console, "root", "group describe billing", "total lag: at least 0\n").await;
    assert!(rebalancing.missing()[0].reason.contains("while it rebalances"), "{rebalancing:?}");
    member.sync();
    prepare(&console, &["topic alter orders --partitions 3"]).await;
    let empty = until(&console, "root", "group describe billing", "\norders  2").await;
    assert!(empty.text().contains("total lag: 0\n"), "{empty:?}");

    for index in [1, 2, 2] {
        let mut batch = BatchBuilder::new(BatchSettings::default());
        batch.append(None, Some(b"order"), &[], host::clock::now());
        append(&mut root, "orders", index, batch.build().unwrap(), None).await;
    }
    let described = until(&console, "root", "group describe billing", "total lag: at least 3\n").await;
    assert!(!described.text().contains("lag in seconds: 0"), "{described:?}");
    let listed = run(&console, "root", "group list --lag").await.unwrap();
    assert_eq!(listed.json()["lags"], serde_json::json!({"billing": null, "by-hand": 0}));
    let (_, page) = users::as_user(&console, "root", request("/group", &[("name", "billing")], None)).await;
    assert!(page.contains("Lag in records</dt><dd>at least 3<") && page.contains(">at least 2<"), "{page}");

    // A group that has stopped has not caught up either.
    member.leave();
    let stopped = until(&console, "root", "group describe billing", "Empty").await;
    assert!(stopped.text().contains("total lag: at least 0\n"), "{stopped:?}");
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rebalancing_group_is_not_taken_for_one_that_reads_nothing() {
    let (_dir, running, console) = start(&[&SECURED[..], &QUICK_GROUPS].concat()).await;
    let mut root = connect_as(&console, "root").await;
    write(&mut root, "orders", &[("key", "value")]).await;
    prepare(&console, &["group seek done orders --to-latest"]).await;
    let mut member = ClassicMember::join(&console);
    let refusal = async |line: &str| match run(&console, "root", line).await {
        Ok(report) => report.text().to_owned(),
        Err(error) => error.to_string(),
    };
    let lines = ["config set --topic orders retention.bytes=0", "group delete-offsets billing orders --dry-run"];
    for line in lines {
        let text = refusal(line).await;
        assert!(text.contains("group billing does not report its topics while it rebalances"), "{line}: {text}");
    }
    member.sync();
    for (line, cause) in lines.into_iter().zip(["not all read by group billing", "GROUP_SUBSCRIBED_TO_TOPIC"]) {
        let text = refusal(line).await;
        assert!(text.contains(cause), "{line}: {text}");
    }
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hidden_topic_makes_a_lag_a_lower_bound_and_prevents_a_reset_of_all_topics() {
    let (_dir, running, console) = start(&[&SECURED[..], &QUICK_GROUPS].concat()).await;
    let mut root = connect_as(&console, "root").await;
    write(&mut root, "orders", &[("key", "value"); 5]).await;
    write(&mut root, "shop", &[("key", "value"); 2]).await;
    let lines = [
        "group seek both shop orders --to-earliest",
        "group seek shared shop orders --to-earliest --share",
        "group seek outside orders --to-earliest",
        "group seek inside shop --to-earliest",
        "acl add --allow-principal=User:alice --operation=Read --topic=shop --group=*",
    ];
    prepare(&console, &lines).await;
    ClassicMember::join(&console).sync();
    let text = StrBytes::from_static_str;
    let heartbeat = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(text("modern").into())
        .with_member_id(text("member"))
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(vec![text("orders").into()]))
        .with_topic_partitions(Some(vec![]));
    assert_eq!(root.call(&heartbeat).await.unwrap().error_code, 0);

    let inside = until(&console, "alice", "group describe inside", "total lag: 2\n").await;
    assert!(!format!("{:?}", inside.missing()).contains("describe"), "{inside:?}");
    for (group, lag) in [("both", 2), ("shared", 2), ("outside", 0), ("billing", 0), ("modern", 0)] {
        let line = format!("group describe {group}");
        let report = until(&console, "alice", &line, &format!("total lag: at least {lag}\n")).await;
        assert!(format!("{:?}", report.missing()).contains("may not describe all their topics"), "{report:?}");
        let (_, page) = get(&console, request("/group", &[("name", group)], Some("secret"))).await;
        assert!(page.contains(&format!("Lag in records</dt><dd>at least {lag}<")), "{page}");
        assert!(page.contains("may not describe all their topics"), "{page}");
        assert!(!page.contains("No offsets are committed.") && !page.contains("<dd>0 s<"), "{page}");
    }
    let listed = run(&console, "alice", "group list --lag").await.unwrap();
    let lags = serde_json::json!({
        "billing": null, "both": null, "inside": 2, "modern": null, "outside": null, "shared": null,
    });
    assert_eq!((&listed.json()["lags"], listed.exit_code()), (&lags, 0));
    assert_eq!(listed.missing()[0].what, "any groups that ACLs hide");
    let of_topic = run(&console, "alice", "group list --topic shop").await.unwrap();
    assert_eq!(of_topic.json()["lags"], serde_json::json!({"both": 2, "inside": 2, "shared": 2}));
    assert!(of_topic.has_failures(), "a group with hidden members may read the topic too: {of_topic:?}");

    for line in ["group seek both --to-latest", "group seek shared --to-latest", "group seek new --from-group both"] {
        let error = run(&console, "alice", line).await.unwrap_err().to_string();
        assert!(error.contains("has offsets in topics that this login may not describe"), "{line}: {error}");
    }
    until(&console, "root", "group describe both", "total lag: 7\n").await;
    for line in ["group seek both shop --to-latest", "group seek inside --to-latest"] {
        assert!(!run(&console, "alice", line).await.unwrap().has_failures(), "{line}");
    }
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_that_is_listed_but_hidden_has_an_unknown_lag() {
    let (_dir, running, console) = start(&[&SECURED[..], &QUICK_GROUPS].concat()).await;
    write(&mut connect_as(&console, "root").await, "orders", &[("key", "value")]).await;
    let lines = [
        "group seek own orders --to-earliest",
        "group seek foreign orders --to-earliest",
        "acl add --allow-principal=User:alice --operation=Describe --topic=orders --group=own --cluster",
    ];
    prepare(&console, &lines).await;
    let described = until(&console, "alice", "group describe", "total lag: 1\n").await;
    assert!(described.has_failures() && format!("{:?}", described.missing()).contains("foreign"), "{described:?}");
    let listed = until(&console, "alice", "group list --lag", "foreign").await;
    assert_eq!(listed.json()["lags"], serde_json::json!({"foreign": null, "own": 1}));
    running.stop().await.unwrap();
}
