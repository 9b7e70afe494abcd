//! Decides which configs of a topic are copied from the source.

mod brokers;
mod tiers;

use std::collections::BTreeMap;

use config::{NodeConfig, Scope, Settings, state_keys};
use model::InternalTopic;
use sorting::Collect as _;

pub use brokers::{CombinedConfigs, combine_configs};
pub use tiers::tier_warning;

/// The prefixes of the configs that a running copy does not take, because they concern a cluster's own replicas and
/// disks. The module `durability` decides which of them the copy gets when its mirror stops.
const LOCAL: [&str; 7] = ["min.insync.", "unclean.", "leader.", "follower.", "flush.", "preallocate", "internal."];
/// The prefixes of the configs for tiered storage. A new topic takes all of them, if this cluster has tiered storage.
/// The module `tiers` decides about later changes.
const TIERS: [&str; 2] = ["remote.", "local."];
/// The configs that are copied even if the source topic only inherits them from a default. A different default in this
/// cluster would delete or reject records.
const VITAL: [&str; 7] = [
    "cleanup.policy",
    "retention.ms",
    "retention.bytes",
    "delete.retention.ms",
    "min.compaction.lag.ms",
    "max.message.bytes",
    "message.timestamp.type",
];

/// The configs that together decide which records a topic keeps.
const RETENTION: [&str; 6] = [
    "cleanup.policy",
    "retention.ms",
    "retention.bytes",
    "delete.retention.ms",
    "min.compaction.lag.ms",
    "max.compaction.lag.ms",
];

/// The effective configs of a topic at the source. The flag is true if the topic sets the config itself.
pub type SourceConfigs = BTreeMap<String, (String, bool)>;

/// Returns the configs to set or remove. `current` has the configs that the topic sets in this cluster, and is `None`
/// for a new topic. `defaults` has the configs that the topic would inherit here.
pub fn config_changes(
    node: &NodeConfig,
    defaults: &Settings,
    topic: &str,
    source: &SourceConfigs,
    current: Option<&Settings>,
) -> BTreeMap<String, Option<String>> {
    let mut changes = BTreeMap::new();
    for key in config::keys(Scope::Topic) {
        let is_among = |starts: &[&str]| starts.iter().any(|start| key.name.starts_with(start));
        if is_among(&LOCAL)
            || !state_keys::is_mirrored(key.name)
            || (is_among(&TIERS) && (current.is_some() || !node.logs.remote_storage_enable))
            || (config::is_own_topic_key(key.name) && node.registry.is_none())
        {
            continue;
        }
        let Some((text, is_own)) = source.get(key.name) else { continue };
        let Ok(value) = key.parse(text).map(|value| value.to_string()) else { continue };
        let is_vital = VITAL.contains(&key.name) && defaults.get(key.name) != Some(&value);
        let (wanted, now) = ((*is_own || is_vital).then_some(value), current.and_then(|configs| configs.get(key.name)));
        if wanted.as_ref() != now {
            changes.insert(key.name.to_owned(), wanted);
        }
    }
    tiers::add_changes(node, source, current.unwrap_or(&Settings::new()), &mut changes);
    if current.is_none() && topic == InternalTopic::Schemas.name() {
        let safe = [("flush.messages", "1"), ("unclean.leader.election.enable", "false")];
        changes.extend(safe.map(|(key, value)| (key.to_owned(), Some(value.to_owned()))));
    }
    changes
}

/// Splits config changes into parts that can be applied independently. All retention configs stay in one part, because
/// a mix of old and new values could delete records that the source keeps under both its old and its new settings.
/// The configs for tiered storage are in that part too, because a long retention without its tier would fill the disks.
pub fn independent_changes(changes: &BTreeMap<String, Option<String>>) -> Vec<BTreeMap<String, Option<String>>> {
    let mut retention = BTreeMap::new();
    let mut parts = Vec::new();
    for (key, value) in changes.clone() {
        if RETENTION.contains(&key.as_str()) || TIERS.iter().any(|prefix| key.starts_with(prefix)) {
            retention.insert(key, value);
        } else {
            parts.push([(key, value)].collect_map());
        }
    }
    if !retention.is_empty() {
        parts.push(retention);
    }
    parts
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub fn pairs(text: &str) -> Settings {
        Settings::from_iter(config::parse_properties(&text.replace(' ', "\n")).unwrap())
    }

    /// Returns the configs of a topic at the source: those that it sets itself, and those that it inherits.
    pub fn source(own: &str, inherited: &str) -> SourceConfigs {
        let mut configs = SourceConfigs::new();
        for (text, is_own) in [(own, true), (inherited, false)] {
            configs.extend(pairs(text).into_iter().map(|(key, value)| (key, (value, is_own))));
        }
        configs
    }

    #[test]
    fn the_copy_keeps_records_as_long_as_the_source_and_has_its_own_replicas() {
        let node = NodeConfig::from_settings(config::preset::single_node()).unwrap();
        let own = "min.insync.replicas=3 compression.type=lz4 segment.bytes=100 remote.storage.enable=true";
        let source = source(own, "retention.ms=-1 retention.bytes=-1 segment.ms=5");
        let (defaults, current) = (pairs("retention.ms=7 retention.bytes=-1"), pairs("segment.ms=9 flush.ms=1"));
        assert_eq!(
            format!("{:?}", config_changes(&node, &defaults, "t", &source, Some(&current))),
            r#"{"compression.type": Some("lz4"), "retention.ms": Some("-1"), "segment.ms": None}"#
        );
    }

    #[test]
    fn a_copy_keeps_its_own_state_and_does_not_take_that_of_a_source_that_is_a_copy_too() {
        let node = NodeConfig::from_settings(config::preset::single_node()).unwrap();
        let source = source("ottla.mirror=theirs ottla.mirror.starts.0=theirs", "");
        let current = pairs("ottla.mirror=ours ottla.mirror.starts.skipped.0=ours");
        assert_eq!(config_changes(&node, &Settings::new(), "t", &source, Some(&current)), BTreeMap::new());
    }
}
