//! Moving a replica between log directories of one broker (KIP-113, KIP-858, `ReplicaAlterLogDirsThread`).
//!
//! The replica is copied into a future log in the target directory, which then replaces the current log. Drive a move
//! as follows:
//!
//! 1. Call [`next_step`] with both logs and carry out the returned [`FutureLogStep`], in a loop.
//! 2. At [`FutureLogStep::UpToDate`], call [`Promotion::next`] with the directory that the metadata assigns to the
//!    replica, and carry out the returned [`PromotionStep`].
//! 3. Before [`PromotionStep::Replace`], block appends and repeat step 1 to copy the remaining records. If
//!    [`epoch_to_begin`] returns an epoch, assign it to the future log.
//!
//! ```text
//!  copying --caught up--> AssignReplicasToDirs sent --metadata has the new directory--> current log replaced
//! ```

#[cfg(test)]
mod tests;

use model::{DirectoryId, LeaderEpoch, Offset};

use crate::follower::{LogView, common_end};

/// The next action for a future log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub enum FutureLogStep {
    /// Truncate the future log to this offset, where it diverges from the current log.
    Truncate(Offset),
    /// Empty the future log and restart it at this offset.
    StartAt(Offset),
    /// Copy records from this offset on.
    Copy(Offset),
    /// Do nothing: both logs have the same records.
    UpToDate,
}

/// Compares a future log with the current one.
///
/// The current log can change between calls: it may be truncated, get records from a new leader, or lose its oldest
/// records. After a crash, either log may be the longer one. So this function keeps no state between calls, and detects
/// divergence by leader epochs.
pub fn next_step(current: &impl LogView, future: &impl LogView) -> FutureLogStep {
    let (current_start, current_end, future_end) = (current.start(), current.end(), future.end());
    // Start over if the future log ends below the current log's start offset, or starts above it. In the second case
    // the future log lacks records that the current log still has.
    if future_end < current_start || future.start() > current_start {
        return FutureLogStep::StartAt(current_start);
    }
    // Start over if the future log ends exactly where the current log starts, and its last records may be uncommitted.
    // They cannot be checked for divergence, because the current log has deleted the leader epochs of those offsets.
    if future_end == current_start
        && future.high_watermark() < future_end
        && future.latest_epoch() != current.latest_epoch()
    {
        return FutureLogStep::StartAt(current_start);
    }
    if let Some(future_epoch) = future.latest_epoch() {
        let (epoch, epoch_end) = match (current.end_of_epoch(future_epoch), current.latest_epoch()) {
            // A truncation has removed `future_epoch` from the current log. Compare the future log with the current
            // log's latest epoch and end offset instead.
            ((_, Offset::NONE), Some(current_epoch)) => (current_epoch, current_end),
            ((_, Offset::NONE), None) if future_end == current_start => (future_epoch, future_end),
            ((_, Offset::NONE), None) => return FutureLogStep::StartAt(current_start),
            (found, _) => found,
        };
        if epoch < future_epoch || epoch_end < future_end {
            return match common_end(epoch, epoch_end, future) {
                common if common < current_start => FutureLogStep::StartAt(current_start),
                common => FutureLogStep::Truncate(common),
            };
        }
    }
    match future_end.cmp(&current_end) {
        std::cmp::Ordering::Less => FutureLogStep::Copy(future_end),
        std::cmp::Ordering::Equal => FutureLogStep::UpToDate,
        std::cmp::Ordering::Greater => FutureLogStep::Truncate(current_end),
    }
}

/// The directory that the metadata assigns to a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AssignedDirectory {
    /// The metadata version does not support directory assignments (before KIP-858).
    Unsupported,
    /// The assigned directory; `None` if the metadata assigns none.
    Directory(Option<DirectoryId>),
}

/// The next action of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub enum PromotionStep {
    /// Continue to copy.
    Copy,
    /// Report the target directory to the controller (AssignReplicasToDirs). The controller must know the target before
    /// the current log is replaced. Otherwise the controller would still place the replica in the old directory. It
    /// would take the replica offline if the old directory failed, but not if the new one failed.
    Assign,
    /// Wait for more records or for the metadata.
    Wait,
    /// Replace the current log by the future log.
    Replace,
}

/// The state of a move to a directory (`ReplicaAlterLogDirsThread.PromotionState`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Promotion {
    target: DirectoryId,
    /// True once `PromotionStep::Assign` has been returned. The metadata may not have the new directory yet.
    assigned: bool,
}

impl Promotion {
    /// Starts a move, or restarts it after the broker has restarted.
    pub fn to(target: DirectoryId) -> Self {
        Self { target, assigned: false }
    }

    /// Returns the next action. `is_caught_up` is true if the last [`next_step`] was [`FutureLogStep::UpToDate`].
    pub fn next(&mut self, is_caught_up: bool, assigned_directory: AssignedDirectory) -> PromotionStep {
        match assigned_directory {
            _ if !is_caught_up => PromotionStep::Copy,
            AssignedDirectory::Unsupported => PromotionStep::Replace,
            AssignedDirectory::Directory(directory) if self.assigned => match directory {
                Some(directory) if directory == self.target => PromotionStep::Replace,
                _ => PromotionStep::Wait,
            },
            AssignedDirectory::Directory(_) => {
                self.assigned = true;
                PromotionStep::Assign
            }
        }
    }

    /// Returns the directory that the controller should assign to the replica. This is `None` until the
    /// [`PromotionStep::Assign`] step. From then on it is the target directory of the move, even before the future log
    /// replaces the current one.
    pub fn directory(&self) -> Option<DirectoryId> {
        self.assigned.then_some(self.target)
    }
}

/// Returns the current log's latest epoch if the future log lacks it. This happens when the epoch has no records,
/// because epochs are copied only along with records.
pub fn epoch_to_begin(current: &impl LogView, future: &impl LogView) -> Option<LeaderEpoch> {
    current.latest_epoch().filter(|epoch| future.latest_epoch() < Some(*epoch))
}
