//! `ottla config` (`ConfigCommand`). Quotas and users have their own tools.

pub mod diff;
pub mod inherited;

use std::collections::BTreeMap;
use std::path::PathBuf;

use client::cluster::Cluster;
use config::Scope;
use kafka_protocol::messages::MetadataRequest;
use model::ErrorCode;
use serde::Serialize;
use sorting::{Collect as _, Order as _};

use crate::commands::running::ClusterCommand;
use crate::frame::error::ToolError;
use crate::frame::report::changes::Changes;
use crate::frame::report::{Report, Table};
use crate::queries::configs::{
    self, ConfigChanges, Entry, Query, RECORDS_PER_REQUEST, RESOURCES_PER_REQUEST, Resource, ResourceType, alter_all,
    describe_each, is_set_on, required, text,
};
use crate::queries::consequences::Forecast;
use crate::queries::patterns::TopicArguments;
pub use diff::{ComparedConfig, compared, compared_each};

/// The commands of `ottla config`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Lists all dynamic configurations of topics, brokers, groups and client metrics.
    List,
    /// Shows configurations with the source of each value. If no key is given, shows all non-default ones.
    Get {
        #[command(flatten)]
        resources: ResourceArgs,
        /// The keys.
        #[arg(value_name = "KEY")]
        keys: Vec<String>,
        /// Includes defaults.
        #[arg(long)]
        all: bool,
    },
    /// Sets configurations.
    Set {
        #[command(flatten)]
        resources: ResourceArgs,
        /// The configurations.
        #[arg(value_name = "KEY=VALUE", value_parser = crate::frame::units::config_entry, required_unless_present = "file")]
        configs: Vec<(String, String)>,
        /// A properties file with configurations; values on the command line take precedence.
        #[arg(long, value_name = "FILE")]
        file: Option<PathBuf>,
        /// Makes the change even if it removes records that a group has not read.
        #[arg(long)]
        force: bool,
        /// Only checks whether the configurations could be set.
        #[arg(long)]
        dry_run: bool,
    },
    /// Removes configurations, so that their defaults apply.
    Unset {
        #[command(flatten)]
        resources: ResourceArgs,
        /// The keys.
        #[arg(value_name = "KEY", required = true)]
        keys: Vec<String>,
        /// Makes the change even if it removes records that a group has not read.
        #[arg(long)]
        force: bool,
        /// Only checks whether the configurations could be removed.
        #[arg(long)]
        dry_run: bool,
    },
    /// Compares the configuration of a resource with the defaults, or compares two resources of the same type.
    Diff {
        #[command(flatten)]
        resources: ResourceArgs,
    },
}

/// The options that name resources.
#[derive(Debug, clap::Args)]
#[group(required = true, multiple = true)]
pub struct ResourceArgs {
    /// A topic. May be repeated, like the other options that take a name or id.
    #[arg(long, value_name = "TOPIC")]
    topic: Vec<String>,
    /// A broker.
    #[arg(long, value_name = "ID")]
    broker: Vec<i32>,
    /// The defaults of all brokers.
    #[arg(long)]
    broker_defaults: bool,
    /// The log levels of a broker.
    #[arg(long, value_name = "ID")]
    broker_logger: Vec<i32>,
    /// A group.
    #[arg(long, value_name = "GROUP")]
    group: Vec<String>,
    /// A client metrics subscription.
    #[arg(long, value_name = "NAME")]
    client_metrics: Vec<String>,
}

impl ResourceArgs {
    fn resources(&self) -> Vec<Resource> {
        let of = |kind, names: Vec<String>| names.into_iter().map(move |name| Resource { kind, name });
        let ids = |ids: &[i32]| ids.iter().map(i32::to_string).collect::<Vec<_>>();
        let defaults = if self.broker_defaults { vec![String::new()] } else { Vec::new() };
        of(ResourceType::Topic, self.topic.clone())
            .chain(of(ResourceType::Broker, ids(&self.broker)))
            .chain(of(ResourceType::Broker, defaults))
            .chain(of(ResourceType::BrokerLogger, ids(&self.broker_logger)))
            .chain(of(ResourceType::Group, self.group.clone()))
            .chain(of(ResourceType::ClientMetrics, self.client_metrics.clone()))
            .collect()
    }
}

