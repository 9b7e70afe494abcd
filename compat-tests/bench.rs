//! `cargo x bench`: compares three contenders: Ottla, Apache Kafka and the floor (a minimal broker, which shows the
//! least possible cost). They take turns in each round. The results are printed as a table of medians and ratios.

mod beside;
pub mod commits;
pub mod compaction;
pub mod contender;
mod crowd;
pub mod floor;
mod hung;
mod java_tools;
mod latency;
mod members;
mod mirror;
mod offsets;
mod page;
mod replicated;
mod rows;
mod scale;
mod share_groups;
mod sheet;
mod sizing;
pub mod stall;
mod sustained;
mod three;
mod throttled;
pub mod throughput;
mod tiers;
mod tls;
mod transactions;
mod waiting;
mod wide;

use anyhow::{Context, Result, bail};
use checks::Tally;
use checks::options::Bench;

use crate::kit::Scratch;
use crate::kit::process::{machine_cpu, stolen_cpu};
pub use contender::Contender;
use rows::{Plan, Row};
use sheet::Sheet;

/// Runs the benchmark, prints a table of results and saves them as JSON. With `--assert`, returns true only if all
/// performance targets (aims) are met.
///
/// # Errors
/// Invalid arguments, or a contender that fails.
pub fn bench(options: &Bench) -> Result<bool> {
    let quick = options.quick;
    let plan = Plan {
        rounds: options.rounds.unwrap_or(if quick { 1 } else { 3 }),
        mib: options.mib.unwrap_or(if quick { 256 } else { 2048 }),
        seconds: options.seconds.unwrap_or(if quick { 4 } else { 20 }),
        partitions: if quick { 200 } else { 1000 },
        members: if quick { 50 } else { 500 },
        groups: if quick { 300 } else { 10_000 },
        offsets: if quick { 50_000 } else { 1_000_000 },
        wide: options.wide.unwrap_or(if quick { 600 } else { 1000 }),
        keys: if quick { 300_000 } else { 5_000_000 },
        scale: options.scale.unwrap_or(10_000),
    };
    let wanted = &options.only;
    let rows: Vec<Row> = Row::ALL
        .iter()
        .copied()
        .filter(|row| wanted.is_empty() || wanted.iter().any(|prefix| row.name().starts_with(prefix)))
        .collect();
    if rows.is_empty() {
        bail!("--only {wanted:?} matches no workload; the workloads are {:?}", Row::ALL.map(Row::name));
    }
    let contenders = options.against.iter().map(|name| Contender::read(name)).collect::<Result<Vec<_>>>()?;
    let scratch = Scratch::new("bench")?;
    let mut sheet = Sheet::default();
    let before = (stolen_cpu()?, machine_cpu()?);
    let outcome = rows::run(scratch.path(), &plan, &rows, &contenders, &mut sheet);
    let stolen = (stolen_cpu()? - before.0).div_duration_f64(machine_cpu()? - before.1) * 100.0;
    let noise = format!("A hypervisor withheld {stolen:.0} % of the CPU time that the run asked for.");
    show(&format!("{}\n{noise}", sheet.markdown()));
    let json = match &options.json {
        Some(path) => path.clone(),
        None => crate::kit::paths::checkout()?.join("target/bench.json"),
    };
    if let Some(folder) = json.parent() {
        std::fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
    }
    std::fs::write(&json, serde_json::to_vec_pretty(&sheet.json())?)
        .with_context(|| format!("cannot write {}", json.display()))?;
    outcome?;
    if options.page {
        let arguments: Vec<String> = std::env::args().skip(1).collect();
        page::write(
            &crate::kit::paths::checkout()?.join("docs"),
            &sheet,
            &format!("cargo x {}", arguments.join(" ")),
            &noise,
        )?;
    }
    let missed = sheet.missed();
    if !options.assert {
        show(&format!("{} aims missed; the results are in {}", missed.len(), json.display()));
        return Ok(true);
    }
    for aim in &missed {
        show(&format!("missed: {aim}"));
    }
    let mut tally = Tally { passed: (sheet.aims() - missed.len()) as u64, failed: missed.len() as u64, skipped: 0 };
    if wanted.is_empty() {
        let tight = std::process::Command::new(std::env::current_exe()?).args(["compat", "--tight"]).status()?;
        tally += Tally::one(tight.success());
    }
    show(&tally.to_string());
    Ok(tally.is_green() && tally.passed > 0)
}

#[expect(clippy::print_stdout, reason = "the table is for the person at the terminal")]
fn show(text: &str) {
    println!("{text}");
}
