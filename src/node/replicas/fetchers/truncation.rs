//! Carries out a leader's order to truncate, unless it costs committed records that an election can save.

use std::time::Duration;

use host::troubles::Trouble;
use model::Offset;
use replication::follower::{Cost, LogKind, Truncation};
use replication::validate::Writers;

use super::{Cut, LeaderFetcher, LocalReplicas};
use crate::partition::Partition;

/// A trouble lasts for twice its pause, so health warns for an hour.
const HALF_OF_WARNING: Duration = Duration::from_secs(1_800);

impl LeaderFetcher {
    pub(super) fn truncate_or_object(&self, local: &LocalReplicas, partition: &Partition, order: Truncation) {
        let epoch = order.leader_epoch;
        let kind = kind_of(partition);
        let dropped = match order.cost(&*partition.log(), kind) {
            Cost::Nothing if kind == LogKind::Compacted => {
                return self.truncate(local, partition, epoch, Cut::Compacted(order.to));
            }
            Cost::Nothing => return self.truncate(local, partition, epoch, Cut::At(order.to)),
            Cost::Avoidable(_) if local.doubts.object(partition, epoch) => {
                let cause = format!("broker {} lacks the committed records from offset {} on", self.node, order.to);
                local.report_stuck(partition, cause);
                // The next fetch brings the same order, and acknowledges nothing.
                let backoff = local.metadata.backoff();
                self.update(partition, epoch, |follower| follower.failed(backoff));
                return;
            }
            Cost::Avoidable(offsets) | Cost::Unavoidable(offsets) => offsets,
        };
        self.truncate(local, partition, epoch, Cut::At(order.to));
        let log = partition.log();
        if log.end_offset() <= order.to {
            local.doubts.withdraw(partition);
            log.give_up(dropped, host::clock::now());
        }
    }
}

fn kind_of(partition: &Partition) -> LogKind {
    let log = partition.log();
    if partition.writers() != Writers::Clients || partition.has_mirrored_tail() {
        LogKind::Mirrored
    } else if log.config().compact || log.compaction().checkpoint().is_some() {
        LogKind::Compacted
    } else {
        LogKind::Plain
    }
}

/// Counts what a truncation has dropped, and tells health if this broker had acknowledged some of it from
/// `lost_from` on.
pub(super) fn count(local: &LocalReplicas, partition: &Partition, end_before: Offset, lost_from: Offset) {
    local.metrics.truncated_offsets.add(u64::try_from(end_before.0 - partition.log().end_offset().0).unwrap_or(0));
    let acknowledged = partition.take_lost_acknowledgements();
    let lost = acknowledged.start.max(lost_from)..acknowledged.end;
    if lost.is_empty() {
        return;
    }
    let first = lost.start;
    let last = lost.end.plus(-1);
    tracing::warn!(partition = %partition.id, %first, %last, "dropped records with acks=1 or acks=0 that the next leader lacks");
    let cause = format!("{} offsets, from {first} to {last}", lost.end.0 - first.0);
    Trouble::LostAcks.recurs(&partition.id, cause, HALF_OF_WARNING);
}