impl ClusterCommand for Command {
    fn topics(&mut self) -> Option<TopicArguments<'_>> {
        match self {
            Self::List => None,
            Self::Get { resources, .. }
            | Self::Set { resources, .. }
            | Self::Unset { resources, .. }
            | Self::Diff { resources } => Some(TopicArguments::Names(&mut resources.topic)),
        }
    }

    async fn run_on(self, cluster: &mut Cluster) -> Result<Report, ToolError> {
        match self {
            Self::List => list(cluster).await,
            Self::Get { resources, keys, all } => get(cluster, &resources.resources(), &keys, all).await,
            Self::Set { resources, configs, file, force, dry_run } => {
                let file = file.as_deref().map(crate::frame::input::properties).transpose()?.unwrap_or_default();
                let merged: BTreeMap<String, String> = file.into_iter().chain(configs).collect_map();
                let changes: Vec<_> = merged.into_iter().map(|(key, value)| (key, Some(value))).collect();
                change(cluster, &resources.resources(), &changes, force, dry_run).await
            }
            Self::Unset { resources, keys, force, dry_run } => {
                let changes: Vec<_> = keys.into_iter().map(|key| (key, None)).collect();
                change(cluster, &resources.resources(), &changes, force, dry_run).await
            }
            Self::Diff { resources } => diff::diff(cluster, &resources.resources()).await,
        }
    }
}

/// The output of `ottla config get` and `list`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConfigList {
    configs: Vec<Config>,
}

/// A configuration entry.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Config {
    /// The resource, such as `topic orders`.
    resource: String,
    key: String,
    /// The value; null if it is secret or not set.
    value: Option<String>,
    /// Kafka's name of the source, such as `DYNAMIC_TOPIC_CONFIG`.
    source: &'static str,
}

/// The sources of values (`ConfigEntry.ConfigSource`), indexed by their protocol ids.
const SOURCES: [&str; 9] = [
    "UNKNOWN",
    "DYNAMIC_TOPIC_CONFIG",
    "DYNAMIC_BROKER_CONFIG",
    "DYNAMIC_DEFAULT_BROKER_CONFIG",
    "STATIC_BROKER_CONFIG",
    "DEFAULT_CONFIG",
    "DYNAMIC_BROKER_LOGGER_CONFIG",
    "DYNAMIC_CLIENT_METRICS_CONFIG",
    "DYNAMIC_GROUP_CONFIG",
];

const DEFAULT_CONFIG: i8 = 5;

/// Returns the name of a source.
fn source(number: i8) -> &'static str {
    usize::try_from(number).ok().and_then(|number| SOURCES.get(number)).copied().unwrap_or(SOURCES[0])
}

async fn get(cluster: &mut Cluster, resources: &[Resource], keys: &[String], all: bool) -> Result<Report, ToolError> {
    let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
    cluster.accept_partial_results();
    let query = if keys.is_empty() { Query::default() } else { Query::of(&keys) };
    let results = Vec::from_iter(describe_each(cluster, resources, &query).await?.into_iter().map(required));
    let (is_nothing_known, mut described) = (results.iter().all(Result::is_err), Vec::new());
    for (resource, result) in resources.iter().zip(results) {
        let configs = if is_nothing_known { Some(result?) } else { tolerate(cluster, resource, result)? };
        let lacks = |key: &&&str| configs.as_ref().is_some_and(|all| !all.iter().any(|config| *config.name == ***key));
        if let Some(absent) = keys.iter().find(lacks) {
            return Err(ToolError::Usage(why_absent(resource, absent)));
        }
        described.push(configs.unwrap_or_default());
    }
    let is_shown = |config: &Entry| all || !keys.is_empty() || config.config_source != DEFAULT_CONFIG;
    Ok(report(resources, described, is_shown))
}

