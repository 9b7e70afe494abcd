//! Prevents a replica from being mistaken for a new one if its directory has vanished or its topic id is damaged.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;

use model::{Offset, PartitionIndex, TopicId, TopicName, TopicPartition};

use super::LogManager;
use crate::log::{self, Log, OpenError, OpenOptions};

#[derive(Debug, Default)]
pub(super) struct Losses {
    topic_ids: BTreeMap<TopicName, TopicId>,
    /// The offsets that vanished logs had reached, until they are created again.
    pub(super) vanished: BTreeMap<(TopicId, PartitionIndex), Offset>,
    /// All logs that had vanished at startup, even if they have been created again.
    vanished_at_start: BTreeSet<(TopicId, PartitionIndex)>,
    /// For each log that has lost its newest records, the lost offsets that had been synced, but were not known to be
    /// committed.
    uncommitted: BTreeMap<TopicPartition, Range<Offset>>,
}

impl LogManager {
    /// Sets the ids of the topics in the metadata, which [`LogManager::load`] needs.
    pub fn set_topic_ids(&self, ids: BTreeMap<TopicName, TopicId>) {
        self.losses.lock().topic_ids = ids;
    }

    /// Returns the replicas that had records, but whose directories have vanished and are not recreated yet. Their new
    /// logs will be marked as having lost records.
    pub fn vanished(&self) -> Vec<(TopicId, PartitionIndex)> {
        self.losses.lock().vanished.keys().copied().collect()
    }

    /// Returns true if a replica's directory had vanished at startup, whether or not it has been recreated since.
    pub fn had_vanished(&self, topic: TopicId, partition: PartitionIndex) -> bool {
        self.losses.lock().vanished_at_start.contains(&(topic, partition))
    }

    /// For a log that has lost its newest records, up to `lost_end`, returns the offset at which the committed ones
    /// among them end. That is `lost_end`, unless the last lost records were synced but lay above the stored high
    /// watermark.
    pub fn committed_below(&self, at: &TopicPartition, lost_end: Offset) -> Offset {
        match self.losses.lock().uncommitted.get(at) {
            Some(uncommitted) if uncommitted.end == lost_end => uncommitted.start,
            _ => lost_end,
        }
    }

    /// Notes the high watermark of a log that ends below its recovery point.
    pub(super) fn note_opened(&self, at: &TopicPartition, log: &Log, options: &OpenOptions) {
        if log.lost_end() == Some(options.recovery_point) {
            self.losses.lock().uncommitted.insert(at.clone(), options.high_watermark..options.recovery_point);
        }
    }

    /// Reads the topic id of a log, and repairs slight damage to it. With a wrong id, the log would seem to belong to
    /// another topic, and would be renamed to `-stray`.
    pub(super) fn read_topic_id(&self, at: &TopicPartition, path: &Path) -> Result<Option<TopicId>, OpenError> {
        let found = log::read_topic_id(path);
        let Some(expected) = self.losses.lock().topic_ids.get(&at.topic).copied() else { return found };
        let is_wrong = match &found {
            Ok(id) => id.is_some_and(|id| id != expected),
            Err(_) => true,
        };
        if !is_wrong || !log::mend_topic_id(path, expected)? {
            return found;
        }
        tracing::warn!(dir = %path.display(), id = %expected, "repaired a damaged partition.metadata");
        Ok(Some(expected))
    }

    /// Records the `missing` logs as vanished, each with the offset that the checkpoints list for it. Skips the logs
    /// that this broker has itself renamed to `-delete` or `-stray`.
    pub(super) fn note_vanished(&self, missing: Vec<(TopicPartition, Offset)>) {
        let topic_ids = std::mem::take(&mut self.losses.lock().topic_ids);
        if missing.is_empty() {
            return;
        }
        // The offsets of a deleted or stray log may be those of an earlier topic of the same name.
        let mut renamed = BTreeSet::new();
        for dir in self.dirs().filter(|dir| dir.is_online()) {
            for entry in dir.watch(host::fs::list_dir(dir.path())).unwrap_or_default() {
                if let Some(partition) = super::names::given_up(&entry.name) {
                    renamed.insert(partition);
                }
            }
        }
        let mut losses = self.losses.lock();
        for (at, offset) in missing.into_iter().filter(|(at, _)| !renamed.contains(at)) {
            if let Some(id) = topic_ids.get(&at.topic) {
                let had = losses.vanished.entry((*id, at.partition)).or_insert(offset);
                *had = offset.max(*had);
                losses.vanished_at_start.insert((*id, at.partition));
            }
        }
    }
}
