//! Reads the CPU time of processes, and that of their JIT compilers.

use std::time::Duration;

use anyhow::Result;

use super::Usage;
use crate::kit::Stopwatch;
use crate::kit::process::Process;

/// The names of HotSpot's compiler threads, as Linux shortens them.
const COMPILERS: [&str; 2] = ["C1 CompilerThre", "C2 CompilerThre"];

/// Counts what some processes use from its start on.
pub struct Meter<'a> {
    processes: Vec<&'a Process>,
    watch: Stopwatch,
    cpu: Duration,
    compiling: Duration,
}

impl<'a> Meter<'a> {
    /// # Errors
    /// A process has exited.
    pub fn start(processes: impl IntoIterator<Item = &'a Process>) -> Result<Self> {
        let mut meter = Self {
            processes: processes.into_iter().collect(),
            watch: Stopwatch::start(),
            cpu: Duration::ZERO,
            compiling: Duration::ZERO,
        };
        let so_far = meter.read(0.0)?;
        meter.cpu = so_far.cpu;
        meter.compiling = so_far.compiling;
        Ok(meter)
    }

    /// Returns what the processes have used for `work`.
    ///
    /// # Errors
    /// A process has exited.
    pub fn read(&self, work: f64) -> Result<Usage> {
        let mut cpu = Duration::ZERO;
        let mut compiling = Duration::ZERO;
        for process in &self.processes {
            cpu += process.cpu()?;
            compiling += compiler_time(process)?;
        }
        // With many cores, a JVM ends the compiler threads that it no longer needs, and their time goes with them.
        Ok(Usage {
            wall: self.watch.elapsed(),
            cpu: cpu - self.cpu,
            compiling: compiling.saturating_sub(self.compiling),
            work,
        })
    }
}

fn compiler_time(process: &Process) -> Result<Duration> {
    let mut time = Duration::ZERO;
    for thread in std::fs::read_dir(format!("/proc/{}/task", process.pid()))? {
        // A thread may end while the others are read.
        let stat = std::fs::read_to_string(thread?.path().join("stat")).unwrap_or_default();
        let ticks = compiler_ticks(&stat).unwrap_or_default();
        time += Duration::from_secs_f64(ticks as f64 / rustix::param::clock_ticks_per_second() as f64);
    }
    Ok(time)
}

/// Returns the user and system time in a thread's `stat`, if the thread is a compiler.
fn compiler_ticks(stat: &str) -> Option<u64> {
    let (head, fields) = stat.rsplit_once(')')?;
    if !COMPILERS.iter().any(|name| head.ends_with(name)) {
        return None;
    }
    fields.split_whitespace().skip(11).take(2).map(|field| field.parse::<u64>().ok()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_compiler_threads_count() {
        let stat = |name: &str| format!("812 ({name}) S 1 800 800 0 -1 4194368 9021 0 3 0 1520 17 0 0 20 0 93 0 4711");
        assert_eq!(compiler_ticks(&stat("C2 CompilerThre")), Some(1537));
        assert_eq!(compiler_ticks(&stat("data-plane-kafk")), None);
    }
}
