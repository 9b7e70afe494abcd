//! Finds out whether the client may make a change, for previews of requests that have no `validate_only` (KIP-430).

use client::cluster::{Cluster, CoordinatorType};
use client::protocol::{string, topic_name};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    DescribeClusterRequest, DescribeGroupsRequest, DescribeGroupsResponse, GroupId, MetadataRequest,
};
use model::ErrorCode;
use model::acl::AclOperation;

use crate::error::{self, ToolError};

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
    let request = MetadataRequest::default()
        .with_topics(Some(vec![MetadataRequestTopic::default().with_name(Some(topic_name(topic)))]))
        .with_allow_auto_topic_creation(false)
        .with_include_topic_authorized_operations(true);
    let found = cluster.call(&request).await?.topics.into_iter().next().unwrap_or_default();
    let subject = format!("topic {topic}");
    error::check(found.error_code, Some(&subject))?;
    require(found.topic_authorized_operations, operation, ErrorCode::TopicAuthorizationFailed, &subject)
}

/// Checks that the client may perform an operation on a group. DescribeGroups reports a client's rights only for
/// classic groups that exist.
///
/// # Errors
/// The client lacks the right, or the coordinator does not respond.
pub async fn on_group(cluster: &mut Cluster, group: &str, operation: AclOperation) -> Result<(), ToolError> {
    if !cluster.has_coordinators(CoordinatorType::Group).await? {
        return Ok(());
    }
    let request = DescribeGroupsRequest::default().with_groups(vec![GroupId(string(group))]);
    let request = request.with_include_authorized_operations(true);
    let code = |response: &DescribeGroupsResponse| response.groups.first().map_or(0, |group| group.error_code);
    let response = cluster.call_coordinator(CoordinatorType::Group, group, &request, code).await?;
    let operations = response.groups.first().map_or(NOT_REPORTED, |group| group.authorized_operations);
    require(operations, operation, ErrorCode::GroupAuthorizationFailed, &format!("group {group}"))
}

/// The value of `authorized_operations` if the broker has not filled it in.
const NOT_REPORTED: i32 = i32::MIN;

fn require(operations: i32, operation: AclOperation, code: ErrorCode, subject: &str) -> Result<(), ToolError> {
    match operations == NOT_REPORTED || operations & (1 << operation.code()) != 0 {
        true => Ok(()),
        false => Err(ToolError::kafka(code, format!("no ACL allows {} on {subject}", operation.name()))),
    }
}
