//! Runs rust-rdkafka's integration tests, built from the published crate.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use anyhow::{Context, Result, bail};
use checks::Need;
use serde_json::Value;

use super::{CheckRun, Outcome, Suite};
use crate::kit::Layout;
use crate::kit::cache::{cached, run};

const MANIFEST: &str = include_str!("rust_rdkafka/fetch.toml");

/// The helper module that every test file includes. The suite does not run the tests in this module.
const SHARED: &str = "utils";

pub struct RustRdkafka;

impl Suite for RustRdkafka {
    fn name(&self) -> &'static str {
        "rust-rdkafka"
    }

    fn list(&self) -> &'static str {
        include_str!("rust_rdkafka/tests.txt")
    }

    fn path(&self) -> &'static str {
        "compat-tests/compat/libraries/suites/rust_rdkafka/tests.txt"
    }

    fn needs(&self) -> &'static [Need] {
        &[Need::Librdkafka]
    }

    fn tests(&self) -> Result<Vec<String>> {
        let mut tests = Vec::new();
        for program in std::fs::read_dir(programs()?)? {
            let program = program?;
            let file = program.file_name().to_string_lossy().into_owned();
            let mut list = Command::new(program.path());
            list.args(["--list", "--format", "terse"]);
            let text = run(list, &programs()?)?;
            let names = text.lines().filter_map(|line| line.strip_suffix(": test"));
            let own = names.filter(|name| !name.starts_with(&format!("{SHARED}::")));
            tests.extend(own.map(|name| format!("{file}::{name}")));
        }
        Ok(tests)
    }

    fn broker(&self, _: &str) -> (&'static str, Layout) {
        // The tests assume broker id 0 and three partitions per topic. Their records are dated 1970, so also turn off
        // time-based retention.
        let layout = Layout { node_id: 0, ..Layout::default() }.with("log.retention.ms", "-1");
        ("rust-rdkafka", layout.with("num.partitions", "3").with("broker.rack", "RACK1"))
    }

    fn run(&self, check_run: &CheckRun<'_>) -> Result<BTreeMap<String, Outcome>> {
        let (file, test) = check_run.check.split_once("::").context("the check is not named FILE::TEST")?;
        let mut command = Command::new(programs()?.join(file));
        command
            .args(["--exact", test, "--nocapture", "--test-threads", "1"])
            .env("KAFKA_HOST", check_run.address)
            .env("KAFKA_VERSION", "4.3")
            .env("RUST_LOG", "warn")
            .env("RUST_BACKTRACE", "0");
        let output = check_run.finish(command)?;
        Ok(outcome(&output).map(|outcome| (check_run.check.to_owned(), outcome)).into_iter().collect())
    }
}

/// Parses libtest's output for a single test, and returns that test's outcome.
fn outcome(output: &str) -> Option<Outcome> {
    let result = output.lines().rev().find_map(|line| line.strip_prefix("test result: "))?;
    Some(match result {
        _ if result.starts_with("ok. 1 passed") => Outcome::Passed,
        _ if result.starts_with("ok. ") => Outcome::Skipped,
        _ => Outcome::Failed,
    })
}

/// Returns the directory of the test programs, one per test file.
fn programs() -> Result<PathBuf> {
    static BUILT: OnceLock<Result<PathBuf, String>> = OnceLock::new();
    match BUILT.get_or_init(|| build().map_err(|error| format!("{error:#}"))) {
        Ok(dir) => Ok(dir.clone()),
        Err(error) => bail!("rust-rdkafka's tests cannot be built: {error}"),
    }
}

fn build() -> Result<PathBuf> {
    let dir = cached("suite-rust-rdkafka", &[("Cargo.toml", MANIFEST), ("fetch.rs", "")], |build_dir| {
        let metadata = run(cargo(&["metadata", "--format-version", "1"]), build_dir)?;
        let metadata: Value = serde_json::from_str(&metadata).context("cargo metadata printed no JSON")?;
        let packages = metadata.get("packages").and_then(Value::as_array).context("the metadata lists no packages")?;
        let rdkafka = packages.iter().find(|it| it["name"] == "rdkafka").context("no package rdkafka")?;
        let manifest = Path::new(rdkafka["manifest_path"].as_str().context("rdkafka has no manifest path")?);
        let mut copy = Command::new("cp");
        copy.arg("-R").arg(manifest.parent().context("the manifest has no parent directory")?).arg("crate");
        run(copy, build_dir)?;
        let mut test = cargo(&["test", "--locked", "--no-run", "--test", "*", "--message-format", "json"]);
        // Use a separate target directory, not one inherited from the environment or a configuration file.
        test.env("CARGO_TARGET_DIR", build_dir.join("target"));
        let messages = run(test, &build_dir.join("crate"))?;
        std::fs::create_dir(build_dir.join("bin"))?;
        for message in messages.lines() {
            let message: Value = serde_json::from_str(message)?;
            if let (Some(program), Some(name)) = (message["executable"].as_str(), message["target"]["name"].as_str()) {
                std::fs::copy(program, build_dir.join("bin").join(name))?;
            }
        }
        std::fs::remove_dir_all(build_dir.join("target"))?;
        Ok(std::fs::remove_dir_all(build_dir.join("crate"))?)
    })?;
    Ok(dir.join("bin"))
}

fn cargo(args: &[&str]) -> Command {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.args(args).env_remove("CARGO_TARGET_DIR").env_remove("RUSTFLAGS");
    cargo
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignored_and_missing_tests_do_not_count_as_passed() {
        let cases = [
            ("test result: ok. 1 passed; 0 failed; 0 ignored; 0 measured", Some(Outcome::Passed)),
            ("test result: ok. 0 passed; 0 failed; 1 ignored; 0 measured", Some(Outcome::Skipped)),
            ("test result: FAILED. 0 passed; 1 failed; 0 ignored", Some(Outcome::Failed)),
            ("running 1 test\n", None),
        ];
        for (output, expected) in cases {
            assert_eq!(outcome(output), expected, "{output}");
        }
    }
}
