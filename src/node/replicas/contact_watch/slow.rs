//! Warns in `ottla cluster health` of an in-sync follower that makes writes with acks=all wait for seconds.

use std::collections::BTreeSet;
use std::time::Duration;

use host::troubles::Trouble;
use model::{NodeId, Offset};
use replication::follower::TopicIdPartition;

use super::CHECK_MS;
use crate::manager::ReplicaManager;

/// The time from one round to the next.
const PAUSE_MS: i64 = 8_000;

/// Finds in-sync followers that replicate slowly. It works in rounds. A round first records the end offset of each log
/// that has uncommitted records. Some time later, it checks whether the followers have reached those offsets.
#[derive(Default)]
pub(super) struct SlowFollowers {
    elapsed_ms: i64,
    ends: Vec<(TopicIdPartition, Offset)>,
    /// The followers that were slow in the last round. A follower is reported if it is slow in two rounds in a row.
    slow: BTreeSet<NodeId>,
}

impl SlowFollowers {
    pub(super) fn check(&mut self, replicas: &ReplicaManager, patience_ms: i64) {
        self.elapsed_ms += CHECK_MS;
        if self.elapsed_ms == PAUSE_MS {
            for partition in replicas.partitions.all() {
                let log = partition.log();
                if log.high_watermark() < log.end_offset() {
                    self.ends.push((partition.key(), log.end_offset()));
                }
            }
        } else if self.elapsed_ms >= PAUSE_MS + patience_ms {
            self.end_round(replicas, patience_ms);
        }
    }

    fn end_round(&mut self, replicas: &ReplicaManager, patience_ms: i64) {
        let Self { elapsed_ms, ends, slow: slow_before } = std::mem::take(self);
        for ((topic, index), end) in ends {
            let Some(partition) = replicas.partitions.get(topic, index) else { continue };
            for follower in partition.in_sync_followers() {
                if follower.end < end && self.slow.insert(follower.id) && slow_before.contains(&follower.id) {
                    let cause = format!("it takes over {patience_ms} ms to copy a write to {}", partition.id);
                    Trouble::SlowFollower.recurs(follower.id, cause, Duration::from_millis(elapsed_ms.unsigned_abs()));
                }
            }
        }
    }
}
