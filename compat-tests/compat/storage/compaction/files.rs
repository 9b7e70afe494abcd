//! What the files and the log of a node say about the compaction of a topic's partition 0.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};

use crate::kit::Kind;
use crate::kit::broker::Node;
use crate::kit::segments::segments;
use crate::raw::record::{self, StoredBatch};

fn log_dir(node: &Node) -> Result<PathBuf> {
    node.log_dirs().into_iter().next().context("no log directory")
}

/// Returns the paths of the segments, in order.
pub fn segment_paths(node: &Node, topic: &str) -> Result<Vec<PathBuf>> {
    Ok(segments(&log_dir(node)?.join(format!("{topic}-0")))?.into_values().collect())
}

/// Returns all batches. It can fail while the broker writes or compacts.
pub fn batches(node: &Node, topic: &str) -> Result<Vec<StoredBatch>> {
    let mut batches = Vec::new();
    for path in segment_paths(node, topic)? {
        batches.extend(record::read(&std::fs::read(path)?)?);
    }
    Ok(batches)
}

/// Returns the cleaner checkpoint; 0 if there is none.
pub fn compacted_upto(node: &Node, topic: &str) -> Result<i64> {
    let text = std::fs::read_to_string(log_dir(node)?.join("cleaner-offset-checkpoint")).unwrap_or_default();
    let prefix = format!("{topic} 0 ");
    Ok(text.lines().find_map(|line| line.strip_prefix(&prefix)).unwrap_or("0").parse()?)
}

/// Fails if Kafka has logged an error, or has given up compacting a log.
pub fn check_kafkas_log(node: &Node) -> Result<()> {
    let log = node.log_text(Kind::Kafka);
    // Kafka's controller also logs it as an error when a busy machine delays one of its events.
    let mut lines = log.lines().filter(|line| !line.contains("Exceptionally slow controller event"));
    let error = lines.find(|line| line.contains("ERROR") || line.contains("uncleanable"));
    ensure!(error.is_none(), "Kafka has logged {error:?}");
    Ok(())
}
