//! Paths of the checkout, of the cache that is kept between runs, and of the `ottla` program under test.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};

/// Returns the top folder of this checkout.
pub fn checkout() -> Result<&'static Path> {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().context("the folder of this crate has no parent")
}

/// Returns `$OTTLA_CACHE`, else `$XDG_CACHE_HOME/ottla`, else `~/.cache/ottla`, as `cargo x` does.
pub fn cache() -> Result<PathBuf> {
    let env_path = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    if let Some(dir) = env_path("OTTLA_CACHE") {
        return Ok(dir);
    }
    let base = env_path("XDG_CACHE_HOME").or_else(|| env_path("HOME").map(|home| home.join(".cache")));
    Ok(base.context("neither OTTLA_CACHE, XDG_CACHE_HOME nor HOME is set")?.join("ottla"))
}

/// Returns the `ottla` under test: `$OTTLA`, else the release build, else the debug build.
///
/// # Errors
/// There is no build.
pub fn ottla() -> Result<PathBuf> {
    if let Some(path) = std::env::var_os("OTTLA") {
        return Ok(path.into());
    }
    let target = match std::env::var_os("CARGO_TARGET_DIR") {
        Some(dir) => PathBuf::from(dir),
        None => checkout()?.join("target"),
    };
    for profile in ["release", "debug"] {
        let path = target.join(profile).join("ottla");
        if path.is_file() {
            return Ok(path);
        }
    }
    bail!("there is no ottla in {}: build it with `cargo build --release`", target.display())
}
