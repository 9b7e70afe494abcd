//! Commits the offsets of many groups at once.

use std::collections::BTreeMap;

use client::admin::coordinators::ByKey;
use client::cluster::{Cluster, CoordinatorType};
use client::error;
use client::protocol::{string, topic_name};
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::{GroupId, OffsetCommitRequest, OffsetCommitResponse};
use model::TopicName;

use super::{Offsets, Position};
use crate::Result;

/// Commits the offsets of groups here, and returns the result for each group.
pub async fn commit(here: &mut Cluster, commits: &BTreeMap<String, Offsets>) -> Result<ByKey<()>> {
    let names = Vec::from_iter(commits.keys().cloned());
    let mut results = ByKey::new();
    let mut asked = Vec::new();
    let mut requests = Vec::new();
    for (group, coordinator) in here.coordinators(CoordinatorType::Group, &names).await? {
        match coordinator {
            Ok(broker) => {
                requests.push((broker, commit_request(&group, &commits[&group])));
                asked.push(group);
            }
            Err(error) => drop(results.insert(group, Err(error))),
        }
    }
    for (group, response) in asked.into_iter().zip(here.call_spread(&requests).await) {
        results.insert(group, response.and_then(|response| error::check(first_error(&response), None)));
    }
    Ok(results)
}

fn first_error(response: &OffsetCommitResponse) -> i16 {
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.map(|it| it.error_code).find(|code| *code != 0).unwrap_or(0)
}

/// Builds a commit without leader epochs. Java's consumer would wait forever for an epoch that the partition has not
/// reached.
fn commit_request(group: &str, offsets: &Offsets) -> OffsetCommitRequest {
    let mut topics = BTreeMap::<&TopicName, Vec<_>>::new();
    for (partition, Position { offset, metadata, .. }) in offsets {
        let entry = OffsetCommitRequestPartition::default()
            .with_partition_index(partition.partition.0)
            .with_committed_offset(*offset)
            .with_committed_metadata(Some(string(metadata)));
        topics.entry(&partition.topic).or_default().push(entry);
    }
    let topics = topics
        .into_iter()
        .map(|(name, all)| OffsetCommitRequestTopic::default().with_name(topic_name(name)).with_partitions(all))
        .collect();
    OffsetCommitRequest::default()
        .with_group_id(GroupId(string(group)))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(topics)
        .with_unknown_tagged_field(mirroring::TAG, Default::default())
}
