//! Installs Ottla as its users do: with cargo, from the packages, from the Dockerfile, and with the Helm chart.

use std::process::Command;

use anyhow::{Result, ensure};
use checks::need::environment::KUBERNETES;
use checks::{Need, Skipped};

use super::containers::Podman;
use super::harness::Harness;
use super::{Entry, Phase, Tier};
use crate::kit::cache::run;
use crate::kit::paths;

pub fn with_cargo() -> Entry {
    by_script("installation with cargo", |harness, name| install(harness, name, &["cargo"]))
}

pub fn from_packages() -> Entry {
    by_script("installation from packages", |harness, name| {
        install(harness, name, &["dist", "tarball", "wheel", "deb", "images", "dockerfile"])
    })
}

pub fn with_the_chart() -> Entry {
    let entry = Entry::isolated("installation with the chart", chart).needs(&[Need::Kcat, Need::Kubernetes]);
    entry.tier(Tier::All).in_phase(Phase::Alone)
}

fn by_script(name: &str, run: fn(&Harness, &str) -> Result<String>) -> Entry {
    let needs = [Need::Kcat, Need::Podman, Need::Packaging, Need::Debootstrap];
    Entry::isolated(name, run).needs(&needs).tier(Tier::All).in_phase(Phase::Alone)
}

/// Runs `install/check.sh` with these ways to install.
fn install(harness: &Harness, name: &str, ways: &[&str]) -> Result<String> {
    ensure!(rustix::process::geteuid().is_root(), Skipped("the Debian systems need root".to_owned()));
    let podman = Podman::new(&harness.folder(name)?)?;
    podman.try_container().map_err(|error| Skipped(format!("this machine cannot run containers: {error:#}")))?;
    let mut script = podman.environment(Command::new(paths::checkout()?.join("compat-tests/install/check.sh")));
    script.arg(paths::cache()?).args(ways);
    Ok(last_line(&run(script, podman.folder())?))
}

fn chart(_: &Harness, _: &str) -> Result<String> {
    let mut python = KUBERNETES.command("python3", &["-B", "compat-tests/chart/check.py"])?;
    python.env("OTTLA", paths::ottla()?);
    Ok(last_line(&run(python, paths::checkout()?)?))
}

fn last_line(output: &str) -> String {
    output.lines().last().unwrap_or_default().to_owned()
}
