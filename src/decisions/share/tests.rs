//! Tests of share partitions, sessions and dead letters.

mod dead_letters;
mod histories;
mod log_read;
mod partition;
mod sessions;

use std::ops::Range;

use model::{LeaderEpoch, Offset};
use share_state::PartitionState;

use crate::{LogBatch, Rules, SharePartition};

const RULES: Rules =
    Rules { lock_ms: 1000, delivery_limit: 5, max_in_flight: 100, may_renew: true, has_dead_letter_queue: false };

fn offsets(range: Range<i64>) -> Range<Offset> {
    Offset(range.start)..Offset(range.end)
}

fn batch(range: Range<i64>) -> LogBatch {
    LogBatch { offsets: offsets(range), transaction_of: None, is_control: false, is_empty: false, is_full: true }
}

fn load(start: i64, batches: Vec<share_state::StateBatch>, rules: &Rules) -> SharePartition {
    let state = PartitionState { state_epoch: 1, start_offset: Offset(start), batches };
    SharePartition::load(&state, LeaderEpoch(0), rules).unwrap()
}

/// Returns the batches that a read of `wanted` finds: at least one, if the log has any from there on.
fn batches_of(log: &[LogBatch], wanted: &Range<Offset>) -> Vec<LogBatch> {
    let rest = &log[log.partition_point(|batch| batch.offsets.end <= wanted.start)..];
    rest.iter().take(1 + rest.partition_point(|batch| batch.offsets.end < wanted.end)).cloned().collect()
}
