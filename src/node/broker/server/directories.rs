//! Formats and opens the log directories of a node, and opens its metadata log.

mod company;
mod damaged_metadata;
pub(super) mod permissions;
mod preview;

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use config::NodeConfig;
use controller::{Controller, scram_record};
use controller_server::{Addresses, MetadataFetcher, VoterTransport};
use metadata::records::ControllerEndpoint;
use model::{ClusterId, DirectoryId, NodeId};
use quorum::recovery::is_newer_copy;
use quorum::{
    ElectionConfig, Endpoint, Format, InitialVoters, MetadataLogConfig, Observer, ObserverConfig, Quorum, QuorumConfig,
};
use security::add_scram::NewUser;
use storage::manager::start::{Plan, Survey};
use storage::manager::{LogManager, LogManagerConfig};
use storage::meta_properties::MetaProperties;
use storage::space::SpaceConfig;

pub use damaged_metadata::open_or_copy_anew;
pub use preview::check_directories;

/// Options of [`format()`], named after those of `kafka-storage format`.
#[derive(Clone, Debug, Default)]
pub struct FormatOptions {
    /// This node is the only voter of a dynamic quorum.
    pub standalone: bool,
    /// The first voters of a dynamic quorum, as `ID@HOST:PORT:DIRECTORY-ID`, comma separated.
    pub initial_controllers: Option<String>,
    /// Directories that are already formatted are skipped.
    pub ignore_formatted: bool,
    /// Feature levels that differ from the defaults.
    pub features: Vec<(String, i16)>,
    /// The initial SCRAM users (`--add-scram`).
    pub users: Vec<NewUser>,
}

/// Formats the directories of a node like `kafka-storage format`. Returns a description of what was done.
///
/// # Errors
/// A directory is formatted already, belongs to another node or cluster, or cannot be written.
pub fn format(config: &NodeConfig, cluster_id: &str, options: FormatOptions) -> anyhow::Result<Vec<String>> {
    let voters = initial_voters(config, &options)?;
    let FormatOptions { ignore_formatted, features, users, .. } = options;
    let options = Format {
        cluster_id: ClusterId(cluster_id.to_owned()),
        node_id: config.node_id,
        metadata_log_dir: Some(absolute(&config.metadata_log_dir)?),
        log_dirs: paths(config)?,
        voters,
        ignore_formatted,
        features,
        credentials: users.into_iter().map(|it| scram_record(it.name, it.mechanism, it.credential)).collect(),
    };
    let lines = quorum::format(&options, host::clock::now())?;
    permissions::close(config)?;
    Ok(lines)
}

fn initial_voters(config: &NodeConfig, options: &FormatOptions) -> anyhow::Result<InitialVoters> {
    let is_static = !config.voters.is_empty();
    let flag = match (options.standalone, &options.initial_controllers) {
        (false, None) => return Ok(if is_static { InitialVoters::Static } else { InitialVoters::Unknown }),
        (true, _) => "--standalone",
        (false, Some(_)) => "--initial-controllers",
    };
    if is_static {
        bail!("{flag} is for a dynamic quorum, but controller.quorum.voters configures a static one");
    }
    const NO_LISTENER: &str = "there is no controller listener";
    Ok(match &options.initial_controllers {
        Some(list) => {
            let listener = config.listeners.controller_names.first().context(NO_LISTENER)?;
            InitialVoters::parse(list, listener).context(flag)?
        }
        None => InitialVoters::Standalone(endpoints(config)?.into_iter().next().context(NO_LISTENER)?),
    })
}

/// Returns `num.recovery.threads.per.data.dir`. If that is not set explicitly, the number is raised so that the
/// directories together use all processors.
fn recovery_threads_per_dir(config: &NodeConfig, processors: usize) -> NonZeroUsize {
    let mut threads = usize::try_from(config.logs.recovery_threads_per_data_dir).unwrap_or(1);
    if !config.settings().contains_key("num.recovery.threads.per.data.dir") {
        threads = threads.max(processors.div_ceil(config.log_dirs.len().max(1)));
    }
    NonZeroUsize::new(threads).unwrap_or(NonZeroUsize::MIN)
}

