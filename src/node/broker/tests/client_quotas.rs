//! Client quotas over a socket: a client that exceeds its quota is throttled, and other clients are unaffected.

use std::net::SocketAddr;

use broker::Running;
use bytes::Bytes;
use client::{ChannelBuilder, RequestSender, ResponseReceiver};
use config::{NodeConfig, preset};
use host::clock::monotonic;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, HeaderVersion, Request, StrBytes};
use model::batch::{BatchBuilder, BatchSettings};
use model::{ErrorCode, Timestamp};

use crate::lab::{Lab, SECOND};

/// The size of each record's value, in bytes.
const RECORD: usize = 10_000;

/// Starts a single node, which measures rates over two one-second samples.
async fn node(dir: &tempfile::TempDir) -> Running {
    let mut settings = preset::single_node();
    let data = dir.path().display().to_string();
    let overrides = [
        ("listeners", "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0"),
        ("log.dirs", &data),
        ("quota.window.num", "2"),
        ("controller.quota.window.num", "2"),
    ];
    settings.extend(overrides.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
    Running::start(NodeConfig::from_settings(settings).unwrap()).await.unwrap()
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

struct Client {
    id: &'static str,
    requests: RequestSender,
    responses: ResponseReceiver,
}

impl Client {
    async fn connect(address: SocketAddr, id: &'static str) -> Self {
        let deadline = monotonic().plus_ms(30_000);
        let connected = client::connect("127.0.0.1", address.port(), &ChannelBuilder::default(), -1, deadline).await;
        let (requests, responses) = connected.unwrap();
        Self { id, requests, responses }
    }

    /// Sends a request without waiting for a response.
    async fn request<R: Request>(&mut self, version: i16, request: &R) {
        let frame = wire::client::encode_request(request, version, 0, self.id).unwrap();
        self.requests.send(&frame).await.unwrap();
    }

    async fn send<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        self.request(version, request).await;
        let mut frame = self.responses.next().await.unwrap();
        ResponseHeader::decode(&mut frame, R::Response::header_version(version)).unwrap();
        R::Response::decode(&mut frame, version).unwrap()
    }

    /// Sets a quota for a client id.
    async fn set_quota(&mut self, client_id: &str, key: &str, value: f64) {
        let response = self.send(1, &quota(client_id, key, value)).await;
        assert_eq!(response.entries[0].error_code, 0, "{response:?}");
    }

    /// Creates a topic with one partition. Returns the error and the throttle time.
    async fn create(&mut self, version: i16, topic: &str) -> (i16, i32) {
        let topic = CreatableTopic::default().with_name(TopicName(text(topic))).with_num_partitions(1);
        let request = CreateTopicsRequest::default().with_topics(vec![topic.with_replication_factor(1)]);
        let response = self.send(version, &request).await;
        (response.topics[0].error_code, response.throttle_time_ms)
    }

    /// Fetches from the beginning. Returns the number of record bytes and the throttle time.
    async fn fetch(&mut self) -> (usize, i32) {
        let partition = FetchPartition::default().with_partition_max_bytes(i32::MAX);
        let topic = FetchTopic::default().with_topic(TopicName(text("a"))).with_partitions(vec![partition]);
        let request = FetchRequest::default().with_max_bytes(i32::MAX).with_session_epoch(-1).with_topics(vec![topic]);
        let response = self.send(12, &request).await;
        let records =
            response.responses.iter().flat_map(|topic| &topic.partitions).filter_map(|it| it.records.as_ref());
        (records.map(Bytes::len).sum(), response.throttle_time_ms)
    }
}

fn quota(client_id: &str, key: &str, value: f64) -> AlterClientQuotasRequest {
    let entity = EntityData::default().with_entity_type(text("client-id")).with_entity_name(Some(text(client_id)));
    let quota = OpData::default().with_key(text(key)).with_value(value);
    let entry = EntryData::default().with_entity(vec![entity]).with_ops(vec![quota]);
    AlterClientQuotasRequest::default().with_entries(vec![entry])
}

fn produce(acks: i16, records: usize) -> ProduceRequest {
    let mut batch = BatchBuilder::new(BatchSettings::default());
    (0..records).for_each(|_| batch.append(None, Some(&[7; RECORD]), &[], Timestamp(1)));
    let partition = PartitionProduceData::default().with_records(Some(batch.build().unwrap()));
    let topic = TopicProduceData::default().with_name(TopicName(text("a"))).with_partition_data(vec![partition]);
    ProduceRequest::default().with_acks(acks).with_timeout_ms(30_000).with_topic_data(vec![topic])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn producers_and_consumers_are_throttled_above_their_quota() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir).await;
    let address = node.addresses()[0];
    let mut admin = Client::connect(address, "admin").await;
    assert_eq!(admin.create(7, "a").await, (0, 0));
    admin.set_quota("limited", "producer_byte_rate", 100_000.0).await;
    admin.set_quota("limited", "consumer_byte_rate", 100_000.0).await;

    // Exceed a small quota by far. The response must not wait for the throttle time, which is over two minutes.
    admin.set_quota("flooding", "producer_byte_rate", 1_000.0).await;
    admin.create(7, "b").await;
    let mut flood = produce(1, 15);
    flood.topic_data[0].name = TopicName(text("b"));
    let mut flooding = Client::connect(address, "flooding").await;
    let started = monotonic();
    let throttle_ms = flooding.send(9, &flood).await.throttle_time_ms;
    assert!(started.elapsed_ms() * 10 < u64::try_from(throttle_ms).unwrap(), "throttled for {throttle_ms} ms");
    drop(flooding);

    // Exceed the quota. The broker should delay the next request by the throttle time.
    let mut limited = Client::connect(address, "limited").await;
    let started = monotonic();
    let throttle_ms = limited.send(9, &produce(1, 15)).await.throttle_time_ms;
    assert!((450..600).contains(&throttle_ms), "{throttle_ms}");
    limited.send(3, &ApiVersionsRequest::default().with_client_software_name(text("a"))).await;
    assert!(started.elapsed_ms() >= 450, "{}", started.elapsed_ms());
    // An acks=0 request gets no response, so time the next request to check that the client is throttled.
    let started = monotonic();
    limited.request(9, &produce(0, 15)).await;
    limited.send(3, &ApiVersionsRequest::default().with_client_software_name(text("a"))).await;
    assert!(started.elapsed_ms() >= 200, "{}", started.elapsed_ms());

    for _ in 0..9 {
        assert_eq!(admin.send(9, &produce(1, 1)).await.throttle_time_ms, 0);
    }
    let (total_bytes, _) = admin.fetch().await;
    assert!(total_bytes > 39 * RECORD);
    // Fetch from offset 0 repeatedly, until the first batch has arrived three times. That batch exceeds the quota for
    // one window, but the broker still sends all of it. Throttled responses should have no records.
    let mut consumer = Client::connect(address, "limited").await;
    let mut fetched = 0;
    let started = monotonic();
    while fetched < 3 * 15 * RECORD {
        let (bytes, throttle_ms) = consumer.fetch().await;
        assert!((bytes == 0) == (throttle_ms > 0), "{bytes} bytes, throttled for {throttle_ms} ms");
        fetched += bytes;
    }
    assert!(started.elapsed_ms() >= 2_000, "{fetched} bytes in {} ms", started.elapsed_ms());
    assert_eq!(admin.fetch().await, (total_bytes, 0));
    node.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_brokers_connections_for_internal_topics_are_not_throttled() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir).await;
    let mut admin = Client::connect(node.addresses()[0], "admin").await;
    assert_eq!(admin.create(7, "a").await, (0, 0));
    admin.send(9, &produce(1, 15)).await;
    for (id, is_throttled) in
        [("broker-2-schemas", false), ("broker-2-remote-log-metadata", false), ("broker-2-orders", true)]
    {
        admin.set_quota(id, "consumer_byte_rate", 1_000.0).await;
        let (bytes, throttle_ms) = Client::connect(node.addresses()[0], id).await.fetch().await;
        assert_eq!((bytes == 0, throttle_ms > 0), (is_throttled, is_throttled), "{id}");
        admin.set_quota(id, "producer_byte_rate", 1_000.0).await;
        let response = Client::connect(node.addresses()[0], id).await.send(9, &produce(1, 15)).await;
        assert_eq!(response.throttle_time_ms > 0, is_throttled, "{id}");
    }
    node.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn controller_mutations_above_the_quota_are_rejected_or_throttled() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir).await;
    let mut admin = Client::connect(node.addresses()[0], "admin").await;
    admin.set_quota("limited", "controller_mutation_rate", 0.5).await;
    let mut limited = Client::connect(node.addresses()[0], "limited").await;
    assert_eq!(limited.create(5, "a").await, (0, 0));
    let (error, throttle_ms) = limited.create(5, "b").await;
    assert!(error == 0 && (1_000..2_001).contains(&throttle_ms), "{throttle_ms}");
    let mut another = Client::connect(node.addresses()[0], "limited").await;
    let (error, throttle_ms) = another.create(7, "c").await;
    assert!(error == ErrorCode::ThrottlingQuotaExceeded.code() && throttle_ms > 0, "{error}, {throttle_ms} ms");
    assert_eq!(another.create(7, "c").await, (0, 0), "the retry should succeed once the connection is unmuted");
    assert_eq!(admin.create(7, "d").await, (0, 0));
    node.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_are_throttled_above_their_request_percentage_quota() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir).await;
    let mut admin = Client::connect(node.addresses()[0], "admin").await;
    admin.set_quota("limited", "request_percentage", 0.001).await;
    let mut limited = Client::connect(node.addresses()[0], "limited").await;
    let mut total_throttle_ms = 0;
    for _ in 0..3 {
        total_throttle_ms += limited.send(12, &MetadataRequest::default()).await.throttle_time_ms;
        assert_eq!(admin.send(12, &MetadataRequest::default()).await.throttle_time_ms, 0);
    }
    assert!(
        (1_000..=2_000).contains(&total_throttle_ms),
        "each request after the first should be throttled for up to a second; total: {total_throttle_ms} ms"
    );
    node.stop().await.unwrap();
}

