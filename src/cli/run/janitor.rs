//! The janitor: a process that cleans up after `ottla run`, even if `ottla run` is killed.
//!
//! Its stdin is a pipe from `ottla run`. When that pipe closes, `ottla run` has ended.

use std::fs::File;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::Context;
use host::signals::{self, Kind, Stop};

use super::{directory, launcher};
use crate::Failure;

/// How long an orphaned command has between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(10);

/// The janitor and its directory, as `ottla run` sees them. Dropping it waits until the directory is removed.
pub(super) struct Janitor {
    process: Child,
    directory: PathBuf,
    in_use: Option<File>,
}

impl Janitor {
    /// Starts the janitor, and only then creates the directory.
    pub(super) fn start() -> anyhow::Result<Self> {
        let directory = directory::new_path()?;
        let mut command = Command::new(std::env::current_exe()?);
        // Leave the process group: a signal to the group must not reach the janitor.
        command.arg("run-janitor").arg(&directory).stdin(Stdio::piped()).stdout(Stdio::null()).process_group(0);
        let process = command.spawn().context("the process that cleans up cannot be started")?;
        let mut janitor = Self { process, directory, in_use: None };
        let created = directory::create(&janitor.directory);
        janitor.in_use = Some(created.with_context(|| format!("{} cannot be created", janitor.directory.display()))?);
        Ok(janitor)
    }

    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }
}

impl Drop for Janitor {
    fn drop(&mut self) {
        self.in_use = None;
        // `wait` closes the janitor's input first.
        if !self.process.wait().is_ok_and(|status| status.success()) {
            let _ = directory::remove(&self.directory);
        }
    }
}

/// `ottla run-janitor`.
pub fn main(directory: &Path) -> Result<(), Failure> {
    let runtime = host::task::runtime().context("the runtime cannot be started")?;
    // Catch SIGTERM and SIGINT, which `pkill ottla` sends here too, and go on.
    let _stop = runtime.block_on(async { Stop::listen() }).context("signal handlers cannot be installed")?;
    directory::remove_abandoned();
    let _ = io::copy(&mut io::stdin(), &mut io::sink());
    if let Some(pid) = launcher::withdraw(directory) {
        runtime.block_on(stop(pid));
    }
    Ok(directory::remove(directory).context("the directory of `ottla run` cannot be removed")?)
}

async fn stop(pid: u32) {
    signals::send(pid, Some(Kind::TERM));
    let exited = async {
        while signals::send(pid, None) {
            host::task::sleep(POLL).await;
        }
    };
    if host::task::timeout(GRACE, exited).await.is_err() {
        signals::send(pid, Some(Kind::KILL));
    }
}
