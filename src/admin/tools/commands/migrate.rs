//! `ottla migrate`: prepares the move of a cluster's nodes from Apache Kafka to Ottla.

mod changes;
mod finding;
mod formats;
mod rules;
mod steps;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use client::cluster::Cluster;
use config::{ConfigSource, FindingKind, Settings};
use serde::Serialize;
use sorting::{Collect as _, Order as _};

use crate::commands::check_config::{self, StartupCheck};
use crate::commands::running::ClusterCommand;
use crate::frame::error::ToolError;
use crate::frame::report::{Report, counted, lines};
use crate::queries::configs::{self, Entry, Query, Resource};
use crate::queries::partition::state::{self, PartitionState};
use crate::queries::{broker, features, hidden, quorum};
use finding::{Finding, Severity};

/// The commands of `ottla migrate`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Checks whether a running Kafka cluster can switch to Ottla, and changes nothing. Exits with code 1 if not.
    Check(CheckArgs),
}

/// The options of `ottla migrate check`.
#[derive(Debug, clap::Args)]
pub struct CheckArgs {
    /// Also checks a node's `server.properties`, and the key stores, logins and log directories that it names.
    ///
    /// Run the command on that node's machine.
    #[arg(long, short, value_name = "FILE")]
    config: Option<PathBuf>,
}

/// A command, with the checks of a starting node, which only the program can supply.
pub struct Migrate(pub Command, pub StartupCheck, pub ReadConfig);

/// Reads a `server.properties` as a starting node does, with its JAAS file. Returns `None` if it is invalid.
pub type ReadConfig = fn(&Path) -> Option<config::NodeConfig>;

/// The output of `ottla migrate check`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MigrationCheck {
    /// True if no finding is an obstacle.
    is_ready: bool,
    /// The number of registered brokers.
    brokers: usize,
    /// The number of topics that the client may see.
    topics: usize,
    /// The findings, obstacles first.
    findings: Vec<Finding>,
}

impl ClusterCommand for Migrate {
    async fn run_on(self, cluster: &mut Cluster) -> Result<Report, ToolError> {
        let Self(Command::Check(args), startup_check, read_config) = self;
        // Go on after a failure: what cannot be read in time is reported as an obstacle.
        cluster.accept_partial_results();
        let mut findings = of_file(args.config.clone(), startup_check).await?;
        let levels = features::finalized(cluster).await?;
        findings.extend(rules::of_features(&levels));
        let partitions = state::read_metadata(cluster, None).await?;
        let (brokers, of_brokers) = of_brokers(cluster, &partitions, startup_check).await?;
        let (topics, of_topics) = of_topics(cluster, &partitions).await?;
        findings.extend(of_brokers.into_iter().chain(of_topics));
        if let Err(error) = hidden::ensure_none_on(cluster, &brokers.iter().copied().collect_set(), &partitions).await {
            findings.push(Finding::obstacle("topics", format!("not all of them can be checked: {error}")));
        }
        findings.extend(formats::of_partitions(cluster, &partitions).await?);
        findings.extend(of_mirrors(cluster).await);
        findings.extend(of_topic_rules(cluster).await);
        findings.extend(of_roles(cluster, &brokers, &levels).await);
        // Check the OAuth keys last. Otherwise an authorization server that does not respond would use up the time for
        // the other checks.
        if let Some(file) = &args.config {
            findings.extend(of_oauth_keys(file, read_config).await);
        }
        let brokers = brokers.len();
        findings.order_by_key(|finding| finding.severity);

        let is_ready = findings.iter().all(|finding| finding.severity != Severity::Obstacle);
        let verdict = if is_ready { "ready" } else { "not ready" };
        let size = format!("{}, {}", counted(brokers, "broker"), counted(topics, "topic"));
        let text = lines(&findings) + &format!("{verdict} to migrate: {size}\n");
        Ok(Report::new(text, &MigrationCheck { is_ready, brokers, topics, findings }).failed_if(!is_ready))
    }
}

