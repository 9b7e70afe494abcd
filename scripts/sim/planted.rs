//! `cargo x planted`: checks that the simulation and the enumerating tests find bugs. They are planted in a copy of the
//! sources, each behind an environment variable, so one build serves for all.

mod crashes;
mod healing;
mod mirrors;
mod quorum;
mod simulated;
mod small_cluster;

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};
use checks::{Tally, paths, shell};

use super::{BUILD, command};

const VARIABLE: &str = "OTTLA_PLANTED";
const SEEDS: u64 = 1_000;
const LISTS: &[&[Bug]] =
    &[crashes::BUGS, healing::BUGS, mirrors::BUGS, quorum::BUGS, simulated::BUGS, small_cluster::BUGS];

struct Bug {
    name: &'static str,
    file: &'static str,
    /// Code that occurs once in the file.
    sound: &'static str,
    /// What replaces it. `PLANTED` stands for a condition that is true if this bug is chosen.
    broken: &'static str,
    finder: Finder,
}

/// What must reveal a bug.
#[derive(Clone, Copy)]
enum Finder {
    /// The simulation, by a violation that contains this text.
    Cluster(&'static str),
    /// The same with `--mirror`.
    Mirror(&'static str),
    /// The unit tests of a package's library whose names contain `filter`.
    Test { package: &'static str, filter: &'static str },
}

/// `Err` says why a bug does not count as found.
type Verdict = Result<(), &'static str>;

fn bugs() -> impl Iterator<Item = &'static Bug> {
    LISTS.iter().copied().flatten()
}

#[derive(clap::Args)]
pub struct Options {
    /// Only these bugs
    #[arg(value_parser = clap::builder::PossibleValuesParser::new(bugs().map(|bug| bug.name)))]
    names: Vec<String>,
    /// The number of seeds within which each must be found
    #[arg(long, value_name = "N", default_value_t = SEEDS)]
    seeds: u64,
}

impl Default for Options {
    fn default() -> Self {
        Self { names: Vec::new(), seeds: SEEDS }
    }
}

/// Returns the bugs that no longer fit the code.
pub fn stale() -> Result<Vec<String>> {
    let root = paths::checkout()?;
    let fits =
        |bug: &Bug| std::fs::read_to_string(root.join(bug.file)).is_ok_and(|it| it.matches(bug.sound).count() == 1);
    let stale = bugs().filter(|bug| !fits(bug));
    Ok(stale.map(|bug| format!("{} must have `{}` once; or edit scripts/sim/planted", bug.file, bug.sound)).collect())
}

pub fn run(options: &Options) -> Result<Tally> {
    let sources = plant()?;
    let mut tally = Tally::default();
    for bug in bugs().filter(|bug| options.names.is_empty() || options.names.iter().any(|it| it == bug.name)) {
        println!("== {}", bug.name);
        let verdict = match bug.finder {
            Finder::Cluster(violation) => simulate(&sources, bug, &[], violation, options.seeds)?,
            Finder::Mirror(violation) => simulate(&sources, bug, &["--mirror"], violation, options.seeds)?,
            Finder::Test { package, filter } => test(&sources, bug, package, filter)?,
        };
        println!("== {}: {}", bug.name, verdict.err().unwrap_or("found"));
        tally += Tally::one(verdict.is_ok());
    }
    println!("{tally}");
    Ok(tally)
}

/// Searches for a seed that fails with the `wanted` violation, and passes without the bug.
fn simulate(sources: &Path, bug: &Bug, flags: &[&str], wanted: &str, seeds: u64) -> Result<Verdict> {
    let program = build_simulation(sources)?;
    let mut search = command(&program, flags)?;
    search.args(["--seeds", &seeds.to_string(), "--until", wanted, "--shrink", "0"]).env(VARIABLE, bug.name);
    let mut found = None;
    shell::watched(search, |line| {
        if let Some((seed, violation)) = line.strip_prefix("seed ").and_then(|rest| rest.split_once(':'))
            && violation.contains(wanted)
        {
            found.get_or_insert(seed.to_owned());
        }
    })?;
    let Some(seed) = found else { return Ok(Err("NOT FOUND")) };
    let mut replay = command(&program, flags)?;
    replay.args(["--seed", &seed, "--shrink", "0"]);
    if shell::output(replay).is_err() {
        return Ok(Err("FAILED: the seed also fails without the bug"));
    }
    Ok(Ok(()))
}

/// Runs unit tests, which must pass without the bug and fail with it.
fn test(sources: &Path, bug: &Bug, package: &str, filter: &str) -> Result<Verdict> {
    let tests = || -> Result<Command> {
        let mut cargo = shell::cargo(&["test", "--quiet", "--lib", "--package", package, filter])?;
        cargo.arg("--target-dir").arg(paths::target()?.join("planted/tests")).current_dir(sources);
        cargo.env(seed::VARIABLE, seed::get().to_string());
        Ok(cargo)
    };
    if !shell::succeeds(tests()?)? {
        return Ok(Err("FAILED: the tests also fail without the bug"));
    }
    let mut with_bug = tests()?;
    with_bug.env(VARIABLE, bug.name);
    Ok(if shell::succeeds(with_bug)? { Err("NOT FOUND") } else { Ok(()) })
}

/// Copies the sources to `target/planted`, and plants all bugs there. Returns the copy's folder.
fn plant() -> Result<PathBuf> {
    let copy = paths::target()?.join("planted/sources");
    for (path, bytes) in files_with_bugs()? {
        write_if_changed(&copy.join(path), &bytes)?;
    }
    Ok(copy)
}

/// Returns all files of the checkout, with the bugs planted. The tests need the binary files too.
fn files_with_bugs() -> Result<Vec<(String, Vec<u8>)>> {
    let stale = stale()?;
    ensure!(stale.is_empty(), "{}", stale.join("\n"));
    let mut files = crate::tidy::raw_files(|_| true)?;
    for (path, bytes) in &mut files {
        for bug in bugs().filter(|bug| bug.file == path) {
            let text = str::from_utf8(bytes)?;
            ensure!(text.contains(bug.sound), "{} overlaps with another bug", bug.name);
            let is_chosen = format!("std::env::var({VARIABLE:?}).is_ok_and(|it| it == {:?})", bug.name);
            *bytes = text.replace(bug.sound, &bug.broken.replace("PLANTED", &is_chosen)).into_bytes();
        }
    }
    Ok(files)
}

fn build_simulation(sources: &Path) -> Result<PathBuf> {
    let target = paths::target()?;
    let mut cargo = shell::cargo(&["build", "--quiet"])?;
    // Other crates are shared with the checkout's builds. Its own are kept apart by a profile that differs.
    cargo.args(BUILD).args(["--config", "profile.sim.overflow-checks=false"]);
    cargo.arg("--target-dir").arg(&target).current_dir(sources);
    ensure!(shell::succeeds(cargo)?, "the sources with the planted bugs do not compile");
    let program = target.join("planted/sim");
    std::fs::copy(target.join("sim/sim"), &program)?;
    std::fs::remove_file(target.join("sim/sim"))?;
    Ok(program)
}

/// Leaves an unchanged file alone, so that cargo does not compile it again.
fn write_if_changed(path: &Path, bytes: &[u8]) -> Result<()> {
    if !std::fs::read(path).is_ok_and(|old| old == bytes) {
        path.parent().map(std::fs::create_dir_all).transpose()?;
        std::fs::write(path, bytes)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_copy_has_the_binary_files_that_tests_include() {
        let path = "src/node/quorum/testdata/kafka-4.4.0-bootstrap.checkpoint";
        let bytes = std::fs::read(paths::checkout().unwrap().join(path)).unwrap();
        assert!(str::from_utf8(&bytes).is_err());
        assert!(files_with_bugs().unwrap().contains(&(path.to_owned(), bytes)));
    }
}
