//! A member of a streams group: one stream thread (`StreamsGroupMember`).

use std::collections::BTreeMap;
use std::sync::Arc;

use super::tasks::{HeldTasks, Task};
use crate::MemberId;
use crate::modern::{GroupMember, MemberState};

/// A member, with its current assignment.
#[derive(Clone, Debug, PartialEq)]
pub struct Member {
    /// The member id.
    pub id: MemberId,
    /// What the member has said about itself.
    pub metadata: MemberMetadata,
    /// The member epoch.
    pub epoch: i32,
    /// The previous member epoch. The member may still send it if a response was lost.
    pub previous_epoch: i32,
    /// The state of its reconciliation.
    pub state: MemberState,
    /// The tasks that it may run.
    pub assigned: Arc<HeldTasks>,
    /// The tasks that it has been told to give up, and may still run.
    pub revoking: Arc<HeldTasks>,
}

/// What a member says about itself.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MemberMetadata {
    /// The `group.instance.id` of a static member.
    pub instance: Option<Arc<str>>,
    /// The `client.rack`.
    pub rack: Option<String>,
    /// The `client.id`.
    pub client_id: String,
    /// The client's address.
    pub client_host: String,
    /// How long the member may take to give up tasks, in milliseconds.
    pub rebalance_timeout_ms: i32,
    /// The epoch of the topology that it runs.
    pub topology_epoch: i32,
    /// The id of the application instance that runs this member. All members of a process share a state directory.
    pub process: String,
    /// Where it answers interactive queries (`application.server`).
    pub endpoint: Option<Endpoint>,
    /// Its `client.tag.*` settings.
    pub tags: BTreeMap<String, String>,
}

/// The address of an instance of the application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The host.
    pub host: String,
    /// The port.
    pub port: u16,
}

impl Member {
    pub(super) fn new(id: MemberId) -> Self {
        Self {
            id,
            metadata: MemberMetadata { rebalance_timeout_ms: -1, topology_epoch: -1, ..MemberMetadata::default() },
            epoch: 0,
            previous_epoch: 0,
            state: MemberState::Stable,
            assigned: Arc::default(),
            revoking: Arc::default(),
        }
    }

    /// The tasks that the member may be running.
    pub(super) fn held(&self) -> impl Iterator<Item = &Task> {
        self.assigned.keys().chain(self.revoking.keys())
    }
}

impl MemberMetadata {
    /// Returns true if the two differ in a field that an assignor could use.
    pub(super) fn differs_for_assignor(&self, other: &Self) -> bool {
        (self.topology_epoch, &self.rack, &self.tags, &self.process)
            != (other.topology_epoch, &other.rack, &other.tags, &other.process)
    }
}

impl GroupMember for Member {
    fn id(&self) -> &MemberId {
        &self.id
    }

    fn instance(&self) -> Option<&Arc<str>> {
        self.metadata.instance.as_ref()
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
        self.metadata.rebalance_timeout_ms
    }

    fn names(&self) -> [&str; 3] {
        [&self.id, &self.metadata.client_id, &self.metadata.client_host]
    }
}
