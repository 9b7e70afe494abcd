//! The partitions, replicas and configuration of each internal topic.

pub mod controller;
mod warnings;

use config::NodeConfig;
use config::automatic::MIN_ISR;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use model::InternalTopic;
use requests::text::text;
pub use warnings::{Replicas, Warnings};
use wire::own_fields::WantedReplicas;

/// The number of partitions, the replication factor and the topic configuration.
type Definition = (i32, i16, Vec<(&'static str, String)>);

fn definition(config: &NodeConfig, topic: InternalTopic) -> Definition {
    match topic {
        InternalTopic::Offsets => (
            config.groups.offsets_topic_num_partitions,
            config.groups.offsets_topic_replication_factor,
            vec![
                ("cleanup.policy", "compact".to_owned()),
                ("compression.type", "producer".to_owned()),
                ("segment.bytes", config.groups.offsets_topic_segment_bytes.to_string()),
            ],
        ),
        InternalTopic::Transactions => (
            config.transactions.state_log_num_partitions,
            config.transactions.state_log_replication_factor,
            vec![
                ("cleanup.policy", "compact".to_owned()),
                ("compression.type", "uncompressed".to_owned()),
                ("min.insync.replicas", config.transactions.state_log_min_isr.to_string()),
                ("segment.bytes", config.transactions.state_log_segment_bytes.to_string()),
                ("unclean.leader.election.enable", "false".to_owned()),
            ],
        ),
        InternalTopic::ShareState => {
            let (replication_factor, min_isr) = share_state_replication(config);
            let configs = vec![
                ("cleanup.policy", "delete".to_owned()),
                ("compression.type", "producer".to_owned()),
                ("min.insync.replicas", min_isr.to_string()),
                ("retention.ms", "-1".to_owned()),
                ("segment.bytes", config.share_groups.state_topic_segment_bytes.to_string()),
            ];
            (config.share_groups.state_topic_num_partitions, replication_factor, configs)
        }
        InternalTopic::RemoteLogMetadata => {
            let config = &config.remote_metadata;
            let configs = vec![
                ("cleanup.policy", "delete".to_owned()),
                ("min.insync.replicas", config.min_isr.to_string()),
                ("remote.storage.enable", "false".to_owned()),
                ("retention.ms", config.retention_ms.to_string()),
                // Whatever the broker's defaults are: a lost record is a lost segment.
                ("retention.bytes", "-1".to_owned()),
                ("flush.messages", "1".to_owned()),
                ("unclean.leader.election.enable", "false".to_owned()),
            ];
            (config.num_partitions, config.replication_factor, configs)
        }
        InternalTopic::Schemas => schemas_definition(config.groups.offsets_topic_replication_factor),
    }
}

fn schemas_definition(replication_factor: i16) -> Definition {
    let mut configs = vec![
        ("cleanup.policy", "compact".to_owned()),
        // A lost record would free its id for another schema.
        ("flush.messages", "1".to_owned()),
        ("unclean.leader.election.enable", "false".to_owned()),
        ("max.message.bytes", (8 << 20).to_string()),
    ];
    if replication_factor > 2 {
        configs.push(("min.insync.replicas", "2".to_owned()));
    }
    (1, replication_factor, configs)
}

/// Returns the replication factor and `min.insync.replicas` of `__share_group_state`. If its replication factor is not
/// set, the topic gets that of `__consumer_offsets`. So share groups work wherever other groups do, even on a single
/// node, and survive the same failures.
fn share_state_replication(config: &NodeConfig) -> (i16, i16) {
    let is_set = |key: &str| config.settings().contains_key(key);
    let share = &config.share_groups;
    if is_set("share.coordinator.state.topic.replication.factor") {
        return (share.state_topic_replication_factor, share.state_topic_min_isr);
    }
    let factor = config.groups.offsets_topic_replication_factor;
    let keeps_default = factor > 2 || is_set("share.coordinator.state.topic.min.isr");
    (factor, if keeps_default { share.state_topic_min_isr } else { 1 })
}

/// Returns the topic's entry for CreateTopics.
pub fn creatable(config: &NodeConfig, topic: InternalTopic) -> CreatableTopic {
    let (partitions, replication_factor, mut configs) = definition(config, topic);
    if replication_factor == 2 && config.has_automatic_min_isr() && !sets_min_isr(config, topic) {
        // Leave the minimum to the controller, which keeps it at 1 for as long as the topic has two replicas.
        configs.retain(|(key, _)| *key != MIN_ISR);
    }
    entry(topic, (partitions, replication_factor, configs))
}

/// Returns true if this broker's file sets the minimum ISR of an internal topic.
fn sets_min_isr(config: &NodeConfig, topic: InternalTopic) -> bool {
    // The key of `__remote_log_metadata` begins with a configurable prefix.
    let ending = match topic {
        InternalTopic::Transactions => "transaction.state.log.min.isr",
        InternalTopic::ShareState => "share.coordinator.state.topic.min.isr",
        InternalTopic::RemoteLogMetadata => "remote.log.metadata.topic.min.isr",
        InternalTopic::Offsets | InternalTopic::Schemas => return false,
    };
    config.settings().keys().any(|key| key.ends_with(ending))
}

fn entry(topic: InternalTopic, (partitions, replication_factor, configs): Definition) -> CreatableTopic {
    let configs = configs
        .into_iter()
        .map(|(key, value)| CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(value))));
    CreatableTopic::default()
        .with_name(text(topic.name()).into())
        .with_num_partitions(partitions)
        .with_replication_factor(replication_factor)
        .with_configs(configs.collect())
}

/// Returns the replication factors up to which the controller may add replicas.
pub fn wanted_replicas(config: &NodeConfig) -> Vec<WantedReplicas> {
    let is_used = |topic: &InternalTopic| *topic != InternalTopic::Schemas || config.registry.is_some();
    let topics = InternalTopic::with_schemas().filter(|topic| config.healing.add_internal_replicas && is_used(topic));
    let wanted = |topic: InternalTopic| WantedReplicas {
        name: topic.name().to_owned(),
        replicas: definition(config, topic).1,
        ..Default::default()
    };
    topics.map(wanted).collect()
}
