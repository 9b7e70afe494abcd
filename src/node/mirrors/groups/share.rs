//! Reads and sets the start offsets of share groups.

use client::cluster::{Cluster, CoordinatorType};
use client::error;
use client::leaders::by_topic;
use model::{ErrorCode, Offset, PartitionIndex, TopicPartition};
use wire::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
    AlterShareGroupOffsetsResponse,
};
use wire::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsResponse,
};

use super::share_state::Backlog;
use super::{ByGroup, Ends, Offsets, Position};
use crate::Result;
use crate::calls::{call_all, unanswered};

/// Returns the start offsets of groups, each given with its coordinator, in the partitions of `ends`.
pub async fn fetch(source: &mut Cluster, groups: &[(i32, &str)], ends: &Ends) -> Result<ByGroup> {
    let requests = Vec::from_iter(groups.iter().map(|(broker, group)| (*broker, request(group))));
    let mut found = ByGroup::new();
    for ((_, group), response) in groups.iter().zip(call_all(source, &requests).await?) {
        found.insert((*group).to_owned(), response.and_then(|response| offsets_in(response, ends)));
    }
    Ok(found)
}

/// Returns the start offsets of one group in this cluster.
pub async fn fetch_here(here: &mut Cluster, group: &str, ends: &Ends) -> Result<Offsets> {
    let code = |response: &DescribeShareGroupOffsetsResponse| response.groups.first().map_or(0, |it| it.error_code);
    offsets_in(here.call_coordinator(CoordinatorType::Group, group, &request(group), code).await?, ends)
}

fn request(group: &str) -> DescribeShareGroupOffsetsRequest {
    let group =
        DescribeShareGroupOffsetsRequestGroup { group_id: group.to_owned(), topics: None, ..Default::default() };
    DescribeShareGroupOffsetsRequest { groups: vec![group], ..Default::default() }
}

fn offsets_in(mut response: DescribeShareGroupOffsetsResponse, ends: &Ends) -> Result<Offsets> {
    let group = response.groups.pop().ok_or_else(unanswered)?;
    let mut offsets = Offsets::new();
    if group.error_code == ErrorCode::GroupIdNotFound.code() {
        return Ok(offsets);
    }
    error::check(group.error_code, group.error_message.as_deref())?;
    for topic in group.topics {
        for it in topic.partitions {
            let partition = TopicPartition::new(topic.topic_name.clone(), it.partition_index);
            let Some(end) = ends.get(&partition) else { continue };
            error::check(it.error_code, it.error_message.as_deref())?;
            if it.start_offset.0 < 0 {
                continue;
            }
            let mut position =
                Position { offset: it.start_offset.0, metadata: String::new(), is_copy: false, backlog: None };
            if it.lag == 0 {
                // Apache Kafka's start offset is one acknowledgement behind. A lag of 0 means that the group has
                // finished all records at the source. The copy's end was read before that, so the group has finished
                // all records up to that end.
                position.offset = position.offset.max(*end);
            } else {
                position.backlog = Some(Backlog { topic_id: topic.topic_id, leader_epoch: it.leader_epoch });
            }
            offsets.insert(partition, position);
        }
    }
    Ok(offsets)
}

/// Sets the start offsets of a group here, which must have no members.
pub async fn commit(here: &mut Cluster, group: &str, offsets: &Offsets) -> Result<()> {
    let mut request = AlterShareGroupOffsetsRequest { group_id: group.to_owned(), ..Default::default() };
    request.unknown_tags.insert(mirroring::TAG as u32, Default::default());
    for (topic_name, indexes) in by_topic(offsets.keys()) {
        let partition = |index: i32| AlterShareGroupOffsetsRequestPartition {
            partition_index: PartitionIndex(index),
            start_offset: Offset(offsets[&TopicPartition::new(topic_name.clone(), index)].offset),
            ..Default::default()
        };
        let partitions = indexes.into_iter().map(partition).collect();
        request.topics.push(AlterShareGroupOffsetsRequestTopic { topic_name, partitions, ..Default::default() });
    }
    let code = |response: &AlterShareGroupOffsetsResponse| response.error_code;
    let response = here.call_coordinator(CoordinatorType::Group, group, &request, code).await?;
    error::check(response.error_code, response.error_message.as_deref())?;
    let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    partitions.try_for_each(|it| error::check(it.error_code, it.error_message.as_deref()))
}
