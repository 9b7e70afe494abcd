//! `cargo x dist`: the packages of a release. All contain the same program, which is static unless `--native`.

mod archives;
mod images;
pub mod licences;
mod native;
mod wheel;

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use checks::{Need, need, paths, shell};
use clap::ValueEnum;

use self::native::Native;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The options of `cargo x dist`.
#[derive(clap::Args)]
pub struct Options {
    /// Only these packages [default: all]
    packages: Vec<Package>,
    /// The architecture; another one than this machine's is compiled with zig
    #[arg(long, default_value = std::env::consts::ARCH)]
    arch: Arch,
    /// Packs the ordinary release build, which needs this machine's glibc or a newer one. Makes no images
    #[arg(long, conflicts_with = "arch")]
    native: bool,
    /// With Kerberos. Makes no wheel
    #[arg(long, requires = "native")]
    kerberos: bool,
}

impl Options {
    fn can_build(&self, package: Package) -> bool {
        match package {
            Package::Tarball | Package::Deb => true,
            Package::Wheel => !self.kerberos,
            Package::Images => !self.native,
        }
    }

    fn folder(&self) -> String {
        let kind = match (self.native, self.kerberos) {
            (_, true) => "-kerberos",
            (true, false) => "-native",
            (false, false) => "",
        };
        format!("{}{kind}", self.arch.name())
    }
}

#[derive(Clone, Copy, PartialEq, ValueEnum)]
enum Package {
    Tarball,
    Deb,
    Wheel,
    /// Needs docker or podman
    Images,
}

/// An architecture that Linux packages are built for.
#[derive(Clone, Copy, PartialEq, ValueEnum)]
pub enum Arch {
    #[value(name = "x86_64", alias = "amd64")]
    X86_64,
    #[value(alias = "arm64")]
    Aarch64,
}

impl Arch {
    /// Returns the name that `uname -m` prints.
    fn name(self) -> &'static str {
        if self == Self::X86_64 { "x86_64" } else { "aarch64" }
    }

    /// Returns the name that Debian and container engines use.
    fn debian_name(self) -> &'static str {
        if self == Self::X86_64 { "amd64" } else { "arm64" }
    }

    /// Returns the target of the static program.
    pub fn triple(self) -> String {
        format!("{}-unknown-linux-musl", self.name())
    }

    fn is_foreign(self) -> bool {
        self.name() != std::env::consts::ARCH
    }
}

/// The folders of one build.
struct Dist {
    arch: Arch,
    native: Option<Native>,
    /// For files that are not shipped.
    scratch: PathBuf,
    /// Has `ottla` and `licenses`.
    program: PathBuf,
    /// For the packages.
    output: PathBuf,
}

/// Builds the packages in `target/packages/ARCH`, and lists them in `SHA256SUMS` there.
pub fn dist(options: &Options) -> Result<()> {
    let can_build_all = options.packages.iter().all(|package| options.can_build(*package));
    ensure!(can_build_all, "--native makes no images, and --kerberos no wheel");
    let wants =
        |package| (options.packages.is_empty() && options.can_build(package)) || options.packages.contains(&package);
    // Look for the engine first: the build takes long.
    let engine = wants(Package::Images).then(images::engine).transpose()?;
    let native = options.native.then(|| Native::new(options.kerberos)).transpose()?;
    if native.is_none() {
        need::install(&[Need::Packaging].into())?;
    }
    let arch = options.arch;
    let scratch = empty_folder(&paths::target()?.join("packaging").join(options.folder()))?;
    let output = empty_folder(&paths::target()?.join("packages").join(options.folder()))?;
    let dist = Dist { arch, native, program: scratch.join("program"), scratch, output };

    let triple = if options.native { format!("{}-unknown-linux-gnu", arch.name()) } else { arch.triple() };
    let features = if options.kerberos { "gssapi" } else { "" };
    write(&dist.program.join("licenses").join(licences::FILE), &licences::text(&triple, features)?)?;
    copy(&paths::checkout()?.join("LICENSE"), &dist.program.join("licenses/LICENSE"))?;
    if let Some(native) = &dist.native {
        native.build(&dist)?;
        if wants(Package::Wheel) {
            native.wheel(&dist)?;
        }
    } else {
        // Building the wheel builds the program.
        wheel::build(&dist, if wants(Package::Wheel) { &dist.output } else { &dist.scratch })?;
        copy(&paths::target()?.join(arch.triple()).join("dist/ottla"), &dist.program.join("ottla"))?;
    }
    if wants(Package::Tarball) {
        archives::tarball(&dist)?;
    }
    if wants(Package::Deb) {
        archives::deb(&dist)?;
    }
    if let Some(engine) = engine {
        images::build(&dist, engine)?;
    }
    let mut sums = shell::program("sh", &["-c", "sha256sum -- *"])?;
    sums.current_dir(&dist.output);
    let sums = shell::output(sums)?;
    println!("{}:\n{sums}", dist.output.display());
    write(&dist.output.join("SHA256SUMS"), &sums)
}

fn run(command: &mut Command) -> Result<()> {
    let status = command.status().with_context(|| format!("cannot run {command:?}"))?;
    ensure!(status.success(), "{command:?} failed: {status}");
    Ok(())
}

fn empty_folder(path: &Path) -> Result<PathBuf> {
    if path.exists() {
        std::fs::remove_dir_all(path)?;
    }
    std::fs::create_dir_all(path)?;
    Ok(path.to_owned())
}

/// Copies a file or a folder, and creates the parents of the copy.
fn copy(from: &Path, to: &Path) -> Result<()> {
    std::fs::create_dir_all(to.parent().context("no parent folder")?)?;
    run(Command::new("cp").args(["--recursive", "--no-target-directory"]).arg(from).arg(to))
}

/// Writes a file, and creates its parents.
fn write(path: &Path, text: &str) -> Result<()> {
    std::fs::create_dir_all(path.parent().context("no parent folder")?)?;
    std::fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))
}
