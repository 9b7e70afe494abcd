//! Replacements for Kafka's command-line tools, with the subset of their options that container setups use.

mod acls;
mod api_versions;
mod cluster;
mod command;
mod configs;
mod consumer;
mod formatter;
mod groups;
mod producer;
mod properties;
mod script;
mod topics;

use std::fmt::Write as _;
use std::time::Duration;

use anyhow::{Context, Result};
use model::ErrorCode;
use tools::queries::{Cluster, Options, ToolError};

use crate::Failure;
use crate::args::Bootstrap;
pub use script::script;

/// How long Kafka's tools wait for a broker (`default.api.timeout.ms`).
const PATIENCE_MS: u64 = 60_000;
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

impl Bootstrap {
    fn options(&self) -> Options {
        let Self { bootstrap_server, command_config } = self.clone();
        Options { bootstrap_server, command_config, ..Options::default() }
    }
}

async fn connect(args: &Bootstrap) -> Result<Cluster, ToolError> {
    tools::queries::connect(&args.options()).await
}

/// Connects to a broker, and waits if it has not started yet. In Docker Compose files, a container that creates topics
/// often starts without waiting for the broker's health check, and relies on this wait.
async fn wait_for(options: &Options) -> Result<Cluster, ToolError> {
    let (started, mut has_warned) = (host::clock::monotonic(), false);
    loop {
        match tools::queries::connect(options).await {
            Err(ToolError::Connection(cause)) if started.elapsed_ms() < PATIENCE_MS => {
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!("waiting for a broker: {cause}");
                }
                host::task::sleep(RETRY_INTERVAL).await;
            }
            outcome => return outcome,
        }
    }
}

/// Runs a command and prints its output.
fn run(command: impl Future<Output = Result<String>>) -> Result<(), Failure> {
    let runtime = host::task::runtime().context("the runtime cannot be started")?;
    let output = runtime.block_on(command)?;
    tools::queries::write_stdout(output.as_bytes()).map_err(anyhow::Error::from)?;
    Ok(())
}

/// Returns the text of a broker's error.
pub fn failure(code: i16, message: Option<&str>) -> String {
    let name = ErrorCode::from_code(code).map_or_else(|| code.to_string(), |code| code.to_string());
    message.map_or(name.clone(), |message| format!("{message} ({name})"))
}

/// Appends a line to the output of a command.
fn line(out: &mut String, text: std::fmt::Arguments<'_>) {
    // Ignore the result: writing to a string cannot fail.
    let _ = writeln!(out, "{text}");
}
