//! Decides which replicas and configs a new target gets.

use config::automatic::MIN_ISR;
use config::state_keys;

use super::manifest::Outline;
use crate::queries::configs::Configs;

pub const POLICY: &str = "cleanup.policy";

pub const RETENTION_MS: &str = "retention.ms";

pub const RETENTION_BYTES: &str = "retention.bytes";

pub const MAX_MESSAGE_BYTES: &str = "max.message.bytes";

pub const TIMESTAMP_TYPE: &str = "message.timestamp.type";

const AFTER_MAX_MS: &str = "message.timestamp.after.max.ms";

const NO_LIMIT: &str = "9223372036854775807";

/// The configs that the target gets even if the source only inherits them. Another default in the target's cluster
/// would delete, refuse or change records.
const VITAL: [&str; 8] = [
    POLICY,
    RETENTION_MS,
    RETENTION_BYTES,
    "delete.retention.ms",
    "min.compaction.lag.ms",
    MAX_MESSAGE_BYTES,
    TIMESTAMP_TYPE,
    AFTER_MAX_MS,
];

/// The prefixes of the configs for throttles and tiered storage, which belong to the source's own brokers.
const LOCAL: [&str; 5] = ["leader.", "follower.", "remote.", "local.", "internal."];

/// The configs that would change or refuse old records, with the values that they have while the records are written.
const DEFERRED: [(&str, &str); 6] = [
    (TIMESTAMP_TYPE, "CreateTime"),
    ("message.timestamp.before.max.ms", NO_LIMIT),
    (AFTER_MAX_MS, NO_LIMIT),
    ("message.timestamp.difference.max.ms", NO_LIMIT),
    (config::SCHEMA_VALIDATION[0], "false"),
    (config::SCHEMA_VALIDATION[1], "false"),
];

pub fn matters_if_inherited(key: &str) -> bool {
    VITAL.contains(&key)
}

/// What is known about the target's cluster.
pub struct Site {
    pub brokers: i16,
    /// The replication factor of a topic that names none.
    pub default_replicas: Option<i16>,
    /// The configs of a topic that sets none. Empty if the cluster does not tell them.
    pub defaults: Configs,
    pub has_registry: bool,
}

/// The settings of a new topic.
#[derive(Debug, Default)]
pub struct Settings {
    pub replication_factor: i16,
    /// The configs with which the topic is created.
    pub initial: Configs,
    /// The changes after the last record. `None` removes a config.
    pub deferred: Vec<(String, Option<String>)>,
    pub warnings: Vec<String>,
}

/// Fits the source's settings to the target's cluster. `replicas` and `overrides` come from the user, and always win.
pub fn fit(source: &Outline, site: &Site, replicas: Option<i16>, overrides: &[(String, String)]) -> Settings {
    let fitting = source.replication_factor.max(site.default_replicas.unwrap_or(1)).min(site.brokers).max(1);
    let mut settings = Settings { replication_factor: replicas.unwrap_or(fitting), ..Settings::default() };
    for (key, value) in &source.inherited_configs {
        let is_unknown = !site.defaults.is_empty() && !site.defaults.contains_key(key);
        if !is_unknown && site.defaults.get(key) != Some(value) {
            settings.initial.insert(key.clone(), value.clone());
        }
    }
    for (key, value) in &source.configs {
        if key == MIN_ISR || !state_keys::is_mirrored(key) || LOCAL.iter().any(|prefix| key.starts_with(prefix)) {
            continue;
        }
        let is_listed = site.defaults.is_empty() || site.defaults.contains_key(key);
        if is_listed || (config::is_own_topic_key(key) && site.has_registry) {
            settings.initial.insert(key.clone(), value.clone());
        } else {
            settings
                .warnings
                .push(format!("{key}={value} is left out, because the target's cluster does not offer it"));
        }
    }
    if let Some(minimum) = min_isr(source, settings.replication_factor) {
        settings.initial.insert(MIN_ISR.to_owned(), minimum.to_string());
    }
    if source.configs.get("remote.storage.enable").is_some_and(|value| value == "true") {
        settings
            .warnings
            .push(format!("{} is tiered, but its copy keeps all records on the brokers' disks", source.name));
    }
    settings.initial.extend(overrides.iter().cloned());

    for (key, relaxed) in DEFERRED {
        let wanted = settings.initial.get(key).cloned();
        // If the limit is the same as in the source, the records have passed it before. Leaving it alone spares the
        // user the right to alter configs.
        let is_harmless = key == AFTER_MAX_MS && wanted.is_none() && source.config(key).is_some();
        if !is_harmless && wanted.as_ref().or(site.defaults.get(key)).is_some_and(|value| value != relaxed) {
            settings.initial.insert(key.to_owned(), relaxed.to_owned());
            settings.deferred.push((key.to_owned(), wanted));
        }
    }
    settings
}