/// Reads the directories, and decides what a start does with them. Takes no lock, and writes nothing.
async fn plan(config: &NodeConfig) -> anyhow::Result<Plan> {
    let settings = manager_config(config)?;
    let survey = host::task::blocking(move || Survey::read(&settings, is_newer_copy)).await??;
    // Look for company only if it matters, because that may have to wait for DNS.
    let may_found = survey.is_unformatted() && config.container_cluster_id.is_none();
    let company = if may_found { company::sign_of_company(config).await } else { None };
    Ok(survey.plan(config, company.as_deref())?)
}

/// Opens the log directories, after formatting them if the plan says so.
pub async fn open(config: Arc<NodeConfig>) -> anyhow::Result<LogManager> {
    let mut planned = plan(&config).await?;
    if !matches!(planned, Plan::Open(_)) {
        let node = config.clone();
        host::task::blocking(move || format_as_planned(&node, planned)).await?.context("formatting failed")?;
        planned = plan(&config).await?;
    }
    let Plan::Open(opening) = planned else { bail!("the directories were emptied while the node started") };
    let settings = manager_config(&config)?;
    let logs = host::task::blocking(move || LogManager::open(settings, opening, host::clock::now())).await??;
    // Keep the id of the directories and only warn, as Kafka's image does.
    if config.container_cluster_id.as_ref().is_some_and(|id| *id != logs.cluster_id().0) {
        tracing::warn!("CLUSTER_ID has no effect: the directories belong to cluster {}", logs.cluster_id());
    }
    Ok(logs)
}

fn format_as_planned(config: &NodeConfig, plan: Plan) -> anyhow::Result<()> {
    let dir = absolute(&config.metadata_log_dir)?;
    match plan {
        Plan::FoundCluster => {
            let cluster_id = host::random::uuid().to_string();
            format(config, &cluster_id, FormatOptions { standalone: config.voters.is_empty(), ..Default::default() })?;
            let advice = "if this node has had data, stop it, and check log.dirs and the mounts";
            tracing::info!("founded the new cluster {cluster_id}, because {} was empty; {advice}", dir.display());
        }
        Plan::FormatAll(cluster_id) => {
            format(config, &cluster_id, FormatOptions::default())?.iter().for_each(|line| tracing::info!("{line}"));
        }
        Plan::FormatMetadataDir(cluster_id) => {
            let meta = MetaProperties { cluster_id, node_id: config.node_id, directory_id: Some(host::random::uuid()) };
            meta.write(&dir, host::clock::now())?;
            tracing::info!(dir = %dir.display(), "formatted the directory that the metadata log was moved to");
        }
        Plan::Open(_) => {}
    }
    Ok(())
}

fn manager_config(config: &NodeConfig) -> anyhow::Result<LogManagerConfig> {
    let logs = &config.logs;
    Ok(LogManagerConfig {
        recovery_threads_per_dir: recovery_threads_per_dir(config, host::task::processors()),
        initial_task_delay_ms: logs.initial_task_delay_ms,
        retention_check_ms: logs.retention_check_interval_ms,
        file_delete_delay_ms: logs.segment_delete_delay_ms,
        flush_check_ms: logs.flush_scheduler_interval_ms,
        recovery_point_ms: i64::from(logs.flush_offset_checkpoint_interval_ms),
        log_start_ms: i64::from(logs.flush_start_offset_checkpoint_interval_ms),
        high_watermark_ms: config.replication.high_watermark_checkpoint_interval_ms,
        producer_expiration_check_ms: i64::from(config.transactions.producer_id_expiration_check_interval_ms),
        metadata_dir: absolute(&config.metadata_log_dir)?,
        lost_dir_ids: config.lost_log_dir_ids.clone(),
        space: SpaceConfig {
            min_free_bytes: logs.min_free_bytes.try_into().ok(),
            reserve_bytes: logs.reserve_bytes.try_into().ok(),
        },
        ..LogManagerConfig::new(config.node_id, paths(config)?)
    })
}

