//! The rule for removing a broker from an ISR earlier than Apache Kafka would (`docs/internals/failure-detection.md`).

/// Returns true if a broker that seems to have failed may be removed from an ISR early, that is, before its session or
/// `replica.lag.time.max.ms` has expired. The broker's process may still be running. `staying` is the number of
/// replicas that would remain in sync.
///
/// At least two replicas must remain, even if `min.insync.replicas` is 1. Machines often fail in stages, so the broker
/// that is removed may turn out to be healthy, while a broker that stays is the one that is failing.
pub fn may_leave_isr_early(staying: usize, min_isr: usize) -> bool {
    staying >= 2 && staying >= min_isr
}
