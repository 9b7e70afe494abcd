//! ShareGroupDescribe, and the partitions for DescribeShareGroupOffsets.

use std::sync::Arc;

use model::ApiError;
use sorting::Collect as _;

use super::{Member, ShareGroup, assignor};
use crate::consumer::{NamedPartitions, named};
use crate::{Groups, State};

/// ShareGroupDescribe for the group with this id.
#[derive(Clone, Debug, PartialEq)]
pub struct ShareGroupDescribe(pub String);

/// Asks for the initialized partitions of the share group with this id. Any other group has none.
#[derive(Clone, Debug, PartialEq)]
pub struct ShareGroupPartitions(pub String);

/// A share group as ShareGroupDescribe returns it.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribedShareGroup {
    /// `Empty` or `Stable`.
    pub state: &'static str,
    /// The group epoch.
    pub epoch: i32,
    /// The epoch of the target assignment.
    pub assignment_epoch: i32,
    /// The name of the assignor.
    pub assignor: &'static str,
    /// The members, each with its current assignment.
    pub members: Vec<(Arc<Member>, Vec<NamedPartitions>)>,
}

impl Groups {
    pub(crate) fn describe_share(&self, state: &State, id: &str) -> Result<DescribedShareGroup, ApiError> {
        let group = state.find::<ShareGroup>(id)?;
        Ok(DescribedShareGroup {
            state: group.state().name(),
            epoch: group.epoch,
            assignment_epoch: group.assignment_epoch,
            assignor: assignor::NAME,
            members: group.members().map(|member| (member.clone(), named(&self.cluster, &member.assigned))).collect(),
        })
    }

    pub(crate) fn share_partitions(&self, state: &State, id: &str) -> Vec<NamedPartitions> {
        let Ok(group) = state.find::<ShareGroup>(id) else { return vec![] };
        let topics = group.partitions.initialized.iter();
        named(&self.cluster, &topics.map(|(id, (_, partitions))| (*id, partitions.clone())).collect_map())
    }
}
