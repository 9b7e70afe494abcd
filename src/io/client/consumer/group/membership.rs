//! The state of a group member, from which its heartbeats are built (`ConsumerMembershipManager`).
//!
//! Send the request from [`Membership::heartbeat`] once per heartbeat interval, and whenever the owned partitions
//! change. Pass the response to [`Membership::accept`]. If the coordinator has removed the member, call
//! [`Membership::lose`] instead.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use kafka_protocol::messages::consumer_group_heartbeat_response::Assignment as AssignedPartitions;
use kafka_protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, GroupId};
use kafka_protocol::protocol::StrBytes;
use model::{TopicName, TopicPartition, Uuid};

use crate::leaders::by_topic;
use crate::protocol::{string, topic_name};

/// The time that the member has to revoke partitions in a rebalance, in milliseconds (`max.poll.interval.ms`).
const REBALANCE_TIMEOUT_MS: i32 = 300_000;
/// The member epoch that a member sends to leave the group.
const LEAVE: i32 = -1;

/// The partitions that a member may read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Assignment {
    /// The number of times the member has been fenced (removed from the group by the coordinator). An assignment whose
    /// `term` is below the current one is stale: the member has lost those partitions and cannot commit offsets for
    /// them.
    pub term: u32,
    pub partitions: BTreeSet<TopicPartition>,
}

/// A member of a group.
#[derive(Debug)]
pub struct Membership {
    group: String,
    id: StrBytes,
    topics: Vec<String>,
    /// The ids of the topics.
    ids: BTreeMap<TopicName, Uuid>,
    /// The member epoch; 0 before the member has joined.
    epoch: i32,
    assignment: Assignment,
    /// The partitions that the member owns, including those pending revocation.
    owned: BTreeSet<TopicPartition>,
    /// True if the next heartbeat must carry all fields, because a request or response may have been lost.
    must_repeat: bool,
}

impl Membership {
    /// Creates a member that has not joined yet.
    pub fn new(group: &str, topics: Vec<String>) -> Self {
        Self {
            group: group.to_owned(),
            id: string(&host::random::uuid().to_string()),
            topics,
            ids: BTreeMap::new(),
            epoch: 0,
            assignment: Assignment::default(),
            owned: BTreeSet::new(),
            must_repeat: true,
        }
    }

    pub fn group(&self) -> &str {
        &self.group
    }

    pub fn topics(&self) -> &[String] {
        &self.topics
    }

    /// Returns the member id and the member epoch, which the member needs to commit offsets.
    pub fn identity(&self) -> (StrBytes, i32) {
        (self.id.clone(), self.epoch)
    }

    /// Returns true if the coordinator has accepted the member.
    pub fn has_joined(&self) -> bool {
        self.epoch != 0
    }

    pub fn assignment(&self) -> &Assignment {
        &self.assignment
    }

    /// Sets the topic ids, which are needed to resolve an assignment to topic names.
    pub fn set_ids(&mut self, ids: BTreeMap<TopicName, Uuid>) {
        self.ids = ids;
    }

    /// Returns the next heartbeat, which always lists the owned partitions. If a response was lost, the member may
    /// still be sending its previous epoch. The coordinator accepts that epoch only if the heartbeat includes this
    /// list.
    pub fn heartbeat(&self) -> ConsumerGroupHeartbeatRequest {
        let topic = |(name, partitions): (TopicName, Vec<i32>)| {
            let id = self.ids.get(&name).copied().unwrap_or_default();
            TopicPartitions::default().with_topic_id(id.0).with_partitions(partitions)
        };
        let request = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(GroupId(string(&self.group)))
            .with_member_id(self.id.clone())
            .with_member_epoch(self.epoch)
            .with_topic_partitions(Some(by_topic(&self.owned).into_iter().map(topic).collect()));
        if !self.must_repeat {
            return request.with_rebalance_timeout_ms(-1).with_subscribed_topic_names(None);
        }
        request
            .with_rebalance_timeout_ms(REBALANCE_TIMEOUT_MS)
            .with_subscribed_topic_names(Some(self.topics.iter().map(|topic| topic_name(topic)).collect()))
    }

