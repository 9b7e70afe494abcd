//! Distinguishes a group that is in real use from one that a tool or a job has left behind.

use model::Timestamp;

use super::offsets::committed;
use crate::ObservedGroup;

/// A group is in lasting use if its first and last activity are at least this multiple of `ottla.group.stall.ms` apart.
const LASTING: i64 = 20;

/// The times at which this coordinator has seen a group active, that is, with members or with new commits.
#[derive(Debug, Default)]
pub(super) struct Usage {
    sum_of_offsets: Option<i64>,
    first_active: Option<Timestamp>,
    last_active: Timestamp,
    /// True if the group has committed progress since it was last seen without members.
    has_moved: bool,
}

impl Usage {
    /// Returns true if the group's members have committed progress, and have all left.
    pub(super) fn update(&mut self, group: &ObservedGroup, uptime: Timestamp) -> bool {
        let sum = committed(group).fold(0_i64, |sum, (_, offset)| sum.wrapping_add(offset.0));
        self.has_moved |= self.sum_of_offsets.replace(sum).is_some_and(|before| before != sum);
        if self.has_moved || !group.members.is_empty() {
            self.first_active.get_or_insert(uptime);
            self.last_active = uptime;
        }
        group.members.is_empty() && std::mem::take(&mut self.has_moved)
    }

    pub(super) fn looks_abandoned(&self, uptime: Timestamp, stall_ms: i64) -> bool {
        let Some(first_active) = self.first_active else { return true };
        let is_lasting = self.last_active.ms_since(first_active) >= stall_ms.saturating_mul(LASTING);
        !is_lasting && uptime.ms_since(self.last_active) >= stall_ms
    }
}
