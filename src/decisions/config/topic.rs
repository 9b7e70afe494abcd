//! The typed configuration of a topic (`LogConfig`): topic overrides take precedence over the broker's values, which
//! take precedence over the defaults.

use std::ops::Deref;

use model::{SchemaDemand, SubjectStrategy};

use crate::layers::{Resolved, Settings};
pub use crate::sections::TopicValues;
use crate::synonyms::topic_synonyms;
use crate::{ConfigError, NodeConfig, Scope, keys};

/// The effective configuration of a topic. It dereferences to [`TopicValues`].
#[derive(Clone, Debug, PartialEq)]
pub struct TopicConfig {
    values: TopicValues,
    /// True if `cleanup.policy` contains `compact`.
    pub compact: bool,
    /// True if `cleanup.policy` contains `delete`.
    pub delete: bool,
    /// True if `message.timestamp.type` is `LogAppendTime`.
    pub log_append_time: bool,
}

impl Deref for TopicConfig {
    type Target = TopicValues;

    fn deref(&self) -> &TopicValues {
        &self.values
    }
}

impl TopicConfig {
    /// Builds a topic's configuration by applying `overrides` on top of the node's values.
    ///
    /// # Errors
    /// [`ConfigError`] if an override is invalid. The controller never accepts invalid overrides.
    pub fn new(node: &NodeConfig, overrides: &Settings) -> Result<Self, ConfigError> {
        Self::of(&resolve_topic(node, overrides)?)
    }

    pub(crate) fn of(resolved: &Resolved) -> Result<Self, ConfigError> {
        let values = TopicValues::read(resolved)?;
        let has = |policy: &str| values.cleanup_policy.iter().any(|p| p == policy);
        Ok(Self {
            compact: has("compact"),
            delete: has("delete"),
            log_append_time: values.message_timestamp_type == "LogAppendTime",
            values,
        })
    }

    /// Returns the parts of a record that must have a registered schema.
    pub fn schema_demand(&self) -> SchemaDemand {
        let strategy = |class: &str| match class.rsplit('.').next() {
            Some("RecordNameStrategy") => SubjectStrategy::Record,
            Some("TopicRecordNameStrategy") => SubjectStrategy::TopicRecord,
            _ => SubjectStrategy::Topic,
        };
        SchemaDemand {
            key: self.key_schema_validation.then(|| strategy(&self.key_subject_name_strategy)),
            value: self.value_schema_validation.then(|| strategy(&self.value_subject_name_strategy)),
        }
    }

    /// Returns the maximum segment size in bytes: `internal.segment.bytes` if it is set, otherwise `segment.bytes`.
    pub fn segment_size(&self) -> i32 {
        self.internal_segment_bytes.unwrap_or(self.segment_bytes)
    }

    /// Returns the maximum age of the active segment in milliseconds. For a compacted topic, the age is capped at
    /// `max.compaction.lag.ms`, because a segment must be rolled before it can be compacted.
    pub fn max_segment_ms(&self) -> i64 {
        match self.compact && self.max_compaction_lag_ms > 0 {
            true => self.max_compaction_lag_ms.min(self.segment_ms),
            false => self.segment_ms,
        }
    }

    /// Returns how long a segment that has been uploaded stays on the local disk. A negative value means no limit.
    pub fn effective_local_retention_ms(&self) -> i64 {
        if self.local_retention_ms == -2 { self.retention_ms } else { self.local_retention_ms }
    }

    /// Returns the local size above which uploaded segments are deleted from the local disk. A negative value means no
    /// limit.
    pub fn effective_local_retention_bytes(&self) -> i64 {
        if self.local_retention_bytes == -2 { self.retention_bytes } else { self.local_retention_bytes }
    }

    /// Returns the age at which a segment is uploaded. A negative value means that age does not trigger an upload.
    pub fn effective_copy_lag_ms(&self) -> i64 {
        if self.remote_copy_lag_ms == -1 { self.effective_local_retention_ms() } else { self.remote_copy_lag_ms }
    }

    /// Returns how many bytes must follow a segment before it is uploaded. A negative value means that size does not
    /// trigger an upload.
    pub fn effective_copy_lag_bytes(&self) -> i64 {
        match self.remote_copy_lag_bytes {
            -1 => self.effective_local_retention_bytes(),
            lag => lag,
        }
    }
}

/// Resolves each topic key to its override if there is one, and otherwise to the broker's value
/// (`KafkaConfig.extractLogConfigMap`).
pub(crate) fn resolve_topic(node: &NodeConfig, overrides: &Settings) -> Result<Resolved, ConfigError> {
    let mut raw = overrides.clone();
    for key in keys(Scope::Topic) {
        if let (false, Some(value)) = (raw.contains_key(key.name), broker_default(node, key.name)) {
            raw.insert(key.name.to_owned(), value);
        }
    }
    Resolved::new(Scope::Topic, raw)
}

/// Returns the broker's value for a topic key, in the unit of the topic key; `None` for keys without a broker synonym.
fn broker_default(node: &NodeConfig, topic_key: &str) -> Option<String> {
    let (factor, value) =
        topic_synonyms(topic_key).iter().find_map(|(name, factor)| Some((*factor, node.value(name)?)))?;
    let value = match value.as_i64() {
        Some(n) => n.saturating_mul(factor).to_string(),
        None => value.to_string(),
    };
    // Any negative retention time means unlimited, so normalize it to -1.
    Some(if topic_key == "retention.ms" && value.starts_with('-') { "-1".to_owned() } else { value })
}
