//! Users with few rights make every call, on a node that has something to tell.

use std::time::Duration;

use bytes::Bytes;
use client::{ChannelBuilder, Login, RequestSender, ResponseReceiver};
use config::{NodeConfig, preset};
use host::clock::monotonic;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequest, OffsetCommitRequestTopic};
use kafka_protocol::messages::{
    CreateAclsRequest, CreateTopicsRequest, DescribeClusterRequest, FindCoordinatorRequest, GroupId, JoinGroupRequest,
    LeaveGroupRequest, ResponseHeader, TopicName,
};
use kafka_protocol::protocol::{Decodable, HeaderVersion, Message, Request};
use mirroring::{Answer, Refusal};
use model::ErrorCode;
use security::Mechanism;
use security::scram::ScramMechanism;
use wire::own_fields::{RegistryAnswer, TrafficQuery, request};

use super::*;
use crate::{FormatOptions, Running};

/// The name of the topic, the group and the subject. Only the user `admin` may see them.
const SECRET: &str = "secret";

async fn start(dir: &tempfile::TempDir) -> Running {
    let data = dir.path().display().to_string();
    let controller = format!("127.0.0.1:{}", crate::test_port::free_port());
    let listeners = format!("SASL_PLAINTEXT://127.0.0.1:0,CONTROLLER://{controller}");
    let jaas = r#"x.ScramLoginModule required username="admin" password="p";"#;
    let overrides = [
        ("listeners", listeners.as_str()),
        ("listener.security.protocol.map", "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
        ("controller.quorum.bootstrap.servers", &controller),
        ("inter.broker.listener.name", "SASL_PLAINTEXT"),
        ("sasl.enabled.mechanisms", "SCRAM-SHA-256"),
        ("sasl.mechanism.inter.broker.protocol", "SCRAM-SHA-256"),
        ("listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config", jaas),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:admin;User:ANONYMOUS"),
        ("ottla.schema.registry.listener", "127.0.0.1:0"),
        ("ottla.group.stall.ms", "1000"),
        ("offsets.topic.num.partitions", "1"),
        ("group.initial.rebalance.delay.ms", "0"),
        ("log.dirs", &data),
        preset::WITHOUT_SYNCS,
    ];
    let mut settings = preset::single_node();
    settings.extend(overrides.map(|(key, value)| (key.to_owned(), value.to_owned())));
    let config = NodeConfig::from_settings(settings).unwrap();
    let users = ["admin", "stranger", "viewer"].map(|name| {
        let user = format!("SCRAM-SHA-256=[name={name},password=p]");
        security::add_scram::parse(&user, Bytes::from_static(b"salt")).unwrap()
    });
    let options = FormatOptions { users: users.to_vec(), standalone: true, ..Default::default() };
    crate::format(&config, "b3R0bGEtdGVzdC1vZi0zIA", options).unwrap();
    Running::start(config).await.unwrap()
}

struct User {
    requests: RequestSender,
    responses: ResponseReceiver,
    deadline: host::clock::Instant,
}

impl User {
    async fn log_in(node: &Running, name: &str) -> Self {
        let mechanism = Mechanism::Scram(ScramMechanism::Sha256);
        let login = Some(Login::Password { mechanism, user: name.into(), password: "p".into() });
        let channel = ChannelBuilder { login, ..Default::default() };
        let (port, deadline) = (node.addresses()[0].port(), monotonic().plus_ms(60_000));
        let (requests, responses) = client::connect("127.0.0.1", port, &channel, -1, deadline).await.unwrap();
        Self { requests, responses, deadline }
    }

    /// Sends a request in its newest version.
    async fn send<R: Request + Message>(&mut self, request: &R) -> R::Response {
        self.send_in(R::VERSIONS.max, request).await
    }

    async fn send_in<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        assert!(monotonic() < self.deadline, "the test has waited too long");
        let frame = wire::client::encode_request(request, version, 0, "test").unwrap();
        self.requests.send(&frame).await.unwrap();
        let mut frame = self.responses.next().await.unwrap();
        ResponseHeader::decode(&mut frame, R::Response::header_version(version)).unwrap();
        R::Response::decode(&mut frame, version).unwrap()
    }

    async fn call(&mut self, fields: TaggedFields) -> TaggedFields {
        let request = DescribeClusterRequest::default().with_unknown_tagged_fields(fields);
        self.send(&request).await.unknown_tagged_fields
    }

    /// Returns the calls that have told this user something, or that it was allowed to make.
    async fn served_calls(&mut self) -> Vec<Call> {
        let mut served = Vec::new();
        for (call, ..) in CALLS {
            let answer = self.call(example(*call)).await;
            if is_served(*call, &answer) {
                served.push(*call);
            }
        }
        served
    }

    /// Commits an offset for the group, which gives it a lag.
    async fn commit(&mut self) {
        let topic = OffsetCommitRequestTopic::default().with_name(TopicName(SECRET.into()));
        let topics = vec![topic.with_partitions(vec![Default::default()])];
        let commit = OffsetCommitRequest::default().with_group_id(GroupId(SECRET.into())).with_topics(topics);
        // Version 9 is the last that identifies topics by name.
        assert_eq!(self.send_in(9, &commit).await.topics[0].partitions[0].error_code, 0);
    }

    /// Leaves the group after a missed poll, which gives the group a warning.
    async fn miss_a_poll(&mut self) {
        let find = FindCoordinatorRequest::default().with_coordinator_keys(vec![SECRET.into()]);
        self.send(&find).await;
        let mut join = JoinGroupRequest::default()
            .with_group_id(GroupId(SECRET.into()))
            .with_session_timeout_ms(10_000)
            .with_rebalance_timeout_ms(10_000)
            .with_protocol_type("connect".into())
            .with_protocols(vec![JoinGroupRequestProtocol::default().with_name("range".into())]);
        // The coordinator must load first. Then it hands out a member id, with which the member joins.
        loop {
            let response = self.send(&join).await;
            join.member_id = response.member_id;
            if response.error_code == 0 {
                break;
            }
            host::task::sleep(Duration::from_millis(10)).await;
        }
        let member = MemberIdentity::default().with_member_id(join.member_id).with_reason(Some("poll timeout".into()));
        let leave = LeaveGroupRequest::default().with_group_id(join.group_id).with_members(vec![member]);
        assert_eq!(self.send(&leave).await.members[0].error_code, 0);
    }
}

