//! End-to-end tests of Ottla's own tagged fields: a topic's producers, and the history of classic and consumer groups.

use broker::Running;
use client::{ChannelBuilder, RequestSender, ResponseReceiver};
use config::{NodeConfig, preset};
use host::clock::monotonic;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, HeaderVersion, Message, Request, StrBytes};
use model::batch::{BatchBuilder, BatchSettings};
use model::{Timestamp, Uuid};
use wire::own_fields::{self, GroupHistory, TopicProducers};

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

async fn node(dir: &tempfile::TempDir) -> Running {
    let mut settings = preset::single_node();
    let data = dir.path().display().to_string();
    let overrides = [
        ("listeners", "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0"),
        ("log.dirs", &data),
        ("offsets.topic.num.partitions", "1"),
        ("group.initial.rebalance.delay.ms", "0"),
    ];
    settings.extend(overrides.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
    Running::start(NodeConfig::from_settings(settings).unwrap()).await.unwrap()
}

struct Client {
    id: &'static str,
    requests: RequestSender,
    responses: ResponseReceiver,
}

impl Client {
    async fn connect(node: &Running, id: &'static str) -> Self {
        let (port, deadline) = (node.addresses()[0].port(), monotonic().plus_ms(30_000));
        let connected = client::connect("127.0.0.1", port, &ChannelBuilder::default(), -1, deadline).await;
        let (requests, responses) = connected.unwrap();
        Self { id, requests, responses }
    }

    /// Sends a request in its newest version.
    async fn send<R: Request + Message>(&mut self, request: &R) -> R::Response {
        let version = R::VERSIONS.max;
        let frame = wire::client::encode_request(request, version, 0, self.id).unwrap();
        self.requests.send(&frame).await.unwrap();
        let mut frame = self.responses.next().await.unwrap();
        ResponseHeader::decode(&mut frame, R::Response::header_version(version)).unwrap();
        R::Response::decode(&mut frame, version).unwrap()
    }

    async fn create_topic(&mut self) {
        let name = text("orders").into();
        let topic = CreatableTopic::default().with_name(name).with_num_partitions(1).with_replication_factor(1);
        let response = self.send(&CreateTopicsRequest::default().with_topics(vec![topic])).await;
        assert_eq!(response.topics[0].error_code, 0);
    }

    /// Writes records to the topic.
    async fn write(&mut self, records: usize) {
        let mut batch = BatchBuilder::new(BatchSettings::default());
        (0..records).for_each(|_| batch.append(None, Some(b"value"), &[], Timestamp(1)));
        let id = self.send(&MetadataRequest::default().with_topics(None)).await.topics[0].topic_id;
        let partition = PartitionProduceData::default().with_records(Some(batch.build().unwrap()));
        let topic = TopicProduceData::default().with_topic_id(id).with_partition_data(vec![partition]);
        let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(10_000).with_topic_data(vec![topic]);
        assert_eq!(self.send(&request).await.responses[0].partition_responses[0].error_code, 0);
    }

    /// Waits until the group's coordinator is available and has finished loading.
    async fn find_coordinator(&mut self, group: &str) {
        let request = FindCoordinatorRequest::default().with_coordinator_keys(vec![text(group)]);
        while self.send(&request).await.coordinators[0].error_code != 0 {}
        let request = DescribeGroupsRequest::default().with_groups(vec![text(group).into()]);
        let is_loading = |code| [14, 15, 16].contains(&code);
        while is_loading(self.send(&request).await.groups[0].error_code) {}
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_knows_the_producers_of_its_topic() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir).await;
    let (mut shop, mut billing) = (Client::connect(&node, "shop").await, Client::connect(&node, "billing").await);
    shop.create_topic().await;
    shop.write(3).await;
    billing.write(1).await;
    shop.write(4).await;
    let topic = TopicRequest::default().with_name(text("orders").into()).with_partition_indexes(vec![0]);
    let request = DescribeProducersRequest::default().with_topics(vec![topic]);
    let fields = shop.send(&request).await.topics.remove(0).unknown_tagged_fields;
    assert!(fields.is_empty(), "only clients that request the field should get it");
    let request = request.with_unknown_tagged_fields(own_fields::request::<TopicProducers>());
    let fields = shop.send(&request).await.topics.remove(0).unknown_tagged_fields;
    let producers = own_fields::get::<TopicProducers>(&fields).unwrap().producers;
    let line = |it: &own_fields::TopicProducer| {
        assert!(it.bytes > it.records * 5 && it.interval_ms >= 1_000, "{it:?}");
        assert!((0..60_000).contains(&(host::clock::now().0 - it.last_write.0)), "{it:?}");
        format!("{} {} {} {}", it.client_id, it.client_host, it.principal, it.records)
    };
    let lines: Vec<String> = producers.iter().map(line).collect();
    assert_eq!(lines, ["shop 127.0.0.1 User:ANONYMOUS 7", "billing 127.0.0.1 User:ANONYMOUS 1"]);
    node.stop().await.unwrap();
}

fn reasons(fields: &own_fields::TaggedFields) -> Vec<String> {
    let history = own_fields::get::<GroupHistory>(fields).unwrap();
    history.events.into_iter().map(|event| format!("{} {}", event.client_id, event.text())).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_coordinator_of_a_classic_group_knows_its_history() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir).await;
    let mut client = Client::connect(&node, "shop").await;
    client.find_coordinator("g").await;
    let protocol = JoinGroupRequestProtocol::default().with_name(text("range"));
    let request = JoinGroupRequest::default()
        .with_group_id(text("g").into())
        .with_session_timeout_ms(10_000)
        .with_rebalance_timeout_ms(10_000)
        .with_protocol_type(text("connect"))
        .with_protocols(vec![protocol]);
    let member = client.send(&request).await.member_id;
    let request = request.with_member_id(member.clone()).with_reason(Some(text("a new worker")));
    assert_eq!(client.send(&request).await.error_code, 0);
    let leaving = MemberIdentity::default().with_member_id(member).with_reason(Some(text("the worker stops")));
    let request = LeaveGroupRequest::default().with_group_id(text("g").into()).with_members(vec![leaving]);
    assert_eq!(client.send(&request).await.members[0].error_code, 0);
    let request = DescribeGroupsRequest::default().with_groups(vec![text("g").into()]);
    assert!(client.send(&request).await.groups[0].unknown_tagged_fields.is_empty());
    let request = request.with_unknown_tagged_fields(own_fields::request::<GroupHistory>());
    let events = reasons(&client.send(&request).await.groups[0].unknown_tagged_fields);
    let expected = [
        "shop joined: a new worker",
        " generation 1 began (members: 1)",
        "shop left: the worker stops",
        " generation 2 began (members: 0)",
    ];
    assert_eq!(events[1..], expected, "these events should follow the coordinator's start event");
    node.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_coordinator_of_a_consumer_group_knows_its_history() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir).await;
    let mut client = Client::connect(&node, "shop").await;
    client.create_topic().await;
    client.find_coordinator("g").await;
    let request = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(text("g").into())
        .with_member_id(text(&Uuid::from_bytes([1; 16]).to_string()))
        .with_rebalance_timeout_ms(10_000)
        .with_subscribed_topic_names(Some(vec![text("orders").into()]))
        .with_topic_partitions(Some(vec![]));
    assert_eq!(client.send(&request).await.error_code, 0);
    assert_eq!(client.send(&request.with_member_epoch(-1)).await.error_code, 0);
    let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![text("g").into()]);
    assert!(client.send(&request).await.groups[0].unknown_tagged_fields.is_empty());
    let request = request.with_unknown_tagged_fields(own_fields::request::<GroupHistory>());
    let events = reasons(&client.send(&request).await.groups[0].unknown_tagged_fields);
    let expected =
        ["shop joined; topics: orders", " epoch 2 began with a new target assignment (members: 1)", "shop left"];
    assert_eq!(events[1..], expected, "these events should follow the coordinator's start event");
    node.stop().await.unwrap();
}
