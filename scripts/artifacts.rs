//! Builds the programs that the checks run, and finds them.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use checks::shell;
use serde_json::Value;

/// The results of one or more cargo builds.
#[derive(Default)]
pub struct Build {
    programs: Vec<(String, PathBuf)>,
    pub test_binaries: Vec<TestBinary>,
}

/// A binary of Rust tests.
pub struct TestBinary {
    /// The name of the crate's folder.
    pub crate_name: String,
    pub crate_dir: PathBuf,
    pub path: PathBuf,
}

impl Build {
    /// Builds everything in the dev profile: the Rust tests, `ottla` and `judge`.
    pub fn dev() -> Result<Self> {
        Self::workspace(&["--all-targets"])
    }

    /// As [`Build::dev`], without the unit tests of the targets that say `test = false`.
    pub fn quick() -> Result<Self> {
        Self::workspace(&["--bins", "--tests"])
    }

    /// It is one call of cargo, so that all share the same features of their dependencies, and nothing is compiled twice.
    /// Incremental compilation would make the first build slower and twice as large, so it is off unless
    /// CARGO_INCREMENTAL is 1.
    fn workspace(targets: &[&str]) -> Result<Self> {
        Self::default().and(&[&["--workspace", "--config", "profile.dev.incremental=false"], targets].concat())
    }

    /// Builds the Rust tests of these packages, as `cargo test --package` does.
    pub fn tests_of(packages: &BTreeSet<String>) -> Result<Self> {
        let mut args = vec![if packages.contains("compat-tests") { "--all-targets" } else { "--tests" }];
        for package in packages {
            args.extend(["--package", package]);
        }
        Self::default().and(&args)
    }

    /// Builds the release binary of `ottla`, as `cargo build --release` does.
    pub fn release(with_kerberos: bool) -> Result<Self> {
        let features: &[&str] = if with_kerberos { &["--features", "gssapi"] } else { &[] };
        Self::default().and(&[&["--release", "--package", "ottla"], features].concat())
    }

    /// Runs `cargo build` with these arguments, and adds its results.
    pub fn and(mut self, args: &[&str]) -> Result<Self> {
        let mut cargo = shell::cargo(&["build", "--message-format", "json-render-diagnostics"])?;
        if !std::io::IsTerminal::is_terminal(&std::io::stderr()) {
            cargo.arg("--quiet");
        }
        let output = cargo.args(args).stderr(Stdio::inherit()).output()?;
        ensure!(output.status.success(), "`cargo build {}` failed", args.join(" "));
        for message in serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>() {
            let message = message?;
            let Some(path) = message["executable"].as_str().map(PathBuf::from) else { continue };
            if message["profile"]["test"] == true {
                let manifest = PathBuf::from(message["manifest_path"].as_str().context("no manifest_path")?);
                let crate_dir = manifest.parent().context("no folder")?.to_owned();
                let crate_name = crate_dir.file_name().unwrap_or_default().to_string_lossy().into_owned();
                self.test_binaries.push(TestBinary { crate_name, crate_dir, path });
            } else {
                self.programs.push((message["target"]["name"].as_str().unwrap_or_default().to_owned(), path));
            }
        }
        Ok(self)
    }

    /// Returns the path of a program.
    pub fn program(&self, name: &str) -> Option<&PathBuf> {
        self.programs.iter().find(|(it, _)| it == name).map(|(_, path)| path)
    }
}
