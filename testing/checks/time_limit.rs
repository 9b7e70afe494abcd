//! A time limit for a program and all that it starts, without GNU's `timeout`, which macOS lacks.

use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;

use anyhow::{Context, Result};

/// A process group that is killed when the time is over, when this value is dropped, and when this process ends.
#[derive(Debug)]
pub struct TimeLimit {
    _is_held: Sender<()>,
}

impl TimeLimit {
    /// Starts the time, and makes `command` join the group when it is spawned.
    pub fn on(command: &mut Command, limit: Duration) -> Result<Self> {
        // The group's leader is a shell that kills the group when its input is closed.
        let mut shell = Command::new("sh");
        shell.args(["-c", "read -r line; kill -s KILL 0"]).process_group(0);
        shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        let mut leader = shell.spawn().context("cannot run sh")?;
        command.process_group(i32::try_from(leader.id())?);
        let (is_held, released) = channel();
        std::thread::spawn(move || {
            let _ = released.recv_timeout(limit);
            // This closes the input first.
            leader.wait()
        });
        Ok(Self { _is_held: is_held })
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;

    use super::*;

    fn sh(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        command
    }

    #[test]
    fn a_late_program_is_killed_with_its_children() {
        let mut command = sh("(sleep 60; echo survived) & wait");
        let limit = TimeLimit::on(&mut command, Duration::MAX).unwrap();
        let child = command.stdout(Stdio::piped()).spawn().unwrap();
        drop(limit);
        let output = child.wait_with_output().unwrap();
        assert_eq!((output.status.signal(), output.stdout), (Some(9), Vec::new()));
    }

    #[test]
    fn the_time_ends_only_a_late_program() {
        let status = |script, seconds| {
            let mut command = sh(script);
            let _limit = TimeLimit::on(&mut command, Duration::from_secs(seconds)).unwrap();
            command.status().unwrap()
        };
        assert_eq!(status("exit 3", 600).code(), Some(3));
        assert_eq!(status("sleep 60", 2).signal(), Some(9));
    }
}
