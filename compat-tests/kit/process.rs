//! A child process in its own process group. It is killed when dropped and when the test program ends.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, PipeReader, PipeWriter};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Condvar, Mutex, OnceLock};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use rustix::process::{Pid, Signal, kill_process_group};

use super::stopwatch::Stopwatch;

/// A running program. Its stdout and stderr go to one log file.
#[derive(Debug)]
pub struct Process {
    pid: u32,
    log: PathBuf,
    started: Stopwatch,
    exit_status: Arc<(Mutex<Option<ExitStatus>>, Condvar)>,
}

impl Process {
    /// Starts the program. Its output is appended to the log.
    ///
    /// # Errors
    /// The program cannot be started or the log cannot be opened.
    pub fn start(command: Command, log: &Path) -> Result<Self> {
        let out = File::options().create(true).append(true).open(log)?;
        let mut command = killed_with_parent(&command);
        command.stdin(Stdio::null()).stdout(out.try_clone()?).stderr(out);
        Self::started_as(command, log)
    }

    /// The same as [`Process::start`], but only stderr goes to the log. Also returns the stdin and stdout pipes.
    ///
    /// # Errors
    /// The same as for [`Process::start`].
    pub fn start_piped(command: Command, log: &Path) -> Result<(Self, PipeWriter, PipeReader)> {
        let err = File::options().create(true).append(true).open(log)?;
        let ((stdin, to_child), (from_child, stdout)) = (io::pipe()?, io::pipe()?);
        let mut command = killed_with_parent(&command);
        command.stdin(stdin).stdout(stdout).stderr(err);
        Ok((Self::started_as(command, log)?, to_child, from_child))
    }

    fn started_as(mut command: Command, log: &Path) -> Result<Self> {
        command.process_group(0);
        let program = command.get_program().to_owned();
        let started = Stopwatch::start();
        let mut child = spawn(command).with_context(|| format!("cannot start {}", program.display()))?;
        let pid = child.id();
        let exit_status = Arc::new((Mutex::new(None), Condvar::new()));
        let exited = Arc::clone(&exit_status);
        std::thread::spawn(move || {
            let status = child.wait().unwrap_or_else(|_| ExitStatus::from_raw(-1));
            *lock(&exited.0) = Some(status);
            exited.1.notify_all();
        });
        Ok(Self { pid, log: log.to_owned(), started, exit_status })
    }

    pub fn pid(&self) -> u32 {
        self.pid
    }

    /// Returns a stopwatch that was started with the program.
    pub fn started(&self) -> Stopwatch {
        self.started
    }

    /// Waits up to `limit` for the process to exit. Returns `None` if it is still running.
    pub fn wait(&self, limit: Duration) -> Option<ExitStatus> {
        let wait_result =
            self.exit_status.1.wait_timeout_while(lock(&self.exit_status.0), limit, |status| status.is_none());
        *wait_result.unwrap_or_else(|poisoned| poisoned.into_inner()).0
    }

    /// Sends SIGTERM and returns the exit status.
    ///
    /// # Errors
    /// The process is still running after `limit`, in which case it is killed.
    pub fn terminate(&self, limit: Duration) -> Result<ExitStatus> {
        self.signal(Signal::TERM);
        if let Some(status) = self.wait(limit) {
            return Ok(status);
        }
        self.kill();
        bail!("still running {limit:?} after SIGTERM; the end of its log:\n{}", self.log_tail())
    }

    /// Sends SIGTERM without waiting for the exit.
    pub fn request_shutdown(&self) {
        self.signal(Signal::TERM);
    }

    /// Sends SIGKILL to the process group and waits for the exit.
    pub fn kill(&self) {
        self.signal(Signal::KILL);
        self.wait(Duration::from_secs(10));
    }

    /// Sends SIGSTOP.
    pub fn pause(&self) {
        self.signal(Signal::STOP);
    }

    /// Returns true if every thread has stopped. On a busy machine, SIGSTOP can take a while to stop them all.
    pub fn is_paused(&self) -> bool {
        let Ok(threads) = std::fs::read_dir(format!("/proc/{}/task", self.pid)) else { return true };
        threads.flatten().all(|thread| {
            let stat = std::fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
            stat.rsplit_once(") ").is_none_or(|(_, rest)| rest.starts_with(['T', 'Z', 'X']))
        })
    }

    /// Sends SIGCONT.
    pub fn resume(&self) {
        self.signal(Signal::CONT);
    }

    /// Checks that the process still runs.
    ///
    /// # Errors
    /// The process has exited; the error has the end of its log.
    pub fn ensure_running(&self) -> Result<()> {
        match self.wait(Duration::ZERO) {
            None => Ok(()),
            Some(status) => {
                bail!("the process logging to {} exited with {status}:\n{}", self.log.display(), self.log_tail())
            }
        }
    }

    /// Returns the last 30 lines of the log.
    pub fn log_tail(&self) -> String {
        let text = std::fs::read(&self.log).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let lines: Vec<&str> = text.lines().collect();
        lines.get(lines.len().saturating_sub(30)..).unwrap_or_default().join("\n")
    }

    /// Returns the resident memory in KiB, current and peak (`VmRSS`, `VmHWM`).
    ///
    /// # Errors
    /// The process has exited.
    pub fn resident_kib(&self) -> Result<(u64, u64)> {
        Ok((self.status_kib("VmRSS:")?, self.status_kib("VmHWM:")?))
    }

