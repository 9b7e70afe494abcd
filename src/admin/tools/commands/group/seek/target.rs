//! Computes the offsets that `ottla group seek` moves a group to.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use client::cluster::Cluster;
use client::leaders::{self, EARLIEST, LATEST};
use host::clock::now;
use model::TopicPartition;
use sorting::Collect as _;

use super::{current_offsets, parse_list, read_file};
use crate::frame::error::ToolError;
use crate::frame::time::{parse_datetime, parse_duration};
use crate::queries::group;

/// The options that choose the new offsets, modelled on `kafka-consumer-groups --reset-offsets`.
#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
pub struct Target {
    /// Moves to the first record of each partition.
    #[arg(long)]
    to_earliest: bool,
    /// Moves to the end of each partition.
    #[arg(long)]
    to_latest: bool,
    /// Keeps the offsets. Useful with `--export`.
    #[arg(long)]
    to_current: bool,
    /// Moves to this offset.
    #[arg(long, value_name = "OFFSET", allow_negative_numbers = true)]
    to_offset: Option<i64>,
    /// Moves by this number of offsets, backwards if it is negative.
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
    shift_by: Option<i64>,
    /// Moves to the first record at or after this time, such as '2026-01-31 12:00'; UTC unless it has a zone offset.
    #[arg(long, value_name = "TIME", value_parser = parse_datetime)]
    to_datetime: Option<i64>,
    /// Moves to the first record that is no older than this duration, such as 2h30m.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    by_duration: Option<i64>,
    /// Moves to the offsets in a file with lines of TOPIC,PARTITION,OFFSET.
    #[arg(long, value_name = "FILE")]
    from_file: Option<PathBuf>,
    /// Moves to these offsets, given in the audit log's format: 'TOPIC,PARTITION,OFFSET TOPIC,PARTITION,OFFSET ...'.
    #[arg(long, value_name = "OFFSETS")]
    to_offsets: Option<String>,
    /// Moves to the offsets of another group. One may be a consumer group, and the other a share group.
    #[arg(long, value_name = "GROUP")]
    from_group: Option<String>,
}

impl Target {
    /// Returns true if the option says which partitions to reset, so that the group's own offsets do not decide that.
    pub fn has_own_partitions(&self) -> bool {
        self.from_file.is_some() || self.to_offsets.is_some() || self.from_group.is_some()
    }

    /// Returns the offsets that `--from-file` or `--to-offsets` lists for a group.
    ///
    /// # Errors
    /// The file cannot be read, or the list is invalid.
    pub fn listed_offsets(&self, group: &str) -> Result<Option<BTreeMap<TopicPartition, i64>>, ToolError> {
        match (&self.from_file, &self.to_offsets) {
            (Some(file), _) => read_file(file, group).map(Some),
            (_, Some(list)) => parse_list(list, group).map(Some),
            _ => Ok(None),
        }
    }

    /// Returns the new offsets, clamped to each partition's offset range (except with `--to-current`).
    ///
    /// `selected` contains the partitions to reset. If it is `None`, the partitions are taken from `listed`, which
    /// is the result of [`Target::listed_offsets`], or from `--from-group`. Without those, they are taken from
    /// `committed`.
    ///
    /// # Errors
    /// A partition has no leader, or the chosen option needs a committed offset and the partition has none.
    pub async fn offsets(
        &self,
        cluster: &mut Cluster,
        listed: Option<&BTreeMap<TopicPartition, i64>>,
        selected: Option<BTreeSet<TopicPartition>>,
        committed: &BTreeMap<TopicPartition, i64>,
    ) -> Result<BTreeMap<TopicPartition, i64>, ToolError> {
        let mut of_other_group = None;
        if let Some(other) = &self.from_group {
            let found = group::find(cluster, other).await?;
            of_other_group = Some(current_offsets(cluster, found.as_ref(), selected.is_none()).await?);
        }
        let source = listed.or(of_other_group.as_ref()).unwrap_or(committed);
        let selected = selected.unwrap_or_else(|| source.keys().cloned().collect_set());
        let timestamp = match (self.to_datetime, self.by_duration) {
            (Some(time), _) => Some(time),
            (_, Some(duration)) => Some((now().0 - duration).max(0)),
            _ if self.to_earliest => Some(EARLIEST),
            _ if self.to_latest => Some(LATEST),
            _ => None,
        };
        if let Some(timestamp) = timestamp {
            return at_time(cluster, &selected, timestamp).await;
        }
        let mut offsets = BTreeMap::new();
        for partition in &selected {
            let missing = || ToolError::Usage(format!("partition {partition} has no committed offset"));
            let current = || source.get(partition).copied().ok_or_else(missing);
            let offset = match (self.to_offset, self.shift_by) {
                (Some(offset), _) => offset,
                (_, Some(number)) => current()?.saturating_add(number),
                _ => current()?,
            };
            offsets.insert(partition.clone(), offset);
        }
        if self.to_current { Ok(offsets) } else { limit(cluster, offsets).await }
    }
}

/// Returns for each partition the offset of the first record at or after `timestamp`, or the end offset if there is no
/// such record. `timestamp` may also be `EARLIEST` or `LATEST`.
async fn at_time(
    cluster: &mut Cluster,
    partitions: &BTreeSet<TopicPartition>,
    timestamp: i64,
) -> Result<BTreeMap<TopicPartition, i64>, ToolError> {
    let mut found = BTreeMap::new();
    for timestamp in [timestamp, LATEST] {
        let missing = partitions.iter().filter(|partition| !found.contains_key(*partition));
        let missing = leaders::at(missing, timestamp);
        let offsets = leaders::list_offsets(cluster, &missing, false).await?;
        let offsets = leaders::tolerate(cluster, "the offsets", offsets)?;
        found.extend(offsets.into_iter().filter(|(_, offset)| *offset >= 0));
    }
    Ok(found)
}

/// Clamps each offset to the start and end offsets of its partition.
async fn limit(
    cluster: &mut Cluster,
    mut offsets: BTreeMap<TopicPartition, i64>,
) -> Result<BTreeMap<TopicPartition, i64>, ToolError> {
    let starts = leaders::list_offsets(cluster, &leaders::at(offsets.keys(), EARLIEST), false).await?;
    let starts = leaders::tolerate(cluster, "the offsets", starts)?;
    let ends = leaders::list_offsets(cluster, &leaders::at(offsets.keys(), LATEST), false).await?;
    let ends = leaders::tolerate(cluster, "the offsets", ends)?;
    for (partition, offset) in &mut offsets {
        let (start, end) = (starts.get(partition), ends.get(partition));
        *offset = (*offset).max(start.copied().unwrap_or_default()).min(end.copied().unwrap_or(i64::MAX));
    }
    Ok(offsets)
}