fn registry_call(method: &str, target: &str, body: &'static str) -> RegistryCall {
    RegistryCall { method: method.to_owned(), target: target.to_owned(), body: body.into(), ..Default::default() }
}

fn register(subject: &str) -> RegistryCall {
    registry_call("POST", &format!("/subjects/{subject}/versions"), r#"{"schema":"\"int\""}"#)
}

/// Makes a call look as if a broker had forwarded it for `admin`.
fn forwarded(call: RegistryCall) -> RegistryCall {
    RegistryCall { user: "admin".to_owned(), address: "127.0.0.1".to_owned(), ..call }
}

fn example(call: Call) -> TaggedFields {
    match call {
        Call::Activity => request::<BrokerReport>(),
        Call::Unread => with(&own_fields::UnreadQuery::default()),
        Call::InterBrokerLogin => request::<own_fields::InterBrokerLogin>(),
        Call::BrokersAudit => request::<own_fields::RecentAudit>(),
        Call::ControllersAudit => request::<own_fields::ControllersAudit>(),
        Call::BusiestClients => request::<own_fields::BusiestClients>(),
        Call::Refusals => request::<own_fields::RecentRefusals>(),
        Call::ConnectedClients => request::<own_fields::ConnectedClients>(),
        Call::TopicUse => with(&own_fields::TopicUseQuery { asks_for_needs: true, ..Default::default() }),
        Call::GroupWarnings => request::<own_fields::GroupWarnings>(),
        Call::TimeLags => with(&own_fields::TimeLagQuery { groups: vec![SECRET.to_owned()], ..Default::default() }),
        Call::Traffic => with(&TrafficQuery { has_all_topics: true, ..Default::default() }),
        Call::InFlight => with(&InFlightQuery { group: SECRET.to_owned(), ..Default::default() }),
        Call::Registry => with(&registry_call("GET", "/subjects", "")),
        Call::ForwardedRegistry => with(&forwarded(registry_call("GET", "/subjects", ""))),
        Call::MirrorQuery => Order::Describe { mirror: None, is_local: true, asks_source: false }.to_fields(),
        Call::MirrorOrder => Order::Delete { mirror: "m".to_owned() }.to_fields(),
    }
}

fn is_served(call: Call, answer: &TaggedFields) -> bool {
    match call {
        Call::GroupWarnings | Call::TimeLags | Call::Traffic | Call::Registry | Call::ForwardedRegistry => {
            answer.values().any(|bytes| String::from_utf8_lossy(bytes).contains(SECRET))
        }
        Call::MirrorQuery | Call::MirrorOrder => {
            let result = Result::<Answer, Refusal>::from_fields(answer).unwrap();
            !result.is_err_and(|refusal| refusal.code == ErrorCode::ClusterAuthorizationFailed.code())
        }
        Call::TopicUse => {
            let report: own_fields::TopicUseReport = own_fields::get(answer).unwrap();
            !report.topics.is_empty() || !report.needs.is_empty()
        }
        _ => !answer.is_empty(),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_without_rights_learns_and_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(&dir).await;
    let mut admin = User::log_in(&node, "admin").await;
    let topic = CreatableTopic::default().with_name(TopicName(SECRET.into()));
    let topics = vec![topic.with_num_partitions(1).with_replication_factor(1)];
    admin.send(&CreateTopicsRequest::default().with_topics(topics)).await;
    let (cluster, literal, describe, allow) = (4, 3, 8, 3);
    let acl = AclCreation::default()
        .with_resource_type(cluster)
        .with_resource_name("kafka-cluster".into())
        .with_resource_pattern_type(literal)
        .with_principal("User:viewer".into())
        .with_host("*".into())
        .with_operation(describe)
        .with_permission_type(allow);
    admin.send(&CreateAclsRequest::default().with_creations(vec![acl])).await;
    let registered: RegistryAnswer = own_fields::get(&admin.call(with(&register(SECRET))).await).unwrap();
    assert_eq!(registered.status, 200, "{registered:?}");
    admin.miss_a_poll().await;
    admin.commit().await;
    for call in [Call::GroupWarnings, Call::TimeLags] {
        while !is_served(call, &admin.call(example(call)).await) {
            host::task::sleep(Duration::from_millis(10)).await;
        }
    }

    let mut stranger = User::log_in(&node, "stranger").await;
    let mut viewer = User::log_in(&node, "viewer").await;
    assert_eq!(stranger.served_calls().await, []);
    assert_eq!(
        viewer.served_calls().await,
        [Call::BusiestClients, Call::Refusals, Call::ConnectedClients, Call::MirrorQuery]
    );
    assert_eq!(admin.served_calls().await, Vec::from_iter(CALLS.iter().map(|(call, ..)| *call)));

    let traffic: own_fields::TrafficReport = own_fields::get(&stranger.call(example(Call::Traffic)).await).unwrap();
    assert_eq!(traffic, own_fields::TrafficReport::default());

    let subjects = admin.call(example(Call::Registry)).await;
    for write in [register("new"), registry_call("DELETE", &format!("/subjects/{SECRET}"), "")] {
        for user in [&mut stranger, &mut viewer] {
            user.call(with(&write)).await;
            user.call(with(&forwarded(write.clone()))).await;
        }
    }
    assert_eq!(admin.call(example(Call::Registry)).await, subjects);
    node.stop().await.unwrap();
}
