//! Runs the tests of kgo, the client package of franz-go. They are compiled into a single Go test program.

mod interrupted;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{OnceLock, PoisonError};
use std::time::Duration;

use anyhow::{Result, bail};
use checks::Need;

use super::{CheckRun, Outcome, Suite, login_port};
use crate::kit::cache::{cached, run};
use crate::kit::{Layout, go};
use crate::raw::{Connection, admin};

const MODULE: &str = include_str!("kgo/go.mod");
const SUMS: &str = include_str!("kgo/go.sum");
const PACKAGE: &str = "github.com/twmb/franz-go/pkg/kgo";

/// Number of records for kgo's ETL (consume-transform-produce) tests: a tenth of the suite's default.
const RECORDS: &str = "50000";

/// Tests that run twice in one process. Each has a subtest that is skipped until the process has fetched the broker's
/// API versions. The first run fetches them, so a skip in that run is ignored.
const TWICE: &[&str] = &["TestGroupSimple"];

/// Tests that authenticate with SASL. They use a separate listener.
const LOGINS: &[&str] = &["TestSCRAMAuth", "TestSCRAMAuthBadCredentials", "TestOAuthAuth"];

/// Tests that fail on COORDINATOR_LOAD_IN_PROGRESS, which the first group request to a new cluster can get.
const NEED_COORDINATORS: &[&str] = &["TestShareGroupOffsetsAdmin"];

/// How often a subtest that a kill has interrupted is run again.
const MORE_TRIES: usize = 5;

pub struct Kgo;

impl Suite for Kgo {
    fn name(&self) -> &'static str {
        "kgo"
    }

    fn list(&self) -> &'static str {
        include_str!("kgo/tests.txt")
    }

    fn path(&self) -> &'static str {
        "compat-tests/compat/libraries/suites/kgo/tests.txt"
    }

    fn needs(&self) -> &'static [Need] {
        &[Need::Go]
    }

    fn tests(&self) -> Result<Vec<String>> {
        let mut list = Command::new(program()?);
        // Pass a dummy address: the program needs one even to list its tests, but does not connect to it.
        list.args(["-test.list", "^Test"]).env("KGO_SEEDS", "127.0.0.1:1").env("KGO_LOG_LEVEL", "none");
        let text = run(list, &std::env::temp_dir())?;
        Ok(text.lines().filter(|line| line.starts_with("Test")).map(str::to_owned).collect())
    }

    fn broker(&self, check: &str) -> (&'static str, Layout) {
        if !LOGINS.contains(&check) {
            return ("kgo", Layout::default().with("broker.rack", "RACK1"));
        }
        let module = "org.apache.kafka.common.security";
        let mut layout = Layout::default()
            .with_listener("USERS", "SASL_PLAINTEXT", login_port("kgo"))
            .with("sasl.enabled.mechanisms", "SCRAM-SHA-256,OAUTHBEARER")
            .with(
                "listener.name.users.scram-sha-256.sasl.jaas.config",
                &format!("{module}.scram.ScramLoginModule required;"),
            )
            .with(
                "listener.name.users.oauthbearer.sasl.jaas.config",
                &format!(
                    "{module}.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=\"admin\";"
                ),
            );
        layout.users.push("SCRAM-SHA-256=[name=testuser,password=testpass]".to_owned());
        ("kgo-logins", layout)
    }

    fn run(&self, check_run: &CheckRun<'_>) -> Result<BTreeMap<String, Outcome>> {
        if NEED_COORDINATORS.contains(&check_run.check) {
            admin::wait_for_all_coordinators(&mut Connection::open(check_run.address)?)?;
        }
        let output = run_test(check_run, check_run.check)?;
        let mut outcome = outcome(&output, check_run.check);
        let interrupted = interrupted::subtests(&output, check_run.check);
        if check_run.under_kills && !interrupted.is_empty() {
            outcome = Some(run_again(check_run, &interrupted)?);
        }
        Ok(outcome.map(|outcome| (check_run.check.to_owned(), outcome)).into_iter().collect())
    }
}

/// Runs a test or a subtest, and returns the output.
fn run_test(check_run: &CheckRun<'_>, name: &str) -> Result<String> {
    let mut command = Command::new(program()?);
    // Let Go's own timeout expire first, because it prints stack traces that show where the test hangs.
    let timeout_secs = check_run.limit.saturating_sub(Duration::from_secs(1)).as_secs().max(1);
    let count = if TWICE.contains(&check_run.check) { "2" } else { "1" };
    command
        .args(["-test.run", &interrupted::pattern(name), "-test.v", "-test.count", count])
        .args(["-test.timeout", &format!("{timeout_secs}s")])
        .env("KGO_SEEDS", check_run.address)
        .env("KGO_TEST_RF", check_run.brokers.to_string())
        .env("KGO_TEST_RECORDS", RECORDS)
        .env("KGO_LOG_LEVEL", "none");
    if LOGINS.contains(&check_run.check) {
        let address = format!("localhost:{}", login_port("kgo"));
        command.env("KGO_TEST_SCRAM_SEEDS", &address).env("KGO_TEST_SCRAM", "testuser:testpass");
        command.env("KGO_TEST_OAUTH_SEEDS", &address);
    }
    let output = check_run.finish(command)?;
    let mut interruptions = check_run.interruptions.lock().unwrap_or_else(PoisonError::into_inner);
    let subtests = interrupted::subtests(&output, check_run.check);
    for error in subtests.iter().filter_map(|subtest| interrupted::error_of(&output, subtest)) {
        *interruptions.entry(error).or_default() += 1;
    }
    Ok(output)
}

