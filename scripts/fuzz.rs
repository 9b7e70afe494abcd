//! `cargo x fuzz`: builds the fuzzer with coverage counters, using the stable compiler. Then runs each target, starting
//! from its stored corpus.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use checks::journal::Journal;
use checks::{Check, Need, Report, Tally, need, paths, shell};

/// The compiler flags of cargo-fuzz, without the address sanitizer, which needs a nightly compiler. The sanitizer is
/// not needed: the fuzzed workspace crates have no unsafe code, and libFuzzer enforces its own memory limits.
const FLAGS: &str = "-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 \
    -Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table \
    -Cllvm-args=-sanitizer-coverage-trace-compares";

#[derive(clap::Args)]
pub struct Options {
    /// Only these targets; each has a folder in fuzz/corpus
    pub targets: Vec<String>,
    /// The duration for each target
    #[arg(long, value_name = "N", default_value_t = 30)]
    pub seconds: u64,
}

/// Runs `cargo x fuzz`. Inputs that cause a crash are stored in `fuzz/artifacts`.
///
/// # Errors
/// There is no such target, or the fuzzer cannot be built.
pub fn fuzz(options: &Options, journal: Option<&Journal>) -> Result<Tally> {
    need::require(&[Need::Cxx])?;
    let mut targets = checks::select(targets()?, &options.targets, |target| target)?;
    if let Some(journal) = journal {
        targets = journal.pending(targets, |target| target)?;
    }
    let (fuzzer, seconds) = (&build()?, options.seconds);
    let mut checks = Vec::new();
    for target in &targets {
        let check = Check::new(target, move || run(fuzzer, target, seconds));
        checks.push(Check { limit: check.limit + Duration::from_secs(seconds), ..check });
    }
    let report = Report::of(format!("cargo x fuzz --seconds {seconds}")).noting(journal);
    report.run(&checks, 1);
    Ok(report.conclude())
}

fn targets() -> Result<Vec<String>> {
    let mut names = Vec::new();
    for folder in std::fs::read_dir(paths::checkout()?.join("fuzz/corpus"))? {
        names.push(folder?.file_name().to_string_lossy().into_owned());
    }
    names.sort();
    Ok(names)
}

fn build() -> Result<PathBuf> {
    let (target_dir, triple) = (paths::target()?.join("fuzz"), triple()?);
    let mut build = shell::cargo(&["build", "--quiet", "--release", "--locked", "--manifest-path", "fuzz/Cargo.toml"])?;
    // Pass `--target` explicitly, so that Cargo does not apply the coverage flags to build scripts.
    build.args(["--target", &triple]).arg("--target-dir").arg(&target_dir).env("RUSTFLAGS", FLAGS);
    ensure!(shell::succeeds(build)?, "the fuzzer cannot be built");
    Ok(target_dir.join(triple).join("release/fuzz"))
}

/// Runs one target, and returns the number of inputs that it has tried.
fn run(fuzzer: &Path, target: &str, seconds: u64) -> Result<String> {
    let (dir, new_inputs) = (paths::checkout()?.join("fuzz"), paths::target()?.join("fuzz/corpus").join(target));
    let artifacts = dir.join("artifacts").join(target);
    std::fs::create_dir_all(&new_inputs)?;
    std::fs::create_dir_all(&artifacts)?;
    let mut run = shell::program(fuzzer, &[])?;
    run.env("OTTLA_FUZZ_TARGET", target)
        .arg(format!("-max_total_time={seconds}"))
        .args(["-max_len=65536", "-timeout=10", "-rss_limit_mb=512", "-malloc_limit_mb=128", "-verbosity=0"])
        // libFuzzer takes 32 bits, and draws a seed of its own for 0.
        .arg(format!("-seed={}", (seed::get() % (1 << 32)).max(1)))
        .arg("-print_final_stats=1")
        .arg(format!("-artifact_prefix={}/", artifacts.display()))
        // libFuzzer writes new inputs to the first folder, so the stored corpus goes second and stays unchanged.
        .args([new_inputs, dir.join("corpus").join(target)]);
    let output = run.output()?;
    let log = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{}", log.trim());
    let tried = log.lines().find_map(|line| line.strip_prefix("stat::number_of_executed_units:"));
    Ok(format!("{} inputs", tried.context("libFuzzer printed no statistics")?.trim()))
}

/// Returns the target triple of this machine.
fn triple() -> Result<String> {
    let version = shell::output(shell::program("rustc", &["--version", "--verbose"])?)?;
    let line = version.lines().find_map(|line| line.strip_prefix("host: "));
    Ok(line.context("rustc did not print its host triple")?.to_owned())
}
