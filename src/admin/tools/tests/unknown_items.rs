//! Configurations and log directories that a broker does not show are not taken for empty ones.

use client::mock::mock_with_versions;
use client::protocol::topic_name;
use kafka_protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};

use super::*;
use crate::queries::hidden;

/// The versions of Apache Kafka 2.8 that matter here.
const OLD: &[(ApiKey, i16)] =
    &[(ApiKey::DescribeLogDirs, 2), (ApiKey::DescribeQuorum, -1), (ApiKey::ListConfigResources, -1)];

/// Responds like broker 1 with these log directories.
fn with_dirs(dirs: Vec<DescribeLogDirsResult>, key: ApiKey, version: i16) -> Vec<u8> {
    let brokers = vec![DescribeClusterBroker::default().with_broker_id(BrokerId(1))];
    match key {
        ApiKey::DescribeLogDirs => encode(&DescribeLogDirsResponse::default().with_results(dirs), version),
        ApiKey::DescribeCluster => encode(&DescribeClusterResponse::default().with_brokers(brokers), version),
        ApiKey::ListPartitionReassignments => encode(&ListPartitionReassignmentsResponse::default(), version),
        ApiKey::DescribeConfigs => {
            let broker = DescribeConfigsResult::default().with_resource_type(4).with_resource_name(string("1"));
            encode(&DescribeConfigsResponse::default().with_results(vec![broker]), version)
        }
        key => panic!("unexpected request {key:?}"),
    }
}

fn dir_with(topic: &str) -> DescribeLogDirsResult {
    let partitions = vec![DescribeLogDirsPartition::default().with_partition_size(100)];
    let topic = DescribeLogDirsTopic::default().with_name(topic_name(topic)).with_partitions(partitions);
    DescribeLogDirsResult::default().with_topics(vec![topic])
}

#[tokio::test(flavor = "multi_thread")]
async fn the_empty_response_of_an_old_broker_is_a_refusal() {
    let mut cluster = mock_with_versions(&[], OLD, |key, version| with_dirs(Vec::new(), key, version)).await;
    assert_eq!(queries::brokers(&mut cluster).await.unwrap()[0].log_bytes, None);
    let drained = hidden::ensure_none_on(&mut cluster, &[1].into(), &[]).await;
    assert!(drained.unwrap_err().is(ErrorCode::ClusterAuthorizationFailed));
    assert!(!queries::health(&mut cluster, 90).await.unwrap().is_healthy);
    let missing = cluster.missing().take();
    assert!(missing.iter().any(|it| it.what.starts_with("the health of any topics")), "{missing:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_cluster_names_its_hidden_topics_in_its_log_directories() {
    let respond: Respond = |key, version| with_dirs(vec![dir_with("salaries")], key, version);
    let topics = hidden::all_topics(&mut mock_with_versions(&[], OLD, respond).await).await.unwrap();
    assert_eq!(topics, [queries::Resource::topic("salaries")]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_replicas_in_an_offline_directory_have_no_known_size() {
    let respond: Respond = |key, version| {
        let offline = DescribeLogDirsResult::default().with_error_code(ErrorCode::KafkaStorageError.code());
        with_dirs(vec![dir_with("orders"), offline.with_log_dir(string("/b"))], key, version)
    };
    let mut cluster = mock(&[1, 1], respond).await;
    assert_eq!(queries::brokers(&mut cluster).await.unwrap()[0].log_bytes, None);
    let cause = "the log directory /b of broker 1 is offline (KAFKA_STORAGE_ERROR)";
    assert_eq!(cluster.missing().take()[0].to_string(), format!("the log size of broker 1: {cause}"));
    let balanced = queries::run(cluster, &["cluster", "balance", "--dry-run"].map(str::to_owned)).await;
    assert_eq!(balanced.unwrap_err().to_string(), format!("the size of orders-1 is unknown: {cause}"));
}