    /// Returns the heartbeat with which the member leaves the group.
    pub fn leave(&self) -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest::default()
            .with_group_id(GroupId(string(&self.group)))
            .with_member_id(self.id.clone())
            .with_member_epoch(LEAVE)
    }

    /// Applies a successful response. Returns false if the assignment has a topic id that the member cannot resolve to
    /// a name. In that case, call [`Membership::set_ids`] and send another heartbeat.
    pub fn accept(&mut self, response: ConsumerGroupHeartbeatResponse) -> bool {
        self.epoch = response.member_epoch;
        self.must_repeat = false;
        if let Some(AssignedPartitions { topic_partitions, .. }) = response.assignment {
            let mut partitions = BTreeSet::new();
            for topic in topic_partitions {
                match self.ids.iter().find(|(_, id)| id.0 == topic.topic_id) {
                    Some((name, _)) => {
                        let partition = |index: i32| TopicPartition::new(name.clone(), index);
                        partitions.extend(topic.partitions.into_iter().map(partition));
                    }
                    None => self.must_repeat = true,
                }
            }
            self.assignment.partitions = partitions;
        }
        !self.must_repeat
    }

    /// Makes the next heartbeat carry all fields. Call it when a response may have been lost.
    pub fn repeat(&mut self) {
        self.must_repeat = true;
    }

    /// Resets the member after the coordinator has removed it, so that it rejoins without any partitions.
    pub fn lose(&mut self) {
        self.epoch = 0;
        self.must_repeat = true;
        self.owned.clear();
        self.assignment = Assignment { term: self.assignment.term + 1, partitions: BTreeSet::new() };
    }

    /// Sets the owned partitions, once the member has reconciled an assignment.
    pub fn own(&mut self, assignment: Assignment) {
        if assignment.term == self.assignment.term {
            self.owned = assignment.partitions;
        }
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::consumer_group_heartbeat_response::TopicPartitions as Assigned;

    use super::*;

    fn response(epoch: i32, partitions: Option<&[i32]>) -> ConsumerGroupHeartbeatResponse {
        let assigned = |partitions: &[i32]| {
            let topic = Assigned::default().with_topic_id(id().0).with_partitions(partitions.to_vec());
            AssignedPartitions::default().with_topic_partitions(vec![topic])
        };
        ConsumerGroupHeartbeatResponse::default().with_member_epoch(epoch).with_assignment(partitions.map(assigned))
    }

    fn id() -> Uuid {
        "xtzWWN4bTjitpL3kfd9s5g".parse().unwrap()
    }

    fn partitions(indexes: &[i32]) -> BTreeSet<TopicPartition> {
        indexes.iter().map(|index| TopicPartition::new("orders", *index)).collect()
    }

    fn owned(request: &ConsumerGroupHeartbeatRequest) -> Vec<i32> {
        request.topic_partitions.iter().flatten().flat_map(|topic| topic.partitions.clone()).collect()
    }

    #[test]
    fn partitions_are_owned_until_their_revocation_completes() {
        let mut member = Membership::new("readers", vec!["orders".to_owned()]);
        let join = member.heartbeat();
        assert_eq!((join.member_epoch, owned(&join), join.subscribed_topic_names.unwrap().len()), (0, vec![], 1));
        // The topic id is not known yet, so the member sends a full heartbeat to get the assignment again.
        assert!(!member.accept(response(1, Some(&[0, 1]))));
        assert!(member.heartbeat().subscribed_topic_names.is_some());
        member.set_ids(BTreeMap::from([("orders".into(), id())]));
        assert!(member.accept(response(1, Some(&[0, 1]))));
        member.own(member.assignment().clone());
        assert!(member.accept(response(1, Some(&[1]))));
        let before = member.heartbeat();
        assert_eq!((before.member_epoch, owned(&before), before.subscribed_topic_names), (1, vec![0, 1], None));
        member.own(member.assignment().clone());
        assert_eq!(owned(&member.heartbeat()), [1]);
    }

    #[test]
    fn a_member_that_was_removed_joins_again_without_partitions() {
        let mut member = Membership::new("readers", vec!["orders".to_owned()]);
        member.set_ids(BTreeMap::from([("orders".into(), id())]));
        member.accept(response(3, Some(&[0])));
        let old = member.assignment().clone();
        member.own(old.clone());
        member.lose();
        // An assignment from before the removal is ignored.
        member.own(old);
        assert_eq!((member.heartbeat().member_epoch, owned(&member.heartbeat())), (0, vec![]));
        assert_eq!(*member.assignment(), Assignment { term: 1, partitions: partitions(&[]) });
    }
}
