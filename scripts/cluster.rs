//! `cargo x cluster`: runs a three-node cluster under load, and kills and restarts one node.

use anyhow::{Context, Result};
use checks::options::Demo;
use checks::{Stopwatch, shell};

use crate::artifacts::Build;
use crate::recording::Line;
use crate::{judge, recording};

/// Runs `cargo x cluster`. `args` are the words that `options` were parsed from.
///
/// # Errors
/// The build fails, or the file of `--record` cannot be written.
pub fn cluster(options: &Demo, args: &[&str]) -> Result<bool> {
    let has_prebuilt_binary = std::env::var_os("OTTLA").is_some();
    let build = if has_prebuilt_binary { Build::default() } else { Build::release(false)? };
    let command = judge::command(&build.and(&["--package", "compat-tests", "--bin", "judge"])?, args)?;
    let Some(file) = &options.record else { return shell::succeeds(command) };
    let mut lines: Vec<Line> = Vec::new();
    let mut start = None;
    let succeeded = shell::watched(command, |text| {
        // Start the clock at the first line of output, to exclude the build time.
        let start = start.get_or_insert_with(Stopwatch::start);
        lines.push(Line { after: start.elapsed(), text: text.to_owned() });
    })?;
    if succeeded {
        std::fs::write(file, recording::svg("cargo x cluster", &lines))
            .with_context(|| format!("cannot write {}", file.display()))?;
    }
    Ok(succeeded)
}
