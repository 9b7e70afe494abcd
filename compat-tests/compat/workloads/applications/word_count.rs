//! Kafka Streams with `exactly_once_v2`: two instances count words. For each word, the output topic must contain the
//! running counts 1, 2, 3, ... with no gaps or duplicates. The instances form a classic group, or a streams group
//! (KIP-1071) with one standby for each task.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use seed::Dice;
use serde_json::json;

use super::super::harness::Harness;
use super::{output, program};
use crate::compat::support::kills;
use crate::crash::node_failures::state;
use crate::kit::Stopwatch;
use crate::kit::process::Process;
use crate::pause;
use crate::raw::Connection;
use crate::schema::json::call;
use crate::wait::{self, ready_if};

const PARTITIONS: i32 = 4;
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(60);
const LINES_PER_SECOND: u32 = 250;
const WORDS_PER_LINE: usize = 4;
const DIFFERENT_WORDS: u64 = 100;
/// With these settings, the tasks of a killed instance soon move to their standbys.
const STREAMS_GROUPS: &[(&str, &str)] = &[
    ("group.streams.num.standby.replicas", "1"),
    ("group.streams.min.session.timeout.ms", "15000"),
    ("group.streams.session.timeout.ms", "15000"),
    ("group.streams.min.heartbeat.interval.ms", "1000"),
    ("group.streams.heartbeat.interval.ms", "1000"),
];

pub fn run(harness: &Harness, name: &str, protocol: &str) -> Result<String> {
    let dir = harness.folder(name)?;
    let mut nodes = kills::start_with(harness.options.against, &dir, STREAMS_GROUPS)?;
    let addresses = nodes.address_list();
    let mut connection = Connection::open(addresses.first().context("no nodes")?)?;
    for topic in ["lines", "counts"] {
        state::create(&mut connection, topic, PARTITIONS)?;
    }
    let addresses = addresses.join(",");
    let instance = |name: &str| start(&addresses, &dir, name, protocol);
    let first = instance("first")?;
    let second = instance("second")?;
    let duration = Duration::from_secs(if harness.options.all { 300 } else { 30 });
    let ((expected, third), kills) = kills::during(&mut nodes, || {
        let mut load = Load::start(&addresses, &dir)?;
        load.write_for(duration / 2)?;
        // Kill one instance and start another, so that tasks must move and restore their state from the changelog.
        second.kill();
        let third = instance("third")?;
        load.write_for(duration / 2)?;
        Ok((load.end()?, third))
    })?;
    let total: usize = expected.values().sum();
    let instances = [first, third];
    output::wait_for(&addresses, "counts", total, || instances.iter().try_for_each(Process::ensure_running))?;
    if protocol == "streams" {
        wait_for_standbys(&addresses)?;
    }
    for instance in instances {
        let status = instance.terminate(STOP_TIMEOUT)?;
        // The JVM exits with code 143 after SIGTERM.
        ensure!(status.code() == Some(143), "an instance ended with {status}:\n{}", instance.log_tail());
    }
    let counts = counts(&addresses)?;
    ensure!(counts == expected, "counted {counts:?} instead of {expected:?}");
    Ok(format!("counted {total} words while brokers were killed {kills} times"))
}

/// Waits until a coordinator describes a stable streams group in which two members have standby tasks.
fn wait_for_standbys(addresses: &str) -> Result<()> {
    wait::until(DELIVERY_TIMEOUT, || {
        let mut lines = Vec::new();
        for address in addresses.split(',') {
            lines.extend(call(&mut Connection::open(address)?, 89, 0, &json!({"GroupIds": ["word-count"]}))?.lines());
        }
        let standbys = lines.iter().filter(|line| line.contains("].assignment.standbytasks[0].subtopologyid")).count();
        let is_stable = lines.iter().any(|line| line.ends_with("groupstate: \"Stable\""));
        ready_if!(standbys == 2 && is_stable, "the group has no standbys:\n{}", lines.join("\n"))
    })
}

/// Returns the last count of each word. Fails unless each count is 1 more than the one before.
pub fn counts(addresses: &str) -> Result<BTreeMap<String, usize>> {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for record in output::committed(addresses, "counts")? {
        let count = counts.entry(record.key.clone()).or_default();
        *count += 1;
        ensure!(
            record.value == count.to_string(),
            "a word with count {} was not incremented by 1: {record:?}",
            *count - 1
        );
    }
    Ok(counts)
}

/// Starts an instance with an empty state directory. `protocol` is its `group.protocol`.
pub fn start(addresses: &str, dir: &Path, name: &str, protocol: &str) -> Result<Process> {
    let mut java = program::word_count()?;
    java.args([addresses, "lines", "counts"]).arg(dir.join(format!("{name}-state"))).arg(protocol);
    Process::start(java, &dir.join(format!("{name}.txt")))
}

/// An idempotent producer that writes lines of random words, and counts the words that it has written.
struct Load {
    kcat: Process,
    lines: std::io::PipeWriter,
    rng: Dice,
    counts: BTreeMap<String, usize>,
}

impl Load {
    fn start(addresses: &str, dir: &Path) -> Result<Self> {
        let mut kcat = Command::new("kcat");
        kcat.args(["-P", "-b", addresses, "-t", "lines", "-X", "enable.idempotence=true", "-X", "linger.ms=5"]);
        let (kcat, lines, _) = Process::start_piped(kcat, &dir.join("kcat.txt"))?;
        Ok(Self { kcat, lines, rng: Dice::seeded(), counts: BTreeMap::new() })
    }

    fn write_for(&mut self, duration: Duration) -> Result<()> {
        let since = Stopwatch::start();
        let interval = Duration::from_secs(1) / LINES_PER_SECOND;
        for at in (0..).map(|n| interval * n).take_while(|at| *at < duration) {
            pause::until(since, at);
            let words: Vec<String> =
                (0..WORDS_PER_LINE).map(|_| format!("word-{}", self.rng.below(DIFFERENT_WORDS))).collect();
            writeln!(self.lines, "{}", words.join(" ")).with_context(|| self.kcat.log_tail())?;
            words.into_iter().for_each(|word| *self.counts.entry(word).or_default() += 1);
        }
        Ok(())
    }

    /// Waits until all lines are acknowledged. Returns the number of times that each word was written.
    fn end(self) -> Result<BTreeMap<String, usize>> {
        drop(self.lines);
        let status = self.kcat.wait(DELIVERY_TIMEOUT);
        ensure!(status.is_some_and(|it| it.success()), "kcat ended with {status:?}:\n{}", self.kcat.log_tail());
        Ok(self.counts)
    }
}
