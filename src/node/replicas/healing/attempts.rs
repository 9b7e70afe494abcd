//! The task that repairs the replicas of one log directory, one after the other, and tries again with growing pauses.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use host::clock::{Instant, monotonic};
use host::troubles::{Held, Trouble};
use replication::follower::TopicIdPartition;
use storage::dirs::LogDir;
use storage::log::{CleanError, Log, Search};
use storage::space::NoRoom;
use tracing::warn;

use super::Healing;
use super::recurrence::Recurring;
use super::repairs::restorable_from;
use crate::partition::Partition;

const TICK: Duration = Duration::from_millis(500);
/// The time between two full rounds of the repair task. In such a round, it looks at every log for known damage, and
/// deletes old `*.aside` files, in which damaged records were kept.
const ROUND_MS: u64 = 60_000;
/// The pause after the first attempt. It doubles with each further one.
const FIRST_PAUSE_MS: u64 = 250;
/// The longest pause between two attempts while the repair waits for another replica.
const MAX_PAUSE_MS: u64 = 4_000;
/// The longest pause after an attempt has failed, or when no replica has the records.
const MAX_HOPELESS_PAUSE_MS: u64 = 30_000;
/// The longest pause between two attempts while the disk has no room for the repair. The attempts continue, because the
/// missing records may be deleted in the meantime, and then the repair needs no room.
const MAX_ROOMLESS_PAUSE_MS: u64 = 120_000;

/// How an attempt has ended.
enum Outcome {
    /// Nothing has failed. Damage that is left waits for another replica, an operator, or the next attempt.
    Done,
    /// The disk has no room for the repair. The string describes the cause.
    NoRoom(NoRoom, String),
    Failed(String),
    GivenUp(Recurring),
}

/// A replica that is still damaged after an attempt.
struct Retry {
    outcome: Outcome,
    due: Instant,
    pause_ms: u64,
    /// Shows the failure in `ottla cluster health` until this value is dropped.
    trouble: Option<Held>,
}

impl Healing {
    pub(super) async fn repair_all(self: Arc<Self>, dir: Arc<LogDir>) {
        let mut retries = BTreeMap::new();
        let mut next_round = monotonic();
        let mut lacked_space = false;
        while dir.is_online() {
            let lacks_space = dir.disk().volume.is_low_on_space();
            let is_round = monotonic() >= next_round || (lacks_space && !lacked_space);
            lacked_space = lacks_space;
            if is_round {
                next_round = monotonic().plus_ms(ROUND_MS);
                self.recurrences.lock().expire(monotonic());
                self.tidy(&dir).await;
            }
            // A log that finds damage sets the damage hint, a flag that all logs of a disk share. But if a replica was
            // slow to open, we may have read and cleared the hint before that replica appeared in `partitions`. So also
            // look for damage as long as the opening of any replica, or the change of its role, is postponed.
            let may_have_new_damage = dir.disk().take_damage_hint() || self.partitions.has_postponed();
            if may_have_new_damage || is_round || !retries.is_empty() {
                retries = self.attempt_all(&dir, retries).await;
            }
            host::task::sleep_about(TICK).await;
        }
    }

    /// Makes the attempts that are due, and returns the replicas that are still damaged.
    async fn attempt_all(
        &self,
        dir: &LogDir,
        mut earlier: BTreeMap<TopicIdPartition, Retry>,
    ) -> BTreeMap<TopicIdPartition, Retry> {
        let mut retries = BTreeMap::new();
        for partition in self.replicas_in(dir) {
            let log = partition.log();
            if !log.repair().has_damage() {
                continue;
            }
            let retry = match earlier.remove(&partition.key()) {
                Some(retry) if !self.is_due(&retry, &partition) => retry,
                retry => self.attempt(&partition, &log, retry).await,
            };
            if log.repair().has_damage() {
                retries.insert(partition.key(), retry);
            }
        }
        retries
    }

    /// Returns true if the pause is over, or if an attempt would get further than the last one.
    fn is_due(&self, retry: &Retry, partition: &Partition) -> bool {
        if monotonic() >= retry.due {
            return true;
        }
        let log = partition.log();
        match &retry.outcome {
            Outcome::Done => log.repair().has_suspects() || restorable_from(&log).is_some(),
            Outcome::NoRoom(refused, _) => log.disk().volume.has_room_for(refused),
            Outcome::Failed(_) => false,
            Outcome::GivenUp(Recurring(place)) => self.check_recurrence(partition, *place).is_ok(),
        }
    }

