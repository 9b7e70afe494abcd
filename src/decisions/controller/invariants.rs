//! The invariants of partitions, as debug assertions.

use metadata::Partition;
use metadata::records::PartitionChangeRecord;
use model::NodeId;

/// Checks a change that this controller is about to write. The partition may come from another controller's records, so
/// the change only has to keep a sound partition sound.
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
