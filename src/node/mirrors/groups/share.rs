//! Reads and sets the start offsets of share groups.

use client::admin::coordinators::{Coordinators, take};
use client::admin::offsets;
use client::cluster::{Cluster, CoordinatorType};
use client::error;
use client::leaders::by_topic;
use model::{Offset, PartitionIndex, TopicPartition};
use wire::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
    AlterShareGroupOffsetsResponse,
};

use super::{Ends, Offsets, in_copies};
use crate::Result;

/// Returns the start offsets of one group in this cluster.
pub async fn fetch_here(here: &mut Cluster, group: &str, ends: &Ends) -> Result<Offsets> {
    let coordinator = Coordinators::find(here, CoordinatorType::Group, &[group.to_owned()]).await?;
    in_copies(take(&mut offsets::of_share_groups(here, coordinator).await, group), ends)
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
