//! Carries out a leader's order to truncate, unless it costs committed records that an election can save.

use replication::follower::{Cost, LogKind, Truncation};
use replication::validate::Writers;

use super::{Cut, LeaderFetcher, LocalReplicas};
use crate::partition::Partition;

impl LeaderFetcher {
    pub(super) fn truncate_or_object(&self, local: &LocalReplicas, partition: &Partition, order: Truncation) {
        let epoch = order.leader_epoch;
        let dropped = match order.cost(&*partition.log(), kind_of(partition)) {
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
    } else if log.config().compact || log.cleaner_checkpoint().is_some() {
        LogKind::Compacted
    } else {
        LogKind::Plain
    }
}
