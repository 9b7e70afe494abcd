//! A mock broker, and tests of failures that are hard to bring about in a real cluster.

mod older_brokers;

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;

use client::ChannelBuilder;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use kafka_protocol::messages::describe_configs_response::DescribeConfigsResult;
use kafka_protocol::messages::find_coordinator_response::Coordinator;
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::{
    ApiKey, ApiVersionsResponse, BrokerId, DescribeClusterResponse, DescribeConfigsResponse, DescribeLogDirsResponse,
    DescribeQuorumResponse, FindCoordinatorResponse, ListPartitionReassignmentsResponse, MetadataRequest,
    MetadataResponse, OffsetDeleteRequest, OffsetDeleteResponse, ResponseHeader,
};
use kafka_protocol::protocol::{Encodable, HeaderVersion};
use model::ErrorCode;

use crate::cluster::{Cluster, CoordinatorType};
use crate::protocol::{string, topic_name};
use crate::queries;

/// Returns the response for an API key and version, encoded with [`encode`].
pub type Respond = fn(ApiKey, i16) -> Vec<u8>;

/// Starts mock broker 1 and connects to it. The broker has one topic, `orders`. `leaders` holds the leader id of each
/// partition. `respond` handles all requests except ApiVersions and Metadata.
pub async fn mock(leaders: &'static [i32], respond: Respond) -> Cluster {
    mock_with_versions(leaders, &[], respond).await
}

/// Starts a [`mock`] whose newest versions of some APIs are those in `newest`. With -1, it lacks the API.
async fn mock_with_versions(leaders: &'static [i32], newest: &'static [(ApiKey, i16)], respond: Respond) -> Cluster {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let accept = move || {
        for stream in listener.incoming() {
            host::task::spawn_thread("connection", move || serve(stream.unwrap(), leaders, newest, respond)).unwrap();
        }
    };
    host::task::spawn_thread("broker", accept).unwrap();
    Cluster::open(vec![address.to_string()], ChannelBuilder::default()).await.unwrap()
}

/// Encodes a response with its header.
pub fn encode<R: Encodable + HeaderVersion>(response: &R, version: i16) -> Vec<u8> {
    let mut bytes = bytes::BytesMut::new();
    ResponseHeader::default().encode(&mut bytes, R::header_version(version)).unwrap();
    response.encode(&mut bytes, version).unwrap();
    bytes.to_vec()
}

/// Returns a DescribeConfigs response for the topic `orders`, without values.
pub fn topic_configs(error: ErrorCode) -> DescribeConfigsResponse {
    let result = DescribeConfigsResult::default().with_resource_type(2).with_resource_name(string("orders"));
    DescribeConfigsResponse::default().with_results(vec![result.with_error_code(error.code())])
}

fn serve(mut stream: TcpStream, leaders: &[i32], newest: &[(ApiKey, i16)], respond: Respond) -> std::io::Result<()> {
    loop {
        let mut length = [0; 4];
        stream.read_exact(&mut length)?;
        let mut request = vec![0_u8; u32::from_be_bytes(length) as usize];
        stream.read_exact(&mut request)?;
        let [key, version] = [0_usize, 2].map(|at| i16::from_be_bytes([request[at], request[at + 1]]));
        let response = match ApiKey::try_from(key).unwrap() {
            ApiKey::ApiVersions => {
                let newest = |key| newest.iter().find(|it| it.0 as i16 == key).map_or(i16::MAX, |it| it.1);
                let apis = (0..100).map(|key| ApiVersion::default().with_api_key(key).with_max_version(newest(key)));
                encode(&ApiVersionsResponse::default().with_api_keys(apis.collect()), version)
            }
            ApiKey::Metadata => encode(&metadata(stream.local_addr()?.port(), leaders), version),
            key => respond(key, version),
        };
        let (length, correlation_id) = ((response.len() as u32).to_be_bytes(), &request[4..8]);
        stream.write_all(&[&length[..], correlation_id, &response[4..]].concat())?;
    }
}