    /// Returns a size in `/proc/PID/status`.
    ///
    /// # Errors
    /// The process has exited.
    pub fn status_kib(&self, name: &str) -> Result<u64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid))?;
        let line = status.lines().find_map(|line| line.strip_prefix(name));
        line.and_then(|rest| rest.split_whitespace().next()?.parse().ok()).with_context(|| format!("no {name}"))
    }

    /// Returns the CPU time of all threads so far, user and system.
    ///
    /// # Errors
    /// The process has exited.
    pub fn cpu(&self) -> Result<Duration> {
        cpu(self.pid)
    }

    fn signal(&self, signal: Signal) {
        // Signal only a running process: after its exit the pid may be reused.
        if lock(&self.exit_status.0).is_none()
            && let Some(pid) = i32::try_from(self.pid).ok().and_then(Pid::from_raw)
        {
            // Ignore the error: it only means that the process has just exited.
            let _ = kill_process_group(pid, signal);
        }
    }
}

/// Returns the CPU time of any process, as [`Process::cpu`] does.
///
/// # Errors
/// The process does not exist.
pub fn cpu(pid: u32) -> Result<Duration> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let after_name = stat.rsplit_once(')').context("/proc/PID/stat has no process name")?.1;
    let mut fields = after_name.split_whitespace().skip(11).map(str::parse::<u64>);
    let (user, system) = (fields.next().context("no utime")??, fields.next().context("no stime")??);
    Ok(ticks(user + system))
}

/// Waits for `window`, and returns how often a second the threads of these processes went to sleep meanwhile.
///
/// # Errors
/// A process has exited.
pub fn wake_ups_per_second(processes: &[&Process], window: Duration) -> Result<f64> {
    let before = sleeps_by_thread(processes)?;
    crate::pause::until(Stopwatch::start(), window);
    let after = sleeps_by_thread(processes)?;
    let sleeps: u64 = after.iter().map(|(thread, count)| count - before.get(thread).unwrap_or(&0)).sum();
    Ok(sleeps as f64 / window.as_secs_f64())
}

fn sleeps_by_thread(processes: &[&Process]) -> Result<BTreeMap<PathBuf, u64>> {
    let mut sleeps = BTreeMap::new();
    for process in processes {
        for thread in std::fs::read_dir(format!("/proc/{}/task", process.pid()))? {
            let path = thread?.path().join("status");
            // A thread may end while the others are read.
            let Ok(status) = std::fs::read_to_string(&path) else { continue };
            let count = status.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"));
            sleeps.insert(path, count.context("the kernel counts no switches")?.trim().parse()?);
        }
    }
    Ok(sleeps)
}

/// Returns the CPU time that the machine has spent so far, including the time stolen by its hypervisor.
///
/// # Errors
/// `/proc/stat` is malformed.
pub fn machine_cpu() -> Result<Duration> {
    Ok(used_cpu()? + stolen_cpu()?)
}

/// Returns the CPU time of all processes and the kernel so far.
///
/// # Errors
/// `/proc/stat` is malformed.
pub fn used_cpu() -> Result<Duration> {
    machine_time(&[0, 1, 2, 5, 6])
}

/// Returns the time for which the hypervisor has kept the machine's processors waiting.
///
/// # Errors
/// `/proc/stat` is malformed.
pub fn stolen_cpu() -> Result<Duration> {
    machine_time(&[7])
}

/// Sums some of the fields user, nice, system, idle, iowait, irq, softirq and steal.
fn machine_time(fields: &[usize]) -> Result<Duration> {
    let stat = std::fs::read_to_string("/proc/stat")?;
    let all = stat.lines().next().context("/proc/stat is empty")?.split_whitespace().skip(1);
    let spent = all.enumerate().filter(|(at, _)| fields.contains(at));
    Ok(ticks(spent.map(|(_, field)| field.parse::<u64>()).sum::<Result<u64, _>>()?))
}

/// Raises this process's limit of open files, because thousands of connections exceed the default.
///
/// # Errors
/// The system refuses.
pub fn raise_open_files() -> Result<()> {
    use rustix::process::{Resource, getrlimit, setrlimit};
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    Ok(setrlimit(Resource::Nofile, limit)?)
}

fn ticks(count: u64) -> Duration {
    Duration::from_secs_f64(count as f64 / rustix::param::clock_ticks_per_second() as f64)
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Returns the same command under `setpriv --pdeathsig KILL`, so that the kernel kills the child when the test program
/// ends. A test program that is killed cannot clean up its own child processes. Only Linux has this signal.
fn killed_with_parent(command: &Command) -> Command {
    let mut wrapped = Command::new(command.get_program());
    if cfg!(target_os = "linux") {
        wrapped = Command::new("setpriv");
        wrapped.args(["--pdeathsig", "KILL", "--"]).arg(command.get_program());
    }
    wrapped.args(command.get_args());
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => wrapped.env(name, value),
            None => wrapped.env_remove(name),
        };
    }
    if let Some(dir) = command.get_current_dir() {
        wrapped.current_dir(dir);
    }
    wrapped
}

/// Spawns the child from a thread that lives as long as the test program. `--pdeathsig` kills a child when the thread
/// that spawned it ends, so spawning from the caller's thread could kill a program that is still in use.
fn spawn(command: Command) -> Result<Child> {
    type Request = (Command, Sender<io::Result<Child>>);
    static SPAWNER: OnceLock<Mutex<Sender<Request>>> = OnceLock::new();
    let spawner = SPAWNER.get_or_init(|| {
        let (sender, requests) = channel::<Request>();
        std::thread::spawn(move || {
            for (mut command, result) in requests {
                // Sending cannot fail: the caller is blocked on the receiver.
                let _ = result.send(command.spawn());
            }
        });
        Mutex::new(sender)
    });
    let (sender, result) = channel();
    lock(spawner).send((command, sender)).context("the thread that starts processes is gone")?;
    Ok(result.recv().context("the thread that starts processes is gone")??)
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
}
