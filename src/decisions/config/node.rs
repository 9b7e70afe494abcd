//! The typed configuration of a node (`KafkaConfig`). It is immutable: a change of dynamic configs creates a new one.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{DirectoryId, NodeId};
use sorting::Collect as _;

use crate::address::{HostPort, Voter};
use crate::layers::{FETCHERS, Layers, Resolved, Settings, usable};
use crate::listeners::{Listeners, ip_overrides};
use crate::remote::{REMOTE_STORAGE_OPTIONS, RemoteMetadataConfig, RemoteStoreConfig};
use crate::sections::{
    ControllerQuorumConfig, DelegationTokensConfig, FetchConfig, GroupCoordinatorConfig, KraftConfig, QuotasConfig,
    RemoteLogConfig, ReplicationConfig, ServerConfig, ServerLogsConfig, ShareGroupsConfig, SocketConfig,
    StreamsGroupsConfig, TopicsConfig, TransactionsConfig,
};
use crate::{ConfigError, Hint, Scope, Value, address, hint, parse_override, parse_properties, rules};

/// The key for the address on which metrics are served over HTTP.
pub const METRICS_LISTENER: &str = "ottla.metrics.listener";

/// The default of [`METRICS_LISTENER`] when the console is enabled.
const DEFAULT_METRICS_PORT: &str = "9404";

/// The key that selects the metric naming scheme.
pub const METRICS_NAMING: &str = "ottla.metrics.naming";

/// The key for the address of the web console. Without it, the console is served on the address of
/// [`METRICS_LISTENER`].
pub const CONSOLE_LISTENER: &str = "ottla.console.listener";

/// The key that enables the web console.
pub const CONSOLE_ENABLE: &str = "ottla.console.enable";

/// The key for the URL of the schema registry that the console uses.
pub const SCHEMA_REGISTRY_URL: &str = "ottla.schema.registry.url";

/// The configuration of a node (`KafkaConfig`). Use [`Self::value`] for keys that have no field in this struct.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// `node.id`.
    pub node_id: NodeId,
    /// True if `process.roles` contains `broker`.
    pub is_broker: bool,
    /// True if `process.roles` contains `controller`.
    pub is_controller: bool,
    /// Bound and advertised listeners.
    pub listeners: Listeners,
    /// `log.dirs`, falling back to `log.dir`; never empty.
    pub log_dirs: Vec<String>,
    /// `metadata.log.dir`, falling back to the first log directory.
    pub metadata_log_dir: String,
    /// `cordoned.log.dirs`: directories that get no new replicas. `*` is replaced by all log directories.
    pub cordoned_log_dirs: Vec<String>,
    /// `ottla.lost.log.dir.ids`: the directories whose records the operator has given up.
    pub lost_log_dir_ids: Vec<DirectoryId>,
    /// The cluster id with which the node formats its directories if they are new. No configuration key sets this
    /// field; only `ottla container` does.
    pub container_cluster_id: Option<String>,
    /// `controller.quorum.voters`; empty if the controllers are found through `bootstrap_servers`.
    pub voters: Vec<Voter>,
    /// `controller.quorum.bootstrap.servers`.
    pub bootstrap_servers: Vec<HostPort>,
    /// `ottla.metrics.listener`, a key that Apache Kafka does not have: the address on which metrics are served over
    /// HTTP. `None` disables the endpoint.
    pub metrics_listener: Option<HostPort>,
    /// `ottla.console.listener`.
    pub console_listener: Option<HostPort>,
    /// True if the console is served.
    pub console_enable: bool,
    /// `ottla.schema.registry.url`: where the console finds the schemas of Avro values.
    pub schema_registry_url: Option<String>,
    /// The built-in schema registry; `None` if it is off.
    pub registry: Option<crate::RegistryConfig>,
    /// `ottla.metrics.naming`: the metric naming scheme.
    pub metrics_naming: Option<String>,
    /// `max.connections.per.ip.overrides`.
    pub max_connections_per_ip_overrides: BTreeMap<String, i32>,
    /// Sockets, connections, request queue.
    pub socket: SocketConfig,
    /// General settings of the node, such as its rack and the maximum message size.
    pub server: ServerConfig,
    /// Defaults for new topics.
    pub topics: TopicsConfig,
    /// Maintenance of the log directories, and the log cleaner. [`crate::TopicConfig`] holds the per-topic configs.
    pub logs: ServerLogsConfig,
    /// The tasks, reads and quotas of tiered storage.
    pub remote: RemoteLogConfig,
    /// Where remote segments are stored. `None` unless this is a broker with tiered storage.
    pub remote_store: Option<RemoteStoreConfig>,
    /// The topic for the metadata of remote segments.
    pub remote_metadata: RemoteMetadataConfig,
    /// How the cluster heals itself.
    pub healing: crate::sections::HealingConfig,
    /// The limits on what clients may create, and the settings of the watch for stuck groups.
    pub guards: crate::sections::GuardsConfig,
    /// Fetch requests and sessions.
    pub fetch: FetchConfig,
    /// The delivery of records to share groups.
    pub share_delivery: crate::sections::ShareDeliveryConfig,
    /// Replication and leader election.
    pub replication: ReplicationConfig,
    /// The group coordinator.
    pub groups: GroupCoordinatorConfig,
    /// The members of share groups, and the share coordinator.
    pub share_groups: ShareGroupsConfig,
    /// Streams groups.
    pub streams_groups: StreamsGroupsConfig,
    /// Producers and transactions.
    pub transactions: TransactionsConfig,
    /// Broker registration, heartbeats and the metadata log.
    pub kraft: KraftConfig,
    /// The controller quorum.
    pub quorum: ControllerQuorumConfig,
    /// Delegation tokens.
    pub delegation_tokens: DelegationTokensConfig,
    /// The sample windows of quotas.
    pub quotas: QuotasConfig,
    pub(crate) layers: Layers,
    pub(crate) resolved: Arc<Resolved>,
}

