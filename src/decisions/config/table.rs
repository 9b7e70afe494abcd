//! The table of all configuration keys of Apache Kafka 4.4, one module per subject. The order is that of Kafka's
//! declarations.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use sorting::Collect as _;

use crate::{Key, Scope};

mod cleaner;
mod client_metrics;
mod delegation_tokens;
mod group;
mod groups;
mod kraft;
mod listeners;
mod log;
mod metadata_log;
mod metrics;
mod oauth;
mod own;
mod own_topic;
mod quorum;
mod quotas;
mod remote_storage;
mod replication;
mod sasl;
mod security;
mod server;
mod share;
mod share_coordinator;
mod topic;
mod transactions;
mod txn_verification;

/// The broker keys. Keep them in Kafka's order of declaration: DescribeConfigs lists keys in the order of a Java hash
/// map, and keys in the same bucket appear in the order in which they were declared.
static BROKER: &[&[Key]] = &[
    remote_storage::ROWS,
    server::ROWS,
    kraft::ROWS,
    metadata_log::ROWS,
    listeners::ROWS,
    replication::ROWS,
    groups::ROWS,
    cleaner::ROWS,
    log::ROWS,
    share::ROWS,
    share_coordinator::ROWS,
    transactions::ROWS,
    quorum::ROWS,
    metrics::ROWS,
    quotas::ROWS,
    security::ROWS,
    sasl::ROWS,
    oauth::ROWS,
    delegation_tokens::ROWS,
    txn_verification::ROWS,
];

static TOPIC: &[&[Key]] = &[topic::ROWS, own_topic::ROWS];
static GROUP: &[&[Key]] = &[group::ROWS];
static CLIENT_METRICS: &[&[Key]] = &[client_metrics::ROWS];

/// Returns all keys of a [`Scope`] (a resource type), in Kafka's order of declaration, except the [`dynamic_only`]
/// keys.
pub fn keys(scope: Scope) -> impl Iterator<Item = &'static Key> {
    let tables: &'static [&'static [Key]] = match scope {
        Scope::Broker => BROKER,
        Scope::Topic => TOPIC,
        Scope::Group => GROUP,
        Scope::ClientMetrics => CLIENT_METRICS,
    };
    tables.iter().flat_map(|rows| rows.iter())
}

/// Looks up a name among the broker [`keys`]. Unlike [`key`], it finds neither [`dynamic_only`] nor [`own_keys`].
pub(crate) fn kafka_broker_key(name: &str) -> Option<&'static Key> {
    static INDEX: LazyLock<BTreeMap<&'static str, &'static Key>> =
        LazyLock::new(|| keys(Scope::Broker).map(|key| (key.name, key)).collect_map());
    INDEX.get(name).copied()
}

/// Returns the broker keys that can only be set dynamically: replication throttles (KIP-73).
pub fn dynamic_only() -> impl Iterator<Item = &'static Key> {
    quotas::BROKER_DYNAMIC.iter()
}

/// Returns the broker keys that Apache Kafka 4.4 lacks. [`key`] finds only the dynamic ones.
pub fn own_keys() -> impl Iterator<Item = &'static Key> {
    own::ROWS.iter()
}

/// Returns true for a topic key that Apache Kafka 4.4 lacks.
pub fn is_own_topic_key(name: &str) -> bool {
    own_topic::ROWS.iter().any(|key| key.name == name)
}

/// Returns the key with this name. For [`Scope::Broker`], the [`dynamic_only`] keys are searched too.
pub fn key(scope: Scope, name: &str) -> Option<&'static Key> {
    static INDEX: LazyLock<BTreeMap<(Scope, &'static str), &'static Key>> = LazyLock::new(|| {
        [Scope::Broker, Scope::Topic, Scope::Group, Scope::ClientMetrics]
            .into_iter()
            .flat_map(|scope| keys(scope).map(move |key| ((scope, key.name), key)))
            .chain(dynamic_only().map(|key| ((Scope::Broker, key.name), key)))
            .chain(own_keys().filter(|key| !key.is_read_only()).map(|key| ((Scope::Broker, key.name), key)))
            .collect_map()
    });
    INDEX.get(&(scope, name)).copied()
}