async fn of_file(file: Option<PathBuf>, startup_check: StartupCheck) -> Result<Vec<Finding>, ToolError> {
    let Some(file) = file else {
        let message = "key stores, logins and the settings of dedicated controllers are not checked: run this command \
                       with --config on each node";
        return Ok(vec![Finding::note("nodes", message)]);
    };
    let subject = file.display().to_string();
    let settings: Settings = check_config::properties(&file)?.collect_map();
    let of_reporters = changes::of_reporters(&settings).map(|(_, message)| Finding::note(&subject, message));
    let of_segments = apart(move || of_segments(settings)).await?;
    let found = apart(move || check_config::findings(&file, startup_check)).await??;
    let finding = |found: config::Finding| {
        let message = found.key.map_or_else(|| found.message.clone(), |key| format!("{key}: {}", found.message));
        match found.kind {
            FindingKind::Invalid => Finding::obstacle(&subject, message),
            _ => Finding::note(&subject, message),
        }
    };
    Ok(found.into_iter().map(finding).chain(of_reporters).chain(of_segments).collect())
}

/// Checks that a node can get the OAuth keys. It may fail where Apache Kafka succeeds, for example with a server whose
/// CA is only in Java's `cacerts`.
async fn of_oauth_keys(file: &Path, read_config: ReadConfig) -> Vec<Finding> {
    // Invalid settings have already been reported as an obstacle.
    let Some(config) = read_config(file) else { return Vec::new() };
    // A failure is an obstacle only on the node's own machine. Another machine need not reach the same servers.
    let is_on_node = config.log_dirs.iter().any(|dir| host::fs::exists(Path::new(dir)));
    let subject = file.display().to_string();
    let mut findings = Vec::new();
    for message in channels::missing_keys(&config).await {
        if is_on_node {
            findings.push(Finding::obstacle(&subject, message));
        } else {
            findings.push(Finding::note(&subject, format!("{message}, and run this command on the node's machine")));
        }
    }
    findings
}

fn of_segments(settings: Settings) -> Vec<Finding> {
    // Invalid settings have already been reported as an obstacle.
    let Ok(config) = config::NodeConfig::from_settings(settings) else { return Vec::new() };
    config.log_dirs.iter().flat_map(|dir| formats::of_log_dir(Path::new(dir))).collect()
}

/// Returns the ids of the brokers, and the findings in their settings. A finding that several brokers have is listed
/// once, with all their ids.
async fn of_brokers(
    cluster: &mut Cluster,
    partitions: &[PartitionState],
    startup_check: StartupCheck,
) -> Result<(Vec<i32>, Vec<Finding>), ToolError> {
    let registered = broker::registered(cluster, partitions).await?;
    let (down, running): (Vec<_>, Vec<_>) = registered.iter().partition(|broker| broker.is_fenced);
    let mut found: BTreeMap<(Severity, String), Vec<i32>> = BTreeMap::new();
    for broker in down {
        let message = "it is down, so its settings are unknown: start it, or unregister it".to_owned();
        found.entry((Severity::Obstacle, message)).or_default().push(broker.broker_id.0);
    }
    let resources: Vec<Resource> = running.iter().map(|broker| Resource::broker(broker.broker_id.0)).collect();
    for (broker, described) in running.iter().zip(configs::describe_each(cluster, &resources, &Query::default()).await?)
    {
        let of_broker = match configs::required(described) {
            Ok(entries) => {
                let dynamic = entries.iter().filter(|entry| entry.config_source == ConfigSource::DynamicBroker.code());
                let dormant = Vec::from_iter(dynamic.filter_map(|entry| rules::of_dynamic(&entry.name)));
                let defaults = settings(entries.clone(), |source| source == ConfigSource::Default.code());
                let of_file = entries.iter().filter(|entry| entry.config_source == ConfigSource::StaticBroker.code());
                let restrictions = rules::of_restrictions(of_file.map(|it| (it.name.as_str(), it.value.as_deref())));
                let settings = settings(entries, |source| source != ConfigSource::Default.code());
                [
                    dormant,
                    Vec::from_iter(restrictions),
                    changes::of_defaults(&defaults),
                    apart(move || rules::of_broker(&settings, startup_check)).await?,
                ]
                .concat()
            }
            Err(error) => vec![(Severity::Obstacle, format!("its settings cannot be read: {error}"))],
        };
        of_broker.into_iter().for_each(|finding| found.entry(finding).or_default().push(broker.broker_id.0));
    }
    let finding = |((severity, message), ids): ((Severity, String), Vec<i32>)| {
        let (plural, ids) = (if ids.len() > 1 { "s" } else { "" }, Vec::from_iter(ids.iter().map(i32::to_string)));
        Finding { severity, subject: format!("broker{plural} {}", ids.join(", ")), message }
    };
    Ok((registered.iter().map(|broker| broker.broker_id.0).collect(), found.into_iter().map(finding).collect()))
}

