//! The rule for acting before Apache Kafka would (`docs/internals/failure-detection.md`).

/// Returns true if a broker whose process may still run may leave an ISR before its session or its lag time has ended.
/// `staying` replicas would remain in sync.
///
/// Machines often fail in stages, and the broker that leaves may be the healthy one. So a spare copy must remain even
/// if `min.insync.replicas` is 1.
pub fn may_leave_isr_early(staying: usize, min_isr: usize) -> bool {
    staying >= 2 && staying >= min_isr
}
