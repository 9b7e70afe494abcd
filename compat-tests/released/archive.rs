//! The archive of a release's directories, `released/format-N.tar.gz`.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use super::Release;
use crate::kit::cache::run;
use crate::kit::paths;

pub fn path(release: &Release) -> Result<PathBuf> {
    Ok(paths::checkout()?.join(format!("compat-tests/released/format-{}.tar.gz", release.format)))
}

/// Makes the archive from these folders of `dir`.
pub fn pack(release: &Release, dir: &Path, folders: &[&str]) -> Result<()> {
    let mut tar = Command::new("tar");
    tar.arg("--numeric-owner").arg("-czf").arg(path(release)?).args(folders);
    run(tar, dir).map(drop)
}

/// Unpacks one folder of the archive into `dir`, and returns its path. Its files count as just modified.
pub fn unpack(release: &Release, dir: &Path, folder: &str) -> Result<PathBuf> {
    let mut tar = Command::new("tar");
    tar.arg("--no-same-owner").arg("-xmzf").arg(path(release)?).arg(folder);
    run(tar, dir)?;
    Ok(dir.join(folder))
}
