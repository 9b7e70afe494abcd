//! The common command line options, and the traits that run commands.

use std::path::PathBuf;
use std::pin::{Pin, pin};
use std::process::ExitCode;
use std::time::Duration;

use client::cluster::Cluster;

use crate::connect::connect;
use crate::error::ToolError;
use crate::interruption;
use crate::patterns::{self, TopicArguments};
use crate::report::{Report, note};

/// The options of all commands that connect to a cluster.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct Options {
    /// Addresses of brokers; the first that responds is used.
    ///
    /// The default is `bootstrap.servers` in the client properties, or else the variable KAFKA_BOOTSTRAP_SERVERS, or
    /// else 127.0.0.1:9092.
    #[arg(
        long,
        short,
        global = true,
        help_heading = "Common options",
        value_name = "HOST:PORT,...",
        value_delimiter = ','
    )]
    pub bootstrap_server: Vec<String>,
    /// A Kafka client properties file, with `bootstrap.servers`, `security.protocol`, `sasl.*` and `ssl.*`.
    #[arg(long, global = true, help_heading = "Common options", value_name = "FILE")]
    pub command_config: Option<PathBuf>,
    /// Uses the client properties file ~/.config/ottla/NAME.properties. The default NAME is the variable OTTLA_PROFILE.
    #[arg(
        long,
        global = true,
        help_heading = "Common options",
        value_name = "NAME",
        conflicts_with = "command_config",
        add = crate::completion::profiles()
    )]
    pub profile: Option<String>,
    /// A client property, which overrides the file or profile; may be repeated.
    #[arg(long = "command-property", short = 'X', global = true, help_heading = "Common options", value_name = "KEY=VALUE", value_parser = key_value)]
    pub settings: Vec<(String, String)>,
    /// How long to wait for nodes that do not respond, such as 5s.
    ///
    /// The default is 30s, but two minutes while producing, consuming or moving replicas. After the timeout, a command
    /// that only reads prints what it knows, and says what is missing.
    #[arg(long, global = true, help_heading = "Common options", value_name = "DURATION", value_parser = timeout)]
    pub timeout: Option<Duration>,
    /// Prints the result, or the error, as one JSON object.
    #[arg(long, global = true, help_heading = "Common options")]
    pub json: bool,
}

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
    let id = crate::cluster::read_id(cluster).await?;
    let profile = crate::profile::of_origin(&cluster.dialer().origin);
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

/// Parses a `KEY=VALUE` argument.
///
/// # Errors
/// The `=` is missing.
pub fn key_value(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("it must be KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

fn timeout(text: &str) -> Result<Duration, String> {
    let ms = u64::try_from(crate::time::parse_duration(text)?).ok().filter(|ms| (1..=i32::MAX as u64).contains(ms));
    ms.map(Duration::from_millis).ok_or_else(|| "it must be between 1ms and 24d".to_owned())
}

/// Returns true if `filter` is empty or contains `value`, ignoring case.
pub fn is_selected(value: &str, filter: &[String]) -> bool {
    filter.is_empty() || filter.iter().any(|selected| selected.eq_ignore_ascii_case(value))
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
