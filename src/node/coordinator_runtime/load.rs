//! Loads the state of a coordinator from its partition (`CoordinatorLoaderImpl`).

use std::collections::BTreeSet;

use machine::{Machine as _, Scope};
use model::Offset;
use model::batch::{Batch, Batches, payload};
use storage::log::Log;

use super::shard::CoordinatorShard;

/// Limit for the size of a decompressed batch.
const MAX_DECOMPRESSED_BYTES: usize = 256 * 1024 * 1024;

/// The result of replaying a partition.
pub struct LoadedLog<S> {
    /// The state after all records, including those at or above the high watermark.
    pub state: S,
    /// The log end offset.
    pub end: Offset,
    /// The parts of the state that were changed by records at or above the high watermark.
    pub uncommitted: BTreeSet<Scope>,
}

/// Replays all records. Reads `buffer_bytes` at a time, or one batch if that is larger. Calls `should_continue` before
/// each read; if it returns false, loading ends early and the state is incomplete.
///
/// # Errors
/// The disk failed, or a batch is damaged. The error is a message for the caller to log.
pub fn read<M: CoordinatorShard>(
    log: &Log,
    buffer_bytes: usize,
    should_continue: impl Fn() -> bool,
) -> Result<LoadedLog<M::State>, String> {
    let (end, high_watermark) = (log.end_offset(), log.high_watermark());
    let mut next = log.start_offset();
    let mut loaded = LoadedLog { state: M::State::default(), end, uncommitted: BTreeSet::new() };
    while next < end && should_continue() {
        let slice = log.read_checked(next..end, buffer_bytes).map_err(|error| error.to_string())?;
        let bytes = slice.read_all().map_err(|error| error.to_string())?;
        for batch in Batches::new(&bytes) {
            let batch = batch.map_err(|error| format!("after offset {next}: {error}"))?;
            let at = batch.base_offset();
            replay_batch::<M>(&mut loaded, &batch, high_watermark)
                .map_err(|error| format!("the batch at offset {at}: {error}"))?;
        }
        if slice.next_offset <= next {
            return Err(format!("nothing can be read at offset {next}, although the log ends at {end}"));
        }
        next = slice.next_offset;
    }
    Ok(loaded)
}

fn replay_batch<M: CoordinatorShard>(
    loaded: &mut LoadedLog<M::State>,
    batch: &Batch<'_>,
    high_watermark: Offset,
) -> Result<(), String> {
    let is_uncommitted = batch.base_offset() >= high_watermark;
    batch.check_crc().map_err(|error| error.to_string())?;
    let payload = payload(batch, MAX_DECOMPRESSED_BYTES).map_err(|error| error.to_string())?;
    for record in payload.records() {
        let record = record.map_err(|error| error.to_string())?;
        let offset = || batch.base_offset().plus(record.offset_delta.into());
        match M::decode(batch, &record).map_err(|error| format!("the record at {}: {error}", offset()))? {
            Some(decoded) => {
                M::Machine::replay(&mut loaded.state, &decoded);
                if is_uncommitted {
                    loaded.uncommitted.insert(M::Machine::record_scope(&decoded));
                }
            }
            None => tracing::debug!(offset = %offset(), "ignoring a record of an unknown type"),
        }
    }
    Ok(())
}
