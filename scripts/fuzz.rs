//! `cargo x fuzz`: builds the fuzz targets with coverage counters, using the stable compiler. Then runs each target,
//! starting from its stored corpus.

use anyhow::{Context, Result, bail};

use crate::tally::Tally;
use crate::{paths, shell};

const TARGETS: &[&str] = &["frame", "batch"];

/// The compiler flags of cargo-fuzz, without the address sanitizer, which needs a nightly compiler. The sanitizer is
/// not needed: the fuzzed workspace crates have no unsafe code, and libFuzzer enforces its own memory limits.
const FLAGS: &str = "-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 \
    -Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table \
    -Cllvm-args=-sanitizer-coverage-trace-compares";

/// Runs `cargo x fuzz [--seconds N] [TARGETS]`: each target for N seconds (default 30). Inputs that cause a crash are
/// stored in `fuzz/artifacts`.
///
/// # Errors
/// If the arguments are invalid, or a program cannot be started.
pub fn fuzz(args: &[String]) -> Result<Tally> {
    let (mut seconds, mut chosen) = (30u64, Vec::new());
    let mut args = args.iter();
    while let Some(word) = args.next() {
        if word == "--seconds" {
            seconds = args.next().context("--seconds needs a number")?.parse()?;
        } else if TARGETS.contains(&word.as_str()) {
            chosen.push(word.as_str());
        } else {
            bail!("there is no fuzz target {word}; the targets are {TARGETS:?}");
        }
    }
    let dir = paths::checkout()?.join("fuzz");
    let triple = triple()?;
    let mut build = shell::cargo(&["build", "--quiet", "--release", "--locked", "--manifest-path", "fuzz/Cargo.toml"])?;
    // Pass `--target` explicitly, so that Cargo does not apply the coverage flags to build scripts.
    build.args(["--target", &triple]).arg("--target-dir").arg(dir.join("target")).env("RUSTFLAGS", FLAGS);
    if !shell::succeeds(build)? {
        return Ok(Tally::one(false));
    }
    let mut tally = Tally::default();
    for target in TARGETS.iter().filter(|target| chosen.is_empty() || chosen.contains(*target)) {
        let (new_inputs, artifacts) = (dir.join("target/corpus").join(target), dir.join("artifacts").join(target));
        std::fs::create_dir_all(&new_inputs)?;
        std::fs::create_dir_all(&artifacts)?;
        let mut run = shell::program(dir.join("target").join(&triple).join("release").join(target), &[])?;
        run.arg(format!("-max_total_time={seconds}"))
            .args(["-max_len=65536", "-timeout=10", "-rss_limit_mb=512", "-malloc_limit_mb=128", "-verbosity=0"])
            .arg("-print_final_stats=1")
            .arg(format!("-artifact_prefix={}/", artifacts.display()))
            // libFuzzer writes new inputs to the first folder, so the stored corpus goes second and stays unchanged.
            .args([new_inputs, dir.join("corpus").join(target)]);
        // Log to a file, and print it only on failure: libFuzzer's output ends with a dictionary of thousands of lines.
        let output = dir.join("target").join(format!("{target}.log"));
        run.stderr(std::fs::File::create(&output)?);
        let succeeded = shell::succeeds(run)?;
        if !succeeded {
            println!("{}", String::from_utf8_lossy(&std::fs::read(&output)?));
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
