//! Finds out whether the client may make a change, for previews of requests that have no `validate_only` (KIP-430).

use std::collections::BTreeMap;

use client::admin::groups::ListedGroup;
use client::cluster::Cluster;
use client::protocol::topic_name;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{DescribeClusterRequest, MetadataRequest};
use model::ErrorCode;
use model::acl::AclOperation;

use crate::frame::error::{self, ToolError};

/// Checks that the client may alter the cluster.
///
/// # Errors
/// It may not, or the broker does not respond.
pub async fn alter_cluster(cluster: &mut Cluster) -> Result<(), ToolError> {
    on_cluster(cluster, AclOperation::Alter).await
}

/// Checks that the client may perform an operation on the cluster.
///
/// # Errors
/// The client lacks the right, or the broker does not respond.
pub async fn on_cluster(cluster: &mut Cluster, operation: AclOperation) -> Result<(), ToolError> {
    let request = DescribeClusterRequest::default().with_include_cluster_authorized_operations(true);
    let operations = cluster.call(&request).await?.cluster_authorized_operations;
    require(operations, operation, ErrorCode::ClusterAuthorizationFailed, "the cluster")
}

/// Checks that a topic exists, and that the client may perform an operation on it.
///
/// # Errors
/// The topic does not exist, the client lacks the right, or the broker does not respond.
pub async fn on_topic(cluster: &mut Cluster, topic: &str, operation: AclOperation) -> Result<(), ToolError> {
    on_topics(cluster, &[topic.to_owned()], operation).await?.into_values().collect()
}

/// Works like [`on_topic`] for many topics, and returns the result for each.
///
/// # Errors
/// The broker does not respond.
pub async fn on_topics(
    cluster: &mut Cluster,
    topics: &[String],
    operation: AclOperation,
) -> Result<BTreeMap<String, Result<(), ToolError>>, ToolError> {
    let topic = |name: &String| MetadataRequestTopic::default().with_name(Some(topic_name(name)));
    let request = MetadataRequest::default()
        .with_topics(Some(topics.iter().map(topic).collect()))
        .with_allow_auto_topic_creation(false)
        .with_include_topic_authorized_operations(true);
    let mut results = BTreeMap::new();
    for found in cluster.call(&request).await?.topics {
        let name = client::leaders::name(&found).to_string();
        let subject = format!("topic {name}");
        let right =
            require(found.topic_authorized_operations, operation, ErrorCode::TopicAuthorizationFailed, &subject);
        results.insert(name, error::check(found.error_code, Some(&subject)).and(right));
    }
    Ok(results)
}

/// Checks that the client may perform an operation on a group, as far as its coordinator has reported the rights.
///
/// # Errors
/// The client lacks the right.
pub fn on_group(group: &ListedGroup, operation: AclOperation) -> Result<(), ToolError> {
    let operations = group.operations.unwrap_or(NOT_REPORTED);
    require(operations, operation, ErrorCode::GroupAuthorizationFailed, &format!("group {}", group.name))
}

/// The value of `authorized_operations` if the broker has not filled it in.
const NOT_REPORTED: i32 = i32::MIN;

fn require(operations: i32, operation: AclOperation, code: ErrorCode, subject: &str) -> Result<(), ToolError> {
    match operations == NOT_REPORTED || operations & (1 << operation.code()) != 0 {
        true => Ok(()),
        false => Err(ToolError::kafka(code, format!("no ACL allows {} on {subject}", operation.name()))),
    }
}
