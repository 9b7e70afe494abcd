//! Learns how long a group usually lets records wait before it commits, so that such a wait is not called a stall.
//!
//! For example, Apache Iceberg's sink reads records at once, but commits their offsets only every five minutes.
//!
//! A *pause* is the time for which a record had been waiting when the group committed past it. The *usual* pause is the
//! second longest of the last few, so that a single incident teaches nothing.
//! Time without a record to read is no pause.

use std::collections::VecDeque;

use model::Timestamp;
use sorting::Order as _;

use super::Round;
use crate::ObservedGroup;

/// The number of pauses that are remembered.
const REMEMBERED: usize = 8;
/// A pause that is longer than this multiple of `ottla.group.stall.ms` is never usual. By default that is 30 minutes.
const LONGEST: i64 = 10;

/// The latest pauses of a group.
#[derive(Debug, Default)]
pub(super) struct Rhythm {
    /// The pauses in milliseconds, oldest first. A commit before any record was seen waiting has a pause of 0.
    pauses: VecDeque<i64>,
    /// When the latest pause above 0 ended.
    latest_end: Timestamp,
    /// The sum of the committed offsets in the previous round. It changes when the group commits progress.
    sum_of_offsets: Option<i64>,
    /// True if the previous round saw a commit with a pause of 0.
    was_prompt: bool,
    /// True if the group's earlier pauses were lost with its previous coordinator.
    is_inherited: bool,
    /// The time between the group's last commit at its previous coordinator and the first round here.
    unseen_ms: i64,
}

impl Rhythm {
    /// Takes note of a round. `pause_ms` is the longest pause of the partitions whose offsets have just advanced.
    pub(super) fn update(&mut self, group: &ObservedGroup, pause_ms: i64, round: &Round<'_>) {
        let offsets = || group.offsets.iter().flat_map(|(_, partitions)| partitions.values());
        let sum = offsets().fold(0_i64, |sum, it| sum.wrapping_add(it.offset.0));
        let Some(sum_before) = self.sum_of_offsets.replace(sum) else {
            if let Some(last_commit) = offsets().map(|it| it.committed_at).max()
                && last_commit < group.coordinated_since
            {
                self.is_inherited = true;
                self.unseen_ms = round.now.ms_since(last_commit);
            }
            return;
        };
        let was_prompt = std::mem::take(&mut self.was_prompt);
        if sum == sum_before {
            return;
        }
        let unseen_ms = std::mem::take(&mut self.unseen_ms);
        if pause_ms > 0 {
            self.add_pause(pause_ms + unseen_ms, round);
            return;
        }
        self.was_prompt = true;
        if was_prompt {
            // The group commits in every round, so any earlier pauses were incidents.
            self.pauses.clear();
            self.is_inherited = false;
        }
        self.push(0);
    }

    fn add_pause(&mut self, pause_ms: i64, round: &Round<'_>) {
        if pause_ms > round.stall_ms.saturating_mul(LONGEST) {
            self.push(0);
            return;
        }
        // Partitions that have waited at the same time make one pause, even if they are committed in different rounds.
        let overlaps_latest = round.uptime.ms_since(self.latest_end) < pause_ms;
        if overlaps_latest && let Some(latest) = self.pauses.iter_mut().rfind(|it| **it > 0) {
            *latest = pause_ms.max(*latest);
            return;
        }
        self.latest_end = round.uptime;
        self.push(pause_ms);
    }

    fn push(&mut self, pause_ms: i64) {
        if self.pauses.len() == REMEMBERED {
            self.pauses.pop_front();
        }
        self.pauses.push_back(pause_ms);
    }

    /// Returns the usual pause, or 0 if there is none.
    pub(super) fn usual_ms(&self) -> i64 {
        let mut sorted = Vec::from_iter(self.pauses.iter().copied());
        sorted.order();
        let longest = sorted.pop().unwrap_or_default();
        // Trust a single pause just after the coordinator has moved. Otherwise each restart of a broker would cause two
        // false warnings instead of one.
        if self.is_inherited && self.pauses.len() <= 2 {
            return longest;
        }
        sorted.pop().unwrap_or_default()
    }

    /// Returns how long a record may wait before the group counts as stalled. The group may miss one usual commit.
    pub(super) fn limit_ms(&self, stall_ms: i64) -> i64 {
        stall_ms.max(2 * self.usual_ms())
    }
}
