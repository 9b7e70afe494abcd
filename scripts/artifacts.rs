//! Builds the programs that the checks run, and finds them.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, IsTerminal};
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

    /// Builds the Rust tests of these packages, also those of the targets that say `test = false`.
    pub fn tests_of(packages: &BTreeSet<String>) -> Result<Self> {
        let has_hidden_tests = packages.contains("compat-tests") || packages.contains("sim");
        let mut args = vec![if has_hidden_tests { "--all-targets" } else { "--tests" }];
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
        let mut cargo = cargo.args(args).stdout(Stdio::piped()).spawn().context("cannot run cargo")?;
        let messages = BufReader::new(cargo.stdout.take().context("cargo has no stdout")?);
        let read = messages.lines().try_for_each(|line| self.add(&serde_json::from_str(&line?)?));
        let status = cargo.wait()?;
        read?;
        ensure!(status.success(), "`cargo build {}` failed", args.join(" "));
        Ok(self)
    }

    /// Adds the program or test binary that a message of cargo names, if any.
    fn add(&mut self, message: &Value) -> Result<()> {
        let Some(path) = message["executable"].as_str().map(PathBuf::from) else { return Ok(()) };
        if message["profile"]["test"] != true {
            self.programs.push((message["target"]["name"].as_str().unwrap_or_default().to_owned(), path));
            return Ok(());
        }
        let manifest = PathBuf::from(message["manifest_path"].as_str().context("no manifest_path")?);
        let crate_dir = manifest.parent().context("no folder")?.to_owned();
        let crate_name = crate_dir.file_name().unwrap_or_default().to_string_lossy().into_owned();
        // Cargo has a progress bar only on a terminal. Elsewhere it names each package once, and is then silent for the
        // many minutes that the test binaries take.
        if message["fresh"] == false && !std::io::stderr().is_terminal() {
            eprintln!("{:>12} tests of {crate_name}", "Built");
        }
        self.test_binaries.push(TestBinary { crate_name, crate_dir, path });
        Ok(())
    }

    /// Returns the path of a program.
    pub fn program(&self, name: &str) -> Option<&PathBuf> {
        self.programs.iter().find(|(it, _)| it == name).map(|(_, path)| path)
    }
}