impl NodeConfig {
    /// Parses and validates `server.properties`, with `key=value` overrides from the command line.
    ///
    /// # Errors
    /// [`ConfigError`] with Kafka's message.
    pub fn from_text(text: &str, overrides: &[String]) -> Result<Self, ConfigError> {
        Self::from_settings(Self::settings_of(text, overrides)?)
    }

    /// Returns the settings of a file and a command line, without validating them.
    ///
    /// # Errors
    /// [`ConfigError`] if the syntax is invalid.
    pub fn settings_of(text: &str, overrides: &[String]) -> Result<Settings, ConfigError> {
        let mut settings: Settings = parse_properties(text)?.collect_map();
        for key_value in overrides {
            settings.extend([parse_override(key_value)?]);
        }
        Ok(settings)
    }

    /// Like [`Self::from_text`], but takes settings that are already parsed.
    ///
    /// # Errors
    /// As [`Self::from_text`].
    pub fn from_settings(settings: Settings) -> Result<Self, ConfigError> {
        Self::from_layers(Layers::of_file(settings), true)
    }

    /// Returns a copy of this configuration with new dynamic configs: `cluster` holds the cluster-wide defaults, and
    /// `broker` holds this node's own configs. A config is ignored if it is read-only, invalid, in conflict with other
    /// configs, or would change a listener. The names of the ignored configs are returned too.
    ///
    /// # Errors
    /// [`ConfigError`] if the static configuration is invalid by itself.
    pub fn with_dynamic(&self, cluster: &Settings, broker: &Settings) -> Result<(Self, Vec<String>), ConfigError> {
        let (cluster, mut ignored) = usable(cluster, false);
        let (broker, ignored_per_broker) = usable(broker, true);
        ignored.extend(ignored_per_broker);
        let default_fetchers = self.layers.default_fetchers;
        let mut layers = Layers { file: self.layers.file.clone(), default_fetchers, ..Layers::default() };
        let defaults = cluster.iter().map(|(name, value)| Dynamic { name, value, per_broker: false });
        let own = broker.iter().map(|(name, value)| Dynamic { name, value, per_broker: true });
        let all: Vec<_> = defaults.chain(own).collect();
        let rejected = add_consistent(&self.listeners, &mut layers, &all);
        // Retry the rejected configs once. A config may be valid only together with another one that was added later.
        ignored.extend(add_consistent(&self.listeners, &mut layers, &rejected).iter().map(|it| it.name.to_owned()));
        Ok((Self::from_layers(layers, true)?, ignored))
    }

    /// Returns a copy of this configuration in which `num.replica.fetchers` defaults to `count`.
    ///
    /// # Errors
    /// None in practice: the copy is valid if the original is.
    pub fn with_default_fetchers(&self, count: i32) -> Result<Self, ConfigError> {
        let mut config = Self::from_layers(Layers { default_fetchers: Some(count), ..self.layers.clone() }, true)?;
        config.container_cluster_id.clone_from(&self.container_cluster_id);
        Ok(config)
    }

