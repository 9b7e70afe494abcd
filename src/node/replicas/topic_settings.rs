//! Converts a topic's configuration into the settings that its logs and partition leaders use.

use config::{NodeConfig, Scope, TopicConfig, valid_overrides};
use host::troubles::Trouble;
use metadata::{ConfigResource, Image};
use mirroring::{Mark, State, Tag};
use model::batch::{Compression, TimestampType};
use replication::throttle::Throttled;
use replication::validate::{AppendOrigin, Rules, TargetCompression, Writers};
use sorting::Collect as _;
use storage::log::{LogConfig, TierConfig};

use crate::throttles::ThrottledReplicas;

/// Configuration of one topic: the broker's defaults with the topic's overrides applied.
pub struct TopicSettings {
    /// Configuration of its logs.
    pub log: LogConfig,
    /// Rules that produced batches must meet.
    pub rules: Rules,
    /// `min.insync.replicas`.
    pub min_insync_replicas: i32,
    /// Replicas on this broker that are throttled (KIP-73).
    pub throttled: ThrottledReplicas,
}

const IGNORED: &str = "a config of the topic";

impl TopicSettings {
    /// Ends the report of a topic's invalid configs.
    pub fn forget(topic: &str) {
        Trouble::Config.end(format_args!("{IGNORED} {topic}"));
    }

    /// Resolves the configuration of `topic` from its overrides in `image` and the node's defaults.
    pub fn of(node: &NodeConfig, image: &Image, topic: &str) -> Self {
        let overrides = image.config(&ConfigResource::topic(topic)).into_iter().flatten();
        let overrides: config::Settings = overrides.map(|(key, value)| (key.clone(), value.clone())).collect_map();
        let config = TopicConfig::new(node, &overrides).inspect(|_| Self::forget(topic)).or_else(|error| {
            // The overrides may come from an Apache Kafka version that accepts values which Ottla rejects. Drop only
            // the invalid overrides: dropping all of them would restore the default retention, which could delete
            // records.
            tracing::warn!(topic, %error, "ignoring invalid topic configs; using the broker's defaults for them");
            Trouble::Config.begin(format_args!("{IGNORED} {topic}"), &error);
            TopicConfig::new(node, &valid_overrides(Scope::Topic, &overrides))
        });
        let writers = match Tag::of(image, topic).map(|tag| tag.state) {
            None | Some(State::Stopped) => Writers::Clients,
            Some(State::Mirroring | State::Paused) => Writers::Mirror,
            Some(State::Stopping) => Writers::EndingMirror,
        };
        match config {
            Ok(mut config) => {
                let is_tiered = node.logs.remote_storage_enable
                    && config.remote_storage_enable
                    && !(config.compact && overrides.contains_key("cleanup.policy"))
                    && model::InternalTopic::named(topic).is_none();
                // A tiered topic is never compacted, even if the broker's default `cleanup.policy` says so. Otherwise a
                // change of that default would switch off tiered storage for the topic, and the topic would lose its
                // remote segments.
                config.compact &= !is_tiered;
                let mut settings = Self::from_config(node, &config, is_tiered);
                let ends = image.topic(topic).into_iter().flat_map(|it| [it.partitions.first(), it.partitions.last()]);
                settings.log.is_replicated = ends.flatten().any(|(_, partition)| partition.replicas.len() > 1);
                settings.log.syncs_alone = !sets_flush_messages(node, &overrides);
                settings.rules.writers = writers;
                if writers != Writers::Clients {
                    settings.leave_deletes_to_source(image, topic);
                }
                settings
            }
            Err(_) => Self {
                log: LogConfig { syncs_alone: !sets_flush_messages(node, &overrides), ..LogConfig::default() },
                rules: Rules { writers, ..Rules::default() },
                min_insync_replicas: 1,
                throttled: ThrottledReplicas::default(),
            },
        }
    }

    /// Switches off retention for a topic that a mirror copies. Its log start offset follows that of the source cluster
    /// instead. Retention in this cluster could delete records that the source keeps, because config changes are copied
    /// later than records, and because the segments here have other boundaries.
    ///
    /// The exception is a topic for which a rule forbids deleting the oldest records. Such a topic does not follow the
    /// source's log start offset, so it keeps its own retention.
    fn leave_deletes_to_source(&mut self, image: &Image, topic: &str) {
        self.log.is_mirrored = true;
        if mirroring::protecting_rule(image, topic).is_none() {
            self.log.retention_ms = -1;
            self.log.retention_bytes = -1;
        }
        // If the mirror may have missed tombstones or transaction markers, suspend compaction. Without its abort
        // marker, an aborted record would look committed, and compaction would let it replace the committed record with
        // the same key.
        if !Mark::MayLackTombstones.all_of(image, topic).is_empty() {
            self.log.min_compaction_lag_ms = i64::MAX / 2;
        }
    }

