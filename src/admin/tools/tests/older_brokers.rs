//! Commands against a broker with the API versions of Apache Kafka 2.8 and ZooKeeper.

use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};

use client::mock::mock_with_versions;
use client::protocol::topic_name;
use kafka_protocol::messages::delete_topics_response::DeletableTopicResult;
use kafka_protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use kafka_protocol::messages::offset_fetch_response::{OffsetFetchResponsePartition, OffsetFetchResponseTopic};
use kafka_protocol::messages::{
    DeleteTopicsResponse, FindCoordinatorResponse, ListOffsetsResponse, MetadataRequest, OffsetFetchResponse,
};

use super::*;
use crate::queries;

const VERSIONS: &[(ApiKey, i16)] = &[
    (ApiKey::DeleteTopics, 5),
    (ApiKey::DescribeCluster, 0),
    (ApiKey::DescribeLogDirs, 2),
    (ApiKey::DescribeQuorum, -1),
    (ApiKey::FindCoordinator, 3),
    (ApiKey::ListOffsets, 6),
    (ApiKey::Metadata, 11),
    (ApiKey::OffsetFetch, 7),
];

static PORT: AtomicI32 = AtomicI32::new(0);

fn respond(key: ApiKey, version: i16) -> Vec<u8> {
    static IS_FIRST_DELETION: AtomicBool = AtomicBool::new(true);
    let orders = topic_name("orders");
    match key {
        ApiKey::DescribeCluster => {
            let brokers = vec![DescribeClusterBroker::default().with_broker_id(BrokerId(1))];
            encode(&DescribeClusterResponse::default().with_brokers(brokers), version)
        }
        ApiKey::DescribeLogDirs => {
            encode(&DescribeLogDirsResponse::default().with_results(vec![Default::default()]), version)
        }
        ApiKey::DescribeConfigs => encode(&topic_configs(ErrorCode::None), version),
        ApiKey::ListPartitionReassignments => encode(&ListPartitionReassignmentsResponse::default(), version),
        ApiKey::FindCoordinator => {
            let found = FindCoordinatorResponse::default().with_node_id(BrokerId(1)).with_host(string("127.0.0.1"));
            encode(&found.with_port(PORT.load(Ordering::SeqCst)), version)
        }
        ApiKey::OffsetFetch => {
            let partitions = vec![OffsetFetchResponsePartition::default().with_committed_offset(4)];
            let topic = OffsetFetchResponseTopic::default().with_name(orders).with_partitions(partitions);
            encode(&OffsetFetchResponse::default().with_topics(vec![topic]), version)
        }
        ApiKey::ListOffsets => {
            let partitions = vec![ListOffsetsPartitionResponse::default().with_offset(10)];
            let topic = ListOffsetsTopicResponse::default().with_name(orders).with_partitions(partitions);
            encode(&ListOffsetsResponse::default().with_topics(vec![topic]), version)
        }
        ApiKey::DeleteTopics => {
            let is_first = IS_FIRST_DELETION.swap(false, Ordering::SeqCst);
            let code = if is_first { ErrorCode::NotController } else { ErrorCode::None };
            let result = DeletableTopicResult::default().with_name(Some(orders)).with_error_code(code.code());
            encode(&DeleteTopicsResponse::default().with_responses(vec![result]), version)
        }
        key => panic!("unexpected request {key:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_fit_the_versions_of_an_old_broker_and_reach_its_controller() {
    let mut cluster = mock_with_versions(&[1], VERSIONS, respond).await;
    PORT.store(cluster.metadata(&MetadataRequest::default()).await.unwrap().brokers[0].port, Ordering::SeqCst);
    assert_eq!(queries::brokers(&mut cluster).await.unwrap()[0].leaders, 1);
    let group = |name: &str| queries::ListedGroup {
        name: name.to_owned(),
        r#type: "classic".to_owned(),
        state: "Empty".to_owned(),
        coordinator: 1,
        ..Default::default()
    };
    let lags = queries::lags(&mut cluster, &[group("a"), group("b")], None).await.unwrap();
    assert_eq!(Vec::from_iter(lags.values().map(|lag| (lag.records.complete(), lag.seconds))), [(Some(6), None); 2]);
    assert!(cluster.missing().take()[0].to_string().ends_with("runs Apache Kafka, or an earlier release of Ottla"));
    let deleted = queries::run(cluster, &["topic", "delete", "orders"].map(str::to_owned)).await.unwrap();
    assert_eq!(deleted.text(), "orders: deleted\n");

    let health = queries::health(&mut mock_with_versions(&[], VERSIONS, respond).await, 90).await.unwrap();
    assert!(health.is_healthy, "{:?}", health.problems);
}
