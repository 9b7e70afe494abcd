//! Apache Kafka's command-line tools, all in one JVM. `Tools::run` takes the main class and arguments of a tool.

use std::collections::BTreeMap;
use std::io::{BufReader, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdin, ChildStdout, Stdio};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};

use super::jars;

/// Time limit after which a tool is considered hung.
const LIMIT: Duration = Duration::from_secs(120);

/// Exit status and output of a tool or client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Output {
    pub status: i32,
    pub stdout: String,
    pub stderr: String,
}

impl Output {
    /// Returns stdout if the exit status is 0.
    ///
    /// # Errors
    /// The exit status is nonzero; the error contains the whole output.
    pub fn ok(self) -> Result<String> {
        if self.status != 0 {
            bail!("the program exited with status {}\n{}{}", self.status, self.stdout, self.stderr);
        }
        Ok(self.stdout)
    }
}

/// Runs the main classes of tools, several at a time, in a JVM that starts with the first of them.
#[derive(Debug, Default)]
pub struct Tools {
    environment: Vec<(String, String)>,
    jvm: OnceLock<Result<Jvm, String>>,
}

/// Dropping this value kills the JVM.
#[derive(Debug)]
struct Jvm {
    child: Child,
    /// The JVM's stdin, and the id of the most recently started tool run.
    stdin: Mutex<Option<(ChildStdin, i32)>>,
    running: Arc<Mutex<BTreeMap<i32, Sender<Output>>>>,
}

impl Tools {
    /// Returns tools that run with these environment variables.
    pub fn with_environment(variables: &[(&str, String)]) -> Self {
        let environment = variables.iter().map(|(name, value)| ((*name).to_owned(), value.clone())).collect();
        Self { environment, jvm: OnceLock::new() }
    }

    /// Runs a main class with these arguments and returns its output.
    ///
    /// # Errors
    /// The JVM has ended or the tool does not finish. A nonzero exit status is not an error here.
    pub fn run(&self, main: &str, args: &[&str]) -> Result<Output> {
        let receiver = self.begin(main, args)?;
        receiver.recv_timeout(LIMIT).with_context(|| format!("{main} {args:?} did not finish"))
    }

    /// Starts a main class without waiting. The output arrives on the channel when the tool has finished.
    ///
    /// # Errors
    /// The JVM does not start, or has ended.
    pub fn begin(&self, main: &str, args: &[&str]) -> Result<Receiver<Output>> {
        let jvm = self.jvm.get_or_init(|| Jvm::start(&self.environment).map_err(|error| format!("{error:#}")));
        jvm.as_ref().map_err(|error| anyhow!("{error}"))?.begin(main, args)
    }
}

impl Jvm {
    fn start(variables: &[(String, String)]) -> Result<Self> {
        let mut command = jars::ensure()?.java(512, "ERROR");
        command.envs(variables.iter().map(|(name, value)| (name, value)));
        command.arg("Launcher").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::inherit()).process_group(0);
        let mut child = command.spawn().context("java cannot be run: `cargo x setup` installs it")?;
        let stdin = child.stdin.take().context("the JVM has no stdin")?;
        let stdout = child.stdout.take().context("the JVM has no stdout")?;
        let running = Arc::new(Mutex::new(BTreeMap::new()));
        let calls = Arc::clone(&running);
        std::thread::spawn(move || {
            let mut stdout = BufReader::new(stdout);
            while let Ok((id, output)) = read_result(&mut stdout) {
                let sender: Option<Sender<Output>> = lock(&calls).remove(&id);
                // Ignore a failed send: it means that the caller has already timed out.
                sender.map(|sender| sender.send(output));
            }
            lock(&calls).clear();
        });
        Ok(Self { child, stdin: Mutex::new(Some((stdin, 0))), running })
    }

    fn begin(&self, main: &str, args: &[&str]) -> Result<Receiver<Output>> {
        let mut guard = lock(&self.stdin);
        let (stdin, last_id) = guard.as_mut().context("the JVM has ended")?;
        *last_id += 1;
        let (sender, receiver) = channel();
        lock(&self.running).insert(*last_id, sender);
        let mut request = last_id.to_be_bytes().to_vec();
        request.extend(u32::try_from(args.len() + 1)?.to_be_bytes());
        for text in std::iter::once(&main).chain(args) {
            request.extend(u32::try_from(text.len())?.to_be_bytes());
            request.extend(text.as_bytes());
        }
        stdin.write_all(&request)?;
        stdin.flush()?;
        Ok(receiver)
    }
}

impl Drop for Jvm {
    fn drop(&mut self) {
        // Closing stdin makes the JVM exit. Kill it as well, in case it hangs.
        *lock(&self.stdin) = None;
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn read_result(from: &mut BufReader<ChildStdout>) -> Result<(i32, Output)> {
    let mut number = || -> Result<i32> {
        let mut bytes = [0; 4];
        from.read_exact(&mut bytes)?;
        Ok(i32::from_be_bytes(bytes))
    };
    let (id, status) = (number()?, number()?);
    let stdout = text(from)?;
    let stderr = text(from)?;
    Ok((id, Output { status, stdout, stderr }))
}

fn text(from: &mut BufReader<ChildStdout>) -> Result<String> {
    let mut length = [0; 4];
    from.read_exact(&mut length)?;
    let mut bytes = vec![0; usize::try_from(u32::from_be_bytes(length))?];
    from.read_exact(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