    async fn attempt(&self, partition: &Arc<Partition>, log: &Arc<Log>, earlier: Option<Retry>) -> Retry {
        let outcome = self.outcome_of_repair(partition, log).await;
        self.logs.note_repaired(&partition.id);
        partition.wake();

        let stays_unfit = match outcome {
            Outcome::Done => false,
            // A leader takes no idempotent write while its producer state is invalid.
            Outcome::Failed(_) => earlier.is_some() && log.repair().producers_invalid_from().is_some(),
            Outcome::NoRoom(..) | Outcome::GivenUp(_) => true,
        };
        if (stays_unfit || partition.is_blocked_by_damage()) && partition.is_leader() {
            self.partitions.unfit.ask_for_successor(partition, partition.leader_epoch());
        }

        let pause_ms = match &earlier {
            Some(earlier) => (earlier.pause_ms * 2).min(outcome.max_pause_ms(log)),
            None => FIRST_PAUSE_MS,
        };
        let trouble = report(partition, &outcome, earlier);
        Retry { outcome, due: monotonic().plus_ms(pause_ms), pause_ms, trouble }
    }

    async fn outcome_of_repair(&self, partition: &Partition, log: &Arc<Log>) -> Outcome {
        match self.repair(partition, log).await {
            Ok(None) | Err(CleanError::Interrupted) => Outcome::Done,
            Ok(Some(recurring)) => Outcome::GivenUp(recurring),
            Err(CleanError::Storage(error)) => {
                // A log that a move has replaced is closed, which is no failure of the replica.
                if Arc::ptr_eq(log, &partition.log()) {
                    self.partitions.storage_failed(&partition.id, &error);
                }
                Outcome::Done
            }
            Err(CleanError::NoSpace(error)) => match NoRoom::within(&error) {
                Some(refused) => Outcome::NoRoom(refused.clone(), error.to_string()),
                None => Outcome::Failed(error.to_string()),
            },
            Err(CleanError::Uncleanable(cause)) => Outcome::Failed(cause),
        }
    }
}

impl Outcome {
    fn max_pause_ms(&self, log: &Log) -> u64 {
        match self {
            Self::Done if log.repair().holes().iter().any(|hole| hole.search != Search::Lost) => MAX_PAUSE_MS,
            Self::Done | Self::Failed(_) | Self::GivenUp(_) => MAX_HOPELESS_PAUSE_MS,
            Self::NoRoom(..) => MAX_ROOMLESS_PAUSE_MS,
        }
    }

    fn failure(&self) -> Option<(Trouble, String)> {
        match self {
            Self::Done => None,
            Self::NoRoom(_, cause) | Self::Failed(cause) => Some((Trouble::Repair, cause.clone())),
            Self::GivenUp(recurring) => Some((Trouble::RepairGivenUp, recurring.to_string())),
        }
    }
}

/// Reports a failed repair attempt to `ottla cluster health`. Also logs it, unless the previous attempt has failed in
/// the same way.
fn report(partition: &Partition, outcome: &Outcome, earlier: Option<Retry>) -> Option<Held> {
    let (kind, failure) = outcome.failure()?;
    let mut trouble = None;
    let mut is_new = true;
    if let Some(earlier) = earlier
        && let Some((earlier_kind, earlier_failure)) = earlier.outcome.failure()
        && earlier_kind == kind
    {
        // Two attempts that both lacked disk space count as the same failure, although their messages differ in the
        // number of missing bytes.
        let still_lacks_room = matches!((&earlier.outcome, outcome), (Outcome::NoRoom(..), Outcome::NoRoom(..)));
        is_new = failure != earlier_failure && !still_lacks_room;
        trouble = earlier.trouble;
    }
    if is_new && kind == Trouble::RepairGivenUp {
        warn!(partition = %partition.id, failure, "the repair does not last, and is given up for an hour");
    } else if is_new {
        warn!(partition = %partition.id, failure, "the repair has failed, and will be tried again");
    }
    kind.keep(&mut trouble, &partition.id, failure);
    trouble
}
