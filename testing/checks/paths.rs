//! Folders: the checkout, and the cache for installed tools.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// The environment variable that replaces the temporary directory for the files of system checks. Unlike `TMPDIR`, it
/// does not reach the programs that they run in containers.
pub const SCRATCH_VARIABLE: &str = "OTTLA_SCRATCH";

/// Returns the folder for the files of system checks.
pub fn scratch() -> PathBuf {
    std::env::var_os(SCRATCH_VARIABLE).map_or_else(std::env::temp_dir, PathBuf::from)
}

/// Returns the root of this checkout.
pub fn checkout() -> Result<&'static Path> {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).context("this crate should be two folders below the root")
}

/// Returns the cache for jars and tools: `$OTTLA_CACHE`, else `$XDG_CACHE_HOME/ottla`, else `~/.cache/ottla`.
pub fn cache() -> Result<PathBuf> {
    let env_path = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    if let Some(dir) = env_path("OTTLA_CACHE") {
        return Ok(dir);
    }
    let base = env_path("XDG_CACHE_HOME").or_else(|| env_path("HOME").map(|home| home.join(".cache")));
    Ok(base.context("neither OTTLA_CACHE, XDG_CACHE_HOME nor HOME is set")?.join("ottla"))
}

/// Returns the folder for installed tools.
pub fn tools() -> Result<PathBuf> {
    Ok(cache()?.join("tools"))
}

/// Returns cargo's target directory.
pub fn target() -> Result<PathBuf> {
    Ok(checkout()?.join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into())))
}
