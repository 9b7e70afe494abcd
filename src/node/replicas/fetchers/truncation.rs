//! Carries out a leader's order to truncate. If the order would drop committed records that the election of another
//! leader could save, the follower objects instead (`doubts.rs`).

use std::ops::Range;
use std::time::Duration;

use host::troubles::Trouble;
use model::Offset;
use replication::follower::{Cost, LogKind, Truncation};
use replication::validate::Writers;
use storage::log::Log;

use super::{Cut, LeaderFetcher, LocalReplicas};
use crate::partition::Partition;

/// Half of the time for which `ottla cluster health` warns that acknowledged records were lost. `Trouble::recurs` keeps
/// a warning for twice the duration that it is given, so this warning stays for an hour.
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

/// Returns true if a follower should drop its last records, given that the leader's compaction has removed those
/// offsets and so they cannot be compared. It should if it does not know these records to be committed.
///
/// The follower of a mirrored partition is an exception. Its leader copies the offset gaps of the source cluster, so
/// the follower can be in sync although its log ends in such a gap. It compares the bytes of its batches with the
/// leader's instead (`mirrored_tails.rs`).
pub(super) fn may_drop_tail(partition: &Partition) -> bool {
    let log = partition.log();
    committed_end(&log) < log.end_offset() && kind_of(partition) != LogKind::Mirrored
}

/// Returns the offset below which all records of a log are known to be committed.
pub(super) fn committed_end(log: &Log) -> Offset {
    // Only committed records are compacted, so everything below the cleaner's checkpoint is committed too. After a
    // crash, the stored high watermark may be lower than that checkpoint, so use whichever is higher.
    let compacted = log.compaction().checkpoint().filter(|checkpoint| *checkpoint <= log.end_offset());
    log.high_watermark().max(compacted.unwrap_or(Offset::NONE))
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

/// Counts the offsets that a truncation has dropped, for the metrics. Also warns in `ottla cluster health` if any of them
/// lie in `at_risk`, which ends where this broker's acknowledgements with acks=1 or acks=0 ended.
pub(super) fn count(local: &LocalReplicas, partition: &Partition, end_before: Offset, at_risk: Range<Offset>) {
    let log = partition.log();
    local.metrics.truncated_offsets.add(u64::try_from(end_before.0 - log.end_offset().0).unwrap_or(0));
    let lost = at_risk.start.max(log.end_offset())..at_risk.end;
    if lost.is_empty() {
        return;
    }
    let first = lost.start;
    let last = lost.end.plus(-1);
    tracing::warn!(partition = %partition.id, %first, %last, "dropped records with acks=1 or acks=0 that the next leader lacks");
    let offsets = match lost.end.0 - first.0 {
        1 => format!("1 offset, from {first} to {last}"),
        count => format!("{count} offsets, from {first} to {last}"),
    };
    let cause = format!("{offsets}, kept in {} if there was room", log.dir().join("*.aside").display());
    Trouble::LostAcks.recurs(&partition.id, cause, HALF_OF_WARNING);
}
