//! A member of a classic group (`ClassicGroupMember`).

use bytes::Bytes;

use crate::records::MemberMetadata;
use crate::{DescribedMember, JoinGroup, JoinedMember, MemberId, Protocol, ReplyTo, SyncGroup};

/// A member and its parked requests. A JoinGroup or SyncGroup request is parked while its response has to wait for the
/// rebalance.
#[derive(Clone, Debug)]
pub(crate) struct Member {
    pub(crate) id: MemberId,
    pub(crate) instance: Option<String>,
    pub(crate) client_id: String,
    pub(crate) client_host: String,
    pub(crate) rebalance_timeout_ms: i32,
    pub(crate) session_timeout_ms: i32,
    /// The supported protocols in the order of preference, without duplicates.
    pub(crate) protocols: Vec<Protocol>,
    /// The member's part of the last assignment. It is kept through rebalances, because a cooperative member goes on
    /// reading its partitions, and an upgrade must not give them to another member (KAFKA-21645).
    pub(crate) assignment: Bytes,
    /// The parked JoinGroup request, until the join phase ends.
    pub(crate) join: Option<ReplyTo<JoinGroup>>,
    /// The parked SyncGroup request, until the group leader sends the assignment.
    pub(crate) sync: Option<ReplyTo<SyncGroup>>,
    /// True until the member's first JoinGroup completes.
    pub(super) is_new: bool,
}

impl Member {
    /// Restores a member from its record. The record stores only the group's selected `protocol`, so the restored
    /// member supports only that one.
    pub(super) fn from_record(record: &MemberMetadata, protocol: Option<&str>) -> Self {
        let protocol =
            Protocol { name: protocol.unwrap_or_default().to_owned(), metadata: record.subscription.clone() };
        Self {
            id: record.member_id.as_str().into(),
            instance: record.group_instance_id.clone(),
            client_id: record.client_id.clone(),
            client_host: record.client_host.clone(),
            rebalance_timeout_ms: match record.rebalance_timeout {
                -1 => record.session_timeout, // Records written before Kafka 0.10.1 have no rebalance timeout.
                timeout => timeout,
            },
            session_timeout_ms: record.session_timeout,
            protocols: vec![protocol],
            assignment: record.assignment.clone(),
            join: None,
            sync: None,
            is_new: false,
        }
    }

    pub(super) fn to_record(&self, protocol: Option<&str>, assignment: Bytes) -> MemberMetadata {
        MemberMetadata {
            member_id: self.id.to_string(),
            group_instance_id: self.instance.clone(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            rebalance_timeout: self.rebalance_timeout_ms,
            session_timeout: self.session_timeout_ms,
            subscription: self.metadata(protocol),
            assignment,
            ..Default::default()
        }
    }

    /// Returns the member id, the `client.id` and the client host, for the group's rebalance history.
    pub(super) fn names(&self) -> [&str; 3] {
        [&self.id, &self.client_id, &self.client_host]
    }

    pub(super) fn is_awaiting_join(&self) -> bool {
        self.join.is_some()
    }

    /// Returns true if the member's session must not expire now. A member cannot send heartbeats while it waits for a
    /// JoinGroup or SyncGroup response, so its session does not expire during that wait. The exception is a new member,
    /// which can expire while it waits for its first JoinGroup response.
    pub(super) fn has_satisfied_heartbeat(&self) -> bool {
        !self.is_new && (self.join.is_some() || self.sync.is_some())
    }

    /// The member's metadata for a protocol.
    pub(crate) fn metadata(&self, protocol: Option<&str>) -> Bytes {
        let found = self.protocols.iter().find(|it| Some(it.name.as_str()) == protocol);
        found.map(|protocol| protocol.metadata.clone()).unwrap_or_default()
    }

    pub(super) fn to_joined_member(&self, protocol: Option<&str>) -> JoinedMember {
        JoinedMember { member: self.id.to_string(), instance: self.instance.clone(), metadata: self.metadata(protocol) }
    }

    /// Describes the member for DescribeGroups. `protocol` is given only for stable groups; without it the metadata and
    /// the assignment are empty. During a rebalance, the member may have revoked its last assignment (KAFKA-21648).
    pub(crate) fn describe(&self, protocol: Option<&str>) -> DescribedMember {
        DescribedMember {
            member: self.id.to_string(),
            instance: self.instance.clone(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            metadata: protocol.map(|_| self.metadata(protocol)).unwrap_or_default(),
            assignment: if protocol.is_some() { self.assignment.clone() } else { Bytes::new() },
        }
    }
}
