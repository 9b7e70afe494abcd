//! Cluster state according to one node: leaders, in-sync replicas, and the active controller.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::describe_quorum_response::PartitionData as Quorum;
use kafka_protocol::messages::{CreateTopicsRequest, DescribeQuorumRequest, ElectLeadersRequest, MetadataRequest};
use uuid::Uuid;

use crate::raw::{Connection, admin};
use crate::wait::{self, not_yet};

/// Leader and replicas of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionState {
    pub leader: i32,
    pub replicas: Vec<i32>,
    pub in_sync: Vec<i32>,
}

/// The partitions of all topics, by topic and index.
pub type Partitions = BTreeMap<(String, i32), PartitionState>;

/// Fetches the state of all partitions.
///
/// # Errors
/// The node does not respond.
pub fn partitions(connection: &mut Connection) -> Result<Partitions> {
    let response = connection.call(9, &MetadataRequest::default().with_topics(None))?;
    let ids = |ids: &[kafka_protocol::messages::BrokerId]| ids.iter().map(|id| id.0).collect();
    let mut found = BTreeMap::new();
    for topic in &response.topics {
        let name = topic.name.as_ref().context("a topic in the response has no name")?.as_str().to_owned();
        for it in &topic.partitions {
            let (replicas, in_sync) = (ids(&it.replica_nodes), ids(&it.isr_nodes));
            found.insert(
                (name.clone(), it.partition_index),
                PartitionState { leader: it.leader_id.0, replicas, in_sync },
            );
        }
    }
    Ok(found)
}

/// Requests a preferred election in all partitions, and returns the partitions as they are then. Poll with this
/// function, because the controller refuses a restarted broker until it is in sync and all its peers have reached it.
///
/// # Errors
/// The node does not respond, or refuses the whole request.
pub fn after_preferred_election(connection: &mut Connection) -> Result<Partitions> {
    let request = ElectLeadersRequest::default().with_topic_partitions(None).with_timeout_ms(30_000);
    let response = connection.call(2, &request)?;
    ensure!(response.error_code == 0, "ElectLeaders returned error {}", response.error_code);
    partitions(connection)
}

/// Polls `fetch` until `holds` is true for the partitions, and returns them.
///
/// # Errors
/// Those of [`wait::until`]. A timeout shows up to 100 partitions.
pub fn wait_until(
    limit: Duration,
    what: &str,
    mut fetch: impl FnMut() -> Result<Partitions>,
    holds: impl Fn(&Partitions) -> bool,
) -> Result<Partitions> {
    wait::until(limit, || {
        let all = fetch()?;
        if holds(&all) {
            return Ok(all);
        }
        let mut shown = Vec::from_iter(&all);
        shown.sort_by_key(|(_, it)| it.in_sync.len());
        shown.truncate(100);
        Err(not_yet(format!("{} partitions, smallest ISRs first: {shown:?}", all.len())))
    })
    .with_context(|| format!("waiting until {what}"))
}

/// Returns the id of the active controller, or -1 if there is none.
///
/// # Errors
/// The node does not respond.
pub fn active_controller(connection: &mut Connection) -> Result<i32> {
    Ok(describe_quorum(connection, 1)?.map_or(-1, |quorum| quorum.leader_id.0))
}

/// Returns the id and the directory of each voter, ordered by id. In a static quorum, the directories are zero.
///
/// # Errors
/// The node does not respond, or there is no active controller.
pub fn voters(connection: &mut Connection) -> Result<Vec<(i32, Uuid)>> {
    let quorum = describe_quorum(connection, 2)?.context("there is no active controller")?;
    let mut voters = Vec::from_iter(quorum.current_voters.iter().map(|it| (it.replica_id.0, it.replica_directory_id)));
    voters.sort_unstable();
    Ok(voters)
}

fn describe_quorum(connection: &mut Connection, version: i16) -> Result<Option<Quorum>> {
    let topic = TopicData::default()
        .with_topic_name(admin::name("__cluster_metadata"))
        .with_partitions(vec![PartitionData::default()]);
    let response = connection.call(version, &DescribeQuorumRequest::default().with_topics(vec![topic]))?;
    let partition = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
    Ok(partition.filter(|it| it.error_code == 0))
}

/// Creates a topic with the cluster's default configuration and replication factor. Succeeds if it already exists.
///
/// # Errors
/// The request is rejected.
pub fn create(connection: &mut Connection, topic: &str, partitions: i32) -> Result<()> {
    let new_topic = CreatableTopic::default()
        .with_name(admin::name(topic))
        .with_num_partitions(partitions)
        .with_replication_factor(-1);
    let request = CreateTopicsRequest::default().with_topics(vec![new_topic]).with_timeout_ms(30_000);
    let response = connection.call(5, &request)?;
    let code = response.topics.first().context("no topic in the response")?.error_code;
    ensure!(code == 0 || code == 36, "CreateTopics returned error {code} for {topic}");
    Ok(())
}
