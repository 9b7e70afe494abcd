//! Pinned programs from PyPI and conda-forge. Each set has a folder of its own in the cache.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::{paths, shell};

/// The file that marks a complete installation. It lists the packages.
const INSTALLED: &str = "installed";

/// A set of programs.
#[derive(Clone, Copy, Debug)]
pub struct Environment {
    name: &'static str,
    registry: Registry,
    packages: &'static [&'static str],
}

#[derive(Clone, Copy, Debug)]
enum Registry {
    Pypi,
    /// Needs micromamba.
    CondaForge,
}

const fn environment(name: &'static str, registry: Registry, packages: &'static [&'static str]) -> Environment {
    Environment { name, registry, packages }
}

/// Builds the wheel.
pub const MATURIN: Environment = environment("maturin", Registry::Pypi, &["maturin==1.17.3"]);
/// Compiles and links C for another architecture.
pub const ZIG: Environment = environment("zig", Registry::Pypi, &["ziglang==0.15.2"]);
/// The linter and the type checker for Python, and what the checked code imports.
pub const PYTHON_LINTERS: Environment =
    environment("python-linters", Registry::Pypi, &["ruff==0.17.9", "mypy==2.5.0", "pytest==9.2.0"]);
/// The linters for the chart, the workflows and shell scripts.
pub const LINTERS: Environment =
    environment("linters", Registry::CondaForge, &["actionlint=1.7.12", "kubernetes-helm=4.2.0", "shellcheck=0.11.0"]);
/// Kubernetes without a kubelet.
pub const KUBERNETES: Environment = environment(
    "kubernetes",
    Registry::CondaForge,
    &["etcd=3.4.16", "kubernetes-client=1.34.3", "kubernetes-helm=4.2.0", "kubernetes-server=1.34.3"],
);
/// Docker Compose, in a version that works with the API of Debian's podman.
pub const COMPOSE: Environment = environment("compose", Registry::CondaForge, &["docker-compose=2.39.2"]);
/// The Java that Keycloak needs, and a login proxy.
pub const KEYCLOAK: Environment =
    environment("keycloak", Registry::CondaForge, &["oauth2-proxy=7.15.1", "openjdk=21.0.10"]);
/// A Java for Kafka's clients before 3.9.1. They log in with `Subject.getSubject`, which fails since Java 24.
pub const OLD_JAVA: Environment = environment("old-java", Registry::CondaForge, &["openjdk=21.0.10"]);
/// A server with the API of Amazon S3.
pub const SEAWEEDFS: Environment = environment("seaweedfs", Registry::CondaForge, &["seaweedfs=4.18"]);

impl Environment {
    fn folder(self) -> Result<PathBuf> {
        Ok(paths::tools()?.join(self.name))
    }

    /// Returns the folder with the programs.
    pub fn bin(self) -> Result<PathBuf> {
        Ok(self.folder()?.join("bin"))
    }

    pub(super) fn is_installed(self) -> bool {
        let installed = self.folder().and_then(|folder| Ok(std::fs::read_to_string(folder.join(INSTALLED))?));
        installed.is_ok_and(|packages| packages == self.packages.join("\n"))
    }

    /// Installs the programs, unless they are installed.
    pub fn install(self) -> Result<()> {
        if self.is_installed() {
            return Ok(());
        }
        let (folder, packages) = (self.folder()?, self.packages.join(" "));
        println!("installing {packages}");
        if folder.exists() {
            std::fs::remove_dir_all(&folder)?;
        }
        let mut install = match self.registry {
            Registry::Pypi => {
                let mut venv = shell::program("python3", &["-m", "venv"])?;
                venv.arg(&folder);
                ensure!(shell::succeeds(venv)?, "Python's module venv is missing (Debian's python3-venv)");
                shell::program(self.bin()?.join("pip"), &["install", "--quiet", "--disable-pip-version-check"])?
            }
            Registry::CondaForge => {
                ensure!(shell::is_installed("micromamba"), "installing {packages} from conda-forge needs micromamba");
                let create = ["create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge"];
                let mut micromamba = shell::program("micromamba", &create)?;
                micromamba.arg("--prefix").arg(&folder);
                micromamba
            }
        };
        install.args(self.packages);
        ensure!(shell::succeeds(install)?, "{packages} cannot be installed");
        Ok(std::fs::write(folder.join(INSTALLED), self.packages.join("\n"))?)
    }

    /// Returns a command, as [`shell::program`] does, that has these programs first in its PATH.
    pub fn command(self, program: &str, args: &[&str]) -> Result<Command> {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let path = std::env::join_paths([self.bin()?].into_iter().chain(std::env::split_paths(&path)))?;
        let mut command = shell::program(program, args)?;
        command.env("PATH", path);
        Ok(command)
    }
}
