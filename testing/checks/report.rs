//! Runs checks in parallel and within their time limits, prints a line for each, and lists the failed ones at the end.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Result, anyhow};

use crate::journal::{Journal, State};
use crate::{Stopwatch, Tally};

/// The number of lines from the start and from the end of a failed check's output that the conclusion repeats.
const REPEATED_LINES: usize = 30;

/// A named check. If it passes, `run` returns a remark (possibly empty) to print after the name.
pub struct Check<'a> {
    pub name: String,
    /// A check that takes longer fails, and ends the process, because a thread cannot be stopped.
    pub limit: Duration,
    pub run: Box<dyn Fn() -> Result<String> + Send + Sync + 'a>,
}

impl<'a> Check<'a> {
    /// Creates a check with a limit of ten minutes.
    pub fn new(name: impl Into<String>, run: impl Fn() -> Result<String> + Send + Sync + 'a) -> Self {
        Self { name: name.into(), limit: Duration::from_secs(600), run: Box::new(run) }
    }
}

/// The error of a check that cannot run on this machine, with the reason.
#[derive(Debug)]
pub struct Skipped(pub String);

impl std::fmt::Display for Skipped {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Skipped {}

/// Results of the checks so far.
#[derive(Debug, Default)]
pub struct Report {
    /// The command that runs one check, given its name as the last argument.
    command: Option<String>,
    /// True if a skipped check fails.
    is_strict: bool,
    /// Checks that pass in less time get no line.
    quiet_below: Duration,
    journal: Option<Journal>,
    rows: Mutex<Vec<Row>>,
}

#[derive(Debug)]
struct Row {
    name: String,
    took: Duration,
    outcome: Outcome,
}

#[derive(Debug)]
enum Outcome {
    Passed(String),
    Skipped(String),
    Failed(String),
}

impl Outcome {
    fn state(&self) -> State {
        match self {
            Self::Passed(_) => State::Passed,
            Self::Skipped(_) => State::Skipped,
            Self::Failed(_) => State::Failed,
        }
    }
}

impl Report {
    /// Creates a report whose checks can be repeated with `command NAME`.
    pub fn of(command: impl Into<String>) -> Self {
        Self { command: Some(command.into()), ..Self::default() }
    }

    /// Makes skipped checks fail.
    #[must_use]
    pub fn strict(self, is_strict: bool) -> Self {
        Self { is_strict, ..self }
    }

    /// Omits the lines of checks that pass in less than this time.
    #[must_use]
    pub fn quiet_below(self, quiet_below: Duration) -> Self {
        Self { quiet_below, ..self }
    }

    /// Notes in a journal how each check ends.
    #[must_use]
    pub fn noting(self, journal: Option<&Journal>) -> Self {
        Self { journal: journal.cloned(), ..self }
    }