    /// Builds and validates a configuration. If `clamped` is true, dynamic values of `group.*.assignment.interval.ms`
    /// that are out of bounds are clamped instead of rejected.
    pub(crate) fn from_layers(layers: Layers, clamped: bool) -> Result<Self, ConfigError> {
        let mut resolved = Resolved::new(Scope::Broker, layers.effective(clamped))?;
        if let Some(count) = layers.default_fetchers {
            resolved.set_default(FETCHERS, Value::Whole(count.into()));
        }
        let resolved = Arc::new(resolved);
        let r = &*resolved;
        let roles = r.list("process.roles");
        let log_dirs = match r.value("log.dirs").and_then(Value::as_list) {
            Some(dirs) => dirs.to_vec(),
            None => r.list("log.dir").to_vec(),
        };
        let metadata_log_dir = match r.text("metadata.log.dir") {
            Some(dir) => dir.to_owned(),
            None => log_dirs.first().cloned().unwrap_or_default(),
        };
        let cordoned = r.list("cordoned.log.dirs");
        let mut node = Self {
            node_id: NodeId(r.get("node.id")?),
            is_broker: roles.iter().any(|role| role == "broker"),
            is_controller: roles.iter().any(|role| role == "controller"),
            listeners: Listeners::new(r)?,
            cordoned_log_dirs: if cordoned.iter().any(|d| d == "*") { log_dirs.clone() } else { cordoned.to_vec() },
            lost_log_dir_ids: lost_log_dir_ids(r)?,
            container_cluster_id: None,
            log_dirs,
            metadata_log_dir,
            voters: r.list("controller.quorum.voters").iter().map(|e| Voter::parse(e)).collect::<Result<_, _>>()?,
            bootstrap_servers: r
                .list("controller.quorum.bootstrap.servers")
                .iter()
                .map(|e| address::bootstrap_server(e))
                .collect::<Result<_, _>>()?,
            metrics_listener: metrics_listener(r)?,
            metrics_naming: r.raw.get(METRICS_NAMING).cloned(),
            console_listener: r
                .raw
                .get(CONSOLE_LISTENER)
                .map(|value| address::http_listener(CONSOLE_LISTENER, value))
                .transpose()?,
            console_enable: console_enable(r)?,
            schema_registry_url: r.raw.get(SCHEMA_REGISTRY_URL).filter(|url| !url.is_empty()).cloned(),
            max_connections_per_ip_overrides: ip_overrides(r)?,
            socket: SocketConfig::read(r)?,
            server: ServerConfig::read(r)?,
            topics: TopicsConfig::read(r)?,
            logs: ServerLogsConfig::read(r)?,
            remote: RemoteLogConfig::read(r)?,
            remote_store: None,
            registry: None,
            remote_metadata: RemoteMetadataConfig::read(r)?,
            healing: crate::sections::HealingConfig::read(r)?,
            guards: crate::sections::GuardsConfig::read(r)?,
            fetch: FetchConfig::read(r)?,
            share_delivery: crate::sections::ShareDeliveryConfig::read(r)?,
            replication: ReplicationConfig::read(r)?,
            groups: GroupCoordinatorConfig::read(r)?,
            share_groups: ShareGroupsConfig::read(r)?,
            streams_groups: StreamsGroupsConfig::read(r)?,
            transactions: TransactionsConfig::read(r)?,
            kraft: KraftConfig::read(r)?,
            quorum: ControllerQuorumConfig::read(r)?,
            delegation_tokens: DelegationTokensConfig::read(r)?,
            quotas: QuotasConfig::read(r)?,
            layers,
            resolved: resolved.clone(),
        };
        rules::check(&node)?;
        node.remote_store = RemoteStoreConfig::read(&node)?;
        node.registry = crate::RegistryConfig::read(&node)?;
        Ok(node)
    }

    /// Returns the typed value of a broker key; `None` if it is null or the key is unknown.
    pub fn value(&self, name: &str) -> Option<&Value> {
        self.resolved.value(name)
    }

    /// Returns the typed value of `listener.name.LISTENER.KEY`. If that is not set, returns the value of `KEY`.
    pub fn listener_value(&self, listener: &str, key: &str) -> Option<&Value> {
        self.own_listener_value(listener, key).or_else(|| self.value(key))
    }

    /// Returns the typed value of `listener.name.LISTENER.KEY`, if it is set. `key` may start with the name of a SASL
    /// mechanism, as in `plain.sasl.jaas.config`.
    pub fn own_listener_value(&self, listener: &str, key: &str) -> Option<&Value> {
        self.resolved.of_listener(listener, key)
    }

