//! All checks and tests, as run by CI.

use std::fmt::Write;
use std::process::Command;
use std::time::Instant;

use anyhow::Result;

use crate::tally::{Failures, Tally};
use crate::{compat_tests, fuzz, paths, setup, shell, tidy};

/// Runs all steps, even after one has failed. At the end, repeats the output of the failed checks and prints the totals
/// as `N passed, N failed`. Returns true if all steps passed.
///
/// # Errors
/// If a program cannot be started.
pub fn everything() -> Result<bool> {
    let mut run = Run::default();
    run.step("setup", |_| Ok(Tally::one(setup::setup(false)?)))?;
    run.step("format", |_| plain(shell::cargo(&["fmt", "--all", "--check"])?))?;
    run.step("tidy", |_| tidy::tidy())?;
    run.step("licences and advisories", |_| deny())?;
    run.step("lints", |_| plain(clippy(&["--", "--deny", "warnings"])?))?;
    run.step("unit tests", |failures| unit_tests(&[], failures))?;
    run.judge("compat", "compat", &[])?;
    run.judge("crash", "crash", &["--quick"])?;
    run.judge("crash in compactions", "crash", &["--compaction", "--quick"])?;
    run.judge("crash during log directory moves", "crash", &["--moves", "--quick"])?;
    run.judge("crash of a cluster", "crash", &["--cluster", "--quick"])?;
    run.judge("crash of a cluster with transactions", "crash", &["--cluster", "--transactions", "--quick"])?;
    run.judge("power cuts of one broker", "crash", &["--power", "--quick"])?;
    run.judge("power cuts in a cluster", "crash", &["--cluster", "--power", "--quick"])?;
    run.judge("hostile", "hostile", &["--quick"])?;
    run.judge("costly requests", "hostile", &["--costly", "--quick"])?;
    run.step("fuzz", |_| fuzz::fuzz(&["--seconds".to_owned(), "30".to_owned()]))?;
    print!("{}", run.failures);
    println!("{}", run.total);
    Ok(run.total.is_green())
}

/// The results of the steps run so far.
#[derive(Default)]
struct Run {
    total: Tally,
    /// Names of the failed steps, each with the output of its failed checks.
    failures: String,
}

impl Run {
    #[expect(clippy::disallowed_methods, reason = "the duration of a step is only printed")]
    fn step(&mut self, name: &str, run: impl FnOnce(&mut Failures) -> Result<Tally>) -> Result<()> {
        println!("== {name}");
        let started = Instant::now();
        let mut failures = Failures::default();
        let tally = match run(&mut failures) {
            Ok(tally) => tally,
            Err(error) => {
                eprintln!("{name}: {error:#}");
                Tally::one(false)
            }
        };
        let result = if tally.is_green() { "ok" } else { "FAILED" };
        println!("== {name}: {result} after {} s", started.elapsed().as_secs());
        if !tally.is_green() {
            write!(self.failures, "== {name}: FAILED\n{failures}")?;
        }
        self.total += tally;
        Ok(())
    }

    /// Runs a test suite from `compat-tests` as a step.
    fn judge(&mut self, name: &str, command: &str, args: &[&str]) -> Result<()> {
        let args: Vec<String> = args.iter().map(|&arg| arg.to_owned()).collect();
        self.step(name, |failures| compat_tests::run(command, &args, failures))
    }
}

/// Runs all Rust tests, even after one has failed.
///
/// # Errors
/// If cargo cannot be started.
pub fn unit_tests(args: &[String], failures: &mut Failures) -> Result<Tally> {
    let mut command = shell::cargo(&["test", "--quiet", "--workspace", "--no-fail-fast"])?;
    command.args(args);
    let mut tally = Tally::default();
    let succeeded = shell::watched(command, |line| {
        tally += Tally::read(line).unwrap_or_default();
        failures.read(line);
    })?;
    Ok(tally.with_exit(succeeded))
}

/// Applies clippy's fixes, and formats the code. Returns true if both succeed.
///
/// # Errors
/// If cargo cannot be started.
pub fn fix() -> Result<bool> {
    let fixed = shell::succeeds(clippy(&["--fix", "--allow-dirty", "--allow-staged"])?)?;
    Ok(shell::succeeds(shell::cargo(&["fmt", "--all"])?)? && fixed)
}

fn plain(command: Command) -> Result<Tally> {
    Ok(Tally::one(shell::succeeds(command)?))
}

fn clippy(args: &[&str]) -> Result<Command> {
    let mut command = shell::cargo(&["clippy", "--quiet", "--workspace", "--all-targets"])?;
    command.args(args);
    Ok(command)
}

/// Checks licences, banned crates and security advisories. Advisories need a database from the network; if it cannot be
/// fetched, they are skipped with a message.
fn deny() -> Result<Tally> {
    let deny = |args: &[&str]| -> Result<Command> {
        let mut command = shell::program(paths::tools()?.join("bin/cargo-deny"), &["--log-level", "error"])?;
        command.args(args);
        Ok(command)
    };
    let mut tally = plain(deny(&["check", "bans", "licenses", "sources"])?)?;
    if shell::succeeds(deny(&["fetch", "db"])?)? {
        tally += plain(deny(&["check", "--disable-fetch", "advisories"])?)?;
    } else {
        println!("NOT RUN: advisories, because the database at github.com cannot be reached");
    }
    Ok(tally)
}
