//! The tarball and the Debian package.

use std::path::Path;
use std::process::Command;

use anyhow::Result;
use checks::{paths, shell};

use super::{Dist, Native, VERSION, copy, licences, run, write};

/// The manual, by its paths in the checkout.
const MANUAL: [&str; 5] = ["README.md", "ARCHITECTURE.md", "CHANGELOG.md", "SECURITY.md", "docs"];

pub(super) fn tarball(dist: &Dist) -> Result<()> {
    let name = format!("ottla-{VERSION}-{}-linux{}", dist.arch.name(), suffix(dist));
    let root = dist.scratch.join(&name);
    copy(&dist.program, &root)?;
    copy(&paths::checkout()?.join("scripts/dist/ottla.1"), &root.join("ottla.1"))?;
    add_manual(&root)?;
    set_modes(&root)?;
    let mut tar = Command::new("tar");
    tar.args(["--create", "--gzip", "--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--file"]);
    run(tar.arg(dist.output.join(format!("{name}.tar.gz"))).arg(name).current_dir(&dist.scratch))
}

pub(super) fn deb(dist: &Dist) -> Result<()> {
    let (sources, root) = (paths::checkout()?.join("scripts/dist"), dist.scratch.join("debian"));
    let (doc, man_page) = (root.join("usr/share/doc/ottla"), root.join("usr/share/man/man1/ottla.1"));
    copy(&sources.join("debian"), &root)?;
    copy(&dist.program.join("ottla"), &root.join("usr/bin/ottla"))?;
    copy(&sources.join("ottla.1"), &man_page)?;
    run(Command::new("gzip").args(["-9", "--no-name"]).arg(man_page))?;
    copy(&dist.program.join("licenses").join(licences::FILE), &doc.join(licences::FILE))?;
    add_manual(&doc)?;

    let mut size = shell::program("du", &["--summarize", "--apparent-size", "--block-size=1K"])?;
    size.arg(&root);
    let control = std::fs::read_to_string(root.join("DEBIAN/control"))?
        .replace("@VERSION@", VERSION)
        .replace("@ARCHITECTURE@", dist.arch.debian_name())
        .replace("@LIBRARIES@", &dist.native.as_ref().map(Native::libraries).unwrap_or_default())
        .replace("@SIZE@", shell::output(size)?.split('\t').next().unwrap_or_default());
    write(&root.join("DEBIAN/control"), &control)?;
    run(Command::new("sh").args(["-c", "find lib usr -type f -exec md5sum {} + > DEBIAN/md5sums"]).current_dir(&root))?;
    set_modes(&root)?;
    let file = dist.output.join(format!("ottla_{VERSION}_{}{}.deb", dist.arch.debian_name(), suffix(dist)));
    // Name xz: Ubuntu's default, zstd, cannot be read by Debian 11.
    run(Command::new("dpkg-deb").args(["--root-owner-group", "-Zxz", "--build"]).arg(root).arg(file))
}

fn suffix(dist: &Dist) -> String {
    dist.native.as_ref().map(Native::suffix).unwrap_or_default()
}

fn add_manual(folder: &Path) -> Result<()> {
    MANUAL.iter().try_for_each(|name| copy(&paths::checkout()?.join(name), &folder.join(name)))
}

/// Makes the modes independent of the builder's umask.
fn set_modes(root: &Path) -> Result<()> {
    run(Command::new("chmod").args(["--recursive", "u=rwX,go=rX"]).arg(root))
}
