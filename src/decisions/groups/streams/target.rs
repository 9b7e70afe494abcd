//! The group epoch and the target assignment of a streams group.

use std::sync::Arc;

use model::{ApiError, Timestamp};
use sorting::Collect as _;

use super::StreamsSettings;
use super::assignor::{Candidate, assign};
use super::configured::Configured;
use super::group::{EpochBasis, StreamsGroup};
use super::soft_state::{CheckedTopology, ReportedOffsets};
use super::topology::Topology;
use crate::Groups;
use crate::history::NO_MEMBER;
use crate::modern::Draft;

impl Groups {
    /// Configures a group's topology for the current topics. The work is repeated only if its topics have changed.
    pub(super) fn check_topology(&mut self, group: &str, topology: &Topology) -> Result<CheckedTopology, ApiError> {
        let changes = self.cluster.changes();
        let last = self.streams.get(group).and_then(|it| it.checked.clone());
        if let Some(last) = last.as_ref().filter(|last| last.changes == changes) {
            return Ok(last.clone());
        }
        let hash = self.metadata_hash(topology.required_topics().into_iter());
        let configured = match last.filter(|last| last.hash == hash) {
            Some(last) => last.configured,
            None => Arc::new(Configured::of(topology, &self.cluster)?),
        };
        Ok(CheckedTopology { changes, hash, configured })
    }

    /// Computes and writes the target assignment. `reported` holds the offsets in the heartbeat that is being handled.
    pub(super) fn assign_tasks(
        &self,
        wall: Timestamp,
        draft: &mut Draft<StreamsGroup>,
        configured: &Configured,
        reported: (&str, Option<&ReportedOffsets>),
    ) {
        let candidates = draft.group.members().map(|member| {
            let own = reported.1.filter(|_| *member.id == *reported.0);
            let offsets = own.or_else(|| self.streams.offsets(&draft.id, &member.id)).map(|it| &*it.offsets);
            Candidate { process: &member.metadata.process, current: &member.assigned, offsets }
        });
        let standbys = usize::try_from(self.streams_settings(&draft.id).standbys).unwrap_or(0);
        let targets = assign(&candidates.collect::<Vec<_>>(), &configured.workloads, standbys);
        let targets =
            draft.group.members().map(|member| member.id.clone()).zip(targets.into_iter().map(Arc::new)).collect_map();
        draft.write_targets(wall, targets);
    }
}

impl Draft<StreamsGroup> {
    /// Bumps the group epoch if `member_changed` is true, or if the topics or the settings have changed since the
    /// current epoch began. Returns true if it bumped the epoch.
    pub(super) fn refresh_epoch(
        &mut self,
        topology: &Topology,
        checked: &CheckedTopology,
        settings: &StreamsSettings,
        member_changed: bool,
    ) -> bool {
        let basis = EpochBasis {
            validated_topology_epoch: if checked.configured.is_ready() { topology.epoch } else { -1 },
            assignment_configs: settings.assignment_configs(),
            description_epochs: self.group.basis.description_epochs,
        };
        if !member_changed {
            if checked.hash != self.group.metadata_hash
                || basis.validated_topology_epoch != self.group.basis.validated_topology_epoch
            {
                self.explain(
                    NO_MEMBER,
                    "topics of the topology were created or deleted, or their partitions or racks changed",
                );
            } else if basis != *self.group.basis {
                self.explain(NO_MEMBER, "the number of standbys or the rack-aware tags changed");
            } else {
                return false;
            }
        }
        self.bump_epoch(checked.hash, &basis);
        true
    }
}
