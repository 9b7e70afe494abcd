//! The invariants of partitions, as debug assertions.

use metadata::records::PartitionChangeRecord;
use metadata::{Image, Partition};
use model::NodeId;

use crate::SilentBroker;

/// Checks a change that this controller is about to write. The partition's state may come from another controller's
/// records, and may already break an invariant. So this checks only that a valid partition stays valid.
pub(crate) fn assert_change(before: &Partition, change: &PartitionChangeRecord) {
    if !cfg!(debug_assertions) || violation(before).is_some() {
        return;
    }
    let mut after = before.clone();
    after.apply(change);
    debug_assert_eq!(violation(&after), None, "{change:?} on {before:?}");
    debug_assert!(
        after.leader_epoch > before.leader_epoch || before.replicas.iter().all(|id| after.replicas.contains(id)),
        "the leader epoch should rise when a replica is removed: {change:?} on {before:?}"
    );
}

/// Asserts that removing brokers whose pings have stopped was safe: each ISR that shrank keeps two live replicas, and
/// no leader lost a topic for which it had reported acks=1 writes. Partitions that are being reassigned are skipped,
/// because the reassignment may shrink their ISR.
pub(crate) fn assert_early_removals(before: &Image, after: &Image, silent: &[SilentBroker]) {
    for topic in before.topics() {
        let Some(changed) = after.topic_by_id(topic.id) else { continue };
        for (old, new) in topic.partitions.values().zip(changed.partitions.values()) {
            if old.is_reassigning() || new.isr.len() >= old.isr.len() {
                continue;
            }
            let heard = new.isr.iter().filter(|id| silent.iter().all(|it| it.broker != **id)).count();
            debug_assert!(heard >= 2, "an early removal should leave two replicas that are heard: {old:?} to {new:?}");
            let is_claimed = silent.iter().any(|it| it.broker == old.leader && it.has_claimed(topic.id));
            debug_assert!(
                !is_claimed || new.leader == old.leader,
                "a leader should keep a topic that it has claimed: {old:?} to {new:?}"
            );
        }
    }
}

/// Returns the first invariant that a partition breaks.
fn violation(partition: &Partition) -> Option<&'static str> {
    let Partition { replicas, isr, elr, leader, .. } = partition;
    if !isr.iter().all(|id| replicas.contains(id)) {
        Some("the ISR should be a subset of the replicas")
    } else if *leader != NodeId::NONE && !isr.contains(leader) {
        Some("the ISR should hold the leader")
    } else if !elr.iter().all(|id| replicas.contains(id) && !isr.contains(id)) {
        Some("the eligible leader replicas should be replicas outside the ISR")
    } else {
        None
    }
}
