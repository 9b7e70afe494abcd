//! `cargo x setup`: installs what the tests need, or lists what is missing.

mod go;

use std::path::Path;

use anyhow::Result;

use crate::{paths, shell};

/// Programs that the tests need, with their Debian packages.
const PACKAGES: &[(&str, &str)] = &[
    ("busybox", "busybox"),
    ("cc", "gcc"),
    ("c++", "g++"),
    ("chromium", "chromium"),
    ("curl", "curl"),
    ("curl-config", "libcurl4-openssl-dev"),
    ("kcat", "kcat"),
    ("make", "make"),
    ("mkfs.ext4", "e2fsprogs"),
    ("npm", "npm"),
    // Needed by netavark, Podman's network backend.
    ("iptables", "iptables"),
    ("java", "openjdk-17-jdk-headless"),
    ("javac", "openjdk-17-jdk-headless"),
    ("mvn", "maven"),
    ("musl-gcc", "musl-tools"),
    ("openssl", "openssl"),
    ("perl", "perl"),
    ("pip3", "python3-pip"),
    ("podman", "podman"),
    ("python3", "python3"),
    ("runc", "runc"),
    ("setpriv", "util-linux"),
    ("tar", "tar"),
    ("unzip", "unzip"),
];

/// Other files that the tests need, with their Debian packages: headers for the C code of clients, and programs outside
/// of PATH.
const FILES: &[(&str, &str)] = &[
    ("/usr/include/openssl/ssl.h", "libssl-dev"),
    ("/usr/include/rapidjson/schema.h", "rapidjson-dev"),
    ("/usr/include/zlib.h", "zlib1g-dev"),
    ("/usr/include/zstd.h", "libzstd-dev"),
    ("/usr/lib/podman/aardvark-dns", "aardvark-dns"),
    ("/usr/lib/podman/netavark", "netavark"),
];

/// The files and packages for the Kerberos checks, which run with `compat --all`.
const KERBEROS: &[(&str, &str)] = &[
    ("/usr/bin/clang", "clang"),
    ("/usr/include/gssapi/gssapi_ext.h", "libkrb5-dev"),
    ("/usr/sbin/kadmin.local", "krb5-admin-server"),
    ("/usr/sbin/krb5kdc", "krb5-kdc"),
];

/// Cargo tools with pinned versions. They are installed in the cache, not in the user's cargo folder.
const TOOLS: &[(&str, &str)] = &[("cargo-deny", "0.20.2")];

const TARGET: &str = "x86_64-unknown-linux-musl";

/// Installs missing programs, and returns whether everything is installed. With `for_all`, also installs the packages
/// that only `compat --all` needs.
///
/// # Errors
/// If an installed program cannot be started.
pub fn setup(for_all: bool) -> Result<bool> {
    let mut missing = Vec::new();
    packages(for_all, &mut missing)?;
    tools(&mut missing)?;
    if !go::toolchain()? {
        missing.push("Go 1.26 or newer, installed or from the Go module proxy".to_owned());
    }
    if !target()? {
        missing.push(format!("the rustup target {TARGET}: rustup target add {TARGET}"));
    }
    for what in &missing {
        eprintln!("missing, and could not be installed here: {what}");
    }
    Ok(missing.is_empty())
}

fn packages(for_all: bool, missing: &mut Vec<String>) -> Result<()> {
    let absent = || {
        let programs = PACKAGES.iter().filter(|(program, _)| !shell::is_installed(program));
        let files = FILES.iter().chain(KERBEROS.iter().filter(|_| for_all));
        programs.chain(files.filter(|(file, _)| !Path::new(file).is_file()))
    };
    let mut wanted: Vec<&str> = absent().map(|(_, package)| *package).collect();
    wanted.dedup();
    if wanted.is_empty() {
        return Ok(());
    }
    let apt_access = match (shell::is_installed("apt-get"), is_root()?) {
        (true, true) => Some(None),
        (true, false) if shell::is_installed("sudo") => Some(Some("sudo")),
        _ => None,
    };
    if let Some(sudo) = apt_access {
        println!("installing {}", wanted.join(" "));
        apt(sudo, &["update", "-qq"])?;
        let mut args = vec!["install", "-y", "-qq", "--no-install-recommends"];
        args.extend(&wanted);
        apt(sudo, &args)?;
    }
    missing.extend(absent().map(|(program, package)| format!("{program} (Debian package {package})")));
    Ok(())
}

fn apt(sudo: Option<&str>, args: &[&str]) -> Result<bool> {
    let mut command = match sudo {
        Some(sudo) => {
            let mut command = shell::program(sudo, &["-n", "apt-get"])?;
            command.args(args);
            command
        }
        None => shell::program("apt-get", args)?,
    };
    command.env("DEBIAN_FRONTEND", "noninteractive");
    shell::succeeds(command)
}

fn is_root() -> Result<bool> {
    Ok(shell::output(shell::program("id", &["-u"])?)?.trim() == "0")
}

fn tools(missing: &mut Vec<String>) -> Result<()> {
    let root = paths::tools()?;
    for (tool, version) in TOOLS {
        let stamp = root.join(format!("{tool}-{version}"));
        if stamp.exists() && shell::is_executable(&root.join("bin").join(tool)) {
            continue;
        }
        println!("installing {tool} {version}");
        let package = format!("{tool}@{version}");
        // Install a debug build: optimizing would take minutes, and the tool runs for only seconds.
        let mut command = shell::cargo(&["install", "--debug", "--quiet", "--locked", "--force", &package])?;
        command.arg("--root").arg(&root).env_remove("CARGO_TARGET_DIR").env("CARGO_PROFILE_DEV_DEBUG", "false");
        if shell::succeeds(command)? {
            std::fs::write(&stamp, "")?;
        } else {
            missing.push(format!("{tool} {version} (cargo install --locked {package})"));
        }
    }
    Ok(())
}

fn target() -> Result<bool> {
    let installed = || -> Result<bool> {
        Ok(shell::is_installed("rustup")
            && shell::output(shell::program("rustup", &["target", "list", "--installed"])?)?
                .lines()
                .any(|line| line == TARGET))
    };
    if installed()? {
        return Ok(true);
    }
    if shell::is_installed("rustup") {
        shell::succeeds(shell::program("rustup", &["target", "add", TARGET])?)?;
    }
    installed()
}
