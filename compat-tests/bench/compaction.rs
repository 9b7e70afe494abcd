//! Fills a compacted topic with many keys.

use anyhow::{Result, ensure};
use seed::Dice;

use crate::raw::record::{BatchOptions, Codec, NewRecord, encode_batch};
use crate::raw::{Connection, admin, frames};

/// Number of records in a batch.
const BATCH: u64 = 1000;

/// Creates a compacted topic with 4 MiB segments, writes each key once, and then overwrites a quarter of the keys. The
/// cleaner skips the topic until the caller lowers `min.cleanable.dirty.ratio` from 1.
///
/// # Errors
/// A request is rejected.
pub fn fill(connection: &mut Connection, topic: &str, keys: u64, codec: Codec) -> Result<()> {
    let configs = [("cleanup.policy", "compact"), ("segment.bytes", "4194304"), ("min.cleanable.dirty.ratio", "1")];
    admin::create_with(connection, topic, 1, &configs)?;
    let every = |step: u64| (0..keys).step_by(usize::try_from(BATCH * step).unwrap_or(usize::MAX));
    for (pass, first) in every(1).map(|first| (1, first)).chain(every(4).map(|first| (2, first))) {
        let records: Vec<NewRecord> = (first..first + BATCH)
            .map(|key| NewRecord {
                timestamp: 1_700_000_000_000,
                key: format!("key-{key:012}").into_bytes(),
                // Use zero-padded random hex digits, so that the values compress to about half their size.
                value: Some(format!("{:032x}", Dice::new(key << 4 | pass).next_u64()).into_bytes()),
            })
            .collect();
        let batch = encode_batch(&records, BatchOptions { codec, producer: None, is_transactional: false })?;
        let response = connection.exchange(frames::produce(topic, -1, &[(0, &batch)])?)?;
        let (_, parts) = frames::decode_produce(response)?;
        ensure!(parts.iter().all(|(_, code, _)| *code == 0), "Produce returned {parts:?}");
    }
    Ok(())
}
