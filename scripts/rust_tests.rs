//! Runs the Rust tests, each in a process of its own. So each has a time limit, and tests of all crates share the cores.

mod packages;
mod slow;

use std::io::Read;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use checks::journal::Journal;
use checks::{Check, Report, Skipped, Tally, TimeLimit, shell};

use self::slow::SlowTests;
pub use self::slow::Speed;
use crate::artifacts::{Build, TestBinary};

/// The time limit of one test.
const LIMIT_SECONDS: u64 = 300;
/// A line of progress is printed each time that this many more tests have run.
const PROGRESS_STEP: usize = 100;
/// The tests that run a second time, as `portable::NAME`, with the calls that macOS uses (`host/os.rs`).
const PORTABLE: [&str; 3] = ["host::", "net::", "cli::run::a_test_kills"];

/// How far the slow searches go: see [`seed::short_or_long`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Form {
    Short,
    Long,
}

/// Builds the tests that `names` select: only those of the crates that they start with, if all of them do.
pub fn build_for(names: &[String], only: Option<Speed>) -> Result<Build> {
    match packages::named_in(names, &packages::by_folder()?) {
        Some(packages) => Build::tests_of(&packages),
        None if only.is_some() => Build::quick(),
        None => Build::dev(),
    }
}

/// Runs the tests that `names` select, or all. A test's name is its crate and its path: `storage::log::tests::NAME`.
pub fn run(
    build: &Build,
    names: &[String],
    only: Option<Speed>,
    form: Form,
    journal: Option<&Journal>,
) -> Result<Tally> {
    let slow_tests = SlowTests::listed();
    let mut all_tests = Vec::new();
    let mut checks = Vec::new();
    for binary in &build.test_binaries {
        let list = shell::output(shell::program(&binary.path, &["--list", "--format", "terse"])?)?;
        for test in list.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned) {
            let name = format!("{}::{test}", binary.crate_name);
            all_tests.push(name.clone());
            if only.is_some_and(|speed| speed != slow_tests.speed_of(&name)) {
                continue;
            }
            if PORTABLE.iter().any(|start| name.starts_with(start)) {
                let test = test.clone();
                checks.push(Check::new(format!("portable::{name}"), move || run_one(binary, &test, form, true)));
            }
            checks.push(Check::new(name, move || run_one(binary, &test, form, false)));
        }
    }
    checks.sort_by(|one, other| one.name.cmp(&other.name));
    let mut checks = checks::select(checks, names, |check| &check.name)?;
    if let Some(journal) = journal {
        checks = journal.pending(checks, |check| &check.name)?;
    }
    let command = if form == Form::Long { "cargo x unit --long" } else { "cargo x unit" };
    let report = Report::of(command).quiet_below(Duration::from_secs(5)).noting(journal);
    let finished = AtomicUsize::new(0);
    // Many tests wait for timers, so run more tests than there are cores.
    report.run(&with_progress(checks, &finished), 2 * std::thread::available_parallelism()?.get());
    let mut tally = report.conclude();
    // Judging the list takes the names of all tests. With `names`, some crates are not built, and some tests exist only
    // on Linux.
    if only.is_some()
        && names.is_empty()
        && cfg!(target_os = "linux")
        && let Err(error) = slow_tests.check(&all_tests)
    {
        println!("{error}");
        tally += Tally::one(false);
    }
    Ok(tally)
}

/// Makes the checks print how many of them have run. A quick test that passes prints nothing else.
fn with_progress<'a>(checks: Vec<Check<'a>>, finished: &'a AtomicUsize) -> Vec<Check<'a>> {
    let total = checks.len();
    let mut counted = Vec::new();
    for check in checks {
        counted.push(Check::new(check.name, move || {
            let result = (check.run)();
            let count = finished.fetch_add(1, Relaxed) + 1;
            if count.is_multiple_of(PROGRESS_STEP) {
                println!("{count} of {total} tests have run");
            }
            result
        }));
    }
    counted
}

fn run_one(binary: &TestBinary, test: &str, form: Form, is_portable: bool) -> Result<String> {
    let (mut reader, writer) = std::io::pipe()?;
    let mut command = shell::program(&binary.path, &["--exact", test, "--nocapture"])?;
    command.current_dir(&binary.crate_dir);
    // The limit also holds for the brokers that a test has started.
    let _limit = TimeLimit::on(&mut command, Duration::from_secs(LIMIT_SECONDS))?;
    command.env("CARGO_MANIFEST_DIR", &binary.crate_dir).env(seed::VARIABLE, seed::get().to_string());
    if form == Form::Long {
        command.env(seed::LONG_VARIABLE, "1");
    }
    command.envs(is_portable.then_some(("OTTLA_PORTABLE", "1")));
    let mut child = command.stdout(writer.try_clone()?).stderr(writer).spawn()?;
    drop(command);
    let mut output = Vec::new();
    reader.read_to_end(&mut output)?;
    let (status, output) = (child.wait()?, String::from_utf8_lossy(&output));
    match status.code() {
        Some(0) if output.contains("0 passed; 0 failed; 1 ignored") => bail!(Skipped("not on this system".to_owned())),
        Some(0) => ensure!(output.contains("test result: ok. 1 passed"), "the test did not run\n{output}"),
        Some(_) => bail!("{}", output.trim()),
        None => bail!("{}\nended by {status}; the time limit is {LIMIT_SECONDS} s", output.trim()),
    }
    Ok(String::new())
}
