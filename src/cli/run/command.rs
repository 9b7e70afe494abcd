//! The user's command in `ottla run`: its start, its signals and its exit code.

use std::ffi::OsString;
use std::io::ErrorKind;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitCode};

use anyhow::Context;
use host::signals::{self, Kind, Stop};

use super::BOOTSTRAP_SERVERS;
use super::janitor::Janitor;

/// A shell's exit codes for a command that is not executable, or does not exist.
const NOT_EXECUTABLE: u8 = 126;
const NOT_FOUND: u8 = 127;
/// A shell adds this to the number of the signal that ended a command.
const SIGNALLED: i32 = 128;

/// Runs the command to its end, and returns the exit code that a shell would report. Passes SIGTERM and SIGINT on.
pub(super) async fn run(
    words: &[OsString],
    bootstrap_servers: &str,
    janitor: &mut Janitor,
    stop: &mut Stop,
) -> anyhow::Result<ExitCode> {
    let (program, args) = words.split_first().context("there is no command")?;
    let mut process = match Command::new(program).args(args).env(BOOTSTRAP_SERVERS, bootstrap_servers).spawn() {
        Ok(process) => process,
        Err(error) => {
            tracing::error!("{} cannot be run: {error}", program.display());
            return Ok(if error.kind() == ErrorKind::NotFound { NOT_FOUND } else { NOT_EXECUTABLE }.into());
        }
    };
    let pid = process.id();
    janitor.watch(Some(pid));
    let mut exited = std::pin::pin!(host::task::blocking(move || process.wait()));
    let status = loop {
        tokio::select! {
            biased;
            status = &mut exited => break status??,
            signal = stop.requested() => {
                // The terminal has sent Ctrl-C to the command too, and many programs take a second one for "abort".
                if kind(signal) != Kind::INT || !host::terminal::is_foreground() {
                    signals::send(pid, Some(kind(signal)));
                }
            }
        }
    };
    janitor.watch(None);
    Ok(exit_code(status.code().unwrap_or_else(|| SIGNALLED + status.signal().unwrap_or(0))))
}

/// Returns the exit code of a run that a signal ended before its command.
pub(super) fn exit_code_after(signal: &str) -> ExitCode {
    exit_code(SIGNALLED + kind(signal).as_raw())
}

fn kind(signal: &str) -> Kind {
    if signal == "SIGINT" { Kind::INT } else { Kind::TERM }
}

fn exit_code(code: i32) -> ExitCode {
    u8::try_from(code).unwrap_or(crate::FAILED).into()
}
