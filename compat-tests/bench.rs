//! `cargo x bench`: compares Ottla with Apache Kafka, or with another build of itself. These contenders run one after
//! the other. The results are printed as a table of medians and ratios.

mod administration;
mod aged;
mod beside;
mod cleaning;
mod codecs;
pub mod commits;
pub mod compaction;
mod compressing;
mod connections;
pub mod contender;
mod copies;
mod crowd;
mod durable;
mod encrypted;
mod hung;
mod idle;
mod java_tools;
mod large_host;
mod latency;
mod load;
mod members;
mod mirror;
mod neighbours;
mod page;
mod plan;
mod replicated;
mod run;
mod settling;
mod share_groups;
mod sheet;
mod sizing;
mod small_batches;
pub mod stall;
mod start;
mod steady;
mod sustained;
mod three;
mod throttled;
pub mod throughput;
mod transactions;
mod wide;
mod workloads;

use std::path::Path;

use anyhow::{Context, Result, ensure};
use checks::Tally;
use checks::options::Bench;

use crate::kit::process::{machine_cpu, raise_open_files, stolen_cpu};
use crate::kit::{Scratch, paths};
pub use contender::Contender;
use plan::Plan;
use sheet::{Line, Sheet};

/// Runs the benchmark, prints a table of results and saves them as JSON. With `--assert`, returns true only if all
/// performance targets (aims) are met.
///
/// # Errors
/// Invalid arguments, or a workload that has failed. The other workloads are still run and saved.
pub fn bench(options: &Bench) -> Result<bool> {
    let plan = Plan::new(options)?;
    let workloads = workloads::select(&options.only)?;
    let contenders = options.against.iter().map(|name| Contender::read(name)).collect::<Result<Vec<_>>>()?;
    let json = match &options.json {
        Some(path) => path.clone(),
        None => paths::checkout()?.join("target/bench.json"),
    };
    if !options.quick {
        let minutes: u64 = workloads.iter().map(|workload| workload.minutes).sum();
        show(&format!("With the default options, these workloads take about {minutes} minutes on two cores."));
    }
    raise_open_files()?;
    let scratch = Scratch::new("bench")?;
    let mut sheet = Sheet::default();
    let stolen_before = stolen_cpu()?;
    let asked_before = machine_cpu()?;
    for group in workloads.chunk_by(|first, next| first.shares_brokers_with(next)) {
        run::group(&scratch.path().join("brokers"), &plan, group, &contenders, &mut sheet)?;
        save(&sheet, &json)?;
    }
    let stolen = (stolen_cpu()? - stolen_before).div_duration_f64(machine_cpu()? - asked_before) * 100.0;
    let noise = format!("A hypervisor withheld {stolen:.0} % of the CPU time that the run asked for.");
    show(&format!("{}\n{noise}", sheet.markdown()));
    if options.page {
        let arguments: Vec<String> = std::env::args().skip(1).collect();
        let method = format!("Measured by `cargo x {}`.\n{noise}", arguments.join(" "));
        for title in page::write(&paths::checkout()?.join("docs"), &sheet, &method)? {
            show(&format!("docs/performance.md has no figure for: {title}"));
        }
    }
    ensure!(sheet.failures.is_empty(), "these workloads have failed: {:#?}", sheet.failures);
    let unsettled: Vec<&Line> = sheet.lines.iter().filter(|line| !line.is_settled()).collect();
    let missed = sheet.missed();
    if !options.assert {
        show(&format!("{} aims missed, {} rows not settled; see {}", missed.len(), unsettled.len(), json.display()));
        return Ok(true);
    }
    for aim in &missed {
        show(&format!("missed: {aim}"));
    }
    for line in &unsettled {
        show(&format!("not settled: {}", line.title));
    }
    let failed = missed.len() + unsettled.len();
    let mut tally = Tally { passed: (sheet.aims() - missed.len()) as u64, failed: failed as u64, skipped: 0 };
    if options.only.is_empty() {
        let tight = std::process::Command::new(std::env::current_exe()?).args(["compat", "--tight"]).status()?;
        tally += Tally::one(tight.success());
    }
    show(&tally.to_string());
    Ok(tally.is_green() && tally.passed > 0)
}

fn save(sheet: &Sheet, path: &Path) -> Result<()> {
    if let Some(folder) = path.parent() {
        std::fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
    }
    let json = serde_json::to_vec_pretty(&sheet.json())?;
    std::fs::write(path, json).with_context(|| format!("cannot write {}", path.display()))
}

#[expect(clippy::print_stdout, reason = "the table is for the person at the terminal")]
fn show(text: &str) {
    println!("{text}");
}
