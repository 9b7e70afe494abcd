//! The `ottla` program. Exit codes: 0 success, 1 failure, 2 invalid arguments or configuration, 129 a node that
//! SIGHUP has stopped.

#[cfg(target_os = "linux")]
mod allocator;
mod args;
mod check_values;
mod container;
mod format;
mod idle;
mod jaas_file;
mod kafka_tools;
mod logging;
mod recovery;
#[cfg(test)]
mod reference;
#[cfg(test)]
mod released;
mod run;
mod serve;
mod usage_error;

use std::process::ExitCode;

use clap::{CommandFactory, Parser};

use args::{Args, Command};

/// The exit code after a failure.
const FAILED: u8 = 1;
/// The exit code for invalid arguments or an invalid configuration.
const INVALID_USAGE: u8 = 2;
/// The exit code of a node that SIGHUP has stopped, as in Kafka. It is not 0, so that a supervisor restarts the node.
const HUNG_UP: u8 = 129;

/// An error that ends the program.
enum Failure {
    Failed(anyhow::Error),
    InvalidUsage(anyhow::Error),
    /// SIGHUP has stopped the node cleanly.
    HungUp,
}

impl From<anyhow::Error> for Failure {
    fn from(error: anyhow::Error) -> Self {
        Self::Failed(error)
    }
}

impl From<config::ConfigError> for Failure {
    fn from(error: config::ConfigError) -> Self {
        Self::InvalidUsage(anyhow::anyhow!(error.plain()))
    }
}

fn main() -> ExitCode {
    tools::complete(Args::command);
    let args = Args::try_parse_from(tools::with_options_after_tool(std::env::args_os())).unwrap_or_else(|error| {
        let arguments = Vec::from_iter(std::env::args_os().map(|word| word.to_string_lossy().into_owned()));
        let error = usage_error::without_secrets(error, &arguments);
        // With `--json`, print the usage error as JSON. Parsing failed, so look for the flag in the raw arguments.
        if error.use_stderr() && arguments.iter().any(|argument| argument == "--json") {
            tools::print_usage_error(&error.to_string());
            std::process::exit(INVALID_USAGE.into());
        }
        error.exit()
    });
    let is_under_run = matches!(
        args.command,
        Some(Command::Run(_) | Command::RunNode(_) | Command::RunLauncher(_) | Command::RunJanitor { .. })
    );
    logging::start(args.log_format, is_under_run);
    let outcome = match args.command {
        None => serve::serve(None, &with_pages(args.overrides, args.metrics, args.console, args.registry), false),
        Some(Command::Serve(serve)) => {
            let overrides = args.overrides.into_iter().chain(serve.overrides).collect();
            let (metrics, console) = (serve.metrics.or(args.metrics), serve.console || args.console);
            serve::serve(
                serve.config.as_deref(),
                &with_pages(overrides, metrics, console, serve.registry.or(args.registry)),
                serve.announce_as_kafka,
            )
        }
        Some(Command::Run(_)) if args.registry.as_deref().is_some_and(|address| address != "8081") => Err(
            Failure::InvalidUsage(anyhow::anyhow!("`ottla run` chooses the registry's ports: leave the address out")),
        ),
        Some(Command::Run(mut run)) => {
            run.registry |= args.registry.is_some();
            run.overrides.splice(0..0, with_pages(args.overrides, args.metrics, args.console, None));
            match run::run(&run, args.log_format) {
                Ok(code) => return code,
                Err(failure) => Err(failure),
            }
        }
        Some(Command::RunNode(node)) => run::node::main(&node),
        Some(Command::RunLauncher(launcher)) => return run::launcher::main(&launcher),
        Some(Command::RunJanitor { directory }) => run::janitor::main(&directory),
        Some(Command::Idle) => idle::idle(),
        Some(Command::CheckValues) => check_values::check_values(),
        Some(Command::Format(format)) => format::format(format),
        Some(Command::Metadata(command)) => command.run(),
        Some(Command::Container(container)) => {
            container::container(&container, &with_pages(args.overrides, args.metrics, args.console, args.registry))
        }
        Some(Command::Tool(tool)) => {
            let read_config: tools::ReadConfig = |file| serve::read(Some(file), &[]).ok();
            return tool.run(serve::check, serve::check_directories, read_config, quorum::recovery::verify);
        }
        Some(Command::KafkaScript { words }) => kafka_tools::script(&words),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(Failure::Failed(error)) => {
            tracing::error!("{error:#}");
            ExitCode::from(FAILED)
        }
        Err(Failure::InvalidUsage(error)) => {
            tracing::error!("{error:#}");
            ExitCode::from(INVALID_USAGE)
        }
        Err(Failure::HungUp) => ExitCode::from(HUNG_UP),
    }
}

/// Appends the configuration overrides that `--metrics`, `--console` and `--registry` imply.
fn with_pages(
    mut overrides: Vec<String>,
    metrics: Option<String>,
    console: bool,
    registry: Option<String>,
) -> Vec<String> {
    overrides.extend(registry.map(|address| format!("{}={address}", config::REGISTRY_LISTENER)));
    overrides.extend(metrics.map(|address| format!("{}={address}", config::METRICS_LISTENER)));
    overrides.extend(console.then(|| format!("{}=true", config::CONSOLE_ENABLE)));
    overrides
}
