//! Reads the state of a stopped broker's logs, so that lost cluster metadata can be rebuilt to match them.

use std::io;
use std::path::Path;

use model::{CLUSTER_METADATA, LeaderEpoch, LogSummary, Offset, ProducerId, Timestamp, TopicId, TopicPartition};
use replication::producers::Producers;

use crate::checkpoints;
use crate::log::inspect::{self, Checkpointed, parse_file_name};
use crate::log::read_topic_id;
use crate::manager::names::{self, DirKind};

/// The state that was found in one log.
#[derive(Debug)]
pub struct Remains {
    /// The partition.
    pub at: TopicPartition,
    /// `None` if `partition.metadata` is missing or damaged.
    pub topic_id: Option<TopicId>,
    /// A summary of the local records. Its high watermark is the checkpointed one, which may lie beyond those records.
    pub summary: LogSummary,
    /// The highest leader epoch, with or without records; -1 if there is none.
    pub leader_epoch: LeaderEpoch,
    /// The highest id in the producer state; -1 if there is none.
    pub producer_id: ProducerId,
}

/// Reads the state of each log in a log directory, except future logs. Each log is read from its recovery point on, or
/// from its newest producer snapshot if that is earlier. Changes no file.
///
/// # Errors
/// A directory or a segment cannot be read.
pub fn read(dir: &Path) -> io::Result<Vec<Remains>> {
    let high_watermarks = checkpoints::read(dir, checkpoints::HIGH_WATERMARK).unwrap_or_default();
    let recovery_points = checkpoints::read(dir, checkpoints::RECOVERY_POINT).unwrap_or_default();
    let mut all = Vec::new();
    for entry in host::fs::list_dir(dir)? {
        let DirKind::Current(at) = names::parse(&entry.name) else { continue };
        if entry.is_dir && at.topic.as_str() != CLUSTER_METADATA {
            let high_watermark = high_watermarks.get(&at).copied().unwrap_or(Offset(0));
            let recovery_point = recovery_points.get(&at).copied().unwrap_or(Offset(0));
            all.push(read_log(&entry.path, at, Checkpointed { recovery_point, high_watermark })?);
        }
    }
    Ok(all)
}

fn read_log(dir: &Path, at: TopicPartition, stored: Checkpointed) -> io::Result<Remains> {
    let (mut segments, mut snapshots) = (Vec::new(), Vec::new());
    for entry in host::fs::list_dir(dir)? {
        match parse_file_name(&entry.name) {
            Some((base, "log")) => segments.push((base, entry.path)),
            Some((offset, "snapshot")) => snapshots.push((offset, entry.path)),
            _ => {}
        }
    }
    let (mut known_below, mut producer_id) = (Offset(0), ProducerId(-1));
    for (offset, path) in snapshots.into_iter().rev() {
        if let Ok(producers) = Producers::from_snapshot(&host::fs::read(path)?, offset, Timestamp(0), i64::MAX) {
            known_below = offset;
            producer_id = producers.active().map(|producer| producer.producer_id).fold(producer_id, Ord::max);
            break;
        }
    }
    let (stored_epochs, high_watermark) = (inspect::leader_epochs(dir), stored.high_watermark);
    let mut epochs = stored_epochs.clone();
    let mut leader_epoch = epochs.latest_epoch().unwrap_or(LeaderEpoch(-1));
    let start = segments.first().map_or(Offset(0), |(base, _)| *base);
    // The stored epochs may lack those of unsynced segments.
    let known_below = known_below.min(stored.recovery_point);
    let first_unknown = segments.iter().rposition(|(base, _)| *base <= known_below).unwrap_or(0);
    let mut end = start;
    for (base, path) in &segments[first_unknown..] {
        end = *base;
        epochs.truncate_from_end(end);
        let goes_on = inspect::for_each_surviving((*base, path), stored_epochs.clone(), stored, |batch| {
            epochs.assign(batch.leader_epoch(), batch.base_offset());
            leader_epoch = leader_epoch.max(batch.leader_epoch());
            producer_id = producer_id.max(batch.producer_id());
            end = batch.next_offset();
        })?;
        if !goes_on {
            break;
        }
    }
    epochs.truncate_from_end(end);
    let epochs = epochs.entries().collect();
    let lost_end = (end < high_watermark).then_some(high_watermark);
    let summary = LogSummary { start, high_watermark, end, epochs, lost_end, ..LogSummary::default() };
    Ok(Remains { at, topic_id: read_topic_id(dir).ok().flatten(), summary, leader_epoch, producer_id })
}
