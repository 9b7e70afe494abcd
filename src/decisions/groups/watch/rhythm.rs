//! Learns how long a group usually lets records wait before it commits, so that such a wait is not called a stall.
//!
//! For example, Apache Iceberg's sink reads records at once, but commits their offsets only every five minutes.
//!
//! A *pause* is the time for which a record had been waiting when the group committed past it. The *usual* pause is the
//! second longest of the last eight, so that a single incident does not delay later warnings. A commit is *prompt* if
//! it comes before any record was seen waiting. Time without a record to read is not a pause.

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
    /// The pauses in milliseconds, oldest first. A prompt commit has a pause of 0.
    pauses: VecDeque<i64>,
    /// When the latest pause above 0 ended.
    latest_end: Timestamp,
    /// The sum of the committed offsets in the previous round. It changes when the group commits progress.
    sum_of_offsets: Option<i64>,
    /// True if the latest commit was prompt.
    was_prompt: bool,
    /// True if the group's earlier pauses were lost with its previous coordinator.
    is_inherited: bool,
    /// The time between the group's last commit at its previous coordinator and the first round on this broker. It
    /// is reset to 0 if a round finds no lag, because the group may have had nothing to read during that time.
    unseen_ms: i64,
}

/// The records that were waiting for a group in the previous round.
#[derive(Clone, Copy)]
pub(super) struct Waiting {
    /// True if any partition had lag.
    pub(super) has_lag: bool,
    /// The longest time that a record had been waiting, in any partition.
    pub(super) longest_ms: i64,
    /// The longest time that a record had been waiting, in the partitions whose offsets have advanced since.
    pub(super) pause_ms: i64,
}

impl Rhythm {
    /// Takes note of what the group has committed since the previous round.
    pub(super) fn update(&mut self, group: &ObservedGroup, waiting: Waiting, round: &Round<'_>) {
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
        if !waiting.has_lag {
            self.unseen_ms = 0;
        }
        if sum == sum_before {
            return;
        }
        let unseen_ms = std::mem::take(&mut self.unseen_ms);
        if waiting.pause_ms > 0 {
            self.was_prompt = false;
            // A short wait just after the coordinator has moved may be due to the move itself, so it is not extended.
            let earlier_ms = if waiting.pause_ms >= round.stall_ms { unseen_ms } else { 0 };
            self.add_pause(waiting.pause_ms + earlier_ms, round);
            return;
        }
        // A commit is not prompt while a record waits in another partition. For example, one task of a sink may commit
        // a record that has only just arrived, a moment before another task commits records that are minutes old.
        if waiting.longest_ms > 0 {
            return;
        }
        if std::mem::replace(&mut self.was_prompt, true) {
            // Two prompt commits in a row show that the earlier pauses were incidents, and not the group's habit.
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
    fn usual_ms(&self, stall_ms: i64) -> i64 {
        let mut sorted = Vec::from_iter(self.pauses.iter().copied());
        sorted.order();
        let longest = sorted.pop().unwrap_or_default();
        // Just after the coordinator has moved, a single pause counts as usual if it was long enough to be reported.
        // Otherwise each restart of a broker would cause two false warnings instead of one.
        if self.is_inherited && self.pauses.len() <= 2 && longest >= stall_ms {
            return longest;
        }
        sorted.pop().unwrap_or_default()
    }

    /// Returns how long a record may wait before the group counts as stalled. The group may miss one usual commit.
    pub(super) fn limit_ms(&self, stall_ms: i64) -> i64 {
        stall_ms.max(2 * self.usual_ms(stall_ms))
    }
}
