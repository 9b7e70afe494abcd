//! Reads all batches of a topic, to check what a broker has stored.

use anyhow::{Context, Result, ensure};

use super::record::{self, StoredBatch};
use super::{Connection, admin, frames, split_batches};

/// Fetches every batch of each partition, from offset 0 to the end.
///
/// # Errors
/// A fetch below the end offset returns no records, or a batch is malformed.
pub fn topic(connection: &mut Connection, topic: &str, partitions: i32) -> Result<Vec<Vec<StoredBatch>>> {
    let ends = admin::end_offsets(connection, topic, partitions)?;
    let mut stored = Vec::new();
    for (partition, end) in (0..partitions).zip(ends) {
        let end = end.with_context(|| format!("partition {partition} of {topic} has no leader"))?;
        stored.push(
            fetch_partition(connection, topic, partition, end).with_context(|| format!("partition {partition}"))?,
        );
    }
    Ok(stored)
}

fn fetch_partition(connection: &mut Connection, topic: &str, partition: i32, end: i64) -> Result<Vec<StoredBatch>> {
    let (mut batches, mut next) = (Vec::new(), 0);
    while next < end {
        let response = connection.exchange(frames::fetch(topic, &[(partition, next)], 8 << 20, 1000)?)?;
        let before = next;
        for (_, _, bytes) in frames::decode_fetch(response)? {
            // `split_batches` skips an incomplete last batch, which the next fetch returns in full.
            for batch in split_batches(&bytes) {
                batches.extend(record::read(batch.bytes)?);
                next = batch.base + batch.offsets;
            }
        }
        ensure!(next > before, "the fetch at offset {before} returned no records, but the log ends at {end}");
    }
    Ok(batches)
}
