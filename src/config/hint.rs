//! Suggestions for unknown configuration keys.

use strsim::osa_distance;

use crate::{Scope, keys};

/// Broker keys that are new in Apache Kafka 4.4, listed so that they are not reported as misspellings.
const NEWER: &[&str] = &[
    "errors.deadletterqueue.auto.create.topics.enable",
    "errors.deadletterqueue.topic.name.prefix",
    "group.consumer.assignor.offload.enable",
    "group.share.assignor.offload.enable",
    "group.share.dlq.manager.class.name",
    "group.streams.acceptable.recovery.lag",
    "group.streams.assignor.offload.enable",
    "group.streams.assignors",
    "group.streams.max.warmup.replicas",
    "group.streams.min.task.offset.interval.ms",
    "group.streams.num.warmup.replicas",
    "group.streams.rack.aware.assignment.tags",
    "group.streams.task.offset.interval.ms",
    "group.streams.topology.description.plugin.class",
    "log.remote.copy.lag.bytes",
    "log.remote.copy.lag.ms",
    "sasl.oauthbearer.allow.unverified.audience",
    "sasl.oauthbearer.allow.unverified.issuer",
];

/// An explanation of an unknown key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hint {
    /// No key is similar.
    None,
    /// The unknown key may be a misspelling of the given key.
    Similar(&'static str),
    /// A newer version of Apache Kafka has the key.
    Newer,
}

/// Returns an explanation of an unknown broker key.
pub fn hint(name: &str) -> Hint {
    match NEWER.contains(&name) {
        true => Hint::Newer,
        false => nearest_key(Scope::Broker, name).map_or(Hint::None, Hint::Similar),
    }
}

/// Returns the key with the smallest edit distance to `name`, if the distance is small enough to suggest a misspelling.
fn nearest_key(scope: Scope, name: &str) -> Option<&'static str> {
    let limit = name.chars().count() / 3;
    keys(scope)
        .map(|key| (osa_distance(name, key.name), key.name))
        .min()
        .filter(|(d, _)| *d <= limit)
        .map(|(_, key)| key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_a_newer_kafka_are_recognized() {
        assert_eq!(hint("group.consumer.assignor.offload.enable"), Hint::Newer);
        assert_eq!(hint("log.dris"), Hint::Similar("log.dirs"));
        assert_eq!(hint("my.plugin.setting"), Hint::None);
        // Once a key is supported, it must be removed from `NEWER`.
        assert_eq!(NEWER.iter().find(|name| crate::key(Scope::Broker, name).is_some()), None);
    }

    #[test]
    fn misspelled_keys_get_a_suggestion() {
        for (written, expected) in [
            ("log.retention.hour", Some("log.retention.hours")),
            ("advertised.listener", Some("advertised.listeners")),
            ("log.dris", Some("log.dirs")),
            ("num.partition", Some("num.partitions")),
            ("zookeeper.connect", None),
            ("my.plugin.setting", None),
        ] {
            assert_eq!(nearest_key(Scope::Broker, written), expected, "{written}");
        }
    }
}
