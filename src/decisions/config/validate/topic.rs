//! Validation of topic configs (`LogConfig.validate`).

use super::{check_copy_lag, check_local_retention, check_names};
use crate::layers::Settings;
use crate::topic::{TopicConfig, resolve_topic};
use crate::{AlterConfigError, ConfigError, NodeConfig, Scope};

/// Validates a change to a topic's configs (`LogConfig.validate`). `existing` and `new` hold all of the topic's
/// overrides before and after the change. Keys without an override take the broker's values.
///
/// # Errors
/// `INVALID_CONFIG`.
pub fn validate_topic_configs(node: &NodeConfig, existing: &Settings, new: &Settings) -> Result<(), AlterConfigError> {
    check_names(Scope::Topic, new, "Unknown topic config name: ").map_err(AlterConfigError::config)?;
    let topic = resolve_topic(node, new).and_then(|r| TopicConfig::of(&r)).map_err(AlterConfigError::config)?;
    let (min, max) = (topic.min_compaction_lag_ms, topic.max_compaction_lag_ms);
    if min > max {
        return Err(AlterConfigError::config(format!(
            "conflict topic config setting min.compaction.lag.ms ({min}) > max.compaction.lag.ms ({max})"
        )));
    }
    if topic.remote_storage_enable {
        return remote_topic(node, &topic).map_err(AlterConfigError::config);
    }
    let was_remote = existing.get("remote.storage.enable").is_some_and(|text| text.eq_ignore_ascii_case("true"));
    if was_remote && !topic.remote_log_delete_on_disable {
        return Err(AlterConfigError::config(
            "It is invalid to disable remote storage without deleting remote data. If you want to keep the remote data and turn to read only, please set `remote.storage.enable=true,remote.log.copy.disable=true`. If you want to disable remote storage and delete all remote data, please set `remote.storage.enable=false,remote.log.delete.on.disable=true`.",
        ));
    }
    Ok(())
}

fn remote_topic(node: &NodeConfig, topic: &TopicConfig) -> Result<(), ConfigError> {
    let rule = |text: &str| Err(ConfigError::Rule(text.to_owned()));
    if !node.logs.remote_storage_enable {
        return rule(
            "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage.",
        );
    }
    if topic.compact {
        return rule(
            "Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty list.",
        );
    }
    for unit in ["bytes", "ms"] {
        let (total, local) = match unit {
            "bytes" => (topic.retention_bytes, topic.local_retention_bytes),
            _ => (topic.retention_ms, topic.local_retention_ms),
        };
        let (local_key, total_key) = (format!("local.retention.{unit}"), format!("retention.{unit}"));
        check_local_retention(&local_key, local, &total_key, total)?;
    }
    let (local_bytes, local_ms) = (topic.effective_local_retention_bytes(), topic.effective_local_retention_ms());
    check_copy_lag("remote.copy.lag.bytes", topic.remote_copy_lag_bytes, "local.retention.bytes", local_bytes)?;
    check_copy_lag("remote.copy.lag.ms", topic.remote_copy_lag_ms, "local.retention.ms", local_ms)?;
    for (unit, total, local) in [
        ("bytes", topic.retention_bytes, topic.local_retention_bytes),
        ("ms", topic.retention_ms, topic.local_retention_ms),
    ] {
        if topic.remote_log_copy_disable && local != -2 && local != total {
            return rule(&format!(
                "When `remote.log.copy.disable` is set to true, the `local.retention.{unit}` and `retention.{unit}` must be set to the identical value because there will be no more logs copied to the remote storage."
            ));
        }
    }
    Ok(())
}
