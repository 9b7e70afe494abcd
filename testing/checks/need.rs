//! The programs that checks need besides Rust and a C compiler, and their installation.

pub mod environment;
mod go;

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Result, ensure};

use crate::{Skipped, paths, shell};
use environment::Environment;

/// The pinned version of cargo-deny. It is installed in the cache, not in the user's cargo folder.
const CARGO_DENY: &str = "0.22.3";

/// Something that a check needs on the machine. Libraries and jars are not needs: a check fetches them into the cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub enum Need {
    Kcat,
    /// A JDK and Maven, for Apache Kafka, its tools and its clients
    Java,
    /// Java 21, for old Java clients; needs micromamba
    OldJava,
    /// The version in `.python-version`, for clients from PyPI
    Python,
    Node,
    Go,
    /// What librdkafka and its tests are built with
    Librdkafka,
    /// A C++ compiler, for libFuzzer
    Cxx,
    Chromium,
    Podman,
    /// Docker Compose; needs micromamba
    Compose,
    /// The programs that make and shut down file systems
    FileSystems,
    /// A KDC, and what the feature `gssapi` is built with
    Kerberos,
    CargoDeny,
    /// The linters for Python, shell scripts, the chart, the alerts and the workflows; needs micromamba
    Linters,
    /// What `cargo x dist` builds with
    Packaging,
    /// Makes the Debian systems in which packages and images are tried
    Debootstrap,
    /// Helm and a Kubernetes API server; needs micromamba
    Kubernetes,
    /// What the manual's commands use, and a network namespace for them
    Manual,
    /// A server with the API of Amazon S3; needs micromamba
    Seaweedfs,
    /// A Java for Keycloak, and oauth2-proxy; needs micromamba
    Keycloak,
}

impl Need {
    /// Returns the programs in PATH and the files that make up the need, each with its Debian package.
    fn parts(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Self::Kcat => &[("kcat", "kcat")],
            Self::Java => {
                &[("java", "openjdk-25-jdk-headless"), ("javac", "openjdk-25-jdk-headless"), ("mvn", "maven")]
            }
            Self::Python => &[("python3.14", "python3.14"), ("pip3", "python3-pip")],
            Self::Node => &[("node", "nodejs"), ("npm", "npm")],
            Self::Go => &[("curl", "curl"), ("unzip", "unzip")],
            Self::Librdkafka => &[
                ("c++", "g++"),
                ("curl-config", "libcurl4-openssl-dev"),
                ("make", "make"),
                ("openssl", "openssl"),
                ("perl", "perl"),
                ("python3", "python3"),
                ("tar", "tar"),
                ("/usr/include/openssl/ssl.h", "libssl-dev"),
                ("/usr/include/rapidjson/schema.h", "rapidjson-dev"),
                ("/usr/include/zlib.h", "zlib1g-dev"),
                ("/usr/include/zstd.h", "libzstd-dev"),
            ],
            Self::Cxx => &[("c++", "g++")],
            Self::Chromium => &[("chromium", "chromium")],
            Self::Podman => &[
                ("busybox", "busybox"),
                // Needed by netavark, Podman's network backend.
                ("iptables", "iptables"),
                ("podman", "podman"),
                ("runc", "runc"),
                ("strip", "binutils"),
                ("tar", "tar"),
                ("/usr/lib/podman/aardvark-dns", "aardvark-dns"),
                ("/usr/lib/podman/netavark", "netavark"),
            ],
            Self::FileSystems => &[("mkfs.ext4", "e2fsprogs"), ("perl", "perl")],
            Self::Kerberos => &[
                ("/usr/bin/clang", "clang"),
                ("/usr/include/gssapi/gssapi_ext.h", "libkrb5-dev"),
                ("/usr/sbin/kadmin.local", "krb5-admin-server"),
                ("/usr/sbin/krb5kdc", "krb5-kdc"),
            ],
            Self::CargoDeny | Self::Compose | Self::Keycloak | Self::OldJava | Self::Seaweedfs => &[],
            Self::Linters => &[("promtool", "prometheus"), ("python3", "python3-venv")],
            Self::Packaging => &[("dpkg-deb", "dpkg"), ("musl-gcc", "musl-tools"), ("python3", "python3-venv")],
            Self::Debootstrap => &[("/usr/sbin/debootstrap", "debootstrap")],
            Self::Kubernetes => {
                &[("ip", "iproute2"), ("openssl", "openssl"), ("python3", "python3"), ("unshare", "util-linux")]
            }
            Self::Manual => &[
                ("curl", "curl"),
                ("ip", "iproute2"),
                ("openssl", "openssl"),
                ("python3", "python3-venv"),
                ("unshare", "util-linux"),
            ],
        }
    }

    fn environments(self) -> &'static [Environment] {
        match self {
            Self::Linters => &[environment::LINTERS, environment::PYTHON_LINTERS],
            Self::Compose => &[environment::COMPOSE],
            Self::Keycloak => &[environment::KEYCLOAK],
            Self::OldJava => &[environment::OLD_JAVA],
            Self::Packaging => &[environment::MATURIN],
            Self::Kubernetes => &[environment::KUBERNETES],
            Self::Seaweedfs => &[environment::SEAWEEDFS],
            _ => &[],
        }
    }

    fn missing_packages(self) -> impl Iterator<Item = &'static str> {
        let exists =
            |part: &str| if part.starts_with('/') { Path::new(part).is_file() } else { shell::is_installed(part) };
        self.parts().iter().filter(move |(part, _)| !exists(part)).map(|(_, package)| *package)
    }

    fn is_met(self) -> bool {
        self.missing_packages().next().is_none()
            && self.environments().iter().all(|environment| environment.is_installed())
            && match self {
                Self::Go => go::is_usable(),
                Self::CargoDeny => cargo_deny().is_ok_and(|program| shell::is_executable(&program)),
                _ => true,
            }
    }

    /// Returns the name that `cargo x setup` takes.
    pub fn name(self) -> String {
        clap::ValueEnum::to_possible_value(&self).map(|value| value.get_name().to_owned()).unwrap_or_default()
    }
}

