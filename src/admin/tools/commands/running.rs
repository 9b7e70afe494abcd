//! The traits that run commands: they connect, expand patterns, and print the result.

use std::pin::{Pin, pin};
use std::process::ExitCode;

use client::cluster::Cluster;

use crate::frame::connect::connect;
use crate::frame::error::ToolError;
use crate::frame::options::Options;
use crate::frame::report::{Report, interruption, note};
use crate::queries::patterns::{self, TopicArguments};

/// A command, or a group of subcommands such as `ottla topic`.
#[allow(async_fn_in_trait, reason = "the trait is internal, so its futures need no declared `Send` bound")]
pub trait Run {
    /// Runs the command and returns its output.
    async fn run(self, options: &Options) -> Result<Report, ToolError>;
}

/// A command that needs only a connection to a cluster. Callers such as the web console can supply the connection.
#[allow(async_fn_in_trait, reason = "the trait is internal, so its futures need no declared `Send` bound")]
pub trait ClusterCommand {
    /// Runs the command and returns its output.
    async fn run_on(self, cluster: &mut Cluster) -> Result<Report, ToolError>;

    /// Returns the arguments that may contain topic patterns, such as `orders-*`. Patterns are expanded only on the
    /// command line. In the console, the text of a form is always taken as one literal name.
    fn topics(&mut self) -> Option<TopicArguments<'_>> {
        None
    }

    /// Works like [`ClusterCommand::topics`] for groups.
    fn groups(&mut self) -> Option<&mut Vec<String>> {
        None
    }

    /// Returns true if the command deletes something. On the command line, it then says which cluster it has reached.
    fn deletes(&self) -> bool {
        false
    }
}

impl<C: ClusterCommand> Run for C {
    async fn run(mut self, options: &Options) -> Result<Report, ToolError> {
        let mut cluster = connect(options).await?;
        if self.deletes() {
            name_cluster(&mut cluster, options).await?;
        }
        if let Some(topics) = self.topics() {
            topics.expand(&mut cluster).await?;
        }
        if let Some(groups) = self.groups() {
            patterns::expand_groups(&mut cluster, groups).await?;
        }
        Ok(self.run_on(&mut cluster).await?.with_missing(cluster.missing().take()))
    }
}

/// Says on stderr which cluster a command has reached, before the command deletes anything. With `--json`, a command
/// prints only its object.
///
/// # Errors
/// The broker does not tell the cluster id.
pub async fn name_cluster(cluster: &mut Cluster, options: &Options) -> Result<(), ToolError> {
    if options.json {
        return Ok(());
    }
    let id = crate::queries::identity::read_id(cluster).await?;
    let profile = crate::frame::profiles::of_origin(&cluster.dialer().origin);
    let profile = profile.map(|name| format!(" (profile {name})")).unwrap_or_default();
    note(format!("cluster {id} at {}{profile}", client::protocol::joined(cluster.addresses())));
    Ok(())
}

/// A tool with subcommands, plus the common options.
#[derive(Debug, clap::Args)]
pub struct WithOptions<C: clap::Subcommand> {
    #[command(flatten)]
    options: Options,
    #[command(subcommand)]
    command: C,
}

impl<C: clap::Subcommand + Run> WithOptions<C> {
    /// Runs the command, prints its output, and returns the exit code.
    pub fn run(self) -> ExitCode {
        run(self.command, &self.options)
    }
}

impl<C: clap::Subcommand> WithOptions<C> {
    /// Runs a command that needs more than its arguments. `complete` adds what is missing.
    pub fn run_as<R: Run>(self, complete: impl FnOnce(C) -> R) -> ExitCode {
        run(complete(self.command), &self.options)
    }
}

/// A tool without subcommands, plus the common options.
#[derive(Debug, clap::Args)]
pub struct Single<C: clap::Args> {
    #[command(flatten)]
    options: Options,
    #[command(flatten)]
    command: C,
}

impl<C: clap::Args + Run> Single<C> {
    /// Runs the command, prints its output, and returns the exit code.
    pub fn run(self) -> ExitCode {
        run(self.command, &self.options)
    }
}

/// The arguments of a command that needs no cluster.
#[derive(Debug, clap::Args)]
pub struct Local<C: clap::Args> {
    /// Prints the result, or the error, as JSON.
    #[arg(long, global = true, help_heading = "Common options")]
    json: bool,
    #[command(flatten)]
    command: C,
}

impl<C: clap::Args> Local<C> {
    /// Runs the command with `run`, prints its output, and returns the exit code. The second argument of `run` is true
    /// for JSON output.
    pub fn run(self, run: impl FnOnce(C, bool) -> Result<Report, ToolError>) -> ExitCode {
        finish(run(self.command, self.json), self.json)
    }
}

/// Runs a command, prints its output, and returns the exit code.
pub fn run(command: impl Run, options: &Options) -> ExitCode {
    block_on(pin!(command.run(options)), options.json)
}

/// Not generic, so that the runtime's code is compiled once instead of once per command.
fn block_on(command: Pin<&mut dyn Future<Output = Result<Report, ToolError>>>, as_json: bool) -> ExitCode {
    let runtime = match host::task::runtime() {
        Ok(runtime) => runtime,
        Err(error) => {
            return finish(Err(ToolError::Connection(format!("the runtime cannot be started: {error}"))), as_json);
        }
    };
    let outcome = runtime.block_on(async {
        interruption::watch(as_json)?;
        command.await
    });
    interruption::record_finished();
    let is_interrupted = outcome.as_ref().is_ok_and(|report| matches!(report.error(), Some(ToolError::Interrupted(_))));
    let code = finish(outcome, as_json);
    if is_interrupted {
        interruption::end_if_signalled();
    }
    // Do not wait for blocking tasks: after a failure, one may still be reading stdin.
    runtime.shutdown_background();
    code
}

fn finish(outcome: Result<Report, ToolError>, as_json: bool) -> ExitCode {
    match outcome.and_then(|report| report.print(as_json).map(|()| report)) {
        Ok(report) => ExitCode::from(report.exit_code()),
        Err(error) => {
            error.print(as_json);
            ExitCode::from(error.exit_code())
        }
    }
}
