//! The soft state of streams groups: what is kept only in memory, and is lost when the coordinator moves.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::Timestamp;

use super::configured::Configured;
use super::tasks::TaskOffsets;
use crate::{GroupId, MemberId};

/// The memory limit for the reported offsets of all members of a coordinator, in bytes. The offsets are only hints for
/// the assignor, so a report that does not fit is dropped.
const MAX_OFFSET_BYTES: usize = 8 << 20;
/// The approximate size of a reported offset without its subtopology id, in bytes.
const OFFSET_BYTES: usize = 80;

/// The soft state of all streams groups of a coordinator.
#[derive(Debug, Default)]
pub(crate) struct SoftState {
    groups: BTreeMap<GroupId, Transient>,
    /// The size of all reported offsets, in bytes.
    offset_bytes: usize,
}

/// The soft state of one group.
#[derive(Debug, Default)]
pub(super) struct Transient {
    pub checked: Option<CheckedTopology>,
    /// The end of the initial rebalance delay.
    pub delayed_until: Option<Timestamp>,
    /// The first member that has asked all members to shut down, since the group was last empty.
    pub shutdown_by: Option<MemberId>,
    /// The version of the group's endpoints. It changes when a member's endpoint changes, or when a member with an
    /// endpoint gets different tasks.
    pub endpoint_epoch: i32,
    /// The members that may have missed the response with their assignment. Each gets its assignment again once the
    /// target assignment is up to date.
    pub behind: BTreeSet<MemberId>,
    offsets: BTreeMap<MemberId, ReportedOffsets>,
}

/// The group's topology, as configured for a view of the cluster.
#[derive(Clone, Debug)]
pub(super) struct CheckedTopology {
    /// The value of [`crate::ClusterView::changes`] in that view.
    pub changes: (i64, u64),
    /// The metadata hash of the topology's topics.
    pub hash: i64,
    pub configured: Arc<Configured>,
}

/// What a member last reported about the state of tasks on its disk (`MemberTaskOffsets`).
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ReportedOffsets {
    /// The changelog offsets that the member's copies of the state have reached.
    pub offsets: Arc<TaskOffsets>,
    /// The ends of the changelogs.
    pub end_offsets: Arc<TaskOffsets>,
}

impl ReportedOffsets {
    fn bytes(&self) -> usize {
        self.offsets.keys().chain(self.end_offsets.keys()).map(|task| OFFSET_BYTES + task.subtopology.len()).sum()
    }
}

impl SoftState {
    pub(super) fn get(&self, group: &str) -> Option<&Transient> {
        self.groups.get(group)
    }

    pub(super) fn entry(&mut self, group: &GroupId) -> &mut Transient {
        self.groups.entry(group.clone()).or_default()
    }

    pub(super) fn offsets(&self, group: &str, member: &str) -> Option<&ReportedOffsets> {
        self.groups.get(group)?.offsets.get(member)
    }

    /// Replaces a member's reported offsets; `None` only drops them.
    pub(super) fn set_offsets(&mut self, group: &str, member: &MemberId, reported: Option<ReportedOffsets>) {
        let Some(group) = self.groups.get_mut(group) else { return };
        self.offset_bytes -= group.offsets.remove(member).map_or(0, |old| old.bytes());
        if let Some(reported) = reported.filter(|it| self.offset_bytes + it.bytes() <= MAX_OFFSET_BYTES) {
            self.offset_bytes += reported.bytes();
            group.offsets.insert(member.clone(), reported);
        }
    }

    /// Drops the state of a member that is gone.
    pub(super) fn forget_member(&mut self, group: &str, member: &MemberId) {
        self.set_offsets(group, member, None);
        if let Some(group) = self.groups.get_mut(group) {
            group.behind.remove(member);
        }
    }

    /// Drops the state of a group that was deleted, or whose creation was reverted.
    pub(crate) fn forget(&mut self, group: &str) {
        let offsets = self.groups.remove(group).into_iter().flat_map(|group| group.offsets.into_values());
        self.offset_bytes -= offsets.map(|it| it.bytes()).sum::<usize>();
    }
}
