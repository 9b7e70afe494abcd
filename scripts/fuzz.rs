//! `cargo x fuzz`: builds the fuzz targets with coverage counters, using the stable compiler. Then runs each target,
//! starting from its stored corpus.

use anyhow::{Context, Result};
use checks::{Need, Tally, need, paths, shell};

const TARGETS: [&str; 2] = ["frame", "batch"];
const DEFAULT_SECONDS: u64 = 30;

/// The compiler flags of cargo-fuzz, without the address sanitizer, which needs a nightly compiler. The sanitizer is
/// not needed: the fuzzed workspace crates have no unsafe code, and libFuzzer enforces its own memory limits.
const FLAGS: &str = "-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 \
    -Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table \
    -Cllvm-args=-sanitizer-coverage-trace-compares";

#[derive(Default, clap::Args)]
pub struct Options {
    /// Only these targets
    #[arg(value_parser = TARGETS)]
    targets: Vec<String>,
    /// The duration for each target [default: 30]
    #[arg(long, value_name = "N")]
    seconds: Option<u64>,
}

/// Runs `cargo x fuzz`. Inputs that cause a crash are stored in `fuzz/artifacts`.
///
/// # Errors
/// A program cannot be started.
pub fn fuzz(options: &Options) -> Result<Tally> {
    need::require(&[Need::Cxx])?;
    let (seconds, chosen) = (options.seconds.unwrap_or(DEFAULT_SECONDS), &options.targets);
    let (dir, target_dir) = (paths::checkout()?.join("fuzz"), paths::target()?.join("fuzz"));
    let triple = triple()?;
    let mut build = shell::cargo(&["build", "--quiet", "--release", "--locked", "--manifest-path", "fuzz/Cargo.toml"])?;
    // Pass `--target` explicitly, so that Cargo does not apply the coverage flags to build scripts.
    build.args(["--target", &triple]).arg("--target-dir").arg(&target_dir).env("RUSTFLAGS", FLAGS);
    if !shell::succeeds(build)? {
        return Ok(Tally::one(false));
    }
    let mut tally = Tally::default();
    for target in TARGETS.iter().filter(|target| chosen.is_empty() || chosen.iter().any(|it| it == *target)) {
        let (new_inputs, artifacts) = (target_dir.join("corpus").join(target), dir.join("artifacts").join(target));
        std::fs::create_dir_all(&new_inputs)?;
        std::fs::create_dir_all(&artifacts)?;
        let mut run = shell::program(target_dir.join(&triple).join("release").join(target), &[])?;
        run.arg(format!("-max_total_time={seconds}"))
            .args(["-max_len=65536", "-timeout=10", "-rss_limit_mb=512", "-malloc_limit_mb=128", "-verbosity=0"])
            // libFuzzer takes 32 bits, and draws a seed of its own for 0.
            .arg(format!("-seed={}", (seed::get() % (1 << 32)).max(1)))
            .arg("-print_final_stats=1")
            .arg(format!("-artifact_prefix={}/", artifacts.display()))
            // libFuzzer writes new inputs to the first folder, so the stored corpus goes second and stays unchanged.
            .args([new_inputs, dir.join("corpus").join(target)]);
        // Log to a file, and print it only on failure: libFuzzer's output ends with a dictionary of thousands of lines.
        let output = target_dir.join(format!("{target}.log"));
        run.stderr(std::fs::File::create(&output)?);
        let succeeded = shell::succeeds(run)?;
        if !succeeded {
            println!("{}", String::from_utf8_lossy(&std::fs::read(&output)?));
            println!("run it alone: {}={} cargo x fuzz {target}", seed::VARIABLE, seed::get());
        }
        println!("fuzz {target}: {}", if succeeded { "ok" } else { "FAILED" });
        tally += Tally::one(succeeded);
    }
    println!("{tally}");
    Ok(tally)
}

/// Returns the target triple of this machine.
fn triple() -> Result<String> {
    let version = shell::output(shell::program("rustc", &["--version", "--verbose"])?)?;
    let line = version.lines().find_map(|line| line.strip_prefix("host: "));
    Ok(line.context("rustc did not print its host triple")?.to_owned())
}
