//! The sources of a broker's settings from highest to lowest precedence (KIP-226, `DynamicBrokerConfig`): per-broker
//! dynamic configs, cluster-wide dynamic defaults, `server.properties`, and built-in defaults.

use std::collections::BTreeMap;
use std::sync::Arc;

use sorting::Collect as _;

use crate::dynamic::{is_unconfirmed, why_withheld};
use crate::effect::check_supported;
use crate::synonyms::{broker_synonyms, listener_base, listener_key};
use crate::value::FromValue;
use crate::{ConfigError, Default, Key, Scope, Update, Value, key, keys};

/// Unparsed setting values, by name.
pub type Settings = BTreeMap<String, String>;

/// The settings of a broker by source. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, std::default::Default)]
pub struct Layers {
    /// `server.properties` and the command line.
    pub file: Arc<Settings>,
    /// Cluster-wide dynamic defaults (`--entity-default`).
    pub cluster: Arc<Settings>,
    /// Dynamic configs of this broker.
    pub broker: Arc<Settings>,
    /// A warning for each value in `file` that was out of range, and was replaced by a valid value.
    pub corrections: Vec<String>,
    /// The default of `num.replica.fetchers` on this host; `None` for Kafka's default.
    pub default_fetchers: Option<i32>,
}

/// The one key whose default depends on the host.
pub(crate) const FETCHERS: &str = "num.replica.fetchers";

impl Layers {
    /// Returns layers with static settings only. `node.id` and the older `broker.id` default to each other.
    pub fn of_file(mut file: Settings) -> Self {
        for (one, other) in [("node.id", "broker.id"), ("broker.id", "node.id")] {
            if let (Some(id), false) = (file.get(one).cloned(), file.contains_key(other)) {
                file.insert(other.to_owned(), id);
            }
        }
        let mut corrections = Vec::new();
        for (name, value) in &mut file {
            if let Some(used) = corrected(name, value) {
                corrections.push(format!("{name}: {value} is out of range, so {used} is used"));
                *value = used.to_string();
            }
        }
        Self { file: Arc::new(file), corrections, ..Self::default() }
    }

    /// Merges the layers. If `clamped` is true, dynamic values of `group.*.assignment.interval.ms` are clamped to their
    /// bounds, as on a running broker. Otherwise the values are left unchanged, so that validation can reject any that
    /// are out of bounds.
    pub(crate) fn effective(&self, clamped: bool) -> Settings {
        let mut all = (*self.file).clone();
        overlay(&mut all, self.dynamic().filter(|(name, value)| why_withheld(&self.file, name, value).is_none()));
        if clamped && !(self.cluster.is_empty() && self.broker.is_empty()) {
            clamp(&mut all);
        }
        all
    }

    /// Returns the dynamic configs, from the lowest precedence to the highest.
    pub(crate) fn dynamic(&self) -> impl Iterator<Item = (&String, &String)> {
        let layers = [&self.cluster, &self.broker].into_iter();
        layers.flat_map(|layer| layer.iter().filter(|(name, _)| !is_unconfirmed(layer, name)))
    }
}

/// Corrects an out-of-range `max.decompressed.message.bytes` in the configuration file, so that it does not keep the
/// node from starting. Returns the nearest valid value, or `None` for any other key, and for a value that is in range,
/// negative or not a 32-bit integer.
pub(crate) fn corrected(name: &str, value: &str) -> Option<i32> {
    let size =
        value.trim().parse::<i32>().ok().filter(|size| name == "max.decompressed.message.bytes" && *size >= 0)?;
    // The maximum is the size limit of Java's arrays.
    Some(size.clamp(1, i32::MAX - 8)).filter(|used| *used != size)
}

/// Applies `over` on top of `settings`. A key also replaces its synonyms: a dynamic `log.roll.hours` hides a static
/// `log.roll.ms`.
fn overlay<'a>(settings: &mut Settings, over: impl Iterator<Item = (&'a String, &'a String)>) {
    for (name, value) in over {
        for synonym in broker_synonyms(name, false) {
            settings.remove(&synonym);
        }
        settings.insert(name.clone(), value.clone());
    }
}

/// Clamps dynamic assignment intervals to their static bounds (`GroupCoordinatorConfig.clampDynamicConfigs`).
fn clamp(settings: &mut Settings) {
    for kind in ["consumer", "share", "streams"] {
        let bound = |which: &str, settings: &Settings| {
            let name = format!("group.{kind}.{which}assignment.interval.ms");
            let key = key(Scope::Broker, &name)?;
            settings.get(&name).and_then(|text| key.parse(text).ok()).or_else(|| key.default_value())?.as_i64()
        };
        let name = format!("group.{kind}.assignment.interval.ms");
        let (Some(min), Some(max)) = (bound("min.", settings), bound("max.", settings)) else { continue };
        let Some(value) = settings.get(&name).and_then(|text| text.trim().parse::<i64>().ok()) else { continue };
        if value < min || value > max {
            settings.insert(name, value.max(min).min(max).to_string());
        }
    }
}

/// The keys that cannot be set dynamically at a given level (per broker or cluster-wide), grouped by reason
/// (`DynamicBrokerConfig.validateConfigs`). Values are not checked.
#[derive(Debug, std::default::Default)]
pub(crate) struct Misplaced {
    pub(crate) read_only: Vec<String>,
    pub(crate) without_listener: Vec<String>,
    pub(crate) per_broker: Vec<String>,
}