/// Checks that the machine has all of `needs`. Installs nothing.
///
/// # Errors
/// [`Skipped`], with the command that installs what is missing.
pub fn require(needs: &[Need]) -> Result<()> {
    let missing = needs.iter().filter(|need| !need.is_met()).map(|need| need.name()).collect::<Vec<_>>().join(" ");
    ensure!(missing.is_empty(), Skipped(format!("needs {missing}, which `cargo x setup {missing}` installs")));
    Ok(())
}

/// Installs those of `needs` that the machine lacks. Debian packages need root, or sudo without a password.
///
/// # Errors
/// Something cannot be installed; the error names it.
pub fn install(needs: &BTreeSet<Need>) -> Result<()> {
    let missing = || needs.iter().flat_map(|need| need.missing_packages()).collect::<BTreeSet<_>>();
    let packages = Vec::from_iter(missing());
    if !packages.is_empty() && shell::is_installed("apt-get") {
        println!("installing {}", packages.join(" "));
        apt(&["update", "-qq"])?;
        apt(&[&["install", "-y", "-qq", "--no-install-recommends"], &packages[..]].concat())?;
    }
    let packages = Vec::from_iter(missing());
    ensure!(packages.is_empty(), "these Debian packages, or their equivalents, are missing: {}", packages.join(" "));
    needs.iter().flat_map(|need| need.environments()).try_for_each(|environment| environment.install())?;
    if needs.contains(&Need::Go) && !Need::Go.is_met() {
        ensure!(go::download()?, "Go 1.27 or newer is missing, and cannot be downloaded from the Go module proxy");
    }
    if needs.contains(&Need::CargoDeny) && !Need::CargoDeny.is_met() {
        println!("installing cargo-deny {CARGO_DENY}");
        // Install a debug build: optimizing would take minutes, and the tool runs for only seconds.
        let package = format!("cargo-deny@{CARGO_DENY}");
        let mut command = shell::cargo(&["install", "--debug", "--quiet", "--locked", "--force", &package])?;
        command.arg("--root").arg(cargo_deny_root()?);
        command.env_remove("CARGO_TARGET_DIR").env("CARGO_PROFILE_DEV_DEBUG", "false");
        ensure!(shell::succeeds(command)?, "{package} cannot be installed");
    }
    Ok(())
}

/// Returns the path of cargo-deny.
pub fn cargo_deny() -> Result<std::path::PathBuf> {
    Ok(cargo_deny_root()?.join("bin/cargo-deny"))
}

fn cargo_deny_root() -> Result<std::path::PathBuf> {
    Ok(paths::tools()?.join(format!("deny-{CARGO_DENY}")))
}

/// Runs apt-get. A failure is not an error here, because the caller checks the result.
fn apt(args: &[&str]) -> Result<()> {
    let is_root = shell::output(shell::program("id", &["-u"])?)?.trim() == "0";
    let mut command = match is_root || !shell::is_installed("sudo") {
        true => shell::program("apt-get", args)?,
        false => shell::program("sudo", &[&["-n", "apt-get"], args].concat())?,
    };
    command.env("DEBIAN_FRONTEND", "noninteractive");
    shell::succeeds(command).map(drop)
}
