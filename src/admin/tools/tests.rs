//! Failures that are hard to bring about in a real cluster.

mod older_brokers;
mod stalled_reads;
mod unknown_items;

use std::time::Duration;

use client::mock::{Respond, encode, mock};
use client::protocol::string;
use kafka_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use kafka_protocol::messages::describe_configs_response::DescribeConfigsResult;
use kafka_protocol::messages::{
    BrokerId, DescribeClusterResponse, DescribeConfigsResponse, DescribeLogDirsResponse, DescribeQuorumResponse,
    DescribeTopicPartitionsResponse, ListPartitionReassignmentsResponse,
};
use model::ErrorCode;
use wire::ApiKey;

use crate::queries;

/// Returns a DescribeConfigs response for the topic `orders`, without values.
pub fn topic_configs(error: ErrorCode) -> DescribeConfigsResponse {
    let result = DescribeConfigsResult::default().with_resource_type(2).with_resource_name(string("orders"));
    DescribeConfigsResponse::default().with_results(vec![result.with_error_code(error.code())])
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
            ApiKey::DescribeTopicPartitions => encode(&DescribeTopicPartitionsResponse::default(), version),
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

#[tokio::test(flavor = "multi_thread")]
async fn what_was_done_before_an_error_is_reported() {
    use kafka_protocol::messages::delete_acls_response::{
        DeleteAclsFilterResult, DeleteAclsMatchingAcl, DeleteAclsResponse,
    };

    use crate::commands::running::ClusterCommand as _;

    let respond: Respond = |_, version| {
        let acl = DeleteAclsMatchingAcl::default().with_principal(string("User:alice"));
        let removed = DeleteAclsFilterResult::default().with_matching_acls(vec![acl]);
        let failed = DeleteAclsFilterResult::default().with_error_code(ErrorCode::UnknownServerError.code());
        encode(&DeleteAclsResponse::default().with_filter_results(vec![failed, removed]), version)
    };
    let command =
        <crate::commands::front_ends::Command as clap::Parser>::parse_from(["acl", "remove", "--topic=a", "--topic=b"]);
    let report = command.run_on(&mut mock(&[1], respond).await).await.unwrap();
    assert!(report.text().contains("User:alice") && report.exit_code() == 1);
    assert_eq!(report.json()["error"]["code"], "UNKNOWN_SERVER_ERROR");
}

/// Responds like a cluster with no active controller. Broker 2 is down, but there is no controller to fence it.
fn with_dead_broker(key: ApiKey, version: i16) -> Vec<u8> {
    let code = ErrorCode::RequestTimedOut.code();
    let broker = DescribeClusterBroker::default().with_broker_id(BrokerId(2));
    match key {
        ApiKey::DescribeQuorum => encode(&DescribeQuorumResponse::default().with_error_code(code), version),
        ApiKey::DescribeCluster => encode(&DescribeClusterResponse::default().with_brokers(vec![broker]), version),
        ApiKey::DescribeConfigs => encode(&topic_configs(ErrorCode::None), version),
        ApiKey::DescribeTopicPartitions => encode(&DescribeTopicPartitionsResponse::default(), version),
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
    cluster.patience.give_up_on(2, &client::ClientError::Connection("frozen".to_owned()));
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
    assert!(crate::queries::txn::producers::producers(&mut cluster, partitions).await.unwrap().is_empty());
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

#[tokio::test(flavor = "multi_thread")]
async fn partitions_that_cannot_be_checked_for_transactions_are_reported() {
    let cluster = mock(&[-1], with_dead_broker).await;
    let report = queries::run(cluster, &["txn", "blocking"].map(str::to_owned)).await.unwrap();
    assert!(report.has_failures());
    assert_eq!(report.json()["unchecked"][0], "orders-0");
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
