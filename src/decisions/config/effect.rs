//! What a node does with each key: it acts on the key, ignores it and says why, or refuses it.
//!
//! This module lists the keys that are ignored or refused. A node acts on all other keys, and `tests/effect.rs` checks
//! that those are exactly the keys that the code reads.

use std::collections::BTreeMap;

use crate::synonyms::{listener_base, listener_key};
use crate::{ConfigError, Key, Scope, key, remote};

/// What a node does with a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The node acts on the key, and rejects the values that it does not support.
    Applied,
    /// The key is accepted and has no effect, for this reason.
    Ignored(&'static str),
    /// The key is not supported, and ignoring it would drop a restriction or endanger data.
    Refused {
        /// Why the key is not supported.
        reason: &'static str,
        /// The values, besides the default, that are accepted because they describe what the node does anyway.
        harmless: &'static [&'static str],
    },
}

pub(crate) const NO_JAVA: &str = "Java classes cannot be loaded";
const NO_POOLS: &str = "there are no thread pools to size";
const NO_JSSE: &str = "TLS does not use Java's security providers";
const NO_RENEWAL: &str = "tickets are managed by the Kerberos library";
pub(crate) const FIXED_TIME: &str = "this timeout or delay is not configurable";
const NO_PURGING: &str = "the purging of purgatories is not configurable";
const NO_LINGER: &str = "records are appended immediately";
const FOR_TESTS: &str = "it exists for Apache Kafka's own tests";
const NO_WARMUPS: &str = "as in Apache Kafka 4.4, no warm-up tasks are assigned";

/// The refused keys, with the reason and the harmless values.
const REFUSED: &[(&str, &str, &[&str])] = &[
    ("create.topic.policy.class.name", NO_JAVA, &[]),
    ("alter.config.policy.class.name", NO_JAVA, &[]),
    ("principal.builder.class", NO_JAVA, &["io.strimzi.kafka.oauth.server.OAuthKafkaPrincipalBuilder"]),
    ("client.quota.callback.class", NO_JAVA, &[]),
    (
        "sasl.oauthbearer.jwt.validator.class",
        NO_JAVA,
        &[
            "org.apache.kafka.common.security.oauthbearer.BrokerJwtValidator",
            "org.apache.kafka.common.security.oauthbearer.ClientJwtValidator",
        ],
    ),
    (
        "ssl.engine.factory.class",
        NO_JAVA,
        &[
            "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory",
            "org.apache.kafka.common.security.ssl.CommonNameLoggingSslEngineFactory",
        ],
    ),
    ("ssl.trustmanager.algorithm", NO_JSSE, &["PKIX", "SunPKIX", "X509", "X.509", "SunX509"]),
];

