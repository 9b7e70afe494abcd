//! Handles SIGINT and SIGTERM: prints what the command has done so far, and ends it.
//!
//! A separate task watches for the signals, because a command may be blocked on stdin or stdout. Commands record their
//! progress here, or call [`take_over`] to handle the signals themselves. In the console, no signal is watched and no
//! progress is recorded.

use std::io::{IsTerminal as _, stderr};
use std::os::unix::process::CommandExt as _;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use host::signals::{Kind, Stop, is_ignored};
use tokio::sync::mpsc;

use super::changes::Changes;
use super::{Report, counted, note};
use crate::frame::error::ToolError;

static STATE: OnceLock<Mutex<State>> = OnceLock::new();

#[derive(Default)]
struct State {
    progress: Progress,
    /// Passes signals to a command that handles them itself. The channel closes when the command stops handling them.
    handler: Option<mpsc::UnboundedSender<&'static str>>,
    /// The last signal that was passed to that command.
    passed_on: Option<&'static str>,
}

/// What a command has done so far.
#[derive(Default)]
enum Progress {
    #[default]
    Nothing,
    Changes(Changes),
    Report(Box<Report>),
    /// The number of records that `consume` has printed.
    Printed(u64),
    /// The command prints its own result.
    Finished,
}

fn state() -> Option<MutexGuard<'static, State>> {
    Some(STATE.get()?.lock().unwrap_or_else(PoisonError::into_inner))
}

/// Returns false in the console, where stderr is the node's log.
pub fn is_command_line() -> bool {
    STATE.get().is_some()
}

/// Starts to watch for signals. Call it inside the runtime.
///
/// # Errors
/// The signal handlers cannot be installed.
pub fn watch(as_json: bool) -> Result<(), ToolError> {
    let ignored = Vec::from_iter([Kind::INT, Kind::TERM].into_iter().filter(|it| is_ignored(*it) == Some(true)));
    let mut stop =
        Stop::listen().map_err(|error| ToolError::Usage(format!("cannot install signal handlers: {error}")))?;
    STATE.get_or_init(Mutex::default);
    host::task::spawn(async move {
        loop {
            let signal = stop.requested().await;
            let Some(mut state) = state() else { return };
            if state.handler.as_ref().is_some_and(|handler| handler.send(signal).is_ok()) {
                state.passed_on = Some(signal);
            } else if !ignored.contains(&kind(signal)) {
                // Keep holding the lock, so that the command cannot go on and print a second result.
                print(std::mem::take(&mut state.progress), signal, as_json);
                end_by(signal);
            }
        }
    });
    Ok(())
}

fn print(progress: Progress, signal: &str, as_json: bool) {
    let error =
        ToolError::Interrupted(format!("interrupted by {signal}; a change that was sent may still take effect"));
    let report = match progress {
        Progress::Finished => return,
        Progress::Nothing => return note(error),
        Progress::Printed(count) => return note(format!("interrupted by {signal} after {}", counted(count, "record"))),
        Progress::Changes(changes) => changes.report("done"),
        Progress::Report(report) => *report,
    };
    if stderr().is_terminal() {
        super::progress("");
    }
    if let Err(error) = report.ended_by(Some(error)).print(as_json) {
        error.print(false);
    }
}

/// Sets the report that is printed if a signal arrives from now on.
pub fn record(report: impl FnOnce() -> Report) {
    if let Some(mut state) = state() {
        state.progress = Progress::Report(Box::new(report()));
    }
}

/// Adds to the changes that are printed if a signal arrives.
pub fn record_change(add: impl FnOnce(&mut Changes)) {
    let Some(mut state) = state() else { return };
    if matches!(state.progress, Progress::Nothing) {
        state.progress = Progress::Changes(Changes::new(false));
    }
    if let Progress::Changes(changes) = &mut state.progress {
        add(changes);
    }
}

/// Sets the number of records that have been printed so far.
pub fn record_printed(count: u64) {
    if let Some(mut state) = state() {
        state.progress = Progress::Printed(count);
    }
}

/// Makes a signal end the process without printing anything, because the command is about to print its own result.
pub fn record_finished() {
    if let Some(mut state) = state() {
        state.progress = Progress::Finished;
    }
}

/// The signals, for a command that must clean up before it ends.
pub struct Signals(mpsc::UnboundedReceiver<&'static str>);

/// Passes the signals to the caller, until the caller drops the returned value.
pub fn take_over() -> Signals {
    let (sender, receiver) = mpsc::unbounded_channel();
    if let Some(mut state) = state() {
        state.handler = Some(sender);
    }
    Signals(receiver)
}

impl Signals {
    /// Waits for the next signal, and returns its name.
    pub async fn requested(&mut self) -> &'static str {
        match self.0.recv().await {
            Some(signal) => signal,
            None => std::future::pending().await,
        }
    }
}

/// Ends the process by the signal that was passed to the command, if any.
pub fn end_if_signalled() {
    if let Some(signal) = state().and_then(|state| state.passed_on) {
        end_by(signal);
    }
}

/// Kills the process with `signal`. An exit code is not enough: after Ctrl-C, a shell leaves a loop only if the command
/// was killed by the signal.
fn end_by(signal: &str) -> ! {
    let number = kind(signal).as_raw();
    // This process catches the signal, so it must restore the default action before it can die of it. Without unsafe
    // code, only `exec` does that: become a shell that kills itself. `exec` returns only if the shell cannot be run.
    let _ = std::process::Command::new("/bin/sh").args(["-c", &format!("kill -{number} $$")]).exec();
    std::process::exit(128 + number)
}

fn kind(signal: &str) -> Kind {
    if signal == "SIGINT" { Kind::INT } else { Kind::TERM }
}
