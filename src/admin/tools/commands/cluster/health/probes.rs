//! Tries what a client would, without changing anything.

use std::collections::BTreeMap;

use client::cluster::Cluster;
use client::leaders::{self, EARLIEST};
use client::protocol::{joined, topic_name};
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use model::{ErrorCode, InternalTopic, TopicPartition};

use crate::frame::error::ToolError;
use crate::frame::report::counted;
use crate::queries::configs::{self, Query, Resource};
use crate::queries::problem::{Problem, Severity, topic_problem};

const OFFSETS_REPLICAS: &str = "offsets.topic.replication.factor";

/// Probes each partition by asking its leader for the earliest offset. Returns the partitions for which that succeeds,
/// and problems for those for which it fails.
pub async fn leaders(
    cluster: &mut Cluster,
    partitions: &[TopicPartition],
) -> Result<(Vec<TopicPartition>, Vec<Problem>), ToolError> {
    let results = leaders::list_offsets(cluster, &leaders::at(partitions, EARLIEST), false).await?;
    let mut by_cause = BTreeMap::<_, Vec<i32>>::new();
    for (partition, error) in leaders::failures(&results) {
        by_cause.entry((&partition.topic, error.to_string())).or_default().push(partition.partition.0);
    }
    let problems = by_cause.into_iter().map(|((topic, cause), ids)| {
        let noun = if ids.len() == 1 { "partition" } else { "partitions" };
        let message = format!("{noun} {}: consumers cannot read from the leader: {cause}", joined(&ids));
        let advice = "check the other problems of the leader's broker, and that broker's log";
        topic_problem(Severity::Outage, topic, message, advice)
    });
    let served = results.iter().filter(|(_, result)| result.is_ok()).map(|(partition, _)| partition.clone());
    Ok((served.collect(), problems.collect()))
}

/// Returns a problem if `__consumer_offsets` does not exist and cannot be created, so that the first consumer group
/// would fail. The check must not ask for a group's coordinator, because that would create the topic. Instead it
/// compares the replication factor that the `reachable` brokers are configured with to the number of `running` brokers.
pub async fn offsets_topic(
    cluster: &mut Cluster,
    reachable: &[i32],
    running: usize,
) -> Result<Option<Problem>, ToolError> {
    let name = InternalTopic::Offsets.name();
    let topic = MetadataRequestTopic::default().with_name(Some(topic_name(name)));
    let request = MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(false);
    let found = cluster.metadata(&request).await?.topics;
    if !found.iter().any(|topic| topic.error_code == ErrorCode::UnknownTopicOrPartition.code()) {
        return Ok(None);
    }
    let brokers = Vec::from_iter(reachable.iter().copied().map(Resource::broker));
    // If the user may not read the brokers' settings, report no problem. If the topic cannot be created, the brokers
    // report that themselves once a consumer has tried to use a group.
    let described = configs::describe_each(cluster, &brokers, &Query::of(&[OFFSETS_REPLICAS])).await?;
    let settings = described.into_iter().filter_map(|answer| configs::required(answer).ok());
    let needed = settings.filter_map(|entries| configs::values(entries).get(OFFSETS_REPLICAS)?.parse::<usize>().ok());
    let Some(needed) = needed.min().filter(|needed| *needed > running) else { return Ok(None) };
    let verb = if running == 1 { "is" } else { "are" };
    let needed = counted(needed, "broker");
    let message = format!("cannot be created, so no consumer group works: it needs {needed}, and {running} {verb} up");
    let advice = format!(
        "start more brokers; if the cluster is meant to be this small, restart the brokers with a lower \
         {OFFSETS_REPLICAS}"
    );
    Ok(Some(topic_problem(Severity::Outage, name, message, advice)))
}