/// Explains why a broker has not described a key. It describes the broker defaults, and some other keys, only if they
/// are set.
fn why_absent(resource: &Resource, key: &str) -> String {
    let is_known = match resource.kind {
        ResourceType::Topic => config::key(Scope::Topic, key).is_some(),
        ResourceType::Broker => {
            config::key(Scope::Broker, key).is_some() || config::own_keys().any(|it| it.name == key)
        }
        ResourceType::BrokerLogger => false,
        ResourceType::ClientMetrics => config::key(Scope::ClientMetrics, key).is_some(),
        ResourceType::Group => config::key(Scope::Group, key).is_some(),
    };
    if is_known { format!("{key} is not set for {resource}") } else { format!("{resource} has no configuration {key}") }
}

/// Tolerates a broker that does not respond. A topic that does not exist remains an error.
fn tolerate<T>(cluster: &Cluster, resource: &Resource, result: Result<T, ToolError>) -> Result<Option<T>, ToolError> {
    match result {
        Err(ToolError::Connection(_)) => cluster.tolerate(format!("the configuration of {resource}"), result),
        result => result.map(Some),
    }
}

/// Lists dynamic configurations only, not values from `server.properties`. Before 4.1, Apache Kafka cannot list
/// group configurations, so they are omitted for such a cluster.
async fn list(cluster: &mut Cluster) -> Result<Report, ToolError> {
    cluster.accept_partial_results();
    let metadata = cluster.metadata(&MetadataRequest::default().with_topics(None)).await?;
    let listed = match client::admin::configs::list(cluster, &[]).await {
        Err(error) if error.is(ErrorCode::UnsupportedVersion) => Vec::new(),
        listing => listing?.complete()?,
    };
    // The list also has the topics that Metadata hides.
    let of_kind = |kind| listed.iter().filter(move |it| it.kind == kind).cloned();
    let visible = metadata.topics.iter().filter_map(|topic| Some(Resource::topic(topic.name.as_ref()?)));
    let topics = Vec::from_iter(visible.chain(of_kind(ResourceType::Topic)).collect_set());
    let mut resources = vec![Resource::broker_defaults()];
    resources.extend(metadata.brokers.iter().map(|broker| Resource::broker(broker.node_id.0)));
    let replicas = metadata.topics.iter().flat_map(|topic| &topic.partitions).flat_map(|it| &it.replica_nodes);
    let is_down = |id: &i32| !metadata.brokers.iter().any(|broker| broker.node_id.0 == *id);
    for id in replicas.map(|id| id.0).filter(is_down).collect_set() {
        cluster.missing().add_detail(format!("the configuration of broker {id}"), &"the broker is down");
    }
    resources.extend(of_kind(ResourceType::Group).chain(of_kind(ResourceType::ClientMetrics)));
    let mut described = configs::of_topics(cluster, "the configuration", &topics, None).await?;
    for (resource, answer) in resources.iter().zip(describe_each(cluster, &resources, &Query::default()).await?) {
        described.push(tolerate(cluster, resource, required(answer))?);
    }
    let resources = [topics, resources].concat();
    let mut described = Vec::from_iter(described.into_iter().map(Option::unwrap_or_default));
    for (resource, configs) in resources.iter().zip(&mut described) {
        configs.retain(|config| is_set_on(resource, config));
    }
    Ok(report(&resources, described, |_| true))
}

fn report(resources: &[Resource], described: Vec<Vec<Entry>>, is_shown: impl Fn(&Entry) -> bool) -> Report {
    let mut table = Table::new(["RESOURCE", "KEY", "VALUE", "SOURCE"]);
    let mut rows = Vec::new();
    for (resource, mut configs) in resources.iter().zip(described) {
        configs.order_by(|a, b| a.name.cmp(&b.name));
        for config in configs.into_iter().filter(|config| is_shown(config)) {
            let source = source(config.config_source);
            let value = if config.is_sensitive { "(secret)".to_owned() } else { text(config.value.as_deref()) };
            table.row([resource.to_string(), config.name.to_string(), value, source.to_owned()]);
            let value = config.value.map(|value| value.to_string());
            rows.push(Config { resource: resource.to_string(), key: config.name.to_string(), value, source });
        }
    }
    Report::new(table.to_string(), &ConfigList { configs: rows })
}

