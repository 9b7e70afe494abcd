//! The Python that runs third-party packages, and their installation.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use super::cache::run;

/// The version of Python, as a file for [`cached`](super::cache::cached): a wheel fits only one version. It is the
/// newest for which all the packages have wheels. `lz4` and `orjson` have none for 3.15.
pub const VERSION: (&str, &str) = (".python-version", include_str!("../../.python-version"));

/// Returns the command of that version, such as `python3.14`. With pyenv, `python3` depends on the working directory.
pub fn python() -> Command {
    Command::new(format!("python{}", VERSION.1.trim()))
}

/// Installs exactly the packages that the file `requirements` lists into the folder `target`. Both are in `dir`.
///
/// # Errors
/// Python is missing, or a package has no wheel.
pub fn install(dir: &Path, requirements: &str, target: &str) -> Result<()> {
    let mut pip = python();
    pip.args(["-m", "pip", "install", "--quiet", "--no-deps", "--only-binary", ":all:"]);
    pip.args(["--target", target, "--requirement", requirements]);
    run(pip, dir).map(drop)
}
