//! Estimates which events take too long to handle on the network threads.

use crate::{CommitTopic, Event, Group, Groups, Request, State};

/// An event that involves more members, offsets or groups than this is too slow for a network thread.
const MANY: usize = 100;

/// Maximum size of a JoinGroup's metadata that may be decoded on a network thread.
const MAX_METADATA_BYTES: usize = 16 << 10;

impl Groups {
    /// Returns true if an event may take longer than a few tens of microseconds.
    pub fn is_heavy(&self, state: &State, event: &Event) -> bool {
        let request = match event {
            Event::Request { request, .. } => request,
            Event::ClusterView(_) | Event::Loaded => return false,
            Event::Tick
            | Event::RegexesResolved(_)
            | Event::ShareStateChanged(_)
            | Event::TopicsDeleted(_)
            | Event::DeleteOrphanedOffsets
            | Event::Expire(_) => return true,
        };
        match request {
            Request::JoinGroup(request) => {
                request.metadata_bytes() > MAX_METADATA_BYTES || self.has_many(state, &request.group)
            }
            Request::SyncGroup(request) => self.has_many(state, &request.group),
            Request::LeaveGroup(request) => self.has_many(state, &request.group),
            Request::DescribeGroup(request) => self.has_many(state, &request.group),
            // Any regular expression counts as heavy: even a short one can take milliseconds to compile.
            Request::ConsumerGroupHeartbeat(request) => {
                request.regex.as_ref().is_some_and(|regex| !regex.is_empty()) || self.has_many(state, &request.group)
            }
            Request::ConsumerGroupDescribe(request) => self.has_many(state, &request.0),
            Request::ShareGroupHeartbeat(request) => {
                request.topics.as_ref().is_some_and(|topics| topics.len() > MANY)
                    || self.has_many(state, &request.group)
            }
            Request::ShareGroupDescribe(request) => self.has_many(state, &request.0),
            Request::ShareGroupPartitions(_)
            | Request::AlterShareGroupOffsets(_)
            | Request::DeleteShareGroupOffsets(_) => true,
            Request::StreamsGroupHeartbeat(request) => self.is_heavy_streams_heartbeat(state, request, MANY),
            // A description copies the whole topology.
            Request::StreamsGroupDescribe(_) => true,
            Request::ListGroups(_) | Request::ReportGroups(_) => state.groups.size() > MANY,
            Request::DeleteGroup(_) | Request::OffsetDelete(_) | Request::OverduePartitions(_) => true,
            Request::EndTransaction(request) => state.offsets.has_many_pending(request.producer.id, MANY),
            Request::OffsetCommit(request) => has_many_partitions(&request.topics),
            Request::TxnOffsetCommit(request) => has_many_partitions(&request.topics),
            Request::OffsetFetch(request) => match &request.topics {
                Some(topics) => topics.iter().map(|topic| topic.partitions.len()).sum::<usize>() > MANY,
                None => state.offsets.of_group(&request.group).is_some_and(|topics| topics.size() > MANY),
            },
            Request::ObserveGroups(_) => {
                state.groups.size() > MANY || state.groups.keys().any(|group| self.has_many(state, group))
            }
            Request::FindUsedTopics(_) => true,
            Request::FindOwner(request) => self.has_many(state, &request.0),
            Request::Heartbeat(_) | Request::GroupHistory(_) | Request::CountGroups(_) => false,
        }
    }

    fn has_many(&self, state: &State, group: &str) -> bool {
        match state.group(group) {
            Some(Group::Share(group)) => group.len() > MANY,
            Some(Group::Consumer(group)) => group.len() > MANY,
            Some(Group::Streams(group)) => group.len() > MANY,
            None | Some(Group::Classic(_)) => {
                self.classic_group(group).is_some_and(|classic| classic.members.len() > MANY)
            }
        }
    }
}

fn has_many_partitions(topics: &[CommitTopic]) -> bool {
    topics.iter().map(|topic| topic.partitions.len()).sum::<usize>() > MANY
}