    /// Runs the checks on up to `threads` threads. A check that panics counts as failed.
    pub fn run(&self, checks: &[Check<'_>], threads: usize) {
        let next = AtomicUsize::new(0);
        std::thread::scope(|scope| {
            for _ in 0..threads.clamp(1, checks.len().max(1)) {
                scope.spawn(|| {
                    while let Some(check) = checks.get(next.fetch_add(1, Ordering::Relaxed)) {
                        self.run_one(check);
                    }
                });
            }
        });
    }

    fn run_one(&self, check: &Check<'_>) {
        let watch = Stopwatch::start();
        let (running, ended) = channel::<()>();
        let result = std::thread::scope(|scope| {
            scope.spawn(move || {
                if ended.recv_timeout(check.limit) == Err(RecvTimeoutError::Timeout) {
                    self.add(check, watch, Err(anyhow!("still running after {:?}; the run ends here", check.limit)));
                    self.conclude();
                    std::process::exit(1);
                }
            });
            let result = catch_unwind(AssertUnwindSafe(|| (check.run)()));
            drop(running);
            result.unwrap_or_else(|_| Err(anyhow!("the check panicked, see above")))
        });
        self.add(check, watch, result);
    }

    fn add(&self, check: &Check<'_>, watch: Stopwatch, result: Result<String>) {
        let outcome = match result {
            Ok(remark) => Outcome::Passed(remark),
            Err(error) if !error.is::<Skipped>() => Outcome::Failed(format!("{error:#}")),
            Err(error) if self.is_strict => Outcome::Failed(format!("must run here, but cannot: {error:#}")),
            Err(error) => Outcome::Skipped(format!("{error:#}")),
        };
        let row = Row { name: check.name.clone(), took: watch.elapsed(), outcome };
        let mut rows = self.rows();
        let head = format!("{:>6.2} s  {}", row.took.as_secs_f64(), row.name);
        match &row.outcome {
            Outcome::Passed(_) if row.took < self.quiet_below => {}
            Outcome::Passed(remark) => println!("ok      {head}  {remark}"),
            Outcome::Skipped(reason) => println!("skipped {head}  {reason}"),
            // Print the whole output now: the conclusion shortens it, and a long run may be interrupted.
            Outcome::Failed(output) => println!("FAILED  {head}\n{output}"),
        }
        if let Some(journal) = &self.journal
            && let Err(error) = journal.write(&row.name, row.outcome.state(), row.took)
        {
            // The check stays pending, so it runs again.
            println!("{error:#}");
        }
        rows.push(row);
    }

    /// Returns true if no check has failed.
    pub fn is_green(&self) -> bool {
        self.conclusion().1.is_green()
    }

    /// Prints each failed check with its output and the command that repeats it, then the tally as the last line.
    pub fn conclude(&self) -> Tally {
        let (failures, tally) = self.conclusion();
        println!("{failures}\n{tally}");
        tally
    }

    fn conclusion(&self) -> (String, Tally) {
        let (mut text, mut tally) = (String::new(), Tally::default());
        for row in self.rows().iter() {
            match &row.outcome {
                Outcome::Passed(_) => tally.passed += 1,
                Outcome::Skipped(_) => tally.skipped += 1,
                Outcome::Failed(output) => {
                    tally.failed += 1;
                    text += &format!("\n-- {} ({:.2} s)\n{}\n", row.name, row.took.as_secs_f64(), shortened(output));
                    if let Some(command) = &self.command {
                        let name = row.name.replace('\'', r"'\''");
                        text += &format!("run it alone: {}={} {command} '{name}'\n", seed::VARIABLE, seed::get());
                    }
                }
            }
        }
        (text, tally)
    }

    fn rows(&self) -> MutexGuard<'_, Vec<Row>> {
        self.rows.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn shortened(output: &str) -> String {
    let mut lines: Vec<&str> = output.lines().collect();
    if lines.len() > 2 * REPEATED_LINES {
        lines.splice(REPEATED_LINES..lines.len() - REPEATED_LINES, ["[more above]"]);
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use anyhow::Context;

    use super::*;

    fn conclusion(report: &Report) -> (String, Tally) {
        let checks = [
            Check::new("passes", || Ok(String::new())),
            Check::new("is skipped", || Err(Skipped("needs root".to_owned())).context("on a cluster")),
            Check::new("it's wrong", || Err(anyhow!("no response"))),
        ];
        report.run(&checks, 1);
        report.conclusion()
    }

    #[test]
    fn a_failure_is_listed_with_its_output_and_its_command() {
        let (text, tally) = conclusion(&Report::of("cargo x compat"));
        assert_eq!(tally, Tally { passed: 1, failed: 1, skipped: 1 });
        let command = format!(r"OTTLA_SEED={} cargo x compat 'it'\''s wrong'", seed::get());
        assert!(text.ends_with(&format!("no response\nrun it alone: {command}\n")), "{text}");
    }

    #[test]
    fn a_skip_fails_a_strict_report() {
        let (text, tally) = conclusion(&Report::default().strict(true));
        assert_eq!(tally, Tally { passed: 1, failed: 2, skipped: 0 });
        assert!(text.contains("needs root"), "{text}");
    }
}