#[test]
fn a_pipelined_burst_stops_at_the_quota() {
    let lab = Lab::start();
    lab.create("a", 1, &[1, 2], &[]);
    // The window of ten seconds has room for ten requests.
    assert_eq!(lab.call(1, 1, &quota("burst", "producer_byte_rate", RECORD as f64 * 1.05)).entries[0].error_code, 0);
    lab.world.run_for(SECOND);
    // No request is answered while the follower is in the ISR and does not fetch.
    lab.node(2).pause();
    lab.node(3).spawn(async {
        let connected = client::connect("node1", 9092, &ChannelBuilder::default(), -1, monotonic().plus(SECOND)).await;
        let (requests, _responses) = connected.unwrap();
        let frame = wire::client::encode_request(&produce(-1, 1), 9, 0, "burst").unwrap();
        requests.send(&frame.repeat(60)).await.unwrap();
        std::future::pending::<()>().await;
    });
    lab.world.run_for(SECOND);
    assert_eq!(lab.write(1, "a", 0, 1), (0, 11), "the requests within the quota and one more should be stored");
    lab.node(2).resume();
    lab.world.run_for(10 * SECOND);
    let (_, stored) = lab.write(1, "a", 0, 1);
    assert!((13..30).contains(&stored), "the rest should follow at the rate of the quota: {stored}");
}
