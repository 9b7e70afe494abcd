//! Runs a client program and reads its output line by line. When the program has printed `ready`, it waits for a line
//! on stdin.

use std::io::{BufRead, BufReader, PipeReader, PipeWriter, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, bail};

use crate::kit::process::Process;

/// A time limit long enough for any scenario on a busy machine. The programs themselves time out sooner.
pub const LIMIT: Duration = Duration::from_secs(90);

/// A client program from `clients/`. It is killed when dropped.
#[derive(Debug)]
pub struct Program {
    process: Process,
    stdin: PipeWriter,
    output: Arc<(Mutex<Output>, Condvar)>,
    log: PathBuf,
}

#[derive(Debug, Default)]
struct Output {
    lines: Vec<String>,
    ended: bool,
}

impl Program {
    /// Starts the program with the arguments that `clients/README.md` defines. `name` is the file name of its log.
    ///
    /// # Errors
    /// The program cannot be started.
    pub fn start(mut command: Command, args: &[&str], folder: &Path, name: &str) -> Result<Self> {
        let log = folder.join(name);
        command.args(args).current_dir(folder);
        let (process, stdin, stdout) = Process::start_piped(command, &log)?;
        let output = Arc::<(Mutex<Output>, Condvar)>::default();
        let shared = Arc::clone(&output);
        std::thread::spawn(move || read_lines(stdout, &shared));
        Ok(Self { process, stdin, output, log })
    }

    /// Waits until the program has printed `ready` for the nth time.
    ///
    /// # Errors
    /// The program ends or reaches the time limit first.
    pub fn ready(&self, nth: usize) -> Result<()> {
        let count = |output: &Output| output.lines.iter().filter(|line| *line == "ready").count();
        let keep_waiting = |output: &mut Output| count(output) < nth && !output.ended;
        let waited = self.output.1.wait_timeout_while(lock(&self.output.0), LIMIT, keep_waiting);
        let (output, _) = waited.unwrap_or_else(PoisonError::into_inner);
        if count(&output) < nth {
            let reason = if output.ended { "the program ended".to_owned() } else { format!("{LIMIT:?} elapsed") };
            bail!("{reason} before `ready` was printed; last output:\n{}", self.last_output());
        }
        Ok(())
    }

    /// Lets the program continue.
    ///
    /// # Errors
    /// The program has ended.
    pub fn resume(&mut self) -> Result<()> {
        self.stdin.write_all(b"\n").with_context(|| format!("program ended; last output:\n{}", self.last_output()))
    }

    /// Returns the lines that the program has printed so far. The program must still be running.
    ///
    /// # Errors
    /// The program has ended.
    pub fn lines(&self) -> Result<Vec<String>> {
        let output = lock(&self.output.0);
        if output.ended {
            bail!("the program ended after {} lines; its last output:\n{}", output.lines.len(), self.last_output());
        }
        Ok(output.lines.clone())
    }

    /// Waits until the program has ended successfully, and returns all that it printed.
    ///
    /// # Errors
    /// The program fails, or does not end in time.
    pub fn end(&self) -> Result<Vec<String>> {
        match self.process.wait(LIMIT) {
            Some(status) if status.success() => {}
            Some(status) => bail!("the program ended with {status}:\n{}", self.last_output()),
            None => bail!("the program is still running after {LIMIT:?}; its last output:\n{}", self.last_output()),
        }
        let ended = self.output.1.wait_while(lock(&self.output.0), |output| !output.ended);
        Ok(ended.unwrap_or_else(PoisonError::into_inner).lines.clone())
    }

    fn last_output(&self) -> String {
        format!("{}\n(full log: {})", self.process.log_tail(), self.log.display())
    }
}

fn read_lines(stdout: PipeReader, output: &(Mutex<Output>, Condvar)) {
    for line in BufReader::new(stdout).split(b'\n') {
        let Ok(line) = line else { break };
        lock(&output.0).lines.push(String::from_utf8_lossy(&line).into_owned());
        output.1.notify_all();
    }
    lock(&output.0).ended = true;
    output.1.notify_all();
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
