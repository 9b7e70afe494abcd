//! Replacements for Kafka's command-line tools, with the subset of their options that container setups use.

mod api_versions;
mod topics;

use std::fmt::Write as _;

use anyhow::{Context, Result};
use model::ErrorCode;
use tools::queries::{Cluster, Options, ToolError};

use crate::Failure;
use crate::args::{Bootstrap, Topics};

/// `ottla kafka-topics`.
pub fn topics(args: &Topics) -> Result<(), Failure> {
    run(topics::run(args))
}

/// `ottla kafka-broker-api-versions`.
pub fn api_versions(args: &Bootstrap) -> Result<(), Failure> {
    run(api_versions::run(args))
}

async fn connect(args: &Bootstrap) -> Result<Cluster, ToolError> {
    let Bootstrap { bootstrap_server, command_config } = args.clone();
    tools::queries::connect(&Options { bootstrap_server, command_config, ..Options::default() }).await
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
