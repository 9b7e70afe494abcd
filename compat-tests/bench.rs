//! `cargo x bench`: compares three contenders: Ottla, Apache Kafka and the floor (a minimal broker, which shows the
//! least possible cost). They take turns in each round. The results are printed as a table of medians and ratios.

pub mod commits;
pub mod compaction;
pub mod contender;
pub mod floor;
mod java_tools;
mod latency;
mod members;
mod offsets;
mod replicated;
mod rows;
mod sheet;
mod three;
mod throttled;
pub mod throughput;
mod tls;
mod transactions;
mod waiting;
mod wide;

use anyhow::{Context, Result, bail};

use crate::kit::Scratch;
use crate::options::Options;
pub use contender::Contender;
use rows::{Plan, Row};
use sheet::Sheet;

/// Runs the benchmark, prints a table of results and saves them as JSON. With `--assert`, returns true only if all
/// performance targets (aims) are met.
///
/// `--quick` is short enough to run on every change. `--only load,start` selects workloads (rows) by name prefix.
/// `--against ottla,floor` selects contenders. `--rounds N` defaults to 3, or 1 with `--quick`. `--json FILE` defaults
/// to `target/bench.json`. `--wide N` sets the partition count of the `wide` workload, a multiple of 100 (default 1000;
/// 600 with `--quick`).
///
/// # Errors
/// Invalid arguments, or a contender that fails.
pub fn bench(args: &[String]) -> Result<bool> {
    let options =
        Options::read(args, &["quick", "assert"], &["only", "against", "rounds", "json", "mib", "seconds", "wide"])?;
    let quick = options.has("quick");
    let plan = Plan {
        rounds: options.number("rounds", if quick { 1 } else { 3 })?,
        mib: options.number("mib", if quick { 256 } else { 2048 })?,
        seconds: options.number("seconds", if quick { 4 } else { 20 })?,
        partitions: if quick { 200 } else { 1000 },
        members: if quick { 50 } else { 500 },
        groups: if quick { 300 } else { 10_000 },
        offsets: if quick { 50_000 } else { 1_000_000 },
        wide: i32::try_from(options.number("wide", if quick { 600 } else { 1000 })?)?,
        keys: if quick { 300_000 } else { 5_000_000 },
    };
    let wanted: Vec<&str> = options.value("only").map_or(Vec::new(), |only| only.split(',').collect());
    let rows: Vec<Row> = Row::ALL
        .iter()
        .copied()
        .filter(|row| wanted.is_empty() || wanted.iter().any(|prefix| row.name().starts_with(prefix)))
        .collect();
    if rows.is_empty() {
        bail!("--only {wanted:?} matches no workload; the workloads are {:?}", Row::ALL.map(Row::name));
    }
    let contenders = match options.value("against") {
        Some(names) => names.split(',').map(Contender::read).collect::<Result<Vec<_>>>()?,
        None => vec![Contender::Ottla, Contender::Kafka, Contender::Floor],
    };
    let scratch = Scratch::new("bench")?;
    let mut sheet = Sheet::default();
    rows::run(scratch.path(), &plan, &rows, &contenders, &mut sheet)?;
    show(&sheet.markdown());
    let json = match options.value("json") {
        Some(path) => path.into(),
        None => crate::kit::paths::checkout()?.join("target/bench.json"),
    };
    if let Some(folder) = json.parent() {
        std::fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
    }
    std::fs::write(&json, serde_json::to_vec_pretty(&sheet.json())?)
        .with_context(|| format!("cannot write {}", json.display()))?;
    let missed = sheet.missed();
    if !options.has("assert") {
        show(&format!("{} aims missed; the results are in {}", missed.len(), json.display()));
        return Ok(true);
    }
    for aim in &missed {
        show(&format!("missed: {aim}"));
    }
    let aims = sheet.aims();
    show(&format!("{} passed, {} failed", aims - missed.len(), missed.len()));
    Ok(missed.is_empty() && aims > 0)
}

#[expect(clippy::print_stdout, reason = "the table is for the person at the terminal")]
fn show(text: &str) {
    println!("{text}");
}
