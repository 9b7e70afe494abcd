//! `ottla run --apply`: runs `ottla apply --fit`, which also waits for its changes to reach the brokers.

use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, anyhow};

use super::launcher;
use crate::Failure;
use crate::args::LogFormat;

/// Applies a file. The list of changes is shown only after a failure, and on stderr, because stdout belongs to the
/// user's command.
pub(super) async fn run(file: &Path, brokers: &[SocketAddr], directory: &Path) -> Result<(), Failure> {
    let program = std::env::current_exe().context("this program cannot be found")?;
    let mut words = vec![program.into(), "apply".into(), "--fit".into()];
    words.extend(brokers.iter().map(|broker| format!("--bootstrap-server={broker}").into()));
    words.extend(["--".into(), file.into()]);
    let started = launcher::prepare(directory, &words, LogFormat::Text).and_then(|mut command| {
        command.env_remove(tools::PROFILE_VARIABLE).env_remove(tools::RUN_VARIABLE);
        command.stdout(Stdio::piped()).spawn()
    });
    let process = started.context("`ottla apply` cannot be started")?;
    let output = host::task::blocking(|| process.wait_with_output()).await.map_err(anyhow::Error::from)?;
    let output = output.context("the output of `ottla apply` cannot be read")?;
    launcher::withdraw(directory);
    if output.status.success() {
        return Ok(());
    }
    // Ignore a failure: there is no other place to report it.
    let _ = io::stderr().write_all(&output.stdout);
    let error = anyhow!("--apply {} has failed", file.display());
    match output.status.code() == Some(crate::INVALID_USAGE.into()) {
        true => Err(Failure::InvalidUsage(error)),
        false => Err(Failure::Failed(error)),
    }
}
