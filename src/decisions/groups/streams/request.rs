//! StreamsGroupHeartbeat: the request, its checks that need no group state, and its result.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{ApiError, ErrorCode};

use super::endpoints::EndpointPartitions;
use super::member::{Endpoint, MemberMetadata};
use super::status::Status;
use super::tasks::{HeldTasks, Role, TaskOffsets, Tasks};
use super::topology::{InternalTopic, Topology};
use crate::modern::STATIC_LEAVE;

/// The maximum total size of a member's ids, endpoint and tags, in bytes.
const MAX_METADATA_BYTES: usize = 16 << 10;
/// The maximum length of an endpoint's host, in bytes, as in DNS. It is limited because every member receives the
/// endpoints of all members.
const MAX_HOST_BYTES: usize = 255;

/// A heartbeat of a member. A field is `None` if it has not changed since the member's last heartbeat.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StreamsGroupHeartbeat {
    /// The group id, which is the `application.id`.
    pub group: String,
    /// The member id, which the client chooses.
    pub member: String,
    /// The member epoch: 0 to join, -1 to leave, -2 for a static member to leave temporarily.
    pub member_epoch: i32,
    /// The version of the group's endpoints that the member knows.
    pub endpoint_epoch: i32,
    /// The `group.instance.id` of a static member.
    pub instance: Option<String>,
    /// The `client.rack`.
    pub rack: Option<String>,
    /// How long the member may take to give up tasks, in milliseconds.
    pub rebalance_timeout_ms: Option<i32>,
    /// The topology, in a join.
    pub topology: Option<Topology>,
    /// The tasks that the member runs.
    pub owned: Option<Tasks>,
    /// The instance of the application.
    pub process: Option<String>,
    /// Where the member answers interactive queries.
    pub endpoint: Option<Endpoint>,
    /// The `client.tag.*` settings.
    pub tags: Option<BTreeMap<String, String>>,
    /// For each task, the changelog offsets that the member's copy of the state has reached.
    pub offsets: Option<TaskOffsets>,
    /// For each of those tasks, the end offsets of its changelogs.
    pub end_offsets: Option<TaskOffsets>,
    /// True if all members should shut down.
    pub shutdown_application: bool,
    /// The `client.id`.
    pub client_id: String,
    /// The client's address.
    pub client_host: String,
    /// True if the client understands the status MISSING_CLIENT_TAGS (v1).
    pub knows_missing_tags: bool,
}

/// The member's epoch and assignment, and the state of the group.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StreamsGroupHeartbeatResult {
    /// The member id.
    pub member: String,
    /// The member epoch, which the next heartbeat has to contain.
    pub epoch: i32,
    /// The time until the next heartbeat, in milliseconds; 0 for a member that leaves.
    pub heartbeat_interval_ms: i32,
    /// The time between reports of task offsets, in milliseconds; 0 for a member that leaves.
    pub task_offset_interval_ms: i32,
    /// The lag at which a copy of a task's state counts as caught up; -1 for a member that leaves.
    pub acceptable_recovery_lag: i64,
    /// The conditions that the member should know of.
    pub status: Vec<Status>,
    /// The member's tasks. `None` tells the member to keep its current ones.
    pub assignment: Option<Arc<HeldTasks>>,
    /// The version of the group's endpoints.
    pub endpoint_epoch: i32,
    /// The endpoints of all members; `None` if the member already has the current version.
    pub endpoints: Option<Vec<EndpointPartitions>>,
    /// The internal topics that the caller should create on behalf of the client.
    pub missing_topics: Vec<InternalTopic>,
    /// True if this heartbeat bumped the group epoch. Always false for a member that leaves.
    pub began_rebalance: bool,
}

impl StreamsGroupHeartbeat {
    /// Runs the first part of [`Self::check`], which does not look at tasks and offsets.
    ///
    /// # Errors
    /// INVALID_REQUEST.
    pub fn check_names(&self) -> Result<(), ApiError> {
        if self.topology.iter().flat_map(|it| &it.subtopologies).any(|it| !it.source_patterns.is_empty()) {
            return invalid("Regular expressions for source topics are not supported yet.");
        }
        let ids = [Some(&self.member), Some(&self.group), self.instance.as_ref(), self.rack.as_ref()];
        let mut named = ["MemberId", "GroupId", "InstanceId", "RackId"].into_iter().zip(ids);
        let blank = named.find(|(_, id)| id.is_some_and(|id| id.trim().is_empty()));
        blank.map_or(Ok(()), |(name, _)| invalid(&format!("{name} can't be empty.")))
    }

