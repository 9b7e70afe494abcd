//! A member of a consumer group, as its records describe it (`ConsumerGroupMember`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{PartitionIndex, TopicName};

use super::partitions::AssignedPartitions;
use crate::MemberId;
use crate::modern::{GroupMember, MemberState};
use crate::records::*;

/// A member of a consumer group.
#[derive(Clone, Debug, PartialEq)]
pub struct Member {
    /// The member id.
    pub id: Arc<str>,
    /// The member epoch. It advances to the target assignment's epoch once the member has nothing left to revoke.
    pub epoch: i32,
    /// The previous member epoch. The member may still send it if a response was lost.
    pub previous_epoch: i32,
    /// The state of its reconciliation.
    pub state: MemberState,
    /// The `group.instance.id` of a static member.
    pub instance: Option<Arc<str>>,
    /// The client's rack.
    pub rack: Option<String>,
    /// How long the member may take to revoke partitions, in milliseconds; -1 if it never sent a rebalance timeout.
    pub rebalance_timeout_ms: i32,
    /// The `client.id`.
    pub client_id: String,
    /// The client's address.
    pub client_host: String,
    /// The topics that it subscribes to by name.
    pub topics: Arc<BTreeSet<TopicName>>,
    /// The regular expression that it subscribes to.
    pub regex: Option<Arc<str>>,
    /// The server-side assignor that it prefers.
    pub assignor: Option<String>,
    /// The partitions assigned to it. Each heartbeat clones the member and compares it with the clone. The `Arc` makes
    /// both cheap, however many partitions there are.
    pub assigned: Arc<AssignedPartitions>,
    /// The partitions that it has to revoke.
    pub revoking: AssignedPartitions,
    /// The session timeout and supported assignors of a classic member; `None` if it uses the consumer protocol.
    pub classic: Option<ClassicMemberMetadata>,
}

impl Member {
    /// Creates a member without a subscription.
    pub fn new(id: Arc<str>) -> Self {
        Self {
            id,
            epoch: 0,
            previous_epoch: -1,
            state: MemberState::Stable,
            instance: None,
            rack: None,
            rebalance_timeout_ms: -1,
            client_id: String::new(),
            client_host: String::new(),
            topics: Arc::default(),
            regex: None,
            assignor: None,
            assigned: Arc::default(),
            revoking: AssignedPartitions::new(),
            classic: None,
        }
    }

    /// Sets the member epoch. The old one becomes the previous epoch, even if the two are equal.
    pub fn advance_to(&mut self, epoch: i32) {
        self.previous_epoch = std::mem::replace(&mut self.epoch, epoch);
    }

    /// Returns the value of the member's metadata record.
    pub fn metadata(&self) -> ConsumerGroupMemberMetadataValue {
        ConsumerGroupMemberMetadataValue {
            instance_id: self.instance.as_deref().map(str::to_owned),
            rack_id: self.rack.clone(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            subscribed_topic_names: self.topics.iter().cloned().collect(),
            subscribed_topic_regex: Some(self.regex.as_deref().unwrap_or_default().to_owned()),
            rebalance_timeout_ms: self.rebalance_timeout_ms,
            server_assignor: self.assignor.clone(),
            classic_member_metadata: self.classic.clone(),
            ..Default::default()
        }
    }

    /// Applies a metadata record.
    pub fn set_metadata(&mut self, value: &ConsumerGroupMemberMetadataValue) {
        self.instance = value.instance_id.as_deref().map(Arc::from);
        self.rack = value.rack_id.clone();
        self.client_id = value.client_id.clone();
        self.client_host = value.client_host.clone();
        self.topics = Arc::new(value.subscribed_topic_names.iter().cloned().collect());
        self.regex = value.subscribed_topic_regex.as_deref().filter(|regex| !regex.is_empty()).map(Arc::from);
        self.rebalance_timeout_ms = value.rebalance_timeout_ms;
        self.assignor = value.server_assignor.clone();
        self.classic = value.classic_member_metadata.clone();
    }

    /// Returns the value of the member's current assignment record.
    pub fn assignment(&self) -> ConsumerGroupCurrentMemberAssignmentValue {
        ConsumerGroupCurrentMemberAssignmentValue {
            member_epoch: self.epoch,
            previous_member_epoch: self.previous_epoch,
            state: self.state.code(),
            assigned_partitions: to_record(&self.assigned),
            partitions_pending_revocation: to_record(&self.revoking),
            ..Default::default()
        }
    }

    /// Applies a current assignment record.
    pub fn set_assignment(&mut self, value: &ConsumerGroupCurrentMemberAssignmentValue) {
        self.epoch = value.member_epoch;
        self.previous_epoch = value.previous_member_epoch;
        self.state = MemberState::from_code(value.state);
        self.assigned = Arc::new(from_record(&value.assigned_partitions, value.member_epoch));
        self.revoking = from_record(&value.partitions_pending_revocation, value.member_epoch);
    }
}

impl GroupMember for Member {
    fn id(&self) -> &MemberId {
        &self.id
    }

    fn instance(&self) -> Option<&Arc<str>> {
        self.instance.as_ref()
    }

    fn epoch(&self) -> i32 {
        self.epoch
    }

    fn previous_epoch(&self) -> i32 {
        self.previous_epoch
    }

    fn state(&self) -> MemberState {
        self.state
    }

    fn rebalance_timeout_ms(&self) -> i32 {
        self.rebalance_timeout_ms
    }

    fn names(&self) -> [&str; 3] {
        [&self.id, &self.client_id, &self.client_host]
    }
}

fn to_record(assigned: &AssignedPartitions) -> Vec<TopicPartitions> {
    assigned
        .iter()
        .map(|(topic, partitions)| TopicPartitions {
            topic_id: *topic,
            partitions: partitions.keys().copied().collect(),
            assignment_epochs: Some(partitions.values().copied().collect()),
            ..Default::default()
        })
        .collect()
}

/// Reads a member's partitions from a record, each with the epoch in which it was assigned. Records written before
/// Kafka 4.3 lack those epochs, so the member epoch is used instead. If the member epoch is negative, as for a static
/// member that has left temporarily, 0 is used.
fn from_record(partitions: &[TopicPartitions], member_epoch: i32) -> AssignedPartitions {
    let topic = |it: &TopicPartitions| {
        let epochs = it.assignment_epochs.as_ref().filter(|epochs| epochs.len() == it.partitions.len());
        let assigned: BTreeMap<PartitionIndex, i32> = match epochs {
            Some(epochs) => it.partitions.iter().copied().zip(epochs.iter().copied()).collect(),
            None => it.partitions.iter().map(|partition| (*partition, member_epoch.max(0))).collect(),
        };
        (it.topic_id, assigned)
    };
    partitions.iter().map(topic).collect()
}
