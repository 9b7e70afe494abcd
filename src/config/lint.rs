//! Finds settings of a `server.properties` that are unknown, invalid, deprecated or without effect.

use std::collections::BTreeMap;

use crate::hint::hint;
use crate::synonyms::{broker_synonyms, listener_key};
use crate::{ConfigError, Environment, Hint, NodeConfig, Scope, Settings, key, resolve_providers};

/// The kind of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FindingKind {
    /// This setting prevents the node from starting.
    Invalid,
    /// No such key exists.
    Unknown,
    /// A future version of Apache Kafka will remove the key.
    Deprecated,
    /// The setting is accepted but ignored.
    NoEffect,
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
    ("log.cleaner.enable", "from Kafka 5.0 on, the log cleaner is always enabled"),
    ("group.coordinator.rebalance.protocols", "from Kafka 5.0 on, the feature group.version selects the protocols"),
];

/// Keys, or their prefixes, that are accepted but not used, with the reason.
const NOT_USED: &[(&str, &str)] = &[
    ("num.network.threads", NO_POOLS),
    ("num.io.threads", NO_POOLS),
    ("background.threads", NO_POOLS),
    ("queued.max.requests", NO_POOLS),
    ("group.coordinator.threads", NO_POOLS),
    ("group.coordinator.background.threads", NO_POOLS),
    ("num.replica.fetchers", "a follower always uses one connection per leader"),
    ("client.quota.callback.class", NO_JAVA),
    ("ssl.engine.factory.class", NO_JAVA),
    ("security.providers", NO_JAVA),
    ("metric.reporters", NO_JAVA),
    ("kafka.metrics.", NO_JAVA),
    ("sasl.login.class", NO_JAVA),
    ("sasl.client.callback.handler.class", NO_JAVA),
    ("sasl.oauthbearer.jwt.", NO_JAVA),
    ("ssl.provider", NO_JSSE),
    ("ssl.keymanager.algorithm", NO_JSSE),
    ("ssl.trustmanager.algorithm", NO_JSSE),
    ("ssl.secure.random.implementation", NO_JSSE),
    ("ssl.protocol", "ssl.enabled.protocols selects the versions of TLS"),
    ("sasl.kerberos.kinit.cmd", NO_RENEWAL),
    ("sasl.kerberos.ticket.renew.", NO_RENEWAL),
    ("sasl.kerberos.min.time.before.relogin", NO_RENEWAL),
    ("sasl.oauthbearer.assertion.", "tokens are requested with a client secret, not with an assertion"),
    ("sasl.login.connect.timeout.ms", FIXED_TIME),
    ("sasl.login.read.timeout.ms", FIXED_TIME),
    ("sasl.login.retry.", FIXED_TIME),
    ("sasl.oauthbearer.jwks.endpoint.retry.", FIXED_TIME),
    ("socket.connection.setup.", FIXED_TIME),
    ("controller.quorum.retry.backoff.ms", FIXED_TIME),
    ("server.max.startup.time.ms", FIXED_TIME),
    ("early.start.listeners", "the order in which listeners start is not configurable"),
    ("metrics.", "the sampling of metrics is not configurable"),
    ("controller.performance.", "the controller's slowest events are not logged"),
    ("fetch.purgatory.", NO_PURGING),
    ("producer.purgatory.", NO_PURGING),
    ("delete.records.purgatory.", NO_PURGING),
    ("group.coordinator.append.linger.ms", NO_LINGER),
    ("group.coordinator.cached.buffer.max.bytes", NO_LINGER),
    ("controller.quorum.append.linger.ms", NO_LINGER),
    ("metadata.max.idle.interval.ms", "an idle controller writes no records"),
    ("controller.quorum.auto.join.enable", "adding voters at runtime is not supported"),
    ("transaction.abort.timed.out.transaction.cleanup.interval.ms", "each transaction has its own timer"),
    ("transaction.two.phase.commit.enable", "two-phase commit is not supported"),
    ("unstable.", FOR_TESTS),
    ("internal.metadata.", FOR_TESTS),
    ("remote.", NO_TIERS),
    ("log.local.retention.", NO_TIERS),
    ("follower.fetch.last.tiered.offset.enable", NO_TIERS),
    ("group.share.", "share groups are not supported"),
    ("share.", "share groups are not supported"),
    ("group.streams.", "streams groups are not supported"),
];
const NO_POOLS: &str = "there are no thread pools to size";
const NO_JAVA: &str = "Java classes cannot be loaded";
const NO_JSSE: &str = "TLS does not use Java's security providers";
const NO_RENEWAL: &str = "tickets are managed by the Kerberos library";
const FIXED_TIME: &str = "this timeout or delay is not configurable";
const NO_PURGING: &str = "the purging of purgatories is not configurable";
const NO_LINGER: &str = "records are appended immediately";
const FOR_TESTS: &str = "it exists for Apache Kafka's own tests";
const NO_TIERS: &str = "tiered storage is not supported";

/// Checks the settings of a file. Returns any config provider error first, then the findings for each line in file
/// order, then any error in the configuration as a whole.
pub fn lint(pairs: &[(String, String)], environment: &dyn Environment) -> Vec<Finding> {
    let mut settings: Settings = pairs.iter().cloned().collect();
    let mut findings = Vec::new();
    let mut add = |kind, key: Option<&str>, message: String| {
        findings.push(Finding { kind, key: key.map(str::to_owned), message });
    };
    if let Err(error) = resolve_providers(&mut settings, environment) {
        add(FindingKind::Invalid, None, error.plain());
    }
    let last: BTreeMap<&str, usize> = pairs.iter().enumerate().map(|(at, (name, _))| (name.as_str(), at)).collect();
    let mut has_invalid = false;
    for (at, (name, _)) in pairs.iter().enumerate() {
        if last.get(name.as_str()) != Some(&at) {
            add(FindingKind::NoEffect, Some(name), "a later line overrides it".to_owned());
            continue;
        }
        let known = key(Scope::Broker, name).or_else(|| listener_key(name));
        let value = settings.get(name).map_or("", String::as_str);
        if let Some(Err(ConfigError::Invalid { why, value, .. })) = known.map(|key| key.parse_as(name, value)) {
            has_invalid = true;
            let value = if known.is_some_and(|key| key.is_sensitive()) { String::new() } else { format!(" {value}") };
            add(FindingKind::Invalid, Some(name), format!("invalid value{value}: {why}"));
        } else if let Some(reason) = find(REMOVED, name) {
            add(FindingKind::Unknown, Some(name), reason.to_owned());
        } else if NodeConfig::is_unknown(name) {
            let message = match hint(name) {
                Hint::Similar(similar) => format!("unknown; did you mean {similar}?"),
                Hint::Newer => "this key is from a newer Apache Kafka".to_owned(),
                Hint::None => "unknown".to_owned(),
            };
            add(FindingKind::Unknown, Some(name), message);
        } else if let Some(reason) = known.and_then(|key| find(NOT_USED, key.name)) {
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

/// Returns the explanation that `table` lists for a key. Table entries that end with a dot match as prefixes.
fn find(table: &[(&str, &'static str)], name: &str) -> Option<&'static str> {
    let matches_name = |entry: &str| name == entry || (entry.ends_with('.') && name.starts_with(entry));
    table.iter().find(|(entry, _)| matches_name(entry)).map(|(_, reason)| *reason)
}
