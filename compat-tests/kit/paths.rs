//! Paths of the checkout, of the cache that is kept between runs, and of the `ottla` program under test.

use std::path::PathBuf;

use anyhow::{Result, ensure};
pub use checks::paths::{cache, checkout};

/// Returns the `ottla` under test: `$OTTLA`, else the one that was built with this program.
///
/// # Errors
/// There is no such file.
pub fn ottla() -> Result<PathBuf> {
    let beside = std::env::current_exe()?.with_file_name("ottla");
    let path = std::env::var_os("OTTLA").map_or(beside, PathBuf::from);
    ensure!(path.is_file(), "there is no program {}", path.display());
    Ok(path)
}
