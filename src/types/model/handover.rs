//! The limit that controllers and leaders share for a planned change of leader (`docs/internals/failure-detection.md`).

/// The longest time that a planned change of leader waits for the followers to fetch the records that the leader has
/// acknowledged with acks=1.
pub const HANDOVER_WAIT_MS: i64 = 3_000;