/// The keys without effect, with the reason. An entry that ends with a dot is a prefix.
const IGNORED: &[(&str, &str)] = &[
    ("num.network.threads", NO_POOLS),
    ("num.io.threads", NO_POOLS),
    ("background.threads", NO_POOLS),
    ("queued.max.requests", NO_POOLS),
    ("group.coordinator.threads", NO_POOLS),
    ("group.coordinator.background.threads", NO_POOLS),
    ("group.consumer.assignor.offload.enable", NO_POOLS),
    ("share.coordinator.threads", NO_POOLS),
    ("group.share.assignor.offload.enable", NO_POOLS),
    ("share.assignor.offload.enable", NO_POOLS),
    ("consumer.assignor.offload.enable", NO_POOLS),
    ("compression.lz4.level", "lz4 always uses its fast mode"),
    ("security.providers", NO_JAVA),
    ("metric.reporters", NO_JAVA),
    ("group.share.persister.class.name", NO_JAVA),
    ("group.share.dlq.manager.class.name", NO_JAVA),
    ("group.share.assignors", "share groups always use the simple assignor"),
    ("group.streams.assignors", "streams groups always use the sticky assignor"),
    ("group.streams.topology.description.plugin.class", NO_JAVA),
    ("kafka.metrics.", NO_JAVA),
    ("sasl.login.class", NO_JAVA),
    ("sasl.client.callback.handler.class", NO_JAVA),
    ("sasl.oauthbearer.jwt.retriever.class", NO_JAVA),
    ("ssl.provider", NO_JSSE),
    ("ssl.keymanager.algorithm", NO_JSSE),
    ("ssl.secure.random.implementation", NO_JSSE),
    ("ssl.protocol", "ssl.enabled.protocols selects the versions of TLS"),
    ("sasl.kerberos.kinit.cmd", NO_RENEWAL),
    ("sasl.kerberos.ticket.renew.", NO_RENEWAL),
    ("sasl.kerberos.min.time.before.relogin", NO_RENEWAL),
    ("sasl.oauthbearer.assertion.", "tokens are requested with a client secret, not with an assertion"),
    ("socket.connection.setup.", FIXED_TIME),
    ("controller.quorum.retry.backoff.ms", FIXED_TIME),
    ("server.max.startup.time.ms", FIXED_TIME),
    ("early.start.listeners", "the order in which listeners start is not configurable"),
    ("metrics.", "the sampling of metrics is not configurable"),
    ("controller.performance.", "the controller's slowest events are not logged"),
    ("fetch.purgatory.", NO_PURGING),
    ("share.fetch.purgatory.", NO_PURGING),
    ("producer.purgatory.", NO_PURGING),
    ("delete.records.purgatory.", NO_PURGING),
    ("group.coordinator.append.linger.ms", NO_LINGER),
    ("group.coordinator.cached.buffer.max.bytes", NO_LINGER),
    ("share.coordinator.append.linger.ms", NO_LINGER),
    ("share.coordinator.cached.buffer.max.bytes", NO_LINGER),
    ("group.share.initialize.retry.interval.ms", "a failed initialization is repeated at the next heartbeat"),
    ("controller.quorum.append.linger.ms", NO_LINGER),
    ("metadata.max.idle.interval.ms", "an idle controller writes no records"),
    ("transaction.abort.timed.out.transaction.cleanup.interval.ms", "each transaction has its own timer"),
    ("transaction.two.phase.commit.enable", "two-phase commit is not supported"),
    ("unstable.", FOR_TESTS),
    ("internal.metadata.", FOR_TESTS),
    ("remote.log.storage.manager.class.path", NO_JAVA),
    ("remote.log.metadata.manager.class.path", NO_JAVA),
    ("remote.log.metadata.manager.listener.name", remote::NO_CLIENTS),
    ("remote.log.index.file.cache.", remote::ONE_CACHE),
    ("remote.log.manager.thread.pool.size", NO_POOLS),
    ("remote.log.manager.follower.thread.pool.size", NO_POOLS),
    ("group.streams.num.warmup.replicas", NO_WARMUPS),
    ("streams.num.warmup.replicas", NO_WARMUPS),
    ("group.streams.assignor.offload.enable", NO_POOLS),
    ("streams.assignor.offload.enable", NO_POOLS),
];

impl Key {
    /// Returns what a node does with this key.
    pub fn effect(&self) -> Effect {
        match REFUSED.iter().find(|(name, ..)| *name == self.name) {
            Some((_, reason, harmless)) => Effect::Refused { reason, harmless },
            None => find(IGNORED, self.name).map_or(Effect::Applied, Effect::Ignored),
        }
    }
}

