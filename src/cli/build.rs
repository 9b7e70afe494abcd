//! Finds the commit that `ottla --version` names, and has the linker put the busiest functions together.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

fn main() {
    name_commit();
    order_hot_code();
}

/// The commit is `$OTTLA_COMMIT`, or else the checkout's HEAD.
fn name_commit() {
    println!("cargo::rerun-if-env-changed=OTTLA_COMMIT");
    // The build of a container image has no reflog, so watch the file of the branch too.
    let branch = git(&["symbolic-ref", "HEAD"]).unwrap_or_else(|| "HEAD".to_owned());
    for file in ["HEAD", "logs/HEAD", &branch].iter().filter_map(|file| git(&["rev-parse", "--git-path", file])) {
        if Path::new(&file).exists() {
            println!("cargo::rerun-if-changed={file}");
        }
    }
    let given = env::var("OTTLA_COMMIT").ok().filter(|commit| !commit.is_empty());
    let commit = given.or_else(|| git(&["rev-parse", "HEAD"])).map(|commit| commit.chars().take(8).collect::<String>());
    println!("cargo::rustc-env=OTTLA_COMMIT={}", commit.as_deref().unwrap_or("unknown commit"));
}

fn git(args: &[&str]) -> Option<String> {
    // Name the git directory explicitly. Sources that were unpacked inside another repository must not get its commit.
    let output = Command::new("git").arg("--git-dir=../../.git").args(args).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Passes the linker script that `cargo x hot-code` generates to an optimized build, if the linker can read it. Some
/// linkers, such as gold and mold, cannot.
fn order_hot_code() {
    println!("cargo::rerun-if-changed=hot_code.ld");
    let is = |name: &str, value: &str| env::var(name).is_ok_and(|set| set == value);
    if !is("PROFILE", "release") || !is("CARGO_CFG_TARGET_OS", "linux") {
        return;
    }
    let Ok(script) = std::path::absolute("hot_code.ld") else { return };
    let argument = format!("-T{}", script.display());
    if links_with(&argument) == Some(true) {
        println!("cargo::rustc-link-arg-bins={argument}");
    }
}

/// Returns true if the linker of this build can link an empty program with `argument`.
fn links_with(argument: &str) -> Option<bool> {
    let folder = PathBuf::from(env::var_os("OUT_DIR")?);
    let source = folder.join("empty.rs");
    std::fs::write(&source, "fn main() {}").ok()?;
    let mut rustc = Command::new(env::var_os("RUSTC")?);
    rustc.arg(source).arg("--out-dir").arg(folder).arg("--target").arg(env::var_os("TARGET")?);
    rustc.args(env::var("CARGO_ENCODED_RUSTFLAGS").unwrap_or_default().split_terminator('\x1f'));
    if let Ok(linker) = env::var("RUSTC_LINKER") {
        rustc.arg(format!("-Clinker={linker}"));
    }
    Some(rustc.arg(format!("-Clink-arg={argument}")).output().ok()?.status.success())
}