    /// Validates the request. Call this before looking up the group's coordinator.
    ///
    /// # Errors
    /// INVALID_REQUEST, STREAMS_INVALID_TOPOLOGY.
    pub fn check(&self) -> Result<(), ApiError> {
        self.check_names()?;
        if self.endpoint.as_ref().is_some_and(|endpoint| endpoint.host.len() > MAX_HOST_BYTES) {
            return invalid(&format!("The host of the endpoint is longer than {MAX_HOST_BYTES} bytes."));
        }
        match (self.member_epoch, &self.topology) {
            (0, _) if self.rebalance_timeout_ms.is_none() => {
                invalid("RebalanceTimeoutMs must be provided in first request.")
            }
            (0, _) if !self.owned.as_ref().is_some_and(Tasks::is_empty) => {
                let role = self.owned.iter().flatten().next().map_or(Role::Active, |(role, _)| *role);
                invalid(&format!("{role:?}Tasks must be empty when (re-)joining."))
            }
            (0, None) => invalid("Topology must be non-null when (re-)joining."),
            (0, Some(topology)) => topology.check(),
            (STATIC_LEAVE, _) if self.instance.is_none() => invalid("InstanceId can't be null."),
            (epoch @ ..STATIC_LEAVE, _) => {
                invalid(&format!("MemberEpoch is {epoch}, but must be greater than or equal to -2."))
            }
            (_, Some(_)) => invalid("Topology can only be provided when (re-)joining."),
            (_, None) => Ok(()),
        }
    }

    /// Returns the member's metadata with the changes in this request.
    ///
    /// # Errors
    /// INVALID_REQUEST if it would be too large.
    pub(super) fn apply_to(&self, old: &MemberMetadata) -> Result<MemberMetadata, ApiError> {
        let new = MemberMetadata {
            instance: self.instance.as_deref().map(Arc::from).or_else(|| old.instance.clone()),
            rack: self.rack.as_ref().or(old.rack.as_ref()).cloned(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            rebalance_timeout_ms: self.rebalance_timeout_ms.unwrap_or(old.rebalance_timeout_ms),
            topology_epoch: self.topology.as_ref().map_or(old.topology_epoch, |topology| topology.epoch),
            process: self.process.as_ref().unwrap_or(&old.process).clone(),
            // A join contains all of the member's metadata, so a join without an endpoint clears the old endpoint.
            endpoint: self.endpoint.as_ref().or(old.endpoint.as_ref().filter(|_| self.member_epoch != 0)).cloned(),
            tags: self.tags.as_ref().unwrap_or(&old.tags).clone(),
        };
        let host = new.endpoint.as_ref().map(|endpoint| endpoint.host.as_str());
        let texts = [
            Some(self.member.as_str()),
            Some(new.process.as_str()),
            new.instance.as_deref(),
            new.rack.as_deref(),
            host,
        ];
        let tags = new.tags.iter().flat_map(|(key, value)| [key.as_str(), value.as_str()]);
        if texts.into_iter().flatten().chain(tags).map(|text| text.len() + 16).sum::<usize>() > MAX_METADATA_BYTES {
            let message = format!("The member's ids, endpoint and tags take more than {MAX_METADATA_BYTES} bytes.");
            return Err(ApiError::new(ErrorCode::InvalidRequest, message));
        }
        Ok(new)
    }

    /// The number of tasks, offsets and tags in the request.
    pub(super) fn entries(&self) -> usize {
        let offsets = self.offsets.iter().chain(&self.end_offsets).map(BTreeMap::len).sum::<usize>();
        offsets + self.owned.as_ref().map_or(0, Tasks::len) + self.tags.as_ref().map_or(0, BTreeMap::len)
    }
}

fn invalid(message: &str) -> Result<(), ApiError> {
    Err(ApiError::new(ErrorCode::InvalidRequest, message))
}