async fn change(
    cluster: &mut Cluster,
    resources: &[Resource],
    changes: &[(String, Option<String>)],
    is_forced: bool,
    is_dry_run: bool,
) -> Result<Report, ToolError> {
    let mut results = Changes::new(is_dry_run);
    if changes.is_empty() {
        for resource in resources {
            results.skip(resource.to_string(), "the file has no settings");
        }
        return Ok(results.report("changed"));
    }
    let all = resources.iter().map(|resource| (resource.clone(), changes.to_vec())).collect();
    let mut forecast = Forecast::of_configs(cluster, &all).await;
    let mut outcomes = check_removals(cluster, resources, changes).await?;
    // Validate a refused change too. If the cluster would not accept it, `--force` is the wrong advice.
    let allowed = |resource: &Resource| if is_forced { Ok(()) } else { forecast.check(resource) };
    let mut requests = BTreeMap::<(Option<i32>, bool), ConfigChanges>::new();
    for (resource, _) in outcomes.iter().filter(|(_, outcome)| outcome.is_ok()) {
        let only_validates = is_dry_run || allowed(resource).is_err();
        requests.entry((resource.broker_id()?, only_validates)).or_default().push((resource.clone(), changes.to_vec()));
    }
    let batch_size = (RECORDS_PER_REQUEST / changes.len()).clamp(1, RESOURCES_PER_REQUEST);
    for ((_, only_validates), request) in requests {
        for batch in request.chunks(batch_size) {
            let altered = alter_all(cluster, batch, only_validates).await;
            let altered = altered.unwrap_or_else(|error| vec![Err(error); batch.len()]);
            for ((resource, _), result) in batch.iter().zip(altered) {
                outcomes.insert(resource.clone(), result.and(allowed(resource)));
            }
        }
    }
    let mut shows_forecast = false;
    for resource in resources {
        let Some(result) = outcomes.remove(resource) else { continue };
        if Forecast::is_shown(&result, is_dry_run) {
            shows_forecast = true;
        } else if resource.kind == ResourceType::Topic {
            forecast.forget_topic(&resource.name);
        }
        results.add(resource.to_string(), result);
    }
    if shows_forecast {
        results.add_forecast(forecast.removals(), forecast.warnings());
        if resources.iter().any(|resource| resource.kind == ResourceType::Broker) {
            for (key, _) in changes.iter().filter(|(_, value)| value.is_some()) {
                results.warn(config::own_key_warning(key));
            }
        }
    }
    Ok(results.report("changed"))
}

/// Checks for each resource that the keys to remove are set, as `ConfigCommand` does. A key may be misspelled, and the
/// broker would silently ignore it.
async fn check_removals(
    cluster: &mut Cluster,
    resources: &[Resource],
    changes: &[(String, Option<String>)],
) -> Result<BTreeMap<Resource, Result<(), ToolError>>, ToolError> {
    let for_all = |result: Result<(), ToolError>| resources.iter().map(|it| (it.clone(), result.clone())).collect_map();
    let removed: Vec<&str> = changes.iter().filter(|(_, value)| value.is_none()).map(|(key, _)| &**key).collect();
    if removed.is_empty() {
        return Ok(for_all(Ok(())));
    }
    if let Some((key, _)) = removed.iter().find_map(|key| key.split_once('=')) {
        return Ok(for_all(Err(ToolError::Usage(format!("{key}: to unset a key, give it without a value")))));
    }
    let mut outcomes = BTreeMap::new();
    for (resource, present) in resources.iter().zip(describe_each(cluster, resources, &Query::default()).await?) {
        let outcome = required(present).and_then(|present| {
            let is_set = |key: &str| present.iter().any(|config| *config.name == *key && is_set_on(resource, config));
            let missing: Vec<&str> = removed.iter().copied().filter(|key| !is_set(key)).collect();
            if missing.is_empty() {
                Ok(())
            } else {
                Err(ToolError::Usage(format!("{} is not set", missing.join(", "))))
            }
        });
        outcomes.insert(resource.clone(), outcome);
    }
    Ok(outcomes)
}
