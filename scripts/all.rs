//! `cargo x test --all`: runs every check, part by part. What has passed on a tree is not run on it again, so a run
//! can be stopped and continued.

mod parts;
mod progress;
mod status;
#[cfg(test)]
mod tests;
mod tree;

use std::os::unix::process::CommandExt;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use checks::journal::State;
use checks::stopwatch::now_ms;
use checks::{paths, shell};
use clap::builder::PossibleValuesParser;

use crate::usage::Usage;
use parts::{Part, Step};
use progress::Progress;

#[derive(clap::Args)]
pub struct Options {
    /// Runs every check that has not passed on this tree, on the release binary; installs what they need
    #[arg(long)]
    pub all: bool,
    /// Only these parts
    #[arg(long = "part", value_name = "A,B", value_delimiter = ',', requires = "all")]
    #[arg(value_parser = PossibleValuesParser::new(names()))]
    parts: Vec<String>,
    /// Prints the names of the parts, and runs nothing
    #[arg(long, requires = "all", conflicts_with_all = ["parts", "status"])]
    list: bool,
    /// Prints what has passed on this tree and what has not, and runs nothing
    #[arg(long, requires = "all")]
    status: bool,
}

/// Returns the names of the parts, with the lifetime that clap needs.
fn names() -> Vec<&'static str> {
    parts::all().into_iter().map(|part| &*part.name.leak()).collect()
}

/// Returns true if every check of the selected parts has passed on this tree.
pub fn all(options: &Options) -> Result<bool> {
    if options.list {
        println!("{}", names().join("\n"));
        return Ok(true);
    }
    let (usage, parts, tree) = (Usage::start(), parts::all(), tree::of(paths::checkout()?)?);
    let selected: Vec<&Part> =
        parts.iter().filter(|part| options.parts.is_empty() || options.parts.contains(&part.name)).collect();
    let folder = paths::cache()?.join("all").join(&tree);
    let is_seed_given = std::env::var_os(seed::VARIABLE).is_some_and(|seed| !seed.is_empty());
    let given_seed = is_seed_given.then(seed::get);
    let progress = Progress::open(&folder, given_seed, now_ms() % (1 << 32));
    if !options.status {
        ensure!(std::env::var_os("OTTLA").is_none(), "OTTLA names another program than the one of this tree");
        if !is_seed_given {
            let mut again = shell::program(std::env::current_exe()?, &[])?;
            again.args(std::env::args_os().skip(1)).env(seed::VARIABLE, progress.seed.to_string());
            return Err(again.exec().into());
        }
        progress.keep_seed()?;
        println!("{}={}", seed::VARIABLE, progress.seed);
        for step in selected.iter().flat_map(|part| &part.steps) {
            run_step(step, &progress, &tree)?;
        }
    }
    println!("== tree {tree}, {}={}", seed::VARIABLE, progress.seed);
    print!("{}", status::text(&parts, &progress)?);
    if !options.status {
        println!("== {usage}");
    }
    println!("{}", status::tally(&selected, &progress)?);
    status::have_passed(&selected, &progress)
}

/// Runs a step unless it has passed, and then frees its disk. A step that fails keeps its files until it runs again.
fn run_step(step: &Step, progress: &Progress, tree: &str) -> Result<()> {
    if progress.note(step)?.state == State::Passed {
        return Ok(());
    }
    println!("== {}", step.name);
    let scratch = std::env::temp_dir().join(format!("ottla-all-{}", step.file_name()));
    remove(&scratch)?;
    std::fs::create_dir(&scratch)?;
    let state = progress.run(step, &scratch)?;
    let now = tree::of(paths::checkout()?)?;
    if now != tree {
        progress.forget(step)?;
        bail!("files have changed during the step, so it does not count: git diff --stat {tree} {now}");
    }
    println!("== {}: {}", step.name, state.name());
    if state != State::Failed {
        remove(&scratch)?;
        for folder in &step.builds {
            remove(&paths::target()?.join(folder))?;
        }
    }
    Ok(())
}

fn remove(folder: &Path) -> Result<()> {
    if !folder.exists() {
        return Ok(());
    }
    std::fs::remove_dir_all(folder).with_context(|| format!("cannot remove {}", folder.display()))
}
