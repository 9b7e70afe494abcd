//! OffsetDelete (KIP-496), and the deletion of all offsets of a group.

use std::collections::BTreeSet;

use model::{ErrorCode, PartitionIndex, TopicName};

use super::Offsets;
use crate::classic::GroupState;
use crate::records::OffsetCommitKey;
use crate::{Decision, Group, Groups, OffsetDelete, Record, State, TopicErrors};

impl Groups {
    /// Deletes offsets of topics that the group does not subscribe to. Fails for a non-empty classic group whose
    /// protocol type is not `consumer`.
    pub(crate) fn offset_delete(
        &self,
        state: &State,
        request: OffsetDelete,
        out: &mut Decision,
    ) -> Result<Vec<TopicErrors>, ErrorCode> {
        if request.group.is_empty() {
            return Err(ErrorCode::InvalidGroupId);
        }
        let found = state.groups.get_key_value(request.group.as_str());
        let Some((id, group)) = found.filter(|(_, group)| !matches!(group, Group::Share(_))) else {
            return Err(ErrorCode::GroupIdNotFound);
        };
        if self
            .classic_group(id)
            .is_some_and(|classic| classic.state != GroupState::Empty && !classic.is_consumer_type())
        {
            return Err(ErrorCode::NonEmptyGroup);
        }
        let (mut results, mut seen) = (Vec::new(), BTreeSet::new());
        for (name, partitions) in request.topics {
            let subscribed = self.is_subscribed(id, group, &name);
            let mut delete = |index: PartitionIndex| {
                if subscribed {
                    return (index, ErrorCode::GroupSubscribedToTopic);
                }
                // Write only one tombstone for a partition that the request repeats. Every tombstone copies the group
                // id, so duplicates could use a lot of memory.
                if seen.insert((name.clone(), index))
                    && (state.offsets.get(id, &name, index).is_some() || state.offsets.is_unstable(id, &name, index))
                {
                    out.records.push(tombstone(id, &name, index));
                }
                (index, ErrorCode::None)
            };
            let partitions = partitions.into_iter().map(&mut delete).collect();
            results.push(TopicErrors { name, partitions });
        }
        Ok(results)
    }

    /// Returns true if members of the group subscribe to the topic.
    pub(crate) fn is_subscribed(&self, id: &str, group: &Group, topic: &str) -> bool {
        match group {
            Group::Share(_) => false, // It has no committed offsets.
            Group::Classic(_) => self.classic_group(id).is_some_and(|classic| classic.is_subscribed_to(topic)),
            Group::Consumer(group) => group.topics().contains_key(topic),
            Group::Streams(group) => group.reads(topic),
        }
    }
}

impl Offsets {
    /// Adds tombstones for all offsets of a group, including pending ones of open transactions.
    pub(crate) fn delete_all(&self, group: &str, records: &mut Vec<Record>) {
        for (topic, partitions) in self.committed.get(group).into_iter().flatten() {
            records.extend(partitions.keys().map(|index| tombstone(group, topic, *index)));
        }
        for (topic, partitions) in self.open_transactions.get(group).into_iter().flatten() {
            let pending = partitions.keys().filter(|index| self.get(group, topic, **index).is_none());
            records.extend(pending.map(|index| tombstone(group, topic, *index)));
        }
    }
}

/// Returns the record that deletes an offset.
pub(super) fn tombstone(group: &str, topic: &TopicName, partition: PartitionIndex) -> Record {
    let key = OffsetCommitKey { group: group.to_owned(), topic: topic.clone(), partition, ..Default::default() };
    Record::OffsetCommit(key, None)
}
