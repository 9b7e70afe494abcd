//! Reads a partition as a consumer does, batch by batch, across the gaps that compaction leaves.

use anyhow::{Context, Result, ensure};

use super::record::{self, StoredBatch};
use super::{Connection, frames, split_batches};

/// Fetches every batch of a partition from `start` up to the high watermark. Each fetch returns up to `max_bytes`, but
/// at least one batch.
///
/// # Errors
/// A fetch below the high watermark returns no records, or a batch is malformed.
pub fn fetch_all(
    connection: &mut Connection,
    topic: &str,
    partition: i32,
    start: i64,
    max_bytes: i32,
) -> Result<Vec<StoredBatch>> {
    let (mut fetched, mut next) = (Vec::new(), start);
    loop {
        let response = connection.exchange(frames::fetch(topic, &[(partition, next)], max_bytes, 0)?)?;
        let (_, high_watermark, bytes) =
            frames::decode_fetch(response)?.pop().context("the Fetch response has no partition")?;
        if next >= high_watermark {
            return Ok(fetched);
        }
        let complete_len = split_batches(&bytes).map(|batch| batch.bytes.len()).sum();
        let batches = record::read(bytes.get(..complete_len).unwrap_or_default())?;
        for batch in batches {
            let end = batch.base + i64::from(batch.last_delta) + 1;
            ensure!(end > next, "{topic}-{partition}: the batch at {} ends before fetch offset {next}", batch.base);
            next = end;
            fetched.push(batch);
        }
        ensure!(
            complete_len > 0,
            "{topic}-{partition} has no records at {next}, but its high watermark is {high_watermark}"
        );
    }
}
