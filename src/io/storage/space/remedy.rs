//! What an operator can do about the topic that fills a disk. It does no I/O.

use model::{InternalTopic, TopicName};

use crate::log::LogConfig;

/// What keeps an operator from shortening a topic's retention.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Restriction {
    /// The rule with this name protects the topic.
    Rule(String),
    /// The topic is a mirror's copy.
    Mirror,
}

/// A replica on the disk, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReplicaSize {
    pub size: u64,
    pub largest_segment: u64,
}

/// A topic on one file system.
#[derive(Debug, Default)]
pub(crate) struct TopicUse {
    pub config: LogConfig,
    pub replicas: Vec<ReplicaSize>,
    pub restriction: Option<Restriction>,
}

impl TopicUse {
    /// Says how to free `wanted` bytes; `None` if the topic has too few.
    pub(super) fn remedy(&self, topic: &TopicName, wanted: u64) -> Option<String> {
        if self.replicas.iter().map(|replica| replica.size).sum::<u64>() < wanted {
            return None;
        }
        let set = |setting: &str| format!("`ottla config set --topic={topic} {setting}`");
        let config = &self.config;
        let limit = self.retention_bytes(wanted);
        let free = match config.tier {
            Some(tier) if tier.is_copy_disabled => {
                return Some(format!("to upload it and free the disk, run {}", set("remote.log.copy.disable=false")));
            }
            Some(_) => {
                return Some(format!(
                    "the segments of {topic} leave the disk once the store has them, and {} keeps it small; a trim or \
                     retention.bytes would delete its history in the store",
                    set(&format!("local.retention.bytes={limit}"))
                ));
            }
            None if self.restriction == Some(Restriction::Mirror) => {
                return Some(format!("{topic} is a mirror's copy: shorten its retention in the source, or add space"));
            }
            None if config.compact && config.min_compaction_lag_ms > 0 => {
                format!("to compact its newer records too, run {}", set("min.compaction.lag.ms=0"))
            }
            None if InternalTopic::named_or_schemas(topic).is_some() => {
                return Some(format!(
                    "{topic} must not be trimmed; if compaction does not free it, look for open transactions with \
                     `ottla txn list`, or add space"
                ));
            }
            None if !config.delete => {
                return Some(format!(
                    "{topic} cannot be trimmed; if this lasts, compaction lacks room or cannot free enough: add space, or \
                     move replicas away with `ottla partition move`"
                ));
            }
            None if limit == 0 => format!(
                "add space, or trim a larger topic; here, only deleting all records is sure to free enough: \
                 `ottla topic trim --all -- {topic}`"
            ),
            None => {
                format!(
                    "to delete enough old records, read or not, run {}",
                    set(&format!("--force retention.bytes={limit}"))
                )
            }
        };
        Some(match &self.restriction {
            Some(Restriction::Rule(rule)) => {
                format!("{topic} is protected: add space, or run `ottla rule delete {rule}`, and then, {free}")
            }
            _ => free,
        })
    }

    /// Returns the highest `retention.bytes` that is sure to free `wanted` bytes, or 0 if there is none. Retention
    /// deletes only whole segments, so this assumes that each log stays one segment above the limit.
    fn retention_bytes(&self, wanted: u64) -> u64 {
        let freed = |limit: u64| self.replicas.iter().map(move |it| it.size.saturating_sub(limit + it.largest_segment));
        let mut limit = 0;
        for bit in (10..60).rev() {
            if freed(limit | 1 << bit).sum::<u64>() >= wanted {
                limit |= 1 << bit;
            }
        }
        limit
    }
}
