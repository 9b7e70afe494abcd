//! Finds reassignments that make no progress, whatever the reason.
//!
//! All moves from this leader to one broker are judged together, because under a throttle it is normal that some of
//! them wait for others.

use std::collections::BTreeMap;

use host::clock::{Instant, monotonic};
use host::troubles::{Held, Trouble};
use model::NodeId;

use crate::manager::ReplicaManager;

const INTERVAL_MS: u64 = 10_000;
/// The moves to a broker count as stuck if their total lag has not reached a new minimum for this long.
const PATIENCE_MS: u64 = 60_000;

/// Watches the replicas that are being added to the partitions that this broker leads.
#[derive(Default)]
pub struct MoveProgress {
    checked: Option<Instant>,
    by_target: BTreeMap<NodeId, Watch>,
}

/// What a broker has yet to copy.
#[derive(Clone, Copy, Default)]
struct Left {
    partitions: usize,
    offsets: i64,
}

struct Watch {
    /// What was left at `since`.
    left: Left,
    since: Instant,
    stuck: Option<Held>,
}

impl MoveProgress {
    /// Looks at the moves if that is due. Call it often.
    pub fn check(&mut self, replicas: &ReplicaManager) {
        if self.checked.is_some_and(|time| time.elapsed_ms() < INTERVAL_MS) {
            return;
        }
        self.checked = Some(monotonic());
        let mut by_target = BTreeMap::<NodeId, Left>::new();
        for topic in replicas.metadata.published().image.topics() {
            for (index, partition) in &topic.partitions {
                for target in partition.adding_replicas.iter().filter(|id| !partition.isr.contains(id)) {
                    let Some(lag) = replicas.partitions.get(topic.id, *index).and_then(|it| it.lag_of(*target)) else {
                        continue;
                    };
                    let left = by_target.entry(*target).or_default();
                    *left = Left { partitions: left.partitions + 1, offsets: left.offsets.saturating_add(lag) };
                }
            }
        }
        self.update(by_target);
    }

    fn update(&mut self, by_target: BTreeMap<NodeId, Left>) {
        self.by_target.retain(|target, _| by_target.contains_key(target));
        for (target, left) in by_target {
            let fresh = || Watch { left, since: monotonic(), stuck: None };
            let watch = self.by_target.entry(target).or_insert_with(fresh);
            if left.partitions != watch.left.partitions || left.offsets < watch.left.offsets {
                *watch = fresh();
            } else if watch.since.elapsed_ms() >= PATIENCE_MS {
                let cause = format!("{} offsets of {} partitions are left", left.offsets, left.partitions);
                if watch.stuck.is_none() {
                    tracing::warn!("the moves to broker {target} make no progress: {cause}");
                }
                Trouble::Move.keep(&mut watch.stuck, target, cause);
                // The moves are now reported as stuck. Take their current lag as the new baseline, instead of their
                // lowest lag so far. The report then ends as soon as the lag shrinks, even if it had grown before.
                (watch.left, watch.since) = (left, monotonic());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_move_is_stuck_while_its_lag_does_not_shrink() {
        let (mut progress, mut stuck) = (MoveProgress::default(), Vec::new());
        for offsets in [9, 8, 7, 7, 7, 20, 30, 29] {
            progress.update(BTreeMap::from([(NodeId(2), Left { partitions: 1, offsets })]));
            stuck.push(progress.by_target[&NodeId(2)].stuck.is_some());
            host::task::sleep(std::time::Duration::from_millis(PATIENCE_MS / 2)).await;
        }
        assert_eq!(stuck, [false, false, false, false, true, true, true, false]);
        progress.update(BTreeMap::new());
        assert!(progress.by_target.is_empty());
    }
}