    fn from_config(node: &NodeConfig, topic: &TopicConfig, is_tiered: bool) -> Self {
        let log = LogConfig {
            segment_bytes: topic.segment_size().max(0) as u64,
            segment_ms: topic.segment_ms,
            segment_jitter_ms: topic.segment_jitter_ms,
            segment_index_bytes: topic.segment_index_bytes.max(0) as u64,
            index_interval_bytes: topic.index_interval_bytes.max(0) as u64,
            flush_messages: topic.flush_messages,
            syncs_alone: true,
            flush_ms: topic.flush_ms,
            retention_bytes: topic.retention_bytes,
            retention_ms: topic.retention_ms,
            file_delete_delay_ms: topic.file_delete_delay_ms,
            delete: topic.delete,
            compact: topic.compact,
            min_cleanable_ratio: topic.min_cleanable_dirty_ratio,
            min_compaction_lag_ms: topic.min_compaction_lag_ms,
            max_compaction_lag_ms: topic.max_compaction_lag_ms,
            delete_retention_ms: topic.delete_retention_ms,
            preallocate: topic.preallocate,
            is_replicated: false,
            is_mirrored: false,
            producer_expiration_ms: i64::from(node.transactions.producer_id_expiration_ms),
            tier: is_tiered.then(|| TierConfig {
                local_retention_bytes: topic.effective_local_retention_bytes(),
                local_retention_ms: topic.effective_local_retention_ms(),
                is_copy_disabled: topic.remote_log_copy_disable,
                copy_lag_ms: topic.effective_copy_lag_ms(),
                copy_lag_bytes: topic.effective_copy_lag_bytes(),
            }),
        };
        let timestamp_type =
            if topic.log_append_time { TimestampType::LogAppendTime } else { TimestampType::CreateTime };
        let rules = Rules {
            compression: compression_target(topic),
            compacted: topic.compact,
            timestamp_type,
            before_max_ms: topic.message_timestamp_before_max_ms,
            after_max_ms: topic.message_timestamp_after_max_ms,
            max_message_bytes: topic.max_message_bytes.max(0) as usize,
            max_decompressed_bytes: node.socket.request_max_bytes.max(0) as usize,
            max_decompressed_record_bytes: topic.max_decompressed_message_bytes.max(0) as usize,
            zstd_allowed: true,
            origin: AppendOrigin::Client,
            schemas: topic.schema_demand(),
            writers: Writers::Clients,
        };
        let throttled = ThrottledReplicas {
            leader: Throttled::of(&topic.leader_replication_throttled_replicas, node.node_id),
            follower: Throttled::of(&topic.follower_replication_throttled_replicas, node.node_id),
        };
        Self { log, rules, min_insync_replicas: topic.min_insync_replicas, throttled }
    }
}

/// Returns true if somebody has chosen after how many records the topic is synced. Kafka's default counts as a choice
/// too, if it is spelled out.
fn sets_flush_messages(node: &NodeConfig, overrides: &config::Settings) -> bool {
    overrides.contains_key("flush.messages") || node.settings().contains_key("log.flush.interval.messages")
}

fn compression_target(topic: &TopicConfig) -> TargetCompression {
    let (codec, level) = match topic.compression_type.as_str() {
        "uncompressed" => (Compression::None, None),
        "gzip" => (Compression::Gzip, Some(topic.compression_gzip_level)),
        "snappy" => (Compression::Snappy, None),
        "lz4" => (Compression::Lz4, None),
        "zstd" => (Compression::Zstd, Some(topic.compression_zstd_level)),
        _ => return TargetCompression::Producer,
    };
    TargetCompression::Codec { codec, level }
}

#[cfg(test)]
mod tests {
    use metadata::records::ConfigRecord;

    use super::*;

    fn settings(of_node: &[(&str, &str)], overrides: &[(&str, &str)]) -> TopicSettings {
        let of_node = of_node.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let node = NodeConfig::from_settings(config::preset::single_node().into_iter().chain(of_node).collect());
        let mut image = Image::default();
        for &(name, value) in overrides {
            let record = ConfigRecord {
                resource_type: metadata::ResourceType::TOPIC.0,
                resource_name: "t".into(),
                name: name.into(),
                value: Some(value.into()),
                ..Default::default()
            };
            image.replay(&record.into());
        }
        TopicSettings::of(&node.unwrap(), &image, "t")
    }

    #[test]
    fn an_invalid_override_does_not_affect_the_others() {
        // `segment.bytes=1000` is the invalid override: Apache Kafka 3 accepts it, but it is below Ottla's minimum.
        let overrides = [("cleanup.policy", "compact"), ("min.insync.replicas", "2"), ("segment.bytes", "1000")];
        let topic = settings(&[], &overrides);
        assert!(topic.log.compact && !topic.log.delete);
        assert_eq!(topic.min_insync_replicas, 2);
    }

    #[test]
    fn only_a_set_number_of_messages_turns_off_the_syncs_of_a_lone_leader() {
        assert!(settings(&[("log.flush.interval.ms", "1000")], &[("flush.ms", "1000")]).log.syncs_alone);
        assert!(!settings(&[config::preset::WITHOUT_SYNCS], &[]).log.syncs_alone);
        assert!(!settings(&[], &[("flush.messages", "10")]).log.syncs_alone);
    }

    #[test]
    fn the_brokers_default_policy_does_not_end_a_tier() {
        let node = [("remote.log.storage.system.enable", "true"), ("log.cleanup.policy", "compact")];
        let tiered = settings(&node, &[("remote.storage.enable", "true")]);
        assert!(tiered.log.tier.is_some() && !tiered.log.compact && !tiered.rules.compacted);
        assert!(settings(&node, &[]).log.compact);
    }
}
