//! Sizes of log directories and logs, for DescribeLogDirs (KIP-113, KIP-827).

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use host::sync::RwLock;
use model::{DirectoryId, TopicPartition};
use sorting::Order as _;

use super::{Hosted, LogManager};
use crate::dirs::LogDir;

/// A log directory and its logs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirInfo {
    /// The directory's path.
    pub path: PathBuf,
    /// The directory id.
    pub id: DirectoryId,
    /// True if the directory is offline. If so, the sizes are -1 and `logs` is empty.
    pub is_offline: bool,
    /// True if the directory gets no new partitions (KIP-1066).
    pub is_cordoned: bool,
    /// The size of the volume in bytes; -1 if unknown.
    pub total_bytes: i64,
    /// The usable space of the volume in bytes; -1 if unknown.
    pub usable_bytes: i64,
    /// The logs in the directory, sorted by partition.
    pub logs: Vec<LogInfo>,
}

/// The size and lag of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogInfo {
    /// The partition.
    pub id: TopicPartition,
    /// The size of all segments, in bytes.
    pub size: u64,
    /// For a current log, how far its end offset is behind the high watermark. For a future log, how far it is behind
    /// the current log; -1 if the current log is missing or offline.
    pub offset_lag: i64,
    /// True for a future log.
    pub is_future: bool,
}

/// Partition numbers by topic name.
type Requested<'a> = BTreeMap<&'a str, BTreeSet<i32>>;

impl LogManager {
    /// Returns all log directories, with the sizes of the `requested` logs, or of all logs if it is `None`.
    pub fn describe(&self, requested: Option<&Requested<'_>>) -> Vec<DirInfo> {
        let (logs, future_logs) = match requested {
            Some(requested) => (look_up(&self.logs, requested), look_up(&self.future_logs, requested)),
            None => (self.all_hosted(), self.all_future_logs()),
        };
        let describe = |dir: &Arc<LogDir>| {
            let space = host::fs::total_and_usable_space(dir.path()).ok().filter(|_| dir.is_online());
            let bytes = |n: u64| i64::try_from(n).unwrap_or(i64::MAX);
            let is_here = |(_, hosted): &&(TopicPartition, Hosted)| Arc::ptr_eq(&hosted.dir, dir) && dir.is_online();
            let current = logs.iter().filter(is_here).map(|(id, hosted)| {
                let lag = hosted.log.high_watermark().0 - hosted.log.end_offset().0;
                LogInfo { id: id.clone(), size: hosted.log.size(), offset_lag: lag.max(0), is_future: false }
            });
            let future = future_logs.iter().filter(is_here).map(|(id, hosted)| {
                let current_log = self.get(id).filter(|log| !log.is_offline());
                let lag = current_log.map_or(-1, |log| log.end_offset().0 - hosted.log.end_offset().0);
                LogInfo { id: id.clone(), size: hosted.log.size(), offset_lag: lag, is_future: true }
            });
            let mut here: Vec<LogInfo> = current.chain(future).collect();
            here.order_by(|one, other| one.id.cmp(&other.id));
            DirInfo {
                path: dir.path().to_owned(),
                id: dir.id(),
                is_offline: !dir.is_online(),
                is_cordoned: dir.is_cordoned(),
                total_bytes: space.map_or(-1, |(total, _)| bytes(total)),
                usable_bytes: space.map_or(-1, |(_, usable)| bytes(usable)),
                logs: here,
            }
        };
        self.dirs().map(describe).collect()
    }
}

fn look_up(
    logs: &RwLock<BTreeMap<TopicPartition, Hosted>>,
    requested: &Requested<'_>,
) -> Vec<(TopicPartition, Hosted)> {
    let mut found = Vec::new();
    for (&topic, partitions) in requested {
        let (Some(&first), Some(&last)) = (partitions.first(), partitions.last()) else { continue };
        let range = TopicPartition::new(topic, first)..=TopicPartition::new(topic, last);
        for (id, hosted) in logs.read().range(range) {
            if partitions.contains(&id.partition.0) {
                found.push((id.clone(), hosted.clone()));
            }
        }
    }
    found
}