/// Returns the explanation that `table` lists for a key. Table entries that end with a dot match as prefixes.
pub(crate) fn find(table: &[(&str, &'static str)], name: &str) -> Option<&'static str> {
    let matches_name = |entry: &str| name == entry || (entry.ends_with('.') && name.starts_with(entry));
    table.iter().find(|(entry, _)| matches_name(entry)).map(|(_, reason)| *reason)
}

/// Returns the key that a setting sets, with or without a listener's prefix.
fn key_of(scope: Scope, name: &str) -> Option<&'static Key> {
    key(scope, name).or_else(|| listener_key(name).filter(|_| scope == Scope::Broker))
}

fn is_default(key: &Key, value: &str) -> bool {
    key.parse(value).ok() == key.default_value()
}

/// Rejects a broker setting that gives a refused key a value that is not harmless.
pub(crate) fn check_supported(name: &str, value: &str) -> Result<(), ConfigError> {
    let Some(key) = key_of(Scope::Broker, name) else { return Ok(()) };
    let Effect::Refused { reason, harmless } = key.effect() else { return Ok(()) };
    let value = value.trim();
    match value.is_empty() || is_default(key, value) || harmless.iter().any(|it| it.eq_ignore_ascii_case(value)) {
        true => Ok(()),
        false => Err(ConfigError::Rule(format!("{name}: {value} is not supported; {reason}"))),
    }
}

/// Returns why a setting has no effect, or `None` if it has one. Either Ottla ignores the key altogether, or the
/// setting has a prefix, such as a listener's, with which the key is not read.
pub(crate) fn why_ignored(scope: Scope, name: &str) -> Option<&'static str> {
    match key_of(scope, name).map(Key::effect) {
        Some(Effect::Ignored(reason)) => Some(reason),
        _ if scope == Scope::Broker => wrong_prefix(name).or_else(|| remote::why_ignored(name)),
        _ => None,
    }
}

/// Returns why the listener or mechanism prefix of a broker setting is wrong or missing, or `None` if the prefix is
/// fine. Apache Kafka also ignores a setting with a wrong prefix.
pub(crate) fn wrong_prefix(name: &str) -> Option<&'static str> {
    const NEEDS_MECHANISM: [&str; 3] =
        ["sasl.jaas.config", "sasl.server.callback.handler.class", "sasl.login.callback.handler.class"];
    const OF_LISTENERS: [&str; 4] =
        ["max.connections", "max.connection.creation.rate", "connections.max.reauth.ms", "principal.builder.class"];
    let base = listener_base(name);
    if NEEDS_MECHANISM.contains(&base.unwrap_or(name)) {
        return Some("it needs the prefix listener.name.LISTENER.MECHANISM.");
    }
    let base = base?;
    let Some(key) = listener_key(name).map(|key| key.name) else { return Some("there is no such key") };
    if name.chars().any(char::is_uppercase) {
        return Some("the prefix must be in lower case");
    }
    let is_read = match base.strip_suffix(key) {
        Some("") => {
            OF_LISTENERS.contains(&key)
                || key.starts_with("ssl.")
                || key.starts_with("sasl.") && !key.starts_with("sasl.mechanism.")
        }
        _ if key == "sasl.login.callback.handler.class" && !base.starts_with("oauthbearer.") => return Some(NO_JAVA),
        Some("oauthbearer.") if key.starts_with("sasl.oauthbearer.") => true,
        _ => NEEDS_MECHANISM.contains(&key) || key == "connections.max.reauth.ms",
    };
    (!is_read).then_some("the key is not read with this prefix")
}

/// Lists the settings that have no effect, in one line, grouped by reason. Omits those that repeat their default.
/// Returns `None` if there are none.
pub fn without_effect<'a>(settings: impl IntoIterator<Item = (Scope, &'a str, &'a str)>) -> Option<String> {
    let mut by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (scope, name, value) in settings {
        let is_changed = || !key(scope, name).is_some_and(|key| is_default(key, value));
        if let Some(reason) = why_ignored(scope, name).filter(|_| is_changed()) {
            let names = by_reason.entry(reason).or_default();
            if let Err(at) = names.binary_search(&name) {
                names.insert(at, name);
            }
        }
    }
    let groups: Vec<String> =
        by_reason.iter().map(|(reason, names)| format!("{} ({reason})", names.join(", "))).collect();
    (!groups.is_empty()).then(|| groups.join("; "))
}
