//! The state of the metadata quorum.

use client::cluster::Cluster;
use client::protocol::topic_name;
use host::task::compiled_once;
use kafka_protocol::messages::DescribeQuorumRequest;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::describe_quorum_response::{self, Node, ReplicaState};
use model::{CLUSTER_METADATA, DirectoryId};
use serde::Serialize;
use wire::own_fields::{self, NodeTroubles};

use crate::frame::error::{self, ToolError};

/// The metadata quorum.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Quorum {
    /// The node id of the active controller; -1 if there is none.
    pub leader: i32,
    /// The leader epoch.
    pub leader_epoch: i32,
    /// The offset up to which all records are committed.
    pub high_watermark: i64,
    /// The voters first, then the observers.
    pub nodes: Vec<QuorumNode>,
    /// The nodes that are known to be controllers. Apache Kafka names only the voters.
    #[serde(skip)]
    pub controllers: Vec<i32>,
    /// The lasting failures of the active controller.
    #[serde(skip)]
    pub troubles: Option<NodeTroubles>,
}

/// A node that replicates the metadata log.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct QuorumNode {
    /// The node id.
    pub id: i32,
    /// The role.
    pub role: Role,
    /// The log end offset; -1 if it is unknown.
    pub log_end_offset: i64,
    /// The number of records by which the node is behind the leader; null if its log end offset is unknown.
    pub lag: Option<i64>,
    /// The time since the node was last caught up, in milliseconds; null if it has not caught up yet.
    pub lag_ms: Option<i64>,
    /// The id of the directory with its metadata log; null for a voter of a static quorum.
    pub directory_id: Option<String>,
}

/// The role of a node in the quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// The active controller.
    Leader,
    /// A voter that is not the leader.
    Follower,
    /// A non-voting node that replicates the metadata log, such as a broker.
    Observer,
}

/// Returns the state of the quorum.
///
/// # Errors
/// No controller is active, or the client may not describe the cluster.
#[compiled_once]
pub async fn read(cluster: &mut Cluster) -> Result<Quorum, ToolError> {
    let (partition, controllers) = request(cluster).await?;
    let leader = partition.current_voters.iter().find(|voter| voter.replica_id == partition.leader_id);
    let (leader_end, now) = leader.map_or((-1, -1), |leader| (leader.log_end_offset, leader.last_caught_up_timestamp));
    let node = |replica: &ReplicaState, role: Role| QuorumNode {
        id: replica.replica_id.0,
        role: if replica.replica_id == partition.leader_id { Role::Leader } else { role },
        log_end_offset: replica.log_end_offset,
        lag: if replica.log_end_offset < 0 { None } else { Some(leader_end - replica.log_end_offset) },
        lag_ms: (replica.last_caught_up_timestamp >= 0).then_some(now - replica.last_caught_up_timestamp),
        directory_id: Some(DirectoryId::from(replica.replica_directory_id))
            .filter(|id| !id.is_zero())
            .map(|id| id.to_string()),
    };
    let voters = partition.current_voters.iter().map(|voter| node(voter, Role::Follower));
    let observers = partition.observers.iter().map(|observer| node(observer, Role::Observer));
    Ok(Quorum {
        leader: partition.leader_id.0,
        leader_epoch: partition.leader_epoch,
        high_watermark: partition.high_watermark,
        nodes: voters.chain(observers).collect(),
        controllers: controllers.iter().map(|node| node.node_id.0).collect(),
        troubles: own_fields::get(&partition.unknown_tagged_fields),
    })
}

/// Sends DescribeQuorum. Returns the state of the metadata log, and the controllers' addresses.
pub async fn request(cluster: &mut Cluster) -> Result<(describe_quorum_response::PartitionData, Vec<Node>), ToolError> {
    let topic = TopicData::default()
        .with_topic_name(topic_name(CLUSTER_METADATA))
        .with_partitions(vec![PartitionData::default().with_partition_index(0)]);
    let request = DescribeQuorumRequest::default().with_unknown_tagged_fields(own_fields::request::<NodeTroubles>());
    let response = cluster.call(&request.with_topics(vec![topic])).await?;
    error::check(response.error_code, response.error_message.as_deref())?;
    let partition = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
    let partition = partition.ok_or_else(|| ToolError::Connection("the response has no partition".into()))?;
    error::check(partition.error_code, partition.error_message.as_deref())?;
    Ok((partition, response.nodes))
}
