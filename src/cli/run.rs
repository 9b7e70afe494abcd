//! `ottla run`: a throw-away cluster on free ports, for a command or until it is stopped.
//!
//! Each node is a process, so that a test can kill it. Nothing stays behind even after SIGKILL: a node exits when its
//! connection to this process ends, and a janitor process then stops the command and removes the directory.

mod cluster;
mod command;
mod control;
mod directory;
pub mod janitor;
pub mod launcher;
pub mod node;
mod settings;
mod topics;

use std::ffi::OsString;
use std::process::ExitCode;

use anyhow::{Context, anyhow};
use host::signals::Stop;

use crate::args::LogFormat;
use crate::{Failure, serve};
use cluster::Cluster;
use command::End;
use janitor::Janitor;
use topics::Topic;

/// The variable with the brokers' addresses.
const BOOTSTRAP_SERVERS: &str = "KAFKA_BOOTSTRAP_SERVERS";

/// The options of `ottla run`.
#[derive(Debug, clap::Args)]
pub struct Run {
    /// The number of brokers. The first three are the controllers too, and topics have up to three replicas.
    #[arg(long, short, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=32))]
    nodes: u8,
    /// Creates a topic before the command starts; may be repeated.
    #[arg(long = "topic", short, value_name = "NAME[:PARTITIONS]")]
    topics: Vec<Topic>,
    /// Sets a configuration key on all nodes; may be repeated.
    #[arg(long = "override", value_name = "KEY=VALUE")]
    pub overrides: Vec<String>,
    /// Serves the web console and the metrics of each node on a free port.
    #[arg(long)]
    console: bool,
    /// Takes the lines `kill ID`, `stop ID` and `start ID` on stdin until it ends, and prints the cluster as one line
    /// of JSON at the start and after each.
    #[arg(long, conflicts_with = "command")]
    control: bool,
    /// The command, which finds the brokers in KAFKA_BOOTSTRAP_SERVERS. Its exit code is passed on. Without a command,
    /// the cluster stays until Ctrl-C.
    #[arg(last = true)]
    command: Vec<OsString>,
}

/// Starts the cluster, runs the command, and removes the cluster.
pub fn run(args: &Run, log_format: LogFormat) -> Result<ExitCode, Failure> {
    let overrides = settings::overrides(&args.overrides)?;
    let runtime = host::task::runtime().context("the runtime cannot be started")?;
    let outcome = runtime.block_on(async {
        let mut stop = Stop::listen().context("signal handlers cannot be installed")?;
        // Locals are dropped in reverse order, so the janitor finishes after the nodes are gone.
        let janitor = Janitor::start()?;
        let mut cluster = Cluster::prepare(janitor.directory(), args.nodes, args.console, &overrides)?;
        tokio::select! {
            biased;
            signal = stop.requested() => return Ok(End::after(signal)),
            started = cluster.start(&args.topics) => started?,
        }
        for (id, url) in cluster.nodes().filter_map(|node| Some((node.id, node.console_url()?))) {
            tracing::info!("the console of node {id} is at {url}");
        }
        if !args.command.is_empty() {
            let end =
                command::run(&args.command, &cluster.bootstrap_servers(), janitor.directory(), log_format, &mut stop)
                    .await?;
            cluster.report_exits();
            return Ok(end);
        }
        let staying = async {
            if args.control {
                return control::serve(&mut cluster).await;
            }
            serve::print_ready(&format!("{BOOTSTRAP_SERVERS}={}", cluster.bootstrap_servers()));
            for node in cluster.nodes() {
                let (pid, log) = (node.pid().unwrap_or_default(), node.log.display());
                tracing::info!("node {} is process {pid} on {}, and logs to {log}", node.id, node.address());
            }
            cluster.all_exited().await;
            Err(anyhow!("all nodes have exited"))
        };
        tokio::select! {
            biased;
            _ = stop.requested() => {}
            outcome = staying => outcome?,
        }
        Ok(End::Code(ExitCode::SUCCESS))
    });
    // Do not wait for a thread that reads stdin.
    runtime.shutdown_background();
    outcome.map(End::exit)
}
