//! What `apply` and `export` know about configuration keys.

use config::{Key, Scope};

use crate::queries::configs::{Resource, ResourceType};

/// The keys of a topic that decide which records are deleted.
pub const RETENTION: [&str; 5] =
    ["cleanup.policy", "retention.ms", "retention.bytes", "delete.retention.ms", "min.compaction.lag.ms"];

/// If the broker key `name` is the default for one of the topic keys in [`RETENTION`], returns that topic key.
pub fn retention_with_default(name: &str) -> Option<&'static str> {
    RETENTION.into_iter().find(|key| config::topic_synonyms(key).iter().any(|(synonym, _)| *synonym == name))
}

/// Returns the declaration of a key, which may have the prefix of a listener and of a SASL mechanism.
pub fn declared(resource: &Resource, name: &str) -> Option<&'static Key> {
    let of_broker = |name: &str| config::key(Scope::Broker, name).or(config::own_keys().find(|key| key.name == name));
    match (resource.kind, name.strip_prefix("listener.name.")) {
        (ResourceType::Topic, _) => config::key(Scope::Topic, name),
        (ResourceType::Group, _) => config::key(Scope::Group, name),
        (_, Some(rest)) => rest.match_indices('.').find_map(|(at, _)| of_broker(&rest[at + 1..])),
        (_, None) => of_broker(name),
    }
}

pub fn is_secret(resource: &Resource, name: &str) -> bool {
    declared(resource, name).is_some_and(Key::is_sensitive)
}

/// Returns true if two values mean the same: a broker describes `0.50` as `0.5`, and `EARLIEST` as `earliest`.
pub fn is_same(resource: &Resource, name: &str, a: &str, b: &str) -> bool {
    let scope = match resource.kind {
        ResourceType::Topic => Scope::Topic,
        ResourceType::Group => Scope::Group,
        _ => Scope::Broker,
    };
    let parse = |text: &str| {
        let stored = config::kafka_spelling(scope, name, text);
        declared(resource, name)?.parse(stored.as_deref().unwrap_or(text)).ok()
    };
    a == b || matches!((parse(a), parse(b)), (Some(a), Some(b)) if a == b)
}

/// Returns true for the keys that a move sets while it runs.
pub fn is_throttle(name: &str) -> bool {
    name.contains(".replication.throttled.")
}

/// Returns true if `--prune` may remove a key. Replication throttles are never pruned, because a reassignment may be
/// using them. Nor is the brokers' `min.insync.replicas`, which the controller sets by itself and refuses to remove
/// (KIP-966).
pub fn is_prunable(resource: &Resource, name: &str) -> bool {
    !(is_throttle(name) || resource.kind == ResourceType::Broker && name == "min.insync.replicas")
}
