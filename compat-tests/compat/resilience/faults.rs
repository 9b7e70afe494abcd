//! Runs `cargo x crash` and `cargo x hostile` as checks. Each gets a process of its own, because it may change the
//! process's mounts and limits.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use checks::{Need, Skipped, Tally};

use super::harness::Harness;
use super::{Entry, Phase, Tier};
use crate::kit::process::Process;

/// A run of a suite.
pub struct Run {
    name: &'static str,
    tier: Tier,
    needs: &'static [Need],
    /// The arguments of `cargo x`.
    args: &'static str,
    /// Further arguments that shorten the run, unless `--all` is given.
    short: &'static str,
}

const fn run(name: &'static str, tier: Tier, needs: &'static [Need], args: &'static str, short: &'static str) -> Run {
    Run { name, tier, needs, args, short }
}

const JAVA: &[Need] = &[Need::Java];
const POWER: &[Need] = &[Need::Java, Need::FileSystems];

/// The run whose nodes use the calls that macOS uses.
const PORTABLE: &str = "crash with portable system calls";

pub const CRASHES: &[Run] = &[
    run("crash of one node", Tier::Test, &[], "crash --no-java", "--quick --rounds 5"),
    run("crash in compactions", Tier::Test, &[], "crash --compaction --no-java", "--rounds 3"),
    run("crash in moves between directories", Tier::Test, &[], "crash --moves --no-java", "--rounds 3"),
    run("crash with transactions", Tier::Ci, &[], "crash --cluster --transactions --act kill", "--rounds 2"),
    run("crash of the leader and its disk", Tier::Test, &[], "crash --cluster --act torn", "--rounds 2"),
    run("crash: time of a failover", Tier::Ci, &[], "crash --cluster --act kill --rounds 5", ""),
    run(PORTABLE, Tier::Ci, &[], "crash --cluster --transactions --act kill", "--rounds 2"),
    run("crash with Kafka's producer", Tier::Ci, JAVA, "crash", "--quick --rounds 3"),
    run("crash in compactions, read by Kafka", Tier::Slice, JAVA, "crash --compaction", "--quick"),
    run("crash in moves, read by Kafka", Tier::Slice, JAVA, "crash --moves", "--quick"),
    run("crash, pause, cut and full disk", Tier::Ci, &[], "crash --cluster", "--quick"),
    run("crash, pause and cut with transactions", Tier::Ci, &[], "crash --cluster --transactions", "--quick"),
];

pub const POWER_CUTS: &[Run] = &[
    run("power cuts of one node", Tier::Ci, POWER, "crash --power", "--rounds 5"),
    run("power cuts in a cluster", Tier::Ci, POWER, "crash --cluster --power", "--rounds 2"),
];

pub const HOSTILE: &[Run] = &[
    run("hostile clients", Tier::Ci, &[Need::Kcat], "hostile", "--quick"),
    run("costly requests", Tier::All, &[], "hostile --costly", "--quick"),
];

/// The runs that bound a time, each with its flag and its tight limit in milliseconds.
const BOUNDS: &[(&str, &str, u64)] = &[
    // Ten times the promised second would let a failover pass that waits for the session timeout of 9 s.
    ("crash: time of a failover", "--max-failover-ms", 1_000),
    ("hostile clients", "--max-ms", 2_000),
    ("costly requests", "--max-ms", 100),
];
const FAILOVER_ALLOWANCE: Duration = Duration::from_secs(3);

pub fn entries(runs: &[Run]) -> Vec<Entry> {
    let entry = |run: &Run| {
        let entry = Entry::isolated(run.name, check).tier(run.tier).needs(run.needs);
        let is_bounded = BOUNDS.iter().any(|(name, ..)| *name == run.name);
        if is_bounded { entry.in_phase(Phase::Alone).bounding_time() } else { entry }
    };
    runs.iter().map(entry).collect()
}

fn check(harness: &Harness, name: &str) -> Result<String> {
    let mut runs = [CRASHES, POWER_CUTS, HOSTILE].into_iter().flatten();
    let run = runs.find(|run| run.name == name).context("there is no such run")?;
    let mut args = format!("{} {}", run.args, if harness.options.all { "" } else { run.short });
    if let Some((_, flag, tight_ms)) = BOUNDS.iter().find(|(it, ..)| *it == name) {
        let mut limit = harness.allow(Duration::from_millis(*tight_ms));
        if *flag == "--max-failover-ms" {
            limit = limit.min(FAILOVER_ALLOWANCE);
        }
        args += &format!(" {flag} {}", limit.as_millis());
    }
    let mut command = Command::new(std::env::current_exe()?);
    command.args(args.split_whitespace()).env(seed::VARIABLE, seed::get().to_string());
    command.envs((name == PORTABLE).then_some(("OTTLA_PORTABLE", "1")));
    let log = harness.folder(name)?.join("output");
    let status = Process::start(command, &log)?.wait(Duration::from_hours(24));
    let output = String::from_utf8_lossy(&std::fs::read(&log)?).into_owned();
    let mut lines = output.lines().rev().filter(|line| !line.is_empty());
    let tally = lines.next().and_then(Tally::read).filter(|_| status.is_some_and(|it| it.success()));
    let remark = lines.next().unwrap_or_default().to_owned();
    match tally {
        Some(Tally { skipped: 1.., .. }) => Err(Skipped(remark).into()),
        Some(Tally { passed: 1.., failed: 0, .. }) => Ok(remark),
        _ => bail!("`cargo x {args}` failed:\n{}", output.trim()),
    }
}
