//! Decides which configs for tiered storage a copy takes from its source.
//!
//! A topic often gets a long retention together with a tier, so the copy needs the tier too. But how much of a topic
//! stays on the disks depends on this cluster's disks, so such a config is taken only if the copy has no valid value.

use std::collections::BTreeMap;

use config::{NodeConfig, Settings, state_keys, validate_topic_configs};

use super::SourceConfigs;

const ENABLE: &str = "remote.storage.enable";
const UPLOADS_DISABLED: &str = "remote.log.copy.disable";
/// The configs whose valid values depend on the retention, each with a value that fits every retention.
const DEPENDENT: [(&str, &str); 4] = [
    ("local.retention.ms", "-2"),
    ("local.retention.bytes", "-2"),
    ("remote.copy.lag.ms", "0"),
    ("remote.copy.lag.bytes", "-1"),
];

fn is_on_at_source(source: &SourceConfigs, key: &str) -> bool {
    source.get(key).is_some_and(|(value, _)| value.eq_ignore_ascii_case("true"))
}

fn is_on_here(configs: &Settings, key: &str) -> bool {
    configs.get(key).is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

fn set(configs: &mut Settings, key: &str, value: Option<&str>) {
    match value {
        Some(value) => configs.insert(key.to_owned(), value.to_owned()),
        None => configs.remove(key),
    };
}

/// Adds the changes of the tier's configs to the other `changes` of a copy that has the `current` configs.
pub(super) fn add_changes(
    node: &NodeConfig,
    source: &SourceConfigs,
    current: &Settings,
    changes: &mut BTreeMap<String, Option<String>>,
) {
    let is_source_tiered = is_on_at_source(source, ENABLE);
    if !is_source_tiered && !is_on_here(current, ENABLE) {
        return;
    }
    let mut wanted = current.clone();
    wanted.retain(|key, _| state_keys::find(key).is_none());
    for (key, value) in &*changes {
        set(&mut wanted, key, value.as_deref());
    }
    set(&mut wanted, ENABLE, Some("true"));
    for (key, always_valid) in DEPENDENT {
        set(&mut wanted, key, Some(always_valid));
    }
    let is_valid = |configs: &Settings| validate_topic_configs(node, current, configs).is_ok();
    // The copy cannot be tiered at all, for example because this cluster has no store.
    if !is_valid(&wanted) {
        return;
    }
    for (key, always_valid) in DEPENDENT {
        // Take the first valid choice: the copy's own value, the source's, this cluster's default, or the last resort.
        let mut choices = Vec::new();
        if let Some(value) = current.get(key) {
            choices.push(Some(value.as_str()));
        }
        if is_source_tiered && let Some((value, true)) = source.get(key) {
            choices.push(Some(value.as_str()));
        }
        choices.extend([None, Some(always_valid)]);
        for choice in choices {
            set(&mut wanted, key, choice);
            if is_valid(&wanted) {
                break;
            }
        }
    }
    for key in DEPENDENT.map(|(key, _)| key).into_iter().chain([ENABLE]) {
        if wanted.get(key) == current.get(key) {
            changes.remove(key);
        } else {
            changes.insert(key.to_owned(), wanted.get(key).cloned());
        }
    }
}

/// Returns a warning if the tier of an existing copy, which has the `current` configs, does not follow the source's.
pub fn tier_warning(node: &NodeConfig, source: &SourceConfigs, current: &Settings) -> Option<&'static str> {
    if !is_on_at_source(source, ENABLE) {
        // Say nothing if the topic was tiered only in this cluster. A source whose tier was turned off still has one
        // of these two configs.
        let was_turned_off = source.get(ENABLE).is_some_and(|(_, is_own)| *is_own)
            || is_on_at_source(source, "remote.log.delete.on.disable");
        if was_turned_off && is_on_here(current, ENABLE) {
            return Some("tiered storage is turned off at the source, and stays on here");
        }
        return None;
    }
    if !node.logs.remote_storage_enable {
        return Some("it is tiered at the source, but this cluster has no store, so all its records stay on the disks");
    }
    match (is_on_at_source(source, UPLOADS_DISABLED), is_on_here(current, UPLOADS_DISABLED)) {
        (true, false) => Some("remote.log.copy.disable is set at the source, but not here"),
        (false, true) => Some("remote.log.copy.disable is set only here, so new records stay on the disks"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{pairs, source};
    use super::*;
    use crate::{config_changes, independent_changes};

    const WITH_STORE: &str = "remote.log.storage.system.enable=true";

    fn node(settings: &str) -> NodeConfig {
        NodeConfig::from_settings(config::preset::single_node().into_iter().chain(pairs(settings)).collect()).unwrap()
    }

    /// Returns the configs of the copy after the changes, and checks that nothing more changes after that.
    fn follow(node: &NodeConfig, at_source: &str, here: &str) -> Settings {
        let source = source(at_source, "");
        let mut configs = pairs(here);
        let changes = config_changes(node, &Settings::new(), "t", &source, Some(&configs));
        assert!(independent_changes(&changes).len() <= 1, "the tier should change together with the retention");
        for (key, value) in changes {
            set(&mut configs, &key, value.as_deref());
        }
        assert_eq!(config_changes(node, &Settings::new(), "t", &source, Some(&configs)), BTreeMap::new());
        configs
    }

    #[test]
    fn turning_the_tier_on_follows_where_there_is_a_store() {
        let tiered = "remote.storage.enable=true retention.ms=365 local.retention.ms=1";
        assert_eq!(follow(&node(WITH_STORE), tiered, "retention.ms=7"), pairs(tiered));
        assert_eq!(tier_warning(&node(WITH_STORE), &source(tiered, ""), &pairs(tiered)), None);
        assert_eq!(follow(&node(""), tiered, "retention.ms=7"), pairs("retention.ms=365"));
        assert!(tier_warning(&node(""), &source(tiered, ""), &pairs("")).unwrap().contains("no store"));
    }

    #[test]
    fn turning_the_tier_off_is_only_reported() {
        let node = node(WITH_STORE);
        let here = "remote.storage.enable=true local.retention.ms=1";
        let turned_off = "remote.storage.enable=false remote.log.delete.on.disable=true";
        assert_eq!(follow(&node, turned_off, here), pairs(here));
        assert!(tier_warning(&node, &source(turned_off, ""), &pairs(here)).unwrap().contains("turned off"));
        let never_tiered = source("", "remote.storage.enable=false");
        assert_eq!(tier_warning(&node, &never_tiered, &pairs(here)), None);
    }

    #[test]
    fn a_local_retention_stays_unless_the_new_retention_makes_it_invalid() {
        let here = "remote.storage.enable=true retention.ms=30 local.retention.ms=7";
        for (default_ms, at_source, expected) in [
            (-2, "retention.ms=10 local.retention.ms=1", Some("7")),
            (-2, "retention.ms=3 local.retention.ms=1", Some("1")),
            (-2, "retention.ms=3", None),
            (5, "retention.ms=3", Some("-2")),
        ] {
            let node = node(&format!("{WITH_STORE} log.local.retention.ms={default_ms}"));
            let configs = follow(&node, &format!("remote.storage.enable=true {at_source}"), here);
            assert_eq!(configs.get("local.retention.ms").map(String::as_str), expected, "{at_source}");
            assert_eq!(validate_topic_configs(&node, &pairs(here), &configs), Ok(()));
        }
    }
}
