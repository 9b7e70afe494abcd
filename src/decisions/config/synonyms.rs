//! Config synonyms: the broker keys that supply the defaults for topic and group keys (`ServerTopicConfigSynonyms`).
//! This module also resolves keys that have a listener prefix.

use crate::{Key, Scope, key};

const MINUTE: i64 = 60_000;
const HOUR: i64 = 60 * MINUTE;

/// Each topic key with its broker keys, highest priority first. The factor converts from the broker key's unit to the
/// topic key's.
static TOPIC: &[(&str, &[(&str, i64)])] = &[
    ("segment.bytes", &[("log.segment.bytes", 1)]),
    ("segment.ms", &[("log.roll.ms", 1), ("log.roll.hours", HOUR)]),
    ("segment.jitter.ms", &[("log.roll.jitter.ms", 1), ("log.roll.jitter.hours", HOUR)]),
    ("segment.index.bytes", &[("log.index.size.max.bytes", 1)]),
    ("flush.messages", &[("log.flush.interval.messages", 1)]),
    ("flush.ms", &[("log.flush.interval.ms", 1), ("log.flush.scheduler.interval.ms", 1)]),
    ("retention.bytes", &[("log.retention.bytes", 1)]),
    ("retention.ms", &[("log.retention.ms", 1), ("log.retention.minutes", MINUTE), ("log.retention.hours", HOUR)]),
    ("max.message.bytes", &[("message.max.bytes", 1)]),
    ("max.decompressed.message.bytes", &[("max.decompressed.message.bytes", 1)]),
    ("index.interval.bytes", &[("log.index.interval.bytes", 1)]),
    ("delete.retention.ms", &[("log.cleaner.delete.retention.ms", 1)]),
    ("min.compaction.lag.ms", &[("log.cleaner.min.compaction.lag.ms", 1)]),
    ("max.compaction.lag.ms", &[("log.cleaner.max.compaction.lag.ms", 1)]),
    ("file.delete.delay.ms", &[("log.segment.delete.delay.ms", 1)]),
    ("min.cleanable.dirty.ratio", &[("log.cleaner.min.cleanable.ratio", 1)]),
    ("cleanup.policy", &[("log.cleanup.policy", 1)]),
    ("unclean.leader.election.enable", &[("unclean.leader.election.enable", 1)]),
    ("min.insync.replicas", &[("min.insync.replicas", 1)]),
    ("compression.type", &[("compression.type", 1)]),
    ("compression.gzip.level", &[("compression.gzip.level", 1)]),
    ("compression.lz4.level", &[("compression.lz4.level", 1)]),
    ("compression.zstd.level", &[("compression.zstd.level", 1)]),
    ("preallocate", &[("log.preallocate", 1)]),
    ("message.timestamp.type", &[("log.message.timestamp.type", 1)]),
    ("message.timestamp.before.max.ms", &[("log.message.timestamp.before.max.ms", 1)]),
    ("message.timestamp.after.max.ms", &[("log.message.timestamp.after.max.ms", 1)]),
    ("local.retention.ms", &[("log.local.retention.ms", 1)]),
    ("local.retention.bytes", &[("log.local.retention.bytes", 1)]),
    ("remote.copy.lag.ms", &[("log.remote.copy.lag.ms", 1)]),
    ("remote.copy.lag.bytes", &[("log.remote.copy.lag.bytes", 1)]),
];

