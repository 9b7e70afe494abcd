//! The output of commands that change several resources: one result per resource.

use serde::Serialize;

use super::removal::Removal;
use super::{Report, interruption, lines};
use crate::frame::error::{ErrorReport, ToolError};

/// The outcome of a command for each resource that it changes.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Changes {
    /// True if `--dry-run` was given, so nothing was changed.
    is_dry_run: bool,
    changes: Vec<Change>,
    /// The records that the changes remove, for each topic that is deleted, has its oldest records deleted, or will
    /// retain less data.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    removals: Vec<Removal>,
    /// Other consequences that may be unexpected.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// The result for one resource.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Change {
    /// The resource name, such as a topic name.
    name: String,
    /// The error, if the change failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<ErrorReport>,
    /// Why no change was needed, such as `already exists`.
    #[serde(skip_serializing_if = "Option::is_none")]
    skipped: Option<&'static str>,
}

impl Changes {
    /// Creates an empty list of results.
    pub fn new(is_dry_run: bool) -> Self {
        Self { is_dry_run, changes: Vec::new(), removals: Vec::new(), warnings: Vec::new() }
    }

    /// Records the result for one resource.
    pub fn add(&mut self, name: impl Into<String>, result: Result<(), ToolError>) {
        let error = result.as_ref().err().map(ErrorReport::from);
        let change = Change { name: name.into(), error, skipped: None };
        if !self.is_dry_run {
            interruption::record_change(|so_far| so_far.changes.push(change.clone()));
        }
        self.changes.push(change);
    }

    /// Records what the changes remove.
    pub fn add_forecast(&mut self, removals: Vec<Removal>, warnings: Vec<String>) {
        self.removals.extend(removals);
        self.warnings.extend(warnings);
    }

    /// Records a warning, if there is one.
    pub fn warn(&mut self, warning: Option<String>) {
        self.warnings.extend(warning);
    }

    /// Records that a resource needs no change.
    pub fn skip(&mut self, name: impl Into<String>, reason: &'static str) {
        self.changes.push(Change { name: name.into(), error: None, skipped: Some(reason) });
    }

    /// Returns true if no result is recorded.
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Returns the output. `done` is the word printed for each successful change, such as `created`.
    pub fn report(&self, done: &str) -> Report {
        let (prefix, suffix) = if self.is_dry_run { ("would be ", " (dry run)") } else { ("", "") };
        let line = |change: &Change| match (&change.error, change.skipped) {
            (None, None) => format!("{}: {prefix}{done}{suffix}", change.name),
            (None, Some(reason)) => format!("{}: {reason}{suffix}", change.name),
            (Some(error), _) => format!("{}: error: {}{suffix}", change.name, error.message),
        };
        let text = match self.changes.as_slice() {
            [] => "nothing to do\n".to_owned(),
            changes => lines(changes.iter().map(line)),
        };
        let removals = self.removals.iter().filter_map(|removal| removal.warning(self.is_dry_run));
        let report = Report::new(text, self).with_warnings(removals.chain(self.warnings.iter().cloned()));
        report.failed_if(self.changes.iter().any(|change| change.error.is_some()))
    }
}