    /// Returns the merged settings of all sources, without defaults.
    pub fn settings(&self) -> &Settings {
        &self.resolved.raw
    }

    /// Returns `ottla.broker.silence.timeout.ms`. Returns `None` if the operator has set `broker.session.timeout.ms`
    /// without also setting the silence timeout.
    pub fn broker_silence_timeout_ms(&self) -> Option<i64> {
        let is_set = |key: &str| self.settings().contains_key(key);
        if is_set("broker.session.timeout.ms") && !is_set("ottla.broker.silence.timeout.ms") {
            return None;
        }
        Some(self.kraft.broker_silence_timeout_ms)
    }

    /// Returns the settings by source.
    pub fn layers(&self) -> &Layers {
        &self.layers
    }

    /// Returns the unknown keys in the file, each with a hint. Keys with the prefix of a listener or plug-in are not
    /// included.
    pub fn unknown_keys(&self) -> Vec<(String, Hint)> {
        let unknown = self.layers.file.keys().filter(|name| Self::is_unknown(name));
        unknown.map(|name| (name.clone(), hint(name))).collect()
    }

    /// Returns true if neither Kafka nor Ottla defines the key. Keys with a listener or plug-in prefix never count as
    /// unknown.
    pub(crate) fn is_unknown(name: &str) -> bool {
        const FREE: &[&str] = &[
            "super.users",
            "allow.everyone.if.no.acl.found",
            "sasl.oauthbearer.header.urlencode",
            "listener.name.",
            "config.providers.",
            "rsm.config.",
            "rlmm.config.",
            REMOTE_STORAGE_OPTIONS,
        ];
        crate::key(Scope::Broker, name).is_none()
            && !crate::own_keys().any(|key| key.name == name)
            && !FREE.iter().any(|prefix| name.starts_with(prefix))
    }
}

/// A dynamic config of one broker, or a cluster-wide default.
#[derive(Clone, Copy)]
struct Dynamic<'a> {
    name: &'a str,
    value: &'a str,
    per_broker: bool,
}

/// Adds `configs` to `layers`, and returns the configs that it had to leave out. A config is left out if it makes the
/// configuration invalid, or would change the listeners that the node has already `bound`. Such configs are found by
/// bisection.
fn add_consistent<'a>(bound: &Listeners, layers: &mut Layers, configs: &[Dynamic<'a>]) -> Vec<Dynamic<'a>> {
    let mut proposed = layers.clone();
    for config in configs {
        let layer = if config.per_broker { &mut proposed.broker } else { &mut proposed.cluster };
        Arc::make_mut(layer).insert(config.name.to_owned(), config.value.to_owned());
    }
    let is_consistent =
        || NodeConfig::from_layers(proposed.clone(), true).is_ok_and(|it| bound.is_same_as(&it.listeners));
    if configs.is_empty() || is_consistent() {
        *layers = proposed;
        return Vec::new();
    }
    if configs.len() == 1 {
        return configs.to_vec();
    }
    configs.chunks(configs.len().div_ceil(2)).flat_map(|half| add_consistent(bound, layers, half)).collect()
}

fn lost_log_dir_ids(resolved: &Resolved) -> Result<Vec<DirectoryId>, ConfigError> {
    const KEY: &str = "ottla.lost.log.dir.ids";
    let parse = |id: &String| id.parse().map_err(|_| ConfigError::invalid(KEY, id, "Not the id of a directory"));
    resolved.get::<Vec<String>>(KEY)?.iter().map(parse).collect()
}

/// Returns the address of the metrics listener. If the console is enabled without an address, uses the default port.
fn metrics_listener(resolved: &Resolved) -> Result<Option<HostPort>, ConfigError> {
    let default = console_enable(resolved)?.then_some(DEFAULT_METRICS_PORT);
    let value = resolved.raw.get(METRICS_LISTENER).map(String::as_str).or(default);
    value.map(|value| address::http_listener(METRICS_LISTENER, value)).transpose()
}

fn console_enable(resolved: &Resolved) -> Result<bool, ConfigError> {
    let Some(value) = resolved.raw.get(CONSOLE_ENABLE) else { return Ok(false) };
    let parsed = value.trim().to_lowercase().parse();
    parsed.map_err(|_| ConfigError::Rule(format!("{CONSOLE_ENABLE}: {value} is neither true nor false")))
}