/// Waits for a directory failure that stops the node, and returns the reason. The node stops if all log directories
/// have failed, or if the directory with the metadata log has failed (`LogManager.handleLogDirFailure`,
/// `ReplicaManager.handleLogDirFailure`).
pub async fn failed(config: &NodeConfig, logs: &LogManager) -> String {
    let all_failed = async {
        let mut reason = "";
        for dir in logs.dirs() {
            reason = dir.failed().await;
        }
        let dirs: Vec<String> = logs.dirs().map(|dir| dir.path().display().to_string()).collect();
        format!("all log directories have failed ({}): {reason}", dirs.join(", "))
    };
    let metadata_failed = async {
        let path = absolute(&config.metadata_log_dir).ok();
        match logs.dirs().find(|dir| Some(dir.path()) == path.as_deref()) {
            Some(dir) => format!("the directory of the metadata log has failed: {}", dir.failed().await),
            // The metadata log is outside the log directories and reports its own failures, so wait forever.
            None => std::future::pending().await,
        }
    };
    tokio::select! {
        biased;
        reason = all_failed => reason,
        reason = metadata_failed => reason,
    }
}

/// Opens the metadata log of a controller and starts its quorum.
pub async fn quorum(
    config: &NodeConfig,
    logs: &LogManager,
    (endpoints, addresses): (&[ControllerEndpoint], &Addresses),
    controller: impl FnMut() -> Controller + Send + 'static,
) -> anyhow::Result<Quorum> {
    let dir = absolute(&config.metadata_log_dir)?;
    let is_set = |key: &str| config.layers().file.contains_key(key);
    let settings = QuorumConfig {
        node_id: config.node_id,
        endpoints: endpoints
            .iter()
            .map(|it| Endpoint { listener: it.name.clone(), host: it.host.clone(), port: it.port })
            .collect(),
        static_voters: static_voters(config),
        bootstrap_servers: addresses.bootstrap().to_vec(),
        has_company: company::has_company(config).await,
        auto_join: config.quorum.auto_join_enable,
        min_insync_replicas: is_set(config::automatic::MIN_ISR).then_some(config.topics.min_insync_replicas),
        has_default_replication_factor: is_set(config::automatic::DEFAULT_REPLICATION_FACTOR),
        log: log_config(config),
        election: ElectionConfig {
            fetch_timeout_ms: milliseconds(config.quorum.fetch_timeout_ms),
            election_timeout_ms: milliseconds(config.quorum.election_timeout_ms),
            backoff_max_ms: milliseconds(config.quorum.election_backoff_max_ms),
            request_timeout_ms: milliseconds(config.quorum.request_timeout_ms),
        },
        dir: dir.clone(),
    };
    let timeout = Duration::from_millis(settings.election.request_timeout_ms.max(1));
    let transport = Arc::new(VoterTransport::new(config.node_id, addresses, timeout));
    // Pass a no-op callback for new metadata images: the broker gets the newest image from a watch channel (see
    // `publisher`).
    Ok(Quorum::start(settings, logs.lock_of(&dir), controller, transport, |_| {}).await?.0)
}

/// Opens the metadata log of a broker that is not a controller, and starts to replicate the log from the quorum.
pub async fn observer(config: &NodeConfig, logs: &LogManager, addresses: Arc<Addresses>) -> anyhow::Result<Observer> {
    let dir = absolute(&config.metadata_log_dir)?;
    let bytes = |value: i32| usize::try_from(value.max(1)).unwrap_or(1);
    let settings = ObserverConfig {
        node_id: config.node_id,
        static_voters: static_voters(config),
        log: log_config(config),
        fetch_max_bytes: bytes(config.quorum.fetch_max_bytes),
        snapshot_max_bytes: bytes(config.quorum.fetch_snapshot_max_bytes),
        dir: dir.clone(),
    };
    let directory = MetaProperties::read(&dir)?.and_then(|meta| meta.directory_id).unwrap_or(DirectoryId::ZERO);
    let fetcher = Arc::new(metadata_fetcher(config, logs, addresses, (config.node_id, directory)));
    Ok(Observer::start(settings, logs.lock_of(&dir), fetcher, |_| {}).await?.0)
}

