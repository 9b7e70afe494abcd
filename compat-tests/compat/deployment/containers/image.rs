//! Builds the container image's root filesystem as `docker/Dockerfile` does. This machine's shell and tools stand in
//! for the base image, so no registry is needed.

use std::os::unix::fs::{chown, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::kit::cache::run;
use crate::kit::paths;

/// Returns a new folder with `ottla`, bash, busybox, and the files of `docker/kafka`.
pub fn make(folder: &Path) -> Result<PathBuf> {
    let root = folder.join("root");
    for dir in ["bin", "etc", "tmp", "usr/bin", "usr/local/bin"] {
        std::fs::create_dir_all(root.join(dir))?;
    }
    add_ottla(&root, "usr/local/bin/ottla")?;
    add(&root, &which("bash")?, "bin/bash")?;
    let busybox = which("busybox")?;
    add(&root, &busybox, "bin/busybox")?;
    let mut list = Command::new(&busybox);
    list.arg("--list");
    for applet in run(list, folder)?.lines().filter(|applet| *applet != "busybox") {
        symlink("/bin/busybox", root.join("bin").join(applet))?;
    }
    let mut install = Command::new("sh");
    install.arg(paths::checkout()?.join("docker/kafka/install.sh")).arg(&root);
    run(install, folder)?;
    let mut chmod = Command::new("chmod");
    chmod.args(["1777", "tmp"]);
    run(chmod, &root)?;
    Ok(root)
}

/// Returns a new folder with the files of the image `ottla`.
pub fn make_plain(folder: &Path) -> Result<PathBuf> {
    let root = folder.join("plain");
    std::fs::create_dir_all(root.join("data"))?;
    chown(root.join("data"), Some(10001), Some(0))?;
    std::fs::copy(paths::checkout()?.join("docker/server.properties"), root.join("server.properties"))?;
    add_ottla(&root, "ottla")?;
    Ok(root)
}

/// Adds the program without its symbols, because podman copies it for each container.
fn add_ottla(root: &Path, to: &str) -> Result<()> {
    add(root, &paths::ottla()?, to)?;
    let mut strip = Command::new("strip");
    strip.arg(to);
    run(strip, root).map(drop)
}

/// Copies a program and the shared libraries that it needs.
pub fn add(root: &Path, program: &Path, to: &str) -> Result<()> {
    std::fs::copy(program, root.join(to)).with_context(|| format!("cannot copy {}", program.display()))?;
    let output = Command::new("ldd").arg(program).output().context("ldd cannot be run")?;
    // Ignore the exit status: ldd fails for a statically linked program, which has no libraries to copy.
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let libraries = text.split_whitespace().filter(|word| word.starts_with('/'));
    // Only the loader's cache leads to a library outside the standard folders, such as that of a newer GCC.
    for library in libraries.chain(["/etc/ld.so.cache"]) {
        let copy = root.join(library.trim_start_matches('/'));
        std::fs::create_dir_all(copy.parent().context("a library's path has no parent folder")?)?;
        std::fs::copy(library, &copy).with_context(|| format!("cannot copy {library}"))?;
    }
    Ok(())
}

/// Returns the path of an installed program.
pub fn which(name: &str) -> Result<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut candidates = std::env::split_paths(&path).map(|dir| dir.join(name));
    candidates.find(|path| path.is_file()).with_context(|| format!("there is no {name}: `cargo x setup` installs it"))
}
