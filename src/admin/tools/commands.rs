//! Lets other front ends, such as the web console, run `ottla` commands on behalf of their users.

use clap::Parser as _;
use client::cluster::Cluster;
use host::task::compiled_once;

use crate::error::ToolError;
use crate::options::ClusterCommand;
use crate::report::Report;
use crate::{acl, broker, configs, group, partition, quota, topic, txn, user};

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
    Config(configs::Command),
    #[command(subcommand)]
    Partition(partition::Command),
    #[command(subcommand)]
    Broker(broker::Command),
    #[command(subcommand)]
    Acl(acl::Command),
    #[command(subcommand)]
    Cluster(crate::cluster::Command),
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
    run_until(cluster, args, std::future::pending()).await
}

/// Runs a command as [`run`] does, but ends it if the caller stops waiting. Use it for commands that may take hours,
/// which would otherwise keep the process from exiting.
///
/// # Errors
/// As for [`run`].
#[compiled_once]
pub async fn run_while_awaited(cluster: Cluster, args: &[String]) -> Result<Report, ToolError> {
    let (_waiting, has_left) = tokio::sync::oneshot::channel::<()>();
    run_until(cluster, args, async { drop(has_left.await) }).await
}

async fn run_until(
    mut cluster: Cluster,
    args: &[String],
    stop: impl Future<Output = ()> + Send + 'static,
) -> Result<Report, ToolError> {
    let command = Command::try_parse_from(args).map_err(|error| {
        let message = error.to_string();
        // Drop clap's usage hints, which follow the first empty line.
        let message = message.split("\n\n").next().unwrap_or_default();
        ToolError::Usage(message.trim_start_matches("error: ").to_owned())
    })?;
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