/// Runs each of these subtests until it passes. Any failure that is not an interruption counts at once.
fn run_again(check_run: &CheckRun<'_>, subtests: &[&str]) -> Result<Outcome> {
    for subtest in subtests {
        if !passes_again(check_run, subtest)? {
            return Ok(Outcome::Failed);
        }
    }
    Ok(Outcome::Passed)
}

fn passes_again(check_run: &CheckRun<'_>, subtest: &str) -> Result<bool> {
    for _ in 0..MORE_TRIES {
        // The log is appended to, so keep the last one under another name.
        std::fs::rename(check_run.log(), check_run.log().with_extension("before"))?;
        let output = run_test(check_run, subtest)?;
        // The pattern also selects the subtests whose names go on from this one's.
        let interrupted = interrupted::subtests(&output, check_run.check);
        if interrupted.is_empty() {
            return Ok(outcome(&output, subtest) == Some(Outcome::Passed));
        }
        if output.contains(&format!("--- PASS: {subtest} ")) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the outcome of one test from the output of `go test -v`. If a subtest was skipped in the last run, the test
/// counts as skipped.
fn outcome(output: &str, test: &str) -> Option<Outcome> {
    if output.contains("panic: ") {
        return Some(Outcome::Failed);
    }
    let mut outcomes: BTreeMap<&str, Outcome> = BTreeMap::new();
    for line in output.lines().filter_map(|line| line.trim_start().strip_prefix("--- ")) {
        let Some((word, rest)) = line.split_once(": ") else { continue };
        let outcome = match word {
            "PASS" => Outcome::Passed,
            "SKIP" => Outcome::Skipped,
            "FAIL" => Outcome::Failed,
            _ => continue,
        };
        let name = rest.split_once(' ').map_or(rest, |(name, _)| name);
        // A later run replaces the outcome of an earlier one, unless the earlier one failed.
        if outcomes.get(name) != Some(&Outcome::Failed) {
            outcomes.insert(name, outcome);
        }
    }
    outcomes.get(test)?;
    let any = |outcome| outcomes.values().any(|it| *it == outcome);
    Some(if any(Outcome::Failed) {
        Outcome::Failed
    } else if any(Outcome::Skipped) {
        Outcome::Skipped
    } else {
        Outcome::Passed
    })
}

fn program() -> Result<PathBuf> {
    static BUILT: OnceLock<Result<PathBuf, String>> = OnceLock::new();
    match BUILT.get_or_init(|| build().map_err(|error| format!("{error:#}"))) {
        Ok(program) => Ok(program.clone()),
        Err(error) => bail!("kgo's tests cannot be built: {error}"),
    }
}

fn build() -> Result<PathBuf> {
    let dir = cached("suite-kgo", &[("go.mod", MODULE), ("go.sum", SUMS)], |here| {
        let mut go = go::go()?;
        go.args(["test", "-c", "-mod=readonly", "-o", "kgo.test", PACKAGE]).env("GOFLAGS", "");
        run(go, here).map(drop)
    })?;
    Ok(dir.join("kgo.test"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_with_a_skipped_subtest_counts_as_skipped() {
        let cases = [
            ("=== RUN   TestA\n--- PASS: TestA (0.01s)\nPASS\n", Some(Outcome::Passed)),
            ("--- PASS: TestA (0.01s)\n    --- SKIP: TestA/b (0.00s)\n", Some(Outcome::Skipped)),
            ("--- SKIP: TestA (0.01s)\nPASS\n", Some(Outcome::Skipped)),
            ("--- FAIL: TestA (0.01s)\nFAIL\n", Some(Outcome::Failed)),
            ("panic: test timed out after 1s\n", Some(Outcome::Failed)),
            ("--- PASS: TestAB (0.01s)\n", None),
            (
                "--- PASS: TestA (0s)\n    --- SKIP: TestA/b (0s)\n--- PASS: TestA (0s)\n    --- PASS: TestA/b (0s)\n",
                Some(Outcome::Passed),
            ),
            ("--- FAIL: TestA (0s)\n--- PASS: TestA (0s)\n", Some(Outcome::Failed)),
        ];
        for (output, expected) in cases {
            assert_eq!(outcome(output, "TestA"), expected, "{output}");
        }
    }
}