/// Returns a fetcher for the metadata log, which identifies itself to the controllers with the node id and directory id
/// in `key`. Use a negative node id to fetch without being listed as an observer of the quorum.
pub fn metadata_fetcher(
    config: &NodeConfig,
    logs: &LogManager,
    addresses: Arc<Addresses>,
    key: (NodeId, DirectoryId),
) -> MetadataFetcher {
    let timeout = Duration::from_millis(milliseconds(config.quorum.request_timeout_ms).max(1));
    MetadataFetcher::new(key, logs.cluster_id().0.clone(), addresses, timeout)
}

fn static_voters(config: &NodeConfig) -> Vec<NodeId> {
    config.voters.iter().map(|voter| NodeId(voter.id)).collect()
}

fn log_config(config: &NodeConfig) -> MetadataLogConfig {
    let kraft = &config.kraft;
    MetadataLogConfig {
        segment_bytes: kraft.metadata_segment_bytes.max(0) as u32,
        segment_ms: kraft.metadata_segment_ms,
        snapshot_bytes: kraft.metadata_max_record_bytes_between_snapshots.max(0) as u64,
        snapshot_interval_ms: kraft.metadata_max_snapshot_interval_ms.max(0) as u64,
        retention_bytes: kraft.metadata_max_retention_bytes,
        retention_ms: kraft.metadata_max_retention_ms,
        scrub_interval_ms: (config.healing.scrub_interval_ms.max(0) as u64)
            .min(MetadataLogConfig::default().scrub_interval_ms),
    }
}

/// Returns the controller endpoints of this node, as other nodes reach them.
pub(super) fn endpoints(config: &NodeConfig) -> anyhow::Result<Vec<Endpoint>> {
    let listeners = &config.listeners.advertised_controller;
    listeners
        .iter()
        .map(|listener| {
            let host = match listener.host.as_deref() {
                None | Some("") => host::net::canonical_host_name().context(super::listeners::NO_NAME)?,
                Some(host) => host.to_owned(),
            };
            Ok(Endpoint { listener: listener.name.clone(), host, port: listener.port })
        })
        .collect()
}

fn milliseconds(value: i32) -> u64 {
    value.max(0).unsigned_abs().into()
}

pub(super) fn paths(config: &NodeConfig) -> anyhow::Result<Vec<PathBuf>> {
    config.log_dirs.iter().map(|dir| absolute(dir)).collect()
}

/// Returns the cordoned log directories, which get no new partitions. Paths that cannot be resolved are ignored.
pub fn cordoned(config: &NodeConfig) -> Vec<PathBuf> {
    config.cordoned_log_dirs.iter().filter_map(|dir| absolute(dir).ok()).collect()
}

/// Returns the absolute path of a directory. The node uses absolute paths internally, and tools display them.
pub(super) fn absolute(dir: &str) -> anyhow::Result<PathBuf> {
    host::fs::absolute(Path::new(dir)).with_context(|| format!("log directory {dir:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recovery_uses_all_processors_unless_its_threads_are_set() {
        let threads = |overrides: &[(&str, &str)], processors| {
            let mut settings = config::preset::single_node();
            settings.extend(overrides.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
            recovery_threads_per_dir(&NodeConfig::from_settings(settings).unwrap(), processors).get()
        };
        assert_eq!((threads(&[], 1), threads(&[], 64)), (2, 64));
        assert_eq!(threads(&[("log.dirs", "/a,/b,/c,/d")], 64), 16);
        assert_eq!(threads(&[("num.recovery.threads.per.data.dir", "2")], 64), 2);
    }
}