/// Returns the minimum ISR for a target with this many replicas, or `None` to leave it to the target's cluster.
fn min_isr(source: &Outline, replicas: i16) -> Option<i16> {
    let text = source.configs.get(MIN_ISR)?;
    // A value for fewer replicas could be too low here.
    if replicas > source.replication_factor {
        return None;
    }
    let minimum: i16 = text.parse().ok()?;
    // With fewer replicas than the source has, one of them must still be allowed to fail.
    let most = if replicas < source.replication_factor { replicas - 1 } else { replicas };
    Some(minimum.min(most).max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(text: &str) -> Configs {
        text.split_whitespace().map(|pair| crate::frame::units::key_value(pair).unwrap()).collect()
    }

    fn site(brokers: i16, defaults: &str) -> Site {
        Site { brokers, default_replicas: Some(brokers.min(3)), defaults: pairs(defaults), has_registry: false }
    }

    #[test]
    fn the_target_keeps_records_as_long_as_the_source_and_gets_its_timestamp_settings_last() {
        let source = Outline {
            replication_factor: 1,
            configs: pairs(
                "segment.ms=5 message.timestamp.type=LogAppendTime remote.storage.enable=true local.retention.ms=1 \
                 leader.replication.throttled.replicas=* confluent.value.schema.validation=true",
            ),
            inherited_configs: pairs("retention.ms=-1 cleanup.policy=delete retention.bytes=7"),
            ..Outline::default()
        };
        let defaults = "segment.ms=9 retention.ms=1 cleanup.policy=delete retention.bytes=-1 \
                        message.timestamp.type=CreateTime message.timestamp.before.max.ms=60";
        let settings = fit(&source, &site(1, defaults), None, &[(RETENTION_BYTES.to_owned(), "8".to_owned())]);
        let initial = format!(
            "segment.ms=5 retention.ms=-1 retention.bytes=8 {TIMESTAMP_TYPE}=CreateTime \
             message.timestamp.before.max.ms={NO_LIMIT}"
        );
        assert_eq!(settings.initial, pairs(&initial));
        assert_eq!(
            format!("{:?}", settings.deferred),
            r#"[("message.timestamp.type", Some("LogAppendTime")), ("message.timestamp.before.max.ms", None)]"#
        );
        assert_eq!(settings.warnings.len(), 2);
    }

    #[test]
    fn replicas_and_the_minimum_isr_fit_the_target() {
        for (replicas, minimum, brokers, expected) in [
            (3, "2", 1, (1, Some("1"))),
            (3, "2", 2, (2, Some("1"))),
            (3, "3", 5, (3, Some("3"))),
            (5, "4", 3, (3, Some("2"))),
            (1, "1", 3, (3, None)),
        ] {
            let configs = pairs(&format!("{MIN_ISR}={minimum}"));
            let source = Outline { replication_factor: replicas, configs, ..Outline::default() };
            let settings = fit(&source, &site(brokers, ""), None, &[]);
            assert_eq!((settings.replication_factor, settings.initial.get(MIN_ISR).map(String::as_str)), expected);
        }
    }
}
