//! The Python wheel, and with it the program.

use std::path::Path;

use anyhow::Result;
use checks::need::environment::{MATURIN, ZIG};
use checks::{paths, shell};

use super::{Dist, copy, licences, run};

/// Builds the wheel in `output`. The program stays in cargo's target directory.
pub(super) fn build(dist: &Dist, output: &Path) -> Result<()> {
    let (project, triple) = (paths::checkout()?.join("scripts/dist/python"), dist.arch.triple());
    copy(&dist.program.join("licenses").join(licences::FILE), &project.join("licenses").join(licences::FILE))?;
    if shell::is_installed("rustup") {
        // Ignore a failure: the compiler may not be rustup's. If the target is missing, cargo says so.
        shell::succeeds(shell::program("rustup", &["target", "add", &triple])?)?;
    }
    let mut maturin = MATURIN.command("maturin", &["build", "--profile", "dist", "--target", &triple])?;
    // A static program suits Linux with either C library.
    maturin.args(["--compatibility", "manylinux2014", "--compatibility", "musllinux_1_1"]);
    if dist.arch.is_foreign() {
        ZIG.install()?;
        maturin.arg("--zig").env("CARGO_ZIGBUILD_PYTHON_PATH", ZIG.bin()?.join("python3"));
    }
    run(maturin.arg("--out").arg(output).env("CARGO_TARGET_DIR", paths::target()?).current_dir(project))
}