/// Each group key with the broker key that supplies its default (`GroupConfig.ALL_GROUP_CONFIG_SYNONYMS`).
static GROUP: &[(&str, &str)] = &[
    ("consumer.session.timeout.ms", "group.consumer.session.timeout.ms"),
    ("consumer.heartbeat.interval.ms", "group.consumer.heartbeat.interval.ms"),
    ("consumer.assignment.interval.ms", "group.consumer.assignment.interval.ms"),
    ("consumer.assignor.offload.enable", "group.consumer.assignor.offload.enable"),
    ("share.session.timeout.ms", "group.share.session.timeout.ms"),
    ("share.heartbeat.interval.ms", "group.share.heartbeat.interval.ms"),
    ("share.record.lock.duration.ms", "group.share.record.lock.duration.ms"),
    ("share.delivery.count.limit", "group.share.delivery.count.limit"),
    ("share.partition.max.record.locks", "group.share.partition.max.record.locks"),
    ("share.assignment.interval.ms", "group.share.assignment.interval.ms"),
    ("share.assignor.offload.enable", "group.share.assignor.offload.enable"),
    ("streams.session.timeout.ms", "group.streams.session.timeout.ms"),
    ("streams.heartbeat.interval.ms", "group.streams.heartbeat.interval.ms"),
    ("streams.num.standby.replicas", "group.streams.num.standby.replicas"),
    ("streams.initial.rebalance.delay.ms", "group.streams.initial.rebalance.delay.ms"),
    ("streams.assignment.interval.ms", "group.streams.assignment.interval.ms"),
    ("streams.assignor.offload.enable", "group.streams.assignor.offload.enable"),
    ("streams.task.offset.interval.ms", "group.streams.task.offset.interval.ms"),
    ("streams.num.warmup.replicas", "group.streams.num.warmup.replicas"),
    ("streams.rack.aware.assignment.tags", "group.streams.rack.aware.assignment.tags"),
    ("streams.acceptable.recovery.lag", "group.streams.acceptable.recovery.lag"),
    ("streams.assignor.name", "group.streams.assignors"),
];

/// Each row lists broker keys that express the same setting in different units, highest priority first. A topic
/// inherits its value from the first key in the row that is set.
static FAMILIES: &[&[&str]] = &[
    &["log.roll.ms", "log.roll.hours"],
    &["log.roll.jitter.ms", "log.roll.jitter.hours"],
    &["log.retention.ms", "log.retention.minutes", "log.retention.hours"],
];

/// Returns the broker keys that supply the default for a topic key, by priority, each with the factor that converts its
/// unit to the topic key's.
pub fn topic_synonyms(topic_key: &str) -> &'static [(&'static str, i64)] {
    TOPIC.iter().find(|(name, _)| *name == topic_key).map_or(&[], |(_, synonyms)| synonyms)
}

/// Returns the broker key that supplies the default for a group key.
pub fn group_synonym(group_key: &str) -> Option<&'static str> {
    GROUP.iter().find(|(name, _)| *name == group_key).map(|(_, synonym)| *synonym)
}

/// Returns all keys that can set the broker key `name`, itself included (`DynamicBrokerConfig.brokerConfigSynonyms`).
/// If `match_listener` is true and `name` has a listener prefix, the result includes the key without that prefix.
pub(crate) fn broker_synonyms(name: &str, match_listener: bool) -> Vec<String> {
    if let Some(family) = FAMILIES.iter().find(|family| family.contains(&name)) {
        return family.iter().map(|name| (*name).to_owned()).collect();
    }
    if name == "log.flush.interval.ms" {
        return vec![name.to_owned(), "log.flush.scheduler.interval.ms".to_owned()];
    }
    match listener_base(name).filter(|_| match_listener) {
        Some(base) => {
            let mechanism_key = LISTENER_MECHANISM.iter().find(|m| base.ends_with(*m)).copied();
            vec![name.to_owned(), mechanism_key.unwrap_or(base).to_owned()]
        }
        None => vec![name.to_owned()],
    }
}

/// Keys that can be set for each SASL mechanism of a listener: `listener.name.NAME.MECHANISM.KEY`.
static LISTENER_MECHANISM: &[&str] = &[
    "sasl.jaas.config",
    "sasl.login.callback.handler.class",
    "sasl.login.class",
    "sasl.server.callback.handler.class",
    "connections.max.reauth.ms",
];

/// Returns the definition of `KEY`, given `listener.name.NAME.KEY` or `listener.name.NAME.MECHANISM.KEY`
/// (`AbstractConfig.valuesWithPrefixOverride`).
pub(crate) fn listener_key(name: &str) -> Option<&'static Key> {
    let base = listener_base(name)?;
    key(Scope::Broker, base).or_else(|| key(Scope::Broker, base.split_once('.')?.1))
}

/// Returns the `KEY` of `listener.name.NAME.KEY`.
pub(crate) fn listener_base(name: &str) -> Option<&str> {
    name.strip_prefix("listener.name.")?.split_once('.').map(|(_, base)| base)
}
