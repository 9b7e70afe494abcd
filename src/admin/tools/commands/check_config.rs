//! `ottla check-config`.

pub(crate) mod notes;

use std::path::{Path, PathBuf};

use config::{Finding, FindingKind, NodeConfig, Settings};
use host::environment::ProcessEnvironment;
use serde::Serialize;
use sorting::Collect as _;

use crate::frame::error::ToolError;
use crate::frame::report::{Report, lines};

/// The arguments of `ottla check-config`.
#[derive(Debug, clap::Args)]
pub struct CheckConfigArgs {
    /// The `server.properties` file to check.
    file: PathBuf,
}

/// The output of `ottla check-config`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConfigCheck {
    /// True if a node would start with this file.
    is_valid: bool,
    findings: Vec<FindingReport>,
}

/// A problem found in the file.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct FindingReport {
    /// `invalid`, `warning`, `unknown`, `deprecated`, `no effect` or `note`.
    kind: &'static str,
    /// The configuration key; null if the finding concerns several keys.
    key: Option<String>,
    message: String,
}

/// The checks that a node runs on its settings when it starts. Returns warnings, or the reason of a failure.
pub type StartupCheck = fn(Settings) -> Result<Vec<String>, String>;

/// Says what a node that starts with this file would do with its directories.
pub type DirectoryCheck = fn(&Path) -> Vec<Finding>;

impl CheckConfigArgs {
    /// Prints the [`findings`], and the plan for the directories if the settings are valid.
    pub fn run(self, startup_check: StartupCheck, directory_check: DirectoryCheck) -> Result<Report, ToolError> {
        let mut findings = findings(&self.file, startup_check)?;
        if is_valid(&findings) {
            findings.extend(directory_check(&self.file));
        }
        let is_valid = is_valid(&findings);
        let has_problems = findings.iter().any(|finding| finding.kind != FindingKind::Note);
        let findings: Vec<FindingReport> = findings.into_iter().map(report).collect();
        let line = |finding: &FindingReport| match &finding.key {
            Some(key) => format!("{}: {key}: {}", finding.kind, finding.message),
            None => format!("{}: {}", finding.kind, finding.message),
        };
        let mut text = lines(findings.iter().map(line));
        if !has_problems {
            text += "no problems\n";
        }
        Ok(Report::new(text, &ConfigCheck { is_valid, findings }).failed_if(!is_valid))
    }
}

/// Checks each line of the file. If none is invalid, also checks the settings together, as a node does when it starts.
///
/// # Errors
/// The file cannot be read.
pub fn findings(file: &Path, startup_check: StartupCheck) -> Result<Vec<Finding>, ToolError> {
    let pairs = properties(file)?;
    let mut findings = config::lint(&pairs, &ProcessEnvironment);
    if !is_valid(&findings) {
        return Ok(findings);
    }
    let settings: Settings = pairs.collect_map();
    let (kind, messages) = match startup_check(settings.clone()) {
        Ok(warnings) => (FindingKind::Warning, warnings),
        Err(reason) => (FindingKind::Invalid, vec![reason]),
    };
    findings.extend(messages.into_iter().map(|message| Finding { kind, key: None, message }));
    for (key, message) in notes_on(settings).unwrap_or_default() {
        findings.push(Finding { kind: FindingKind::Note, key: Some(key.to_owned()), message });
    }
    Ok(findings)
}

/// Returns `None` if the settings are invalid.
fn notes_on(mut settings: Settings) -> Option<Vec<notes::Note>> {
    config::resolve_providers(&mut settings, &ProcessEnvironment).ok()?;
    let node = NodeConfig::from_settings(settings).ok()?;
    Some([notes::of_replication_factors(&node), notes::of_timeouts(node.settings())].concat())
}

fn is_valid(findings: &[Finding]) -> bool {
    findings.iter().all(|finding| finding.kind != FindingKind::Invalid)
}

fn report(finding: Finding) -> FindingReport {
    let kind = match finding.kind {
        FindingKind::Invalid => "invalid",
        FindingKind::Warning => "warning",
        FindingKind::Unknown => "unknown",
        FindingKind::Deprecated => "deprecated",
        FindingKind::NoEffect => "no effect",
        FindingKind::Note => "note",
    };
    FindingReport { kind, key: finding.key, message: finding.message }
}

/// Reads the file exactly as a node does.
pub(crate) fn properties(file: &Path) -> Result<Vec<(String, String)>, ToolError> {
    let bytes = host::fs::read_config(file).map_err(|error| ToolError::file(file, error))?;
    config::parse_properties(&crate::frame::input::server_properties(file, &bytes)?)
        .map_err(|error| ToolError::file(file, error))
}
