//! Committed offsets.

use std::collections::{BTreeMap, BTreeSet};

use host::task::compiled_once;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::{GroupId, OffsetCommitRequest, OffsetCommitResponse};
use kafka_protocol::protocol::StrBytes;
use model::{ErrorCode, TopicPartition};
use sorting::Collect as _;

use crate::admin::coordinators::{Coordinators, take};
use crate::admin::offsets::{Wish, committed};
use crate::cluster::{Cluster, CoordinatorType};
use crate::error::{self, ClientError};
use crate::leaders::{Results, by_topic};
use crate::protocol::{string, topic_name};

/// Returns the committed offsets of `partitions`. Waits for pending transactional offset commits first (KIP-447).
///
/// # Errors
/// The coordinator cannot be reached, the client may not see the group, or a transactional offset commit is still
/// pending after the timeout.
#[compiled_once]
pub async fn stable(
    cluster: &mut Cluster,
    group: &str,
    partitions: &BTreeSet<TopicPartition>,
) -> Result<BTreeMap<TopicPartition, i64>, ClientError> {
    let coordinator = Coordinators::find(cluster, CoordinatorType::Group, &[group.to_owned()]).await?;
    let mut found = committed(cluster, coordinator, &Wish::StableOf(partitions)).await;
    take(&mut found, group).proven()?.unwrap_or_default().select(|_| true)
}

/// Commits offsets. `member` is the id and epoch of the committing member. Pass `None` to commit as an admin client,
/// which requires the group to be empty.
///
/// # Errors
/// The coordinator cannot be reached.
#[compiled_once]
pub async fn commit(
    cluster: &mut Cluster,
    group: &str,
    member: Option<(StrBytes, i32)>,
    offsets: &BTreeMap<TopicPartition, i64>,
) -> Result<Results<()>, ClientError> {
    let topic = |(topic, partitions): (model::TopicName, Vec<i32>)| {
        let partition = |partition: i32| {
            let offset = offsets.get(&TopicPartition::new(topic.clone(), partition)).copied().unwrap_or_default();
            OffsetCommitRequestPartition::default()
                .with_partition_index(partition)
                .with_committed_offset(offset)
                .with_committed_metadata(Some(string("")))
        };
        let partitions = partitions.into_iter().map(partition).collect();
        OffsetCommitRequestTopic::default().with_name(topic_name(&topic)).with_partitions(partitions)
    };
    let is_member = member.is_some();
    let code = |response: &OffsetCommitResponse| {
        let first = response.topics.first().and_then(|topic| topic.partitions.first());
        let code = first.map_or(0, |partition| partition.error_code);
        // `call_coordinator` retries UNKNOWN_TOPIC_OR_PARTITION, in case the topic was just created. But a member has
        // already read from the topic, so for a member this error means that the topic was deleted. Return 0 to prevent
        // the retry.
        if is_member && code == ErrorCode::UnknownTopicOrPartition.code() { 0 } else { code }
    };
    let (id, epoch) = member.unwrap_or((StrBytes::default(), -1));
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(string(group)))
        .with_member_id(id)
        .with_generation_id_or_member_epoch(epoch)
        .with_topics(by_topic(offsets.keys()).into_iter().map(topic).collect());
    let response = cluster.call_coordinator(CoordinatorType::Group, group, &request, code).await?;
    let results = response.topics.into_iter().flat_map(|topic| {
        let partitions = topic.partitions.into_iter();
        partitions.map(move |partition| {
            let key = TopicPartition::new(topic.name.as_str(), partition.partition_index);
            (key, error::check(partition.error_code, None))
        })
    });
    Ok(results.collect_map())
}