/// Returns the number of topics, and the findings in their configs.
async fn of_topics(cluster: &mut Cluster, partitions: &[PartitionState]) -> Result<(usize, Vec<Finding>), ToolError> {
    let names: BTreeSet<&str> = partitions.iter().map(|partition| partition.topic.as_str()).collect_set();
    let resources: Vec<Resource> = names.iter().map(|name| Resource::topic(name)).collect();
    let mut findings = Vec::new();
    for (name, described) in names.iter().zip(configs::describe_each(cluster, &resources, &Query::default()).await?) {
        let of_topic = match described.proven() {
            Ok(Some(entries)) => rules::of_topic(&settings(entries, |source| source == ConfigSource::Topic.code())),
            Ok(None) => Vec::new(),
            Err(error) => vec![(Severity::Obstacle, format!("its configs cannot be read: {error}"))],
        };
        let finding = |(severity, message)| Finding { severity, subject: format!("topic {name}"), message };
        findings.extend(of_topic.into_iter().map(finding));
    }
    Ok((names.len(), findings))
}

async fn of_roles(cluster: &mut Cluster, brokers: &[i32], levels: &BTreeMap<String, i16>) -> Vec<Finding> {
    // No metadata version means ZooKeeper, which has already been reported as an obstacle.
    let Some(&metadata_version) = levels.get("metadata.version") else { return Vec::new() };
    let quorum = match quorum::read(cluster).await {
        Ok(quorum) => quorum,
        Err(error) => return vec![Finding::note("controllers", format!("they cannot be listed: {error}"))],
    };
    let voters = Vec::from_iter(quorum.nodes.iter().filter(|node| node.role != quorum::Role::Observer));
    let (combined, dedicated) = voters.iter().map(|voter| voter.id).partition(|id| brokers.contains(id));
    let is_quorum_dynamic = voters.iter().all(|voter| voter.directory_id.is_some());
    let are_controllers_ottla = quorum.troubles.is_some();
    steps::Progress { combined, dedicated, are_controllers_ottla, is_quorum_dynamic, metadata_version }.findings()
}

/// Reports mirrors as notes, not obstacles, because they only hinder the way back to Apache Kafka.
async fn of_mirrors(cluster: &mut Cluster) -> Vec<Finding> {
    let message = "before going back to Apache Kafka, run `ottla mirror promote` or `failover`, then `delete`: Ottla's \
                   controllers refuse Kafka's brokers while a mirror exists, and Kafka would stop copying and let \
                   producers write to the copies";
    match crate::queries::mirror::status::mirrors(cluster).await {
        Ok(all) => all.iter().map(|mirror| Finding::note(format!("mirror {}", mirror.name), message)).collect(),
        Err(error) if error.is(model::ErrorCode::UnsupportedVersion) => Vec::new(),
        Err(error) => vec![Finding::note("mirrors", format!("they cannot be listed: {error}"))],
    }
}

/// Reports topic rules as notes, not obstacles, because Apache Kafka keeps them, although it does not enforce them.
async fn of_topic_rules(cluster: &mut Cluster) -> Vec<Finding> {
    let message = "Apache Kafka keeps this rule, but does not enforce it: it holds only while the active controller and \
                   the leaders of its topics run Ottla";
    // Ignore a failure: a client that cannot read the rules has already got an obstacle for each broker.
    let names = crate::queries::rule::stored(cluster).await.unwrap_or_default().into_keys();
    names.map(|name| Finding::note(format!("rule {name}"), message)).collect()
}

/// Returns the visible values that come from the selected sources.
fn settings(mut entries: Vec<Entry>, is_selected: impl Fn(i8) -> bool) -> Settings {
    entries.retain(|entry| is_selected(entry.config_source));
    configs::values(entries)
}

/// Runs `check` on a thread of its own, because a [`StartupCheck`] starts a runtime.
async fn apart<T: Send + 'static>(check: impl FnOnce() -> T + Send + 'static) -> Result<T, ToolError> {
    host::task::blocking(check)
        .await
        .map_err(|error| ToolError::Usage(format!("the settings cannot be checked: {error}")))
}
