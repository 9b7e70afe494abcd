//! A private mount namespace for the test process. When the process ends, even by SIGKILL, the kernel unmounts the
//! test's disks and releases their loop devices.

use std::os::unix::process::CommandExt;
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// Environment variable that marks the process inside the namespace.
const INSIDE: &str = "OTTLA_JUDGE_MOUNTS";
const UNSHARE: [&str; 3] = ["--mount", "--propagation", "private"];

/// Restarts this program in a new mount namespace, unless it already runs in one. Returns `Ok` only inside the
/// namespace.
///
/// # Errors
/// The namespace cannot be created. Creating one requires root.
pub fn enter() -> Result<()> {
    if std::env::var_os(INSIDE).is_some() {
        return Ok(());
    }
    let trial = Command::new("unshare").args(UNSHARE).arg("true").output().context("cannot run unshare")?;
    ensure!(trial.status.success(), "unshare failed: {}", String::from_utf8_lossy(&trial.stderr).trim());
    let mut restart = Command::new("unshare");
    restart.args(UNSHARE).arg("--").arg(std::env::current_exe()?).args(std::env::args_os().skip(1)).env(INSIDE, "1");
    Err(restart.exec()).context("cannot run unshare")
}
