//! A member of a share group, as its records describe it (`ShareGroupMember`).

use std::collections::BTreeSet;
use std::sync::Arc;

use model::TopicName;

use crate::MemberId;
use crate::consumer::partitions::Partitions;
use crate::modern::{GroupMember, MemberState};

/// A member of a share group.
#[derive(Clone, Debug, PartialEq)]
pub struct Member {
    /// The member id.
    pub id: MemberId,
    /// The epoch of the target assignment that the member has received.
    pub epoch: i32,
    /// The previous member epoch. The member may still send it if a response was lost.
    pub previous_epoch: i32,
    /// The client's rack.
    pub rack: Option<String>,
    /// The `client.id`.
    pub client_id: String,
    /// The client's address.
    pub client_host: String,
    /// The topics that it subscribes to.
    pub topics: Arc<BTreeSet<TopicName>>,
    /// The partitions assigned to it.
    pub assigned: Arc<Partitions>,
}

impl Member {
    /// Creates a member without a subscription.
    pub(super) fn new(id: &str) -> Self {
        let (client_id, client_host, topics, assigned) = Default::default();
        Self { id: id.into(), epoch: 0, previous_epoch: -1, rack: None, client_id, client_host, topics, assigned }
    }
}

/// A member of a share group is never static, and never has to revoke partitions.
impl GroupMember for Member {
    fn id(&self) -> &MemberId {
        &self.id
    }

    fn instance(&self) -> Option<&Arc<str>> {
        None
    }

    fn epoch(&self) -> i32 {
        self.epoch
    }

    fn previous_epoch(&self) -> i32 {
        self.previous_epoch
    }

    fn state(&self) -> MemberState {
        MemberState::Stable
    }

    fn rebalance_timeout_ms(&self) -> i32 {
        -1
    }

    fn names(&self) -> [&str; 3] {
        [&self.id, &self.client_id, &self.client_host]
    }
}
