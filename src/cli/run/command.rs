//! The user's command in `ottla run`: its start, its signals and its exit code.

use std::ffi::OsString;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Command, ExitCode};

use anyhow::Context;
use host::signals::{self, Kind, Stop};

use super::environment::Environment;
use super::launcher;
use crate::args::LogFormat;

/// A shell adds this to the number of the signal that ended a command.
const SIGNALLED: i32 = 128;

/// How `ottla run` ends, after it has cleaned up.
pub(super) enum End {
    Code(ExitCode),
    /// The command has run and failed, without being asked to stop.
    Failed(ExitCode),
    /// By Ctrl-C. The process must then die of the signal, or a shell would go on with its script.
    Interrupted,
}

impl End {
    /// Returns how a run ends if a signal stops it before its command has started.
    pub(super) fn after(signal: &str) -> Self {
        if kind(signal) == Kind::INT {
            Self::Interrupted
        } else {
            Self::Code(exit_code(SIGNALLED + Kind::TERM.as_raw()))
        }
    }

    pub(super) fn exit(self) -> ExitCode {
        match self {
            Self::Code(code) | Self::Failed(code) => code,
            Self::Interrupted => {
                // Die of SIGINT. This process catches that signal, so replace the process with a shell that sends the
                // signal to itself. If there is no shell, fall back to the exit code.
                let _ = Command::new("/bin/sh").args(["-c", "kill -INT $$"]).exec();
                exit_code(SIGNALLED + Kind::INT.as_raw())
            }
        }
    }
}

/// Runs the command to its end, and reports its exit status as a shell would. Passes SIGTERM and SIGINT on to it.
pub(super) async fn run(
    words: &[OsString],
    environment: &Environment,
    directory: &Path,
    log_format: LogFormat,
    stop: &mut Stop,
) -> anyhow::Result<End> {
    let started = launcher::prepare(directory, words, log_format).and_then(|mut command| {
        environment.give_to(&mut command);
        command.spawn()
    });
    let mut process = started.context("the command cannot be started")?;
    let pid = process.id();
    let mut exited = std::pin::pin!(host::task::blocking(move || process.wait()));
    let (mut interrupts, mut is_stopped) = (0, false);
    let status = loop {
        tokio::select! {
            biased;
            status = &mut exited => break status??,
            signal = stop.requested() => {
                is_stopped = true;
                interrupts += u32::from(kind(signal) == Kind::INT);
                // Do not pass on the first Ctrl-C to a command in the foreground. The terminal has sent it to the
                // command too, and many programs take a second SIGINT to mean "abort". Later SIGINTs are passed on,
                // because they may not have come from the terminal.
                if kind(signal) != Kind::INT || interrupts > 1 || !host::terminal::is_foreground(pid) {
                    signals::send(pid, Some(kind(signal)));
                }
            }
        }
    };
    launcher::withdraw(directory);
    if status.signal() == Some(Kind::INT.as_raw()) {
        return Ok(End::Interrupted);
    }
    let code = exit_code(status.code().unwrap_or_else(|| SIGNALLED + status.signal().unwrap_or(0)));
    let has_run = ![launcher::NOT_EXECUTABLE, launcher::NOT_FOUND].map(ExitCode::from).contains(&code);
    Ok(if has_run && !status.success() && !is_stopped { End::Failed(code) } else { End::Code(code) })
}

fn kind(signal: &str) -> Kind {
    if signal == "SIGINT" { Kind::INT } else { Kind::TERM }
}

fn exit_code(code: i32) -> ExitCode {
    u8::try_from(code).unwrap_or(crate::FAILED).into()
}
