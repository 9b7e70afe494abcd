//! What releases store since format 4: a log with a hole, which no other replica can fill.

use std::path::Path;

use anyhow::{Context, Result, ensure};

use super::contents::{PLAIN, records};
use crate::kit::broker::Node;
use crate::kit::programs;
use crate::kit::segments::segments;
use crate::raw::Connection;
use crate::raw::leader::{self, Leader};
use crate::raw::record::{self, encode_batch};
use crate::wait::eventually;

const TOPIC: &str = "damaged";
/// The number of batches. A segment has three batches of two records.
const BATCHES: i32 = 7;
/// The first offset of the second segment, and that of its middle batch.
const SEGMENT: i64 = 6;
const LOST: i64 = 8;

/// Damages a batch on a running node, and waits until the node has made a hole of it.
pub fn fill(node: &Node, log_dir: &Path) -> Result<()> {
    let configs = [("segment.ms", "2500"), ("message.timestamp.after.max.ms", &i64::MAX.to_string())];
    let id = node.layout().node_id;
    let mut leader = Leader::create(&[node.address()], TOPIC, &[id], &configs)?;
    leader.wait_for_isr(&[id])?;
    for number in 0..BATCHES {
        let batch = encode_batch(&records(number), PLAIN)?;
        leader.attempt(|connection, topic| leader::produce(connection, topic, &batch))?;
    }
    let partition = log_dir.join(format!("{TOPIC}-0"));
    let file = segments(&partition)?.remove(&SEGMENT).context("the second segment is missing")?;
    let mut bytes = std::fs::read(&file)?;
    let middle = bytes.len() / 2;
    bytes[middle] ^= 0xff;
    std::fs::write(file, bytes)?;
    eventually("the damage is a hole", || {
        let verified = programs::ottla(&["partition", "verify", "--topic", TOPIC, "-b", &node.address()], b"")?;
        ensure!(segments(&partition)?.contains_key(&(LOST + 2)), "{}{}", verified.stdout, verified.stderr);
        Ok(())
    })
}

/// Returns the batches around the hole. A read of the hole itself must fail, and not pass over it.
pub fn describe(node: &Node) -> Result<Vec<String>> {
    let connection = &mut Connection::open(&node.address())?;
    let mut lines = Vec::new();
    for offset in (0..i64::from(2 * BATCHES)).step_by(2) {
        let partition = leader::fetch(connection, TOPIC, offset, false)?;
        let batches = record::read(&partition.records.unwrap_or_default())?;
        ensure!(batches.is_empty() == (offset == LOST), "offset {offset} has {batches:?}");
        lines.push(format!("{TOPIC} at {offset}: error {}, {:?}", partition.error_code, batches.first()));
    }
    Ok(lines)
}

/// Gives the lost records up, after which reads go on behind them.
pub fn skip(node: &Node) -> Result<()> {
    eventually("the hole is skipped", || {
        let address = node.address();
        programs::ottla(&["partition", "skip", "--topic", TOPIC, "--partition", "0", "-b", &address], b"")?.ok()?;
        let partition = leader::fetch(&mut Connection::open(&address)?, TOPIC, LOST, false)?;
        let batches = record::read(&partition.records.unwrap_or_default())?;
        // The response begins with the first records after the hole.
        ensure!(
            batches.first().is_some_and(|batch| batch.base == LOST + 2 && !batch.records.is_empty()),
            "the hole has {batches:?}"
        );
        Ok(())
    })
}
