//! OffsetFetch: committed offsets of a group.

use model::{ErrorCode, PartitionIndex, TopicId, TopicName, Uuid};

use super::CommittedOffset;
use crate::{FetchedOffset, FetchedTopic, Group, Groups, OffsetFetch, State};

impl Groups {
    /// Returns committed offsets. A group that does not exist is not an error: it simply has no offsets.
    pub(crate) fn offset_fetch(&self, state: &State, request: &OffsetFetch) -> Result<Vec<FetchedTopic>, ErrorCode> {
        match state.group(&request.group) {
            None | Some(Group::Classic(_) | Group::Share(_)) => {}
            Some(Group::Consumer(group)) => {
                group.check_offset_fetch(request.member.as_deref(), request.member_epoch)?
            }
            Some(Group::Streams(group)) => group.check_offset_fetch(request.member.as_deref(), request.member_epoch)?,
        }
        let fetched = |name: &TopicName, index: PartitionIndex, committed: Option<&CommittedOffset>| {
            if request.require_stable && state.offsets.is_unstable(&request.group, name, index) {
                return FetchedOffset::none(index, ErrorCode::UnstableOffsetCommit);
            }
            let Some(committed) = committed else { return FetchedOffset::none(index, ErrorCode::None) };
            FetchedOffset {
                index,
                error: ErrorCode::None,
                offset: committed.offset,
                leader_epoch: committed.leader_epoch,
                metadata: committed.metadata.to_string(),
                is_copy: committed.is_copy,
            }
        };
        let group_offsets = state.offsets.of_group(&request.group);
        let Some(wanted) = &request.topics else {
            let topics = group_offsets.into_iter().flat_map(|topics| topics.iter());
            let topic = |(name, partitions): (&TopicName, &super::Map<PartitionIndex, CommittedOffset>)| FetchedTopic {
                name: name.clone(),
                id: Uuid::ZERO,
                partitions: partitions.iter().map(|(index, it)| fetched(name, *index, Some(it))).collect(),
            };
            return Ok(topics.map(topic).collect());
        };
        let topics = wanted.iter().map(|topic| {
            let committed = group_offsets.and_then(|topics| topics.get(&topic.name));
            let partition = |index: &PartitionIndex| {
                let committed = committed.and_then(|it| it.get(index));
                fetched(&topic.name, *index, committed.filter(|it| is_same_topic(it.topic_id, topic.id)))
            };
            FetchedTopic {
                name: topic.name.clone(),
                id: topic.id,
                partitions: topic.partitions.iter().map(partition).collect(),
            }
        });
        Ok(topics.collect())
    }
}

/// Returns true if an offset belongs to the requested topic, not to an earlier one of the same name. If either topic id
/// is zero (not known), a matching name is enough.
fn is_same_topic(committed: TopicId, wanted: TopicId) -> bool {
    committed.is_zero() || wanted.is_zero() || committed == wanted
}
