//! Warns that new partitions break the order of records with the same key.

use std::collections::BTreeMap;
use std::time::Duration;

use client::cluster::Cluster;
use client::leaders::{self, EARLIEST, LATEST};
use sorting::Collect as _;

use crate::frame::error::ToolError;
use crate::queries::sample;

/// The most partitions of a topic from which a record is read.
const SAMPLED_PARTITIONS: usize = 8;

/// The record is read this far before the end of its partition, where there may be only transaction markers.
const SAMPLED_OFFSETS: i64 = 10;

const TIMEOUT: Duration = Duration::from_secs(2);

/// Returns a warning for each of these topics whose recent records have keys, or cannot be read. Call it for topics that
/// get more partitions.
pub async fn warnings(cluster: &Cluster, topics: &[String]) -> BTreeMap<String, String> {
    let mut warnings = BTreeMap::new();
    if topics.is_empty() {
        return warnings;
    }
    let has_keys = has_keys(cluster, topics).await.unwrap_or_default();
    for topic in topics {
        let cause = match has_keys.get(topic) {
            Some(false) => continue,
            Some(true) => format!("topic {topic} has records with keys"),
            None => format!("topic {topic} may have records with keys"),
        };
        let effect = "with more partitions, most keys map to another one. Old records stay where they are, so consumers \
                      may get a key's new records before its old ones, and compaction no longer removes the old ones";
        warnings.insert(topic.clone(), format!("{cause}: {effect}"));
    }
    warnings
}

/// Returns whether each topic has records with keys. Leaves out the topics for which that is unknown.
async fn has_keys(cluster: &Cluster, topics: &[String]) -> Result<BTreeMap<String, bool>, ToolError> {
    let mut cluster = super::connect(cluster).await?;
    let partitions = leaders::topics(&mut cluster, topics).await?.iter().flat_map(leaders::partitions_of).collect_set();
    let starts = leaders::list_offsets(&mut cluster, &leaders::at(&partitions, EARLIEST), false).await?;
    let ends = leaders::list_offsets(&mut cluster, &leaders::at(&partitions, LATEST), false).await?;
    let mut has_keys = topics.iter().map(|topic| (topic.clone(), false)).collect_map();
    let mut ranges = BTreeMap::new();
    let mut counts = BTreeMap::<&str, usize>::new();
    for partition in &partitions {
        let range = match (starts.get(partition), ends.get(partition)) {
            (Some(Ok(start)), Some(Ok(end))) if start >= end => continue,
            (Some(Ok(start)), Some(Ok(end))) => Some((end - SAMPLED_OFFSETS).max(*start)..*end),
            _ => None,
        };
        // The topic is not known to be empty, so only a record can tell.
        has_keys.remove(&*partition.topic);
        let count = counts.entry(&partition.topic).or_default();
        if let Some(range) = range
            && *count < SAMPLED_PARTITIONS
        {
            *count += 1;
            ranges.insert(partition.clone(), range);
        }
    }
    for (partition, record) in sample::first_records(cluster, ranges, TIMEOUT).await {
        *has_keys.entry(partition.topic.to_string()).or_default() |= record.has_key;
    }
    Ok(has_keys)
}
