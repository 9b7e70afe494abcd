//! Builds the release binary and runs a test suite from `compat-tests` against it.

use anyhow::Result;

use crate::setup;
use crate::shell;
use crate::tally::{Failures, Tally};

/// Runs `cargo x compat|bench|crash|hostile ARGS`. The arguments are passed on unchanged.
///
/// # Errors
/// If a program cannot be started.
pub fn run(command_name: &str, args: &[String], failures: &mut Failures) -> Result<Tally> {
    let skip_build = args.iter().any(|word| word == "--address" || word == "--list")
        || args.windows(2).any(|pair| pair == ["--against", "kafka"]) && command_name == "compat";
    let needs_kerberos =
        command_name == "compat" && args.iter().any(|word| word == "--all" || word.contains("kerberos"));
    if !args.iter().any(|word| word == "--list") && !setup::setup(needs_kerberos)? {
        return Ok(Tally::one(false));
    }
    let mut build = shell::cargo(&["build", "--quiet", "--release", "--package", "cli"])?;
    if needs_kerberos {
        build.args(["--features", "gssapi"]);
    }
    if !skip_build && !shell::succeeds(build)? {
        return Ok(Tally::one(false));
    }
    if !skip_build {
        match std::env::var("OTTLA") {
            Ok(program) => println!("program: {program}, from the environment variable OTTLA"),
            Err(_) => println!("program: target/release/ottla, built with the profile `release`"),
        }
    }
    // Build the test harness in release mode too: unoptimized load generators would be the bottleneck.
    let mut command = shell::cargo(&["run", "--quiet", "--release", "--package", "compat-tests", "--bin", "judge"])?;
    command.arg("--").arg(command_name).args(args);
    let mut last_tally = None;
    let succeeded = shell::watched(command, |line| {
        last_tally = Tally::read(line).or(last_tally);
        failures.read(line);
    })?;
    Ok(last_tally.unwrap_or_default().with_exit(succeeded))
}