impl Misplaced {
    pub(crate) fn of<'a>(names: impl Iterator<Item = &'a str>, per_broker: bool) -> Self {
        let mut found = Self::default();
        for name in names {
            let known = key(Scope::Broker, name);
            if known.is_some_and(Key::is_read_only) {
                found.read_only.push(name.to_owned());
            }
            if DYNAMIC_SECURITY.contains(&name) {
                found.without_listener.push(name.to_owned());
            }
            let is_per_broker_listener_key =
                listener_base(name).is_some_and(|base| !CLUSTER_LEVEL_LISTENER.contains(&base));
            if !per_broker && (is_per_broker_listener_key || known.is_some_and(|key| key.update == Update::PerBroker)) {
                found.per_broker.push(name.to_owned());
            }
        }
        found
    }
}

/// Key store and trust store configs, which are dynamic only with a listener prefix
/// (`SslConfigs.RECONFIGURABLE_CONFIGS`).
pub(crate) static DYNAMIC_SECURITY: &[&str] = &[
    "ssl.keystore.type",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.key.password",
    "ssl.keystore.key",
    "ssl.keystore.certificate.chain",
    "ssl.truststore.type",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.certificates",
];

static CLUSTER_LEVEL_LISTENER: &[&str] = &["max.connections", "max.connection.creation.rate", "num.network.threads"];

/// Checks one dynamic value against its key's type and validator. Skips the check for unknown keys, and for
/// read-only keys that have no listener prefix.
pub(crate) fn check_dynamic_value(name: &str, value: &str) -> Result<(), ConfigError> {
    match listener_key(name).or_else(|| key(Scope::Broker, name).filter(|key| !key.is_read_only())) {
        Some(key) => key.parse(value).and_then(|_| check_supported(name, value)),
        None => Ok(()),
    }
}

/// Returns the dynamic settings that a broker can apply, and the names of the settings that it must ignore.
pub(crate) fn usable(settings: &Settings, per_broker: bool) -> (Settings, Vec<String>) {
    let misplaced = Misplaced::of(settings.keys().map(String::as_str), per_broker);
    let bad = |name: &String, value: &String| {
        check_dynamic_value(name, value).is_err()
            || misplaced.read_only.contains(name)
            || misplaced.without_listener.contains(name)
            || misplaced.per_broker.contains(name)
    };
    let (ignored, kept): (Vec<_>, Vec<_>) = settings.clone().into_iter().partition(|(name, value)| bad(name, value));
    (kept.collect_map(), ignored.into_iter().map(|(name, _)| name).collect())
}

/// The typed values of all keys of a [`Scope`] (a resource type), and the settings that they were read from.
#[derive(Debug)]
pub(crate) struct Resolved {
    values: BTreeMap<&'static str, Value>,
    /// The values of listener-prefixed keys, by full name.
    of_listeners: BTreeMap<String, Value>,
    pub(crate) raw: Settings,
}

impl Resolved {
    /// Parses and validates the values of all keys of `scope`. Unknown names are kept in `raw` only.
    pub(crate) fn new(scope: Scope, raw: Settings) -> Result<Self, ConfigError> {
        let mut values = BTreeMap::new();
        for key in keys(scope) {
            let value = match (raw.get(key.name), key.default) {
                (Some(text), _) => Some(key.parse(text)?),
                (None, Default::Required) => return Err(ConfigError::Missing { key: key.name }),
                (None, _) => {
                    let value = key.default_value();
                    key.validator.ensure_valid(key.name, value.as_ref())?;
                    value
                }
            };
            if let Some(value) = value {
                values.insert(key.name, value);
            }
        }
        let mut of_listeners = BTreeMap::new();
        for (name, text) in &raw {
            if let Some(key) = listener_key(name) {
                of_listeners.insert(name.clone(), key.parse_as(name, text)?);
            }
        }
        Ok(Self { values, of_listeners, raw })
    }

    /// Gives a key this value, unless the key is set explicitly.
    pub(crate) fn set_default(&mut self, name: &'static str, value: Value) {
        if !self.raw.contains_key(name) {
            self.values.insert(name, value);
        }
    }

    pub(crate) fn value(&self, name: &str) -> Option<&Value> {
        self.values.get(name)
    }

    /// Returns the value of `listener.name.LISTENER.KEY`.
    pub(crate) fn of_listener(&self, listener: &str, key: &str) -> Option<&Value> {
        self.of_listeners.get(&format!("listener.name.{}.{key}", listener.to_lowercase()))
    }

    /// Returns the value as a `T`, which must match the key's declared type. A test checks this for every key that
    /// `sections.rs` reads.
    pub(crate) fn get<T: FromValue>(&self, name: &'static str) -> Result<T, ConfigError> {
        let own = match (crate::own_keys().find(|key| key.name == name), self.raw.get(name)) {
            (Some(key), Some(text)) => Some(key.parse(text)?),
            (key, _) => key.and_then(Key::default_value),
        };
        T::from_value(own.as_ref().or(self.value(name))).ok_or(ConfigError::Missing { key: name })
    }

    pub(crate) fn long(&self, name: &str) -> Option<i64> {
        self.value(name)?.as_i64()
    }

    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        self.value(name)?.as_str()
    }

    pub(crate) fn list(&self, name: &str) -> &[String] {
        self.value(name).and_then(Value::as_list).unwrap_or_default()
    }
}
