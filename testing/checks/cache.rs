//! A build cache: each folder is built once from pinned sources and reused by later test runs.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};

use crate::paths;

/// Returns the cache folder built from `files`, which are pairs of name and content. On a cache miss, writes the files
/// to a new folder and calls the `make` closure to build it.
///
/// # Errors
/// `make` fails. The incomplete folder is deleted.
pub fn cached(name: &str, files: &[(&str, &str)], make: impl FnOnce(&Path) -> Result<()>) -> Result<PathBuf> {
    let cache = paths::cache()?;
    let texts: Vec<&str> = files.iter().map(|(_, text)| *text).collect();
    let dir = cache.join(format!("{name}-{:016x}", fingerprint(&texts)));
    if dir.is_dir() {
        return Ok(dir);
    }
    std::fs::create_dir_all(&cache).with_context(|| format!("cannot make {}", cache.display()))?;
    // Build under a temporary name and rename at the end, so that later runs never use an incomplete folder.
    let staging = tempfile::Builder::new().prefix("making-").tempdir_in(&cache)?;
    for (file, text) in files {
        let path = staging.path().join(file);
        path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
        std::fs::write(path, text)?;
    }
    make(staging.path())?;
    let built = staging.keep();
    if let Err(error) = std::fs::rename(&built, &dir) {
        // Discard this copy. If another run has made the folder in the meantime, use that one.
        let _ = std::fs::remove_dir_all(&built);
        if !dir.is_dir() {
            return Err(error).with_context(|| format!("cannot make {}", dir.display()));
        }
    }
    Ok(dir)
}

/// Runs a program in `dir` and returns its stdout.
///
/// # Errors
/// The program is missing or fails; the error has its output.
pub fn run(mut command: Command, dir: &Path) -> Result<String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let output = command
        .current_dir(dir)
        .stdin(Stdio::null())
        .output()
        .with_context(|| format!("{program} cannot be run: `cargo x setup` installs it"))?;
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    if !output.status.success() {
        bail!("{program} failed ({}):\n{stdout}{}", output.status, String::from_utf8_lossy(&output.stderr));
    }
    Ok(stdout)
}

/// Hashes the texts (64-bit FNV-1a), so that a changed input file results in a new folder.
fn fingerprint(texts: &[&str]) -> u64 {
    let bytes = texts.iter().flat_map(|text| text.bytes());
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3))
}
