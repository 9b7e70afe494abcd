//! The limits on waiting for records with acks=1 when a leader changes (`docs/internals/failure-detection.md`).

/// The longest time that a planned change of leader waits for the followers to fetch the records that the leader has
/// acknowledged with acks=1.
pub const HANDOVER_WAIT_MS: i64 = 3_000;

/// The longest time that a partition waits for its last leader while another eligible replica is running.
pub const LAST_LEADER_WAIT_MS: i64 = 30_000;
