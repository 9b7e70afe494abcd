//! Lets other front ends, such as the web console, run `ottla` commands on behalf of their users.

pub mod previewed;

use std::pin::Pin;

use clap::Parser as _;
use client::cluster::Cluster;
use host::task::compiled_once;
use tokio::sync::{mpsc, oneshot};

use crate::commands::partition::{self, ExecuteArgs};
use crate::commands::running::ClusterCommand;
use crate::commands::{acl, broker, config, group, quota, topic, txn, user};
use crate::frame::error::ToolError;
use crate::frame::previewed::Values;
use crate::frame::report::Report;
use previewed::Previewed;

/// A command with its arguments, excluding the program name and the options common to all commands.
#[derive(Debug, clap::Parser)]
#[command(no_binary_name = true)]
pub(crate) enum Command {
    #[command(subcommand)]
    Topic(topic::Command),
    #[command(subcommand)]
    Group(group::Command),
    #[command(subcommand)]
    User(user::Command),
    #[command(subcommand)]
    Quota(quota::Command),
    #[command(subcommand)]
    Txn(txn::Command),
    #[command(subcommand)]
    Config(config::Command),
    #[command(subcommand)]
    Partition(partition::Command),
    #[command(subcommand)]
    Broker(broker::Command),
    #[command(subcommand)]
    Acl(acl::Command),
    #[command(subcommand)]
    Cluster(crate::commands::cluster::Command),
}

/// Runs a command, such as `group seek billing --to-earliest`, with the credentials of `cluster`. The command runs to
/// completion even if the caller stops waiting.
///
/// Some options read local files, so the caller must not let its users add options to `args`. Pass user input only as
/// the value in `--option=TEXT`, or after `--`.
///
/// # Errors
/// The arguments are invalid, or the command fails as a whole. Per-resource failures are in the report.
#[compiled_once]
pub async fn run(cluster: Cluster, args: &[String]) -> Result<Report, ToolError> {
    run_until(cluster, parse(args)?, std::future::pending()).await
}

/// The rest of a command that waits for replicas to move, which may take hours. It then removes its throttle. Dropping
/// this future ends the command, but not the moves.
pub type Running = Pin<Box<dyn Future<Output = Result<Report, ToolError>> + Send>>;

/// What has come of a confirmed command.
pub struct Confirmed {
    /// The result, or else the moves that have started.
    pub report: Report,
    /// The rest of the command, if it waits for moves.
    pub rest: Option<Running>,
}

/// Runs a command as [`run`] does, with the values that its dry run has worked out. Returns when the command has ended,
/// or has started moves that it must wait for. The command ends if the caller stops waiting.
///
/// # Errors
/// As for [`run`].
#[compiled_once]
pub async fn confirm(cluster: Cluster, args: &[String], previewed: Previewed) -> Result<Confirmed, ToolError> {
    let (on_start, mut started) = mpsc::unbounded_channel();
    let mut command = parse(args)?;
    if let Some(execute) = command.execute_args() {
        execute.on_start = Some(on_start);
    }
    command.adopt(previewed.0)?;
    let mut rest: Running = Box::pin(async move {
        let (_waiting, has_left) = oneshot::channel::<()>();
        run_until(cluster, command, async { drop(has_left.await) }).await
    });
    tokio::select! {
        biased;
        Some(report) = started.recv() => Ok(Confirmed { report, rest: Some(rest) }),
        report = &mut rest => Ok(Confirmed { report: report?, rest: None }),
    }
}

fn parse(args: &[String]) -> Result<Command, ToolError> {
    Command::try_parse_from(args).map_err(|error| {
        let message = error.to_string();
        // Drop clap's usage hints, which follow the first empty line.
        let message = message.split("\n\n").next().unwrap_or_default();
        ToolError::Usage(message.trim_start_matches("error: ").to_owned())
    })
}

impl Command {
    /// Returns the options of a command that moves replicas.
    fn execute_args(&mut self) -> Option<&mut ExecuteArgs> {
        match self {
            Self::Partition(partition::Command::Move(args)) => Some(&mut args.execute),
            Self::Broker(broker::Command::Drain { execute, .. }) => Some(execute),
            Self::Cluster(crate::commands::cluster::Command::Balance(args)) => Some(&mut args.execute),
            _ => None,
        }
    }

    /// Makes the command apply the values of its dry run, instead of working them out again.
    fn adopt(&mut self, values: Values) -> Result<(), ToolError> {
        let mismatch = || ToolError::Usage("the preview is that of another command".to_owned());
        match values {
            Values::None => {}
            Values::Trim(offsets) => {
                let Self::Topic(topic::Command::Trim(args)) = self else { return Err(mismatch()) };
                args.previewed = Some(offsets);
            }
            Values::Seek { group, offsets } => {
                let Self::Group(group::Command::Seek(_)) = self else { return Err(mismatch()) };
                let entries = offsets.iter().map(|(it, offset)| format!("{},{},{offset}", it.topic, it.partition));
                let target = format!("--to-offsets={}", Vec::from_iter(entries).join(" "));
                *self = parse(&["group", "seek", &target, "--", &group].map(str::to_owned))?;
            }
            Values::Cancel(moves) => self.execute_args().ok_or_else(mismatch)?.previewed = Some(moves),
            Values::Moves { moves, elections } => {
                self.execute_args().ok_or_else(mismatch)?.previewed = Some(moves);
                if let Self::Cluster(crate::commands::cluster::Command::Balance(args)) = self {
                    args.previewed_elections = Some(elections);
                }
            }
        }
        Ok(())
    }
}

async fn run_until(
    mut cluster: Cluster,
    command: Command,
    stop: impl Future<Output = ()> + Send + 'static,
) -> Result<Report, ToolError> {
    // Require complete results by default. Commands that only read switch to partial results themselves.
    cluster.require_complete_results();
    let result = host::task::detached(move || async move {
        let missing = cluster.missing();
        tokio::select! {
            biased;
            () = stop => None,
            report = command.run_on(&mut cluster) => Some(report.map(|report| report.with_missing(missing.take()))),
        }
    });
    let report =
        result.await.ok().flatten().ok_or_else(|| ToolError::Connection("the node is stopping".to_owned()))??;
    match report.error() {
        Some(error) => Err(error.clone().context("the change was made in part")),
        None => Ok(report),
    }
}

impl ClusterCommand for Command {
    async fn run_on(self, cluster: &mut Cluster) -> Result<Report, ToolError> {
        match self {
            Self::Topic(command) => command.run_on(cluster).await,
            Self::Group(command) => command.run_on(cluster).await,
            Self::User(command) => command.run_on(cluster).await,
            Self::Quota(command) => command.run_on(cluster).await,
            Self::Txn(command) => command.run_on(cluster).await,
            Self::Config(command) => command.run_on(cluster).await,
            Self::Partition(command) => command.run_on(cluster).await,
            Self::Broker(command) => command.run_on(cluster).await,
            Self::Cluster(command) => command.run_on(cluster).await,
            Self::Acl(command) => command.run_on(cluster).await,
        }
    }
}
