//! Finds settings of a `server.properties` that are unknown, invalid, deprecated or without effect.

use std::collections::BTreeMap;

use sorting::Collect as _;

use crate::effect::{find, why_ignored};
use crate::hint::hint;
use crate::layers::corrected;
use crate::synonyms::{broker_synonyms, listener_key};
use crate::{ConfigError, Environment, Hint, NodeConfig, Scope, Settings, key, resolve_providers};

/// The kind of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FindingKind {
    /// This setting prevents the node from starting.
    Invalid,
    /// The node starts, but may fail later.
    Warning,
    /// No such key exists.
    Unknown,
    /// A future version of Apache Kafka will remove the key.
    Deprecated,
    /// The setting is accepted but ignored.
    NoEffect,
    /// The setting works, and has a consequence that is easy to miss.
    Note,
}

/// A problem found in a configuration file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The kind.
    pub kind: FindingKind,
    /// The key concerned; `None` if the finding is not tied to a single key.
    pub key: Option<String>,
    /// The explanation.
    pub message: String,
}

/// Keys or key prefixes that Apache Kafka 4.0 removed, each with advice for the operator.
const REMOVED: &[(&str, &str)] = &[
    ("zookeeper.", "removed in Apache Kafka 4.0 along with ZooKeeper"),
    ("inter.broker.protocol.version", "removed in Apache Kafka 4.0; see `ottla cluster features`"),
    ("log.message.format.version", "removed in Apache Kafka 4.0: only message format v2 remains"),
    ("log.message.downconversion.enable", "removed in Apache Kafka 4.0: only message format v2 remains"),
    ("log.message.timestamp.difference.max.ms", "removed in Apache Kafka 4.0; use log.message.timestamp.before.max.ms"),
    ("offsets.commit.required.acks", "removed in Apache Kafka 4.0: it is always -1"),
    ("control.plane.listener.name", "removed in Apache Kafka 4.0; use controller.listener.names"),
    ("delegation.token.master.key", "removed in Apache Kafka 4.0; use delegation.token.secret.key"),
    ("broker.id.generation.enable", "removed in Apache Kafka 4.0 along with ZooKeeper; set node.id"),
    ("reserved.broker.max.id", "removed in Apache Kafka 4.0 along with ZooKeeper"),
    ("password.encoder.", "removed in Apache Kafka 4.0 along with ZooKeeper"),
];

const DEPRECATED: &[(&str, &str)] = &[
    ("broker.id", "use node.id"),
    ("log.cleaner.enable", "from Kafka 5.0 on, the log cleaner is always enabled"),
    ("group.coordinator.rebalance.protocols", "from Kafka 5.0 on, the feature group.version selects the protocols"),
];

/// Checks the settings of a file. Returns any config provider error first, then the findings for each line in file
/// order, then any error in the configuration as a whole.
pub fn lint(pairs: &[(String, String)], environment: &dyn Environment) -> Vec<Finding> {
    let mut settings: Settings = pairs.iter().cloned().collect_map();
    let mut findings = Vec::new();
    let mut add = |kind, key: Option<&str>, message: String| {
        findings.push(Finding { kind, key: key.map(str::to_owned), message });
    };
    if let Err(error) = resolve_providers(&mut settings, environment) {
        add(FindingKind::Invalid, None, error.plain());
    }
    let last: BTreeMap<&str, usize> = pairs.iter().enumerate().map(|(at, (name, _))| (name.as_str(), at)).collect_map();
    let mut has_invalid = false;
    for (at, (name, _)) in pairs.iter().enumerate() {
        if last.get(name.as_str()) != Some(&at) {
            add(FindingKind::NoEffect, Some(name), "a later line overrides it".to_owned());
            continue;
        }
        let known = key(Scope::Broker, name).or_else(|| listener_key(name));
        let value = settings.get(name).map_or("", String::as_str);
        if let Some(used) = corrected(name, value) {
            add(FindingKind::NoEffect, Some(name), format!("{value} is out of range, so {used} is used"));
        } else if let Some(Err(ConfigError::Invalid { why, value, .. })) = known.map(|key| key.parse_as(name, value)) {
            has_invalid = true;
            let value = if known.is_some_and(|key| key.is_sensitive()) { String::new() } else { format!(" {value}") };
            add(FindingKind::Invalid, Some(name), format!("invalid value{value}: {why}"));
        } else if let Some(reason) = find(REMOVED, name) {
            add(FindingKind::Unknown, Some(name), reason.to_owned());
        } else if NodeConfig::is_unknown(name) {
            let message = match hint(name) {
                Hint::Similar(similar) => format!("unknown; did you mean {similar}?"),
                Hint::None => "unknown".to_owned(),
            };
            add(FindingKind::Unknown, Some(name), message);
        } else if let Some(reason) = why_ignored(Scope::Broker, name) {
            add(FindingKind::NoEffect, Some(name), reason.to_owned());
        } else if let Some(other) =
            broker_synonyms(name, false).iter().take_while(|it| *it != name).find(|it| settings.contains_key(*it))
        {
            add(FindingKind::NoEffect, Some(name), format!("{other} is set, and takes precedence"));
        } else if let Some(reason) = find(DEPRECATED, name) {
            add(FindingKind::Deprecated, Some(name), reason.to_owned());
        }
    }
    if !has_invalid && let Err(error) = NodeConfig::from_settings(settings) {
        add(FindingKind::Invalid, None, error.plain());
    }
    findings
}
