//! Runs a script of commands against two brokers and compares the outputs.
//!
//! A line has one command: the short name of one of Kafka's tools with its arguments, or one of
//! - `produce TOPIC PARTITION COUNT [CODEC]`: produces records with kcat;
//! - `transaction ID TOPIC END`: writes a transaction to partition 0. END is `commit`, `abort`, `open`,
//!   or `hanging` (open, but the partition was never added to the transaction);
//! - `request KEY VERSION JSON`: sends a request in a flexible version, and prints the response;
//! - `ottla ARGS`: runs a command of `ottla` against the broker;
//! - `file NAME TEXT`: writes a file. In later arguments, `{dir}` stands for the file's directory, and `{data}-0` and
//!   `{data}-1` for the broker's log directories;
//! - `save NAME COMMAND`: runs a command and also writes its output to a file;
//! - `member NAME ARGS`: starts a console consumer that runs in parallel with the following commands;
//!   `share-member` starts a share consumer;
//! - `ended NAME`: waits for that consumer to end and returns its output;
//! - `kill NODE`, `stop NODE`, `start NODE`: kills, stops or starts a node of a cluster;
//! - `await REGEX COMMAND`: repeats a command until its output matches.

mod runner;

use std::time::Duration;

use anyhow::{Result, bail};

use super::differences::ignored_lines;
use super::harness::{Harness, Target};
use crate::kit::Stopwatch;
use crate::pause;
use runner::ScriptRunner;
pub use runner::sort_isr;

/// Minimum number of times a read-only command is run before a difference is reported. Apache Kafka's metadata may be
/// briefly stale, so only a persistent difference counts.
const ATTEMPTS: usize = 6;
/// Minimum time to keep retrying. Otherwise a fast `ottla` command could use up all its attempts during a single GC
/// pause of Apache Kafka.
const RETRY_TIME: Duration = Duration::from_secs(10);

/// Runs the script line by line on the broker under test (`tested`) and on Apache Kafka (`reference`). Reports every
/// output that differs.
#[expect(clippy::print_stdout, reason = "--show is for the person at the terminal")]
pub fn compare(harness: &Harness, name: &str, script: &str, tested: &Target, reference: &Target) -> Result<String> {
    let lines: Vec<&str> = script.lines().map(str::trim).filter(|it| !it.is_empty() && !it.starts_with('#')).collect();
    let tested = ScriptRunner::new(&harness.tools, tested, harness.folder(name)?);
    let reference = ScriptRunner::new(&harness.tools, reference, harness.folder(name)?);
    let ignored = ignored_lines(name)?;
    let mut faults = Vec::new();
    let mut compared = 0;
    for line in lines {
        let (mut attempts, since) = (0, Stopwatch::start());
        let (ours, theirs) = loop {
            attempts += 1;
            let (ours, theirs) = std::thread::scope(|scope| {
                let theirs = scope.spawn(|| reference.output(line, &ignored));
                (tested.output(line, &ignored), theirs.join())
            });
            let Ok(theirs) = theirs else { bail!("the thread that ran `{line}` against Apache Kafka panicked") };
            let (ours, theirs) = (ours?, theirs?);
            let is_persistent = attempts >= ATTEMPTS && since.left_of(RETRY_TIME).is_none();
            if ours == theirs || is_persistent || !is_read_only(line) {
                break (ours, theirs);
            }
            pause::short();
        };
        compared += 1;
        if harness.options.show {
            println!("> {line}\n{ours}");
        }
        if ours != theirs {
            faults.push(format!("`{line}`\n{}", difference(&theirs, &ours)));
        }
    }
    if !faults.is_empty() {
        bail!("{} of {compared} outputs differ (-: Apache Kafka, +: tested)\n{}", faults.len(), faults.join("\n"));
    }
    Ok(format!("compared {compared} outputs and found no difference"))
}

/// Returns true if the command can be repeated without side effects.
fn is_read_only(line: &str) -> bool {
    let tool = line.split_whitespace().next().unwrap_or_default();
    match tool {
        "member" | "share-member" | "share-consume" | "ended" => false,
        // A consumer in a group commits offsets, so it must not be run again.
        "consume" => !line.contains("--group"),
        "kill" | "stop" | "start" | "transaction" | "request" => false,
        "ottla" if line.starts_with("ottla consume ") => !line.contains("--group"),
        "ottla" => {
            let verbs = [" list", " describe", " get", " diff", " why", " consume", " producers", " hanging"];
            verbs.iter().any(|verb| line.contains(verb))
        }
        "transactions" => !line.contains(" abort ") && !line.contains("forceTerminate"),
        "quorum" | "quorum-by" | "offsets" | "log-dirs" | "api-versions" => true,
        _ => {
            (line.contains(" describe") || line.contains("--describe") || line.contains("--list"))
                && !line.contains("--alter")
        }
    }
}

/// Returns the lines that only one side has, or the first place where the order differs.
pub fn difference(theirs: &str, ours: &str) -> String {
    let (theirs, ours): (Vec<&str>, Vec<&str>) = (theirs.lines().collect(), ours.lines().collect());
    let missing = theirs.iter().filter(|line| !ours.contains(line)).map(|line| format!("    - {line}"));
    let added = ours.iter().filter(|line| !theirs.contains(line)).map(|line| format!("    + {line}"));
    let mut lines: Vec<String> = missing.chain(added).collect();
    if lines.is_empty() {
        let first = theirs.iter().zip(&ours).position(|(theirs, ours)| theirs != ours);
        let first = first.unwrap_or_else(|| theirs.len().min(ours.len()));
        let around = |sign: char, lines: &[&str]| -> Vec<String> {
            lines.iter().skip(first.saturating_sub(3)).take(8).map(|line| format!("    {sign} {line}")).collect()
        };
        lines.push(format!("    the same lines, but reordered or repeated, from line {} on", first + 1));
        lines.extend(around('-', &theirs));
        lines.extend(around('+', &ours));
    }
    let more = lines.len().saturating_sub(40);
    lines.truncate(40);
    if more > 0 {
        lines.push(format!("    and {more} more"));
    }
    lines.join("\n")
}
