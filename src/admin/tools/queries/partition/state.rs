//! The partitions of a cluster, with their reassignments.

use std::collections::BTreeMap;

use client::cluster::Cluster;
use client::protocol::{node_ids, topic_name};
use host::task::compiled_once;
use kafka_protocol::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{DescribeTopicPartitionsRequest, ListPartitionReassignmentsRequest, MetadataRequest};
use planning::plan::{self, Move};
use serde::Serialize;
use sorting::Order as _;

use crate::frame::error::{self, ToolError};

/// A partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PartitionState {
    /// The topic.
    pub topic: String,
    /// The id of the topic.
    #[serde(skip)]
    pub topic_id: model::TopicId,
    /// The partition number.
    pub partition: i32,
    /// The leader; missing if the partition is offline.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<i32>,
    /// The brokers with a replica, the preferred leader first.
    pub replicas: Vec<i32>,
    /// The in-sync replicas, sorted by node id.
    pub isr: Vec<i32>,
    /// The replicas that a reassignment adds.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub adding: Vec<i32>,
    /// The replicas that a reassignment removes on completion.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub removing: Vec<i32>,
    /// The eligible leader replicas (KIP-966). Only [`add_eligible_replicas`] fills them in.
    #[serde(skip)]
    pub eligible: Vec<i32>,
    /// The replicas whose brokers or log directories are offline. Only [`add_eligible_replicas`] fills them in.
    #[serde(skip)]
    pub offline: Vec<i32>,
    /// The broker that has led last. Only [`add_eligible_replicas`] fills it in.
    #[serde(skip)]
    pub last_leader: Option<i32>,
}

impl PartitionState {
    /// Returns `TOPIC-PARTITION`.
    pub fn name(&self) -> String {
        format!("{}-{}", self.topic, self.partition)
    }

    /// Returns the replicas that are neither in the ISR nor being added.
    pub fn lagging(&self) -> Vec<i32> {
        let is_lagging = |id: &&i32| !self.isr.contains(id) && !self.adding.contains(id);
        self.replicas.iter().filter(is_lagging).copied().collect()
    }

    /// Returns true if a reassignment is in progress.
    pub fn is_reassigning(&self) -> bool {
        !(self.adding.is_empty() && self.removing.is_empty())
    }

    /// Returns true if one of the `running` brokers has no replica, and so could take one over.
    pub fn has_spare_broker(&self, running: &[i32]) -> bool {
        let target = self.target();
        running.iter().any(|id| !target.contains(id))
    }

    /// Returns the replicas before the reassignment, or the current replicas if no reassignment is in progress.
    pub fn original(&self) -> Vec<i32> {
        self.replicas.iter().filter(|id| !self.adding.contains(id)).copied().collect()
    }

    /// Returns the replicas after the reassignment, or the current replicas if no reassignment is in progress.
    pub fn target(&self) -> Vec<i32> {
        self.replicas.iter().filter(|id| !self.removing.contains(id)).copied().collect()
    }

    /// Plans to move the partition to the replicas in `to`.
    pub(crate) fn move_to(&self, to: Vec<i32>) -> Move {
        Move::new(&self.for_plan(), to)
    }

    /// Returns what a planner needs to know.
    pub(crate) fn for_plan(&self) -> plan::Partition {
        let Self { topic, partition, leader, replicas, isr, adding, removing, .. } = self.clone();
        plan::Partition { topic, partition, leader, replicas, isr, adding, removing }
    }
}

/// Returns the partitions of `topics` (all topics if `None`), sorted by topic and partition number.
///
/// # Errors
/// As for [`read_metadata`] and [`reassignments`].
pub async fn read(cluster: &mut Cluster, topics: Option<&[String]>) -> Result<Vec<PartitionState>, ToolError> {
    let mut partitions = read_metadata(cluster, topics).await?;
    add_reassignments(cluster, &mut partitions).await?;
    Ok(partitions)
}

/// Returns the partitions of `topics` (all topics if `None`), sorted by topic and partition number. Reassignments are
/// left out if no controller responds, so the result must not be used to plan moves.
///
/// # Errors
/// A topic does not exist, or the client is not authorized to describe the topic or the cluster.
#[compiled_once]
pub async fn read_for_display(
    cluster: &mut Cluster,
    topics: Option<&[String]>,
) -> Result<Vec<PartitionState>, ToolError> {
    let mut partitions = read_metadata(cluster, topics).await?;
    add_known_reassignments(cluster, &mut partitions).await?;
    Ok(partitions)
}

/// Works like [`add_reassignments`], but does not fail if the controller cannot list the reassignments. Instead it
/// notes them in the cluster's list of missing results.
///
/// # Errors
/// The client is not authorized to describe the cluster.
pub async fn add_known_reassignments(
    cluster: &mut Cluster,
    partitions: &mut [PartitionState],
) -> Result<(), ToolError> {
    match add_reassignments(cluster, partitions).await {
        Err(error) if error.is_transient() || error.is(model::ErrorCode::UnsupportedVersion) => {
            cluster.missing().add_detail("the reassignments, which the active controller lists", &error);
            Ok(())
        }
        result => result,
    }
}

