//! Compares the log directories of all nodes: the same batches must be at the same offsets. Reads the files directly.

mod compacted;

use std::path::Path;

use anyhow::{Context, Result, ensure};

use crate::kit::Cluster;
use crate::kit::segments::{active_base, segments};
use crate::raw::split_batches;

/// Compares the replicas of these topics. Returns the total number of batches on one node. The nodes must be stopped.
///
/// # Errors
/// Two replicas differ. The error describes the first difference.
pub fn compare(nodes: &Cluster, topics: &[(&str, i32)]) -> Result<u64> {
    compare_where(nodes, topics, |_, _, _| true)
}

/// Like [`compare`], for a cluster in which not every node has a replica of every topic and partition.
///
/// # Errors
/// As for [`compare`].
pub fn compare_where(
    nodes: &Cluster,
    topics: &[(&str, i32)],
    has_replica: impl Fn(i32, &str, i32) -> bool,
) -> Result<u64> {
    let dirs = nodes.ids().into_iter().map(|id| Ok((id, nodes.log_dir(id)?))).collect::<Result<Vec<_>>>()?;
    let mut batches = 0;
    for (topic, partitions) in topics {
        for index in 0..*partitions {
            let partition = format!("{topic}-{index}");
            let mut others = dirs.iter().filter(|(id, _)| has_replica(*id, topic, index));
            // Each replica of a coordinator's topic rolls and compacts by itself, or copies what another has compacted.
            let mut compacted_below = 0;
            if topic.starts_with("__") {
                for (_, dir) in others.clone() {
                    compacted_below = compacted_below.max(active_base(&dir.join(&partition))?);
                }
            }
            let first = others.next().context("no nodes")?;
            let bytes = log(&first.1.join(&partition))?;
            for (id, dir) in others {
                compare_logs(&bytes, &log(&dir.join(&partition))?, compacted_below)
                    .with_context(|| format!("while comparing {partition} on nodes {} and {id}", first.0))?;
            }
            batches += split_batches(&bytes).count() as u64;
        }
    }
    Ok(batches)
}

/// Reads all segments of a partition in order.
pub fn log(folder: &Path) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    for path in segments(folder)?.into_values() {
        bytes.extend(std::fs::read(path)?);
    }
    Ok(bytes)
}

fn compare_logs(one: &[u8], other: &[u8], compacted_below: i64) -> Result<()> {
    if compacted_below > 0 {
        compacted::compare(one, other, compacted_below)?;
    }
    let mut one_batches = split_batches(one).skip_while(|batch| (0..compacted_below).contains(&batch.base));
    let mut other_batches = split_batches(other).skip_while(|batch| (0..compacted_below).contains(&batch.base));
    loop {
        match (one_batches.next(), other_batches.next()) {
            (Some(a), Some(b)) => ensure!(
                a.bytes == b.bytes,
                "the batches differ: offset {} with {} records in epoch {}, and offset {} with {} records in epoch {}",
                a.base,
                a.offsets,
                epoch(a.bytes),
                b.base,
                b.offsets,
                epoch(b.bytes)
            ),
            (None, None) => {
                let whole = |bytes| split_batches(bytes).map(|batch| batch.bytes.len()).sum::<usize>();
                ensure!(whole(one) == one.len() && whole(other) == other.len(), "a log ends in a partial batch");
                return Ok(());
            }
            (a, b) => {
                let at = |it: Option<crate::raw::batch::RawBatch<'_>>| it.map(|it| it.base);
                anyhow::bail!("one log ends before the other: their next batches are at {:?} and {:?}", at(a), at(b));
            }
        }
    }
}

/// Returns the partition leader epoch in a batch's header.
fn epoch(batch: &[u8]) -> i32 {
    batch.get(12..).and_then(<[u8]>::first_chunk).map_or(-1, |bytes| i32::from_be_bytes(*bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raw::batch;

    #[test]
    fn different_missing_and_torn_batches_are_detected() {
        let batch_of = |values: &[&str]| batch(values.iter().map(|it| it.as_bytes()), None, 1).unwrap();
        let (a, b) = (batch_of(&["a"]), batch_of(&["b"]));
        let two = [&a[..], &b].concat();
        assert!(compare_logs(&two, &two, 0).is_ok());
        assert!(compare_logs(&two, &[&a[..], &a].concat(), 0).is_err());
        assert!(compare_logs(&two, &a, 0).is_err());
        assert!(compare_logs(&two[..two.len() - 1], &two[..two.len() - 1], 0).is_err());
    }
}
