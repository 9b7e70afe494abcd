//! `cargo x cluster`: runs a three-node cluster under load, and kills and restarts one node.

use std::time::Instant;

use anyhow::{Context, Result};

use crate::recording::Line;
use crate::{recording, shell};

/// Runs `cargo x cluster ARGS`. The option `--record FILE` writes the output as an animated SVG. All other arguments
/// are passed to `judge`, the test runner in `compat-tests`. The command works without `cargo x setup`.
///
/// # Errors
/// If cargo cannot be started, or the file cannot be written.
#[allow(clippy::disallowed_methods, reason = "a recording needs the real clock")]
pub fn cluster(args: &[String]) -> Result<bool> {
    let mut args = args.to_vec();
    let svg_file = match args.iter().position(|arg| arg == "--record") {
        Some(at) => {
            let file = args.get(at + 1).context("--record needs a file")?.clone();
            args.drain(at..at + 2);
            Some(file)
        }
        None => None,
    };
    let has_prebuilt_binary = std::env::var_os("OTTLA").is_some();
    if !has_prebuilt_binary && !shell::succeeds(shell::cargo(&["build", "--quiet", "--release", "--package", "cli"])?)?
    {
        return Ok(false);
    }
    let mut command = shell::cargo(&["run", "--quiet", "--package", "compat-tests", "--bin", "judge", "--"])?;
    command.arg("cluster").args(&args);
    let Some(file) = svg_file else { return shell::succeeds(command) };
    let mut lines: Vec<Line> = Vec::new();
    let mut start = None;
    let succeeded = shell::watched(command, |text| {
        // Start the clock at the first line of output, to exclude the build time.
        let start = start.get_or_insert_with(Instant::now);
        lines.push(Line { after: start.elapsed(), text: text.to_owned() });
    })?;
    if succeeded {
        std::fs::write(&file, recording::svg("cargo x cluster", &lines))
            .with_context(|| format!("cannot write {file}"))?;
    }
    Ok(succeeded)
}
