//! Hands partitions over to the leaders that a plan has chosen.

use std::collections::BTreeMap;

use client::cluster::Cluster;
use client::protocol::topic_name;
use host::clock::monotonic;
use kafka_protocol::messages::ElectLeadersRequest;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use model::ErrorCode;
use planning::plan::Key;

use super::execute::{METADATA_DELAY, POLL_INTERVAL};
use crate::frame::error::{self, ToolError};
use crate::queries::partition::state::{self, PartitionState};

/// Elects the preferred leaders, and waits until the metadata shows them. Returns the partitions that failed.
pub async fn elect(cluster: &mut Cluster, mut wanted: BTreeMap<Key, i32>) -> Result<Vec<String>, ToolError> {
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    wanted.keys().for_each(|(topic, partition)| topics.entry(topic).or_default().push(*partition));
    let topic =
        |(name, partitions)| TopicPartitions::default().with_topic(topic_name(name)).with_partitions(partitions);
    let request = ElectLeadersRequest::default()
        .with_topic_partitions(Some(topics.into_iter().map(topic).collect()))
        .with_timeout_ms(cluster.timeout_ms());
    let response = cluster.call_controller(&request, super::elect::needs_controller).await?;
    error::check(response.error_code, None)?;
    let mut failed = Vec::new();
    for topic in &response.replica_election_results {
        for result in topic.partition_result.iter().filter(|it| it.error_code != ErrorCode::ElectionNotNeeded.code()) {
            if let Err(error) = error::check(result.error_code, result.error_message.as_deref()) {
                wanted.remove(&(topic.topic.to_string(), result.partition_id));
                failed.push(format!("{}-{}: {error}", topic.topic.as_str(), result.partition_id));
            }
        }
    }
    let deadline = monotonic().plus(METADATA_DELAY);
    let is_stale =
        |it: &PartitionState| wanted.get(&(it.topic.clone(), it.partition)).is_some_and(|id| Some(*id) != it.leader);
    loop {
        let mut stale = state::read_metadata(cluster, None).await?;
        stale.retain(is_stale);
        if stale.is_empty() || monotonic() >= deadline {
            failed.extend(stale.iter().map(|it| format!("{}: the planned broker does not lead it", it.name())));
            break;
        }
        host::task::sleep(POLL_INTERVAL).await;
    }
    Ok(failed)
}
