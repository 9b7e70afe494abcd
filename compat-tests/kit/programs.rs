//! Runs a command-line client, either kcat (which is built on librdkafka) or `ottla` itself, and captures its output.

use std::ffi::OsStr;
use std::io::Write;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result};
use checks::TimeLimit;

use super::paths;
use super::tools::Output;

/// Runs kcat with these arguments and this stdin.
///
/// # Errors
/// kcat is missing. If it runs and fails, that is reported in [`Output::status`] instead.
pub fn kcat(address: &str, args: &[&str], input: &[u8]) -> Result<Output> {
    let args = [&["-b", address], args].concat();
    run(OsStr::new("kcat"), &args, input).context("kcat cannot be run: `cargo x setup` installs it")
}

/// Runs a command of `ottla` with these arguments and this stdin.
///
/// # Errors
/// `ottla` has not been built. If the program runs and fails, that is reported in [`Output::status`] instead.
pub fn ottla(args: &[&str], input: &[u8]) -> Result<Output> {
    run(paths::ottla()?.as_os_str(), args, input)
}

fn run(program: &OsStr, args: &[&str], input: &[u8]) -> Result<Output> {
    let mut command = Command::new(program);
    command.args(args).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let _limit = TimeLimit::on(&mut command, Duration::from_secs(60))?;
    let mut child = command.spawn()?;
    let mut stdin = child.stdin.take().context("the program has no stdin")?;
    let input = input.to_owned();
    // Ignore write errors: the program may exit before it has read all input, and its exit status shows whether it
    // failed.
    let writer = std::thread::spawn(move || drop(stdin.write_all(&input)));
    let output = child.wait_with_output()?;
    // Ignore the result: the writer thread never panics.
    let _ = writer.join();
    Ok(Output {
        status: output.status.code().unwrap_or(-1),
        stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
        stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
    })
}
