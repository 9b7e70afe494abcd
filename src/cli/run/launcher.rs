//! Starts the user's command for `ottla run`, so that the process that cleans up (the janitor) can always stop it.
//!
//! `ottla run` creates a *permit* file. The launcher writes its own process id into the file, and then replaces itself
//! with the command. It gives up if the file is gone. The janitor reads and removes the file when it cleans up. Both
//! hold the file's lock while they use it. So either the janitor finds the process id, or the command never starts.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use crate::args::LogFormat;

const PERMIT: &str = "command";
/// A shell's exit codes for a command that is not executable, or does not exist.
pub(super) const NOT_EXECUTABLE: u8 = 126;
pub(super) const NOT_FOUND: u8 = 127;

/// The arguments of `ottla run-launcher`.
#[derive(Debug, clap::Args)]
pub struct Args {
    directory: PathBuf,
    #[arg(last = true)]
    words: Vec<OsString>,
}

/// Permits one start, and returns the launcher that makes it.
pub(super) fn prepare(directory: &Path, words: &[OsString], log_format: LogFormat) -> io::Result<Command> {
    File::create(directory.join(PERMIT))?;
    let mut command = Command::new(std::env::current_exe()?);
    if let LogFormat::Json = log_format {
        command.arg("--log-format=json");
    }
    command.arg("run-launcher").arg(directory).arg("--").args(words);
    Ok(command)
}

/// Withdraws the permit. Returns the command's process id if it has started.
pub(super) fn withdraw(directory: &Path) -> Option<u32> {
    let path = directory.join(PERMIT);
    let permit = File::open(&path).ok()?;
    permit.lock().ok()?;
    let _ = host::fs::remove_file(&path);
    io::read_to_string(permit).ok()?.parse().ok()
}

/// `ottla run-launcher`. Returns only if the command cannot be run.
pub fn main(args: &Args) -> ExitCode {
    let Some((program, arguments)) = args.words.split_first() else { return NOT_FOUND.into() };
    if let Err(error) = sign(&args.directory.join(PERMIT)) {
        tracing::error!("{} is not run, because `ottla run` cannot watch it: {error}", program.display());
        return crate::FAILED.into();
    }
    let error = Command::new(program).args(arguments).exec();
    tracing::error!("{} cannot be run: {error}", program.display());
    if error.kind() == ErrorKind::NotFound { NOT_FOUND } else { NOT_EXECUTABLE }.into()
}

fn sign(path: &Path) -> io::Result<()> {
    let mut permit = File::options().write(true).open(path)?;
    permit.lock()?;
    // The permit may have been withdrawn while this process waited for the lock.
    host::fs::metadata_len(path)?;
    write!(permit, "{}", std::process::id())
}