fn metadata(port: u16, leaders: &[i32]) -> MetadataResponse {
    let broker = MetadataResponseBroker::default()
        .with_node_id(BrokerId(1))
        .with_host(string("127.0.0.1"))
        .with_port(port.into());
    let partitions = leaders.iter().zip(0..).map(|(leader, index)| {
        MetadataResponsePartition::default().with_partition_index(index).with_leader_id(BrokerId(*leader))
    });
    let topic =
        MetadataResponseTopic::default().with_name(Some(topic_name("orders"))).with_partitions(partitions.collect());
    MetadataResponse::default().with_brokers(vec![broker]).with_topics(vec![topic]).with_controller_id(BrokerId(1))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_is_described_while_its_quorum_is_down() {
    let respond: Respond = |key, version| {
        let code = ErrorCode::RequestTimedOut.code();
        match key {
            ApiKey::DescribeQuorum => encode(&DescribeQuorumResponse::default().with_error_code(code), version),
            ApiKey::ListPartitionReassignments => {
                encode(&ListPartitionReassignmentsResponse::default().with_error_code(code), version)
            }
            ApiKey::DescribeCluster => encode(&DescribeClusterResponse::default(), version),
            ApiKey::DescribeConfigs => encode(&topic_configs(ErrorCode::None), version),
            key => panic!("unexpected request {key:?}"),
        }
    };
    let mut cluster = mock(&[-1], respond).await;
    let health = queries::health(&mut cluster, 90).await.unwrap();
    let subjects: Vec<&str> = health.problems.iter().map(|problem| problem.subject.as_str()).collect();
    assert_eq!(subjects, ["quorum", "topic orders"]);
    queries::brokers(&mut cluster).await.unwrap();
    assert_eq!(queries::partitions(&mut cluster, None).await.unwrap().len(), 1);
    queries::run(cluster, &["partition", "list"].map(str::to_owned)).await.unwrap();
    let reassigning = ["partition", "list", "--reassigning"].map(str::to_owned);
    assert!(queries::run(mock(&[-1], respond).await, &reassigning).await.is_err());
}

/// Responds like a cluster with no active controller. Broker 2 is down, but there is no controller to fence it.
fn with_dead_broker(key: ApiKey, version: i16) -> Vec<u8> {
    let code = ErrorCode::RequestTimedOut.code();
    let broker = DescribeClusterBroker::default().with_broker_id(BrokerId(2));
    match key {
        ApiKey::DescribeQuorum => encode(&DescribeQuorumResponse::default().with_error_code(code), version),
        ApiKey::DescribeCluster => encode(&DescribeClusterResponse::default().with_brokers(vec![broker]), version),
        ApiKey::DescribeConfigs => encode(&topic_configs(ErrorCode::None), version),
        key => panic!("unexpected request {key:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_health_check_does_not_wait_for_a_dead_leader() {
    let mut cluster = mock(&[2], with_dead_broker).await;
    let health = host::task::timeout(Duration::from_secs(20), queries::health(&mut cluster, 90)).await;
    let problems = health.expect("the dead leader should not be retried").unwrap().problems;
    let subjects: Vec<&str> = problems.iter().map(|problem| problem.subject.as_str()).collect();
    assert_eq!(subjects, ["quorum", "broker 2"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_query_does_not_wait_for_a_leader_known_to_be_dead() {
    let mut cluster = mock(&[2], with_dead_broker).await;
    cluster.accept_partial_results();
    cluster.patience.give_up_on(2, &crate::error::ToolError::Connection("frozen".to_owned()));
    let topic = host::task::timeout(Duration::from_secs(9), queries::topic(&mut cluster, "orders", 0..1)).await;
    let partitions = topic.expect("the dead leader should not be retried").unwrap().partitions;
    assert_eq!((partitions[0].leader, partitions[0].end_offset), (Some(2), None));
    assert_eq!(cluster.missing().take()[0].to_string(), "the offsets of orders-0: frozen");
}

#[tokio::test]
async fn the_health_check_tolerates_unreadable_topic_configs() {
    let deleted: Respond = |key, version| match key {
        ApiKey::DescribeConfigs => encode(&topic_configs(ErrorCode::UnknownTopicOrPartition), version),
        key => with_dead_broker(key, version),
    };
    let denied: Respond = |key, version| match key {
        ApiKey::DescribeConfigs => encode(&topic_configs(ErrorCode::TopicAuthorizationFailed), version),
        key => with_dead_broker(key, version),
    };
    for respond in [deleted, denied] {
        let health = queries::health(&mut mock(&[-1], respond).await, 90).await.unwrap();
        let subjects: Vec<&str> = health.problems.iter().map(|problem| problem.subject.as_str()).collect();
        assert_eq!(subjects, ["quorum", "topic orders", "broker 2"]);
    }
}

#[tokio::test]
async fn a_deleted_topic_has_no_hanging_transactions() {
    let mut cluster = mock(&[], with_dead_broker).await;
    let partitions = vec![model::TopicPartition::new("deleted", 0_i32)];
    assert!(crate::txn::hanging::find(&mut cluster, partitions, 0).await.unwrap().is_empty());
}

#[tokio::test]
async fn the_log_size_of_a_broker_is_unknown_if_access_is_denied() {
    let respond: Respond = |key, version| {
        let code = ErrorCode::ClusterAuthorizationFailed.code();
        let brokers = vec![DescribeClusterBroker::default().with_broker_id(BrokerId(1))];
        match key {
            ApiKey::DescribeCluster => encode(&DescribeClusterResponse::default().with_brokers(brokers), version),
            _ => encode(&DescribeLogDirsResponse::default().with_error_code(code), version),
        }
    };
    let brokers = queries::brokers(&mut mock(&[1], respond).await).await.unwrap();
    assert_eq!(brokers[0].log_bytes, None);
}

#[tokio::test]
async fn an_unreachable_coordinator_is_looked_up_again() {
    static OPEN_PORT: AtomicI32 = AtomicI32::new(0);
    // The first lookup returns port 1, which is closed.
    static NEXT_PORT: AtomicI32 = AtomicI32::new(1);
    let respond: Respond = |key, version| {
        if key == ApiKey::OffsetDelete {
            return encode(&OffsetDeleteResponse::default(), version);
        }
        let port = NEXT_PORT.swap(OPEN_PORT.load(Ordering::SeqCst), Ordering::SeqCst);
        let coordinator = Coordinator::default().with_host(string("127.0.0.1")).with_port(port);
        encode(&FindCoordinatorResponse::default().with_coordinators(vec![coordinator]), version)
    };
    let mut cluster = mock(&[], respond).await;
    let brokers = cluster.metadata(&MetadataRequest::default()).await.unwrap().brokers;
    OPEN_PORT.store(brokers[0].port, Ordering::SeqCst);
    let code = |response: &OffsetDeleteResponse| response.error_code;
    cluster.call_coordinator(CoordinatorType::Group, "billing", &OffsetDeleteRequest::default(), code).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn partitions_that_cannot_be_checked_for_transactions_are_reported() {
    let cluster = mock(&[-1], with_dead_broker).await;
    let report = queries::run(cluster, &["txn", "blocking"].map(str::to_owned)).await.unwrap();
    assert!(report.has_failures());
    assert_eq!(report.json()["unchecked"][0], "orders-0");
}

#[tokio::test]
async fn a_listener_that_answers_with_a_tls_alert_is_named_as_such() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let answer = move || {
        let (mut stream, _) = listener.accept()?;
        stream.read_exact(&mut [0; 4])?;
        stream.write_all(&[21, 3, 3, 0, 2, 2, 10])
    };
    host::task::spawn_thread("broker", answer).unwrap();
    let error = Cluster::open(vec![address], ChannelBuilder::default()).await.unwrap_err().to_string();
    assert!(error.contains("if its listener uses TLS"), "{error}");
}

#[tokio::test]
async fn a_query_is_partial_only_if_that_is_accepted() {
    let respond: Respond = |_, version| encode(&kafka_protocol::messages::ListGroupsResponse::default(), version);
    // The mock returns its topic in place of `__consumer_offsets`.
    let mut cluster = mock(&[1, -1], respond).await;
    assert!(queries::groups(&mut cluster).await.unwrap_err().is(ErrorCode::CoordinatorNotAvailable));
    cluster.accept_partial_results();
    queries::groups(&mut cluster).await.unwrap();
    assert_eq!(cluster.missing().take()[0].what, "the groups whose coordinator is offline");
}
