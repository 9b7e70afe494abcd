//! `ottla run`: a throw-away cluster on free ports, for a command or until it is stopped.
//!
//! Each node is a separate process, so that a test can kill it. Nothing stays behind even if `ottla run` gets SIGKILL:
//! a node exits when its pipe from this process closes, and a separate process, the *janitor*, then stops the command
//! and removes the directory.

mod access;
mod apply;
mod certificates;
mod cluster;
mod command;
mod control;
mod directory;
mod environment;
pub mod janitor;
pub mod launcher;
pub mod node;
mod settings;
mod topics;
mod warnings;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, anyhow};
use host::signals::Stop;
use tools::{PROFILE_VARIABLE, SERVERS_VARIABLE};

use crate::args::LogFormat;
use crate::{Failure, serve};
use access::Access;
use cluster::Cluster;
use command::End;
use environment::Environment;
use janitor::Janitor;
use topics::Topic;
use warnings::Warnings;

/// The options of `ottla run`.
#[derive(Debug, clap::Args)]
pub struct Run {
    /// The number of brokers. The first three are also controllers. Topics get up to three replicas.
    #[arg(long, short, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=32))]
    nodes: u8,
    /// Creates a topic before the command starts; may be repeated.
    #[arg(long = "topic", short, value_name = "NAME[:PARTITIONS]")]
    topics: Vec<Topic>,
    /// Runs `ottla apply --fit` on this file or folder before the command starts, to create topics, configs, ACLs and
    /// quotas.
    #[arg(long, value_name = "FILE")]
    apply: Option<PathBuf>,
    #[command(flatten)]
    access: Access,
    /// Saves the nodes' log output in a new folder in this directory.
    ///
    /// By default, the log output is saved only if the command or a node fails, and then in TMPDIR.
    #[arg(long, value_name = "DIRECTORY")]
    logs: Option<PathBuf>,
    /// Sets a configuration key on all nodes; may be repeated.
    #[arg(long = "override", value_name = "KEY=VALUE", value_parser = crate::usage_error::setting)]
    pub overrides: Vec<String>,
    /// Serves the web console and the metrics of each node on a free port.
    #[arg(long)]
    console: bool,
    /// Serves a schema registry on each node. SCHEMA_REGISTRY_URL gives the command the first node's registry.
    #[arg(long)]
    pub registry: bool,
    /// Lets a test kill, stop and start nodes through stdin.
    ///
    /// Reads the lines `kill ID`, `stop ID` and `start ID` until stdin ends. Prints the state of the cluster as one
    /// line of JSON at the start, and after each input line.
    #[arg(long, conflicts_with = "command")]
    control: bool,
    /// The command to run. KAFKA_BOOTSTRAP_SERVERS gives it the brokers' addresses.
    ///
    /// `ottla run` exits with the command's exit code. Without a command, the cluster runs until Ctrl-C.
    #[arg(last = true)]
    command: Vec<OsString>,
}

/// Starts the cluster, runs the command, and removes the cluster.
pub fn run(args: &Run, log_format: LogFormat) -> Result<ExitCode, Failure> {
    let overrides = settings::overrides(&args.overrides)?;
    if args.control && args.apply.as_deref() == Some(Path::new("-")) {
        return Err(Failure::InvalidUsage(anyhow!("--control reads stdin, so --apply needs a file")));
    }
    if let Some(logs) = &args.logs {
        let created = std::fs::create_dir_all(logs).with_context(|| format!("--logs {}", logs.display()));
        created.map_err(Failure::InvalidUsage)?;
    }
    environment::warn_of_other_clusters();
    let runtime = host::task::runtime().context("the runtime cannot be started")?;
    let outcome = runtime.block_on(async {
        let mut stop = Stop::listen().context("signal handlers cannot be installed")?;
        // Locals are dropped in reverse order, so the janitor finishes after the nodes are gone.
        let janitor = Janitor::start()?;
        let mut cluster =
            Cluster::prepare(janitor.directory(), args.nodes, args.console, args.registry, &args.access, &overrides)?;
        let outcome = start_and_use(&mut cluster, args, janitor.directory(), log_format, &mut stop).await;
        if args.logs.is_some() || cluster.has_failed || matches!(outcome, Ok(End::Failed(_))) {
            let parent = args.logs.clone().unwrap_or_else(std::env::temp_dir);
            match directory::keep_logs(cluster.nodes().map(|node| node.log.as_path()), &parent) {
                Ok(folder) => tracing::info!("the nodes' logs are kept in {}", folder.display()),
                Err(error) => tracing::warn!("the nodes' logs cannot be kept in {}: {error}", parent.display()),
            }
        }
        outcome
    });
    // Do not wait for a thread that reads stdin.
    runtime.shutdown_background();
    outcome.map(End::exit)
}

async fn start_and_use(
    cluster: &mut Cluster,
    args: &Run,
    directory: &Path,
    log_format: LogFormat,
    stop: &mut Stop,
) -> Result<End, Failure> {
    let mut environment = Environment::prepare(directory, &cluster.bootstrap_servers(), &args.access)
        .context("the client files cannot be written")?;
    if let Some(url) = cluster.nodes().find_map(|node| node.registry_url()) {
        environment.0.insert("SCHEMA_REGISTRY_URL", Some(url));
    }
    let warnings = tokio::select! {
        biased;
        signal = stop.requested() => return Ok(End::after(signal)),
        started = start(cluster, args, directory) => started?,
    };
    let in_use = async {
        if !args.command.is_empty() {
            return command::run(&args.command, &environment, directory, log_format, stop).await;
        }
        let staying = async {
            if args.control {
                return control::serve(cluster, &environment, &warnings).await;
            }
            announce(cluster, &environment, &args.access);
            cluster.all_exited().await;
            Err(anyhow!("all nodes have exited"))
        };
        tokio::select! {
            biased;
            _ = stop.requested() => {}
            outcome = staying => outcome?,
        }
        Ok(End::Code(ExitCode::SUCCESS))
    };
    let end = tokio::select! {
        biased;
        end = in_use => end,
        never = warnings.follow() => match never {},
    };
    warnings.show();
    cluster.report_exits();
    Ok(end?)
}

async fn start(cluster: &mut Cluster, args: &Run, directory: &Path) -> Result<Warnings, Failure> {
    cluster.start(&args.topics).await?;
    let warnings = Warnings::open(cluster.nodes()).context("the nodes' logs cannot be read")?;
    if let Some(file) = &args.apply {
        apply::run(file, &cluster.plaintext_addresses(), directory).await?;
        warnings.show();
    }
    for (id, url) in cluster.nodes().filter_map(|node| Some((node.id, node.console_url()?))) {
        tracing::info!("the console of node {id} is at {url}");
    }
    Ok(warnings)
}

/// Prints how to reach the cluster, if `ottla run` was given no command.
fn announce(cluster: &Cluster, environment: &Environment, access: &Access) {
    if std::env::var_os(PROFILE_VARIABLE).is_some_and(|name| !name.is_empty()) {
        tracing::warn!(
            "{PROFILE_VARIABLE} is set, and outranks {SERVERS_VARIABLE}: unset it where you use this cluster"
        );
    }
    match access.is_secured() {
        true => serve::print_ready(&environment.assignments().join("\n")),
        false => serve::print_ready(&format!("{SERVERS_VARIABLE}={}", cluster.bootstrap_servers())),
    }
    for node in cluster.nodes() {
        let (pid, log) = (node.pid().unwrap_or_default(), node.log.display());
        tracing::info!("node {} is process {pid} on {}, and logs to {log}", node.id, node.address());
    }
}