/// Returns the partitions as [`read`] does, but without their reassignments. Needs no controller.
///
/// # Errors
/// A topic does not exist, or the client is not authorized to describe it.
#[compiled_once]
pub async fn read_metadata(cluster: &mut Cluster, topics: Option<&[String]>) -> Result<Vec<PartitionState>, ToolError> {
    let named = |name: &String| MetadataRequestTopic::default().with_name(Some(topic_name(name)));
    let request = MetadataRequest::default()
        .with_topics(topics.map(|topics| topics.iter().map(named).collect()))
        .with_allow_auto_topic_creation(false);
    let mut found = cluster.metadata(&request).await?.topics;
    found.order_by(|a, b| a.name.cmp(&b.name));
    found.dedup_by(|a, b| a.name == b.name);
    let mut partitions = Vec::with_capacity(found.iter().map(|topic| topic.partitions.len()).sum());
    for mut topic in found {
        topic.partitions.order_by_key(|partition| partition.partition_index);
        let name = topic.name.map(|name| name.to_string()).unwrap_or_default();
        error::check(topic.error_code, Some(&format!("topic {name}")))?;
        for partition in topic.partitions {
            let mut isr = node_ids(&partition.isr_nodes);
            isr.order();
            partitions.push(PartitionState {
                topic: name.clone(),
                topic_id: topic.topic_id.into(),
                partition: partition.partition_index,
                leader: Some(partition.leader_id.0).filter(|id| *id >= 0),
                replicas: node_ids(&partition.replica_nodes),
                isr,
                ..PartitionState::default()
            });
        }
    }
    Ok(partitions)
}

/// Fills in the eligible leader replicas and the last leader of the partitions that have no leader. `partitions` must be
/// sorted. A cluster that is too old to describe these replicas has none.
///
/// # Errors
/// The broker does not respond.
pub async fn add_eligible_replicas(cluster: &mut Cluster, partitions: &mut [PartitionState]) -> Result<(), ToolError> {
    let offline = partitions.iter().filter(|partition| partition.leader.is_none());
    let mut names = Vec::from_iter(offline.map(|partition| partition.topic.as_str()));
    names.dedup();
    if names.is_empty() || !cluster.supports(wire::ApiKey::DescribeTopicPartitions as i16, 0) {
        return Ok(());
    }
    let topics = names.into_iter().map(|name| TopicRequest::default().with_name(topic_name(name)));
    let mut request = DescribeTopicPartitionsRequest::default().with_topics(topics.collect());
    loop {
        let response = cluster.call(&request).await?;
        for topic in &response.topics {
            let name = topic.name.as_ref().map_or("", |name| name.as_str());
            for found in &topic.partitions {
                let wanted = (name, found.partition_index);
                let Ok(at) = partitions.binary_search_by_key(&wanted, |it| (&it.topic, it.partition)) else { continue };
                partitions[at].eligible = node_ids(found.eligible_leader_replicas.as_deref().unwrap_or_default());
                partitions[at].offline = node_ids(&found.offline_replicas);
                partitions[at].last_leader = found.last_known_elr.iter().flatten().next().map(|id| id.0);
            }
        }
        let Some(next) = response.next_cursor else { return Ok(()) };
        let cursor = Cursor::default().with_topic_name(next.topic_name).with_partition_index(next.partition_index);
        request.cursor = Some(cursor);
    }
}

/// Fills in the replicas that reassignments add and remove.
///
/// # Errors
/// As for [`reassignments`].
pub async fn add_reassignments(cluster: &mut Cluster, partitions: &mut [PartitionState]) -> Result<(), ToolError> {
    let mut ongoing = reassignments(cluster).await?;
    if ongoing.is_empty() {
        return Ok(());
    }
    for state in partitions {
        if let Some([adding, removing]) = ongoing.remove(&(state.topic.clone(), state.partition)) {
            (state.adding, state.removing) = (adding, removing);
        }
    }
    Ok(())
}

/// Returns the partitions that are being reassigned, each with its `[adding, removing]` replicas.
///
/// # Errors
/// No controller is active, or the client is not authorized to describe the cluster.
#[compiled_once]
pub async fn reassignments(cluster: &mut Cluster) -> Result<BTreeMap<(String, i32), [Vec<i32>; 2]>, ToolError> {
    let request = ListPartitionReassignmentsRequest::default().with_timeout_ms(cluster.timeout_ms()).with_topics(None);
    let response = cluster.call(&request).await?;
    error::check(response.error_code, response.error_message.as_deref())?;
    let mut reassignments = BTreeMap::new();
    for topic in response.topics {
        for partition in topic.partitions {
            let changes = [node_ids(&partition.adding_replicas), node_ids(&partition.removing_replicas)];
            reassignments.insert((topic.name.to_string(), partition.partition_index), changes);
        }
    }
    Ok(reassignments)
}
