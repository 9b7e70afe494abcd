//! What Apache Kafka said, kept as text in `recorded/`, so that checks compare with it without a JVM.
//! `cargo x compat --record` renews the files.

use std::path::PathBuf;

use anyhow::{Context, Result};

use crate::kit::paths;

fn path(name: &str) -> Result<PathBuf> {
    Ok(paths::checkout()?.join("compat-tests/recorded").join(name.replace(' ', "-") + ".txt"))
}

/// # Errors
/// There is no such recording.
pub fn read(name: &str) -> Result<String> {
    let path = path(name)?;
    std::fs::read_to_string(&path).with_context(|| format!("{}; `cargo x compat --record` writes it", path.display()))
}

/// # Errors
/// The file cannot be written.
pub fn write(name: &str, text: &str) -> Result<()> {
    // Write under another name first, because other checks may be reading the file.
    let (path, staging) = (path(name)?, path(&format!("{name} staging"))?);
    std::fs::write(&staging, text).and_then(|()| std::fs::rename(&staging, &path)).context(path.display().to_string())
}
