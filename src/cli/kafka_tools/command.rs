//! The command of `ottla` into which a script's options are translated.

use std::fmt::Display;

use anyhow::{Result, ensure};
use tools::queries;

use super::wait_for;
use crate::args::Bootstrap;

/// The arguments for `ottla`. They are built so that no value can be mistaken for an option.
#[derive(Debug)]
pub struct Command(pub Vec<String>);

impl Command {
    /// Starts with words such as `acl add`.
    pub fn new(name: &str) -> Self {
        Self(name.split(' ').map(str::to_owned).collect())
    }

    pub fn flag(mut self, name: &str, is_set: bool) -> Self {
        self.0.extend(is_set.then(|| format!("--{name}")));
        self
    }

    /// Adds an option once for each value.
    pub fn option(mut self, name: &str, values: impl IntoIterator<Item = impl Display>) -> Self {
        self.0.extend(values.into_iter().map(|value| format!("--{name}={value}")));
        self
    }

    /// Ends the command with its positional arguments.
    pub fn operands(mut self, values: impl IntoIterator<Item = impl Display>) -> Self {
        self.0.push("--".to_owned());
        self.0.extend(values.into_iter().map(|value| value.to_string()));
        self
    }

    /// Runs the command and returns its output. A failure of any part is an error.
    pub async fn run(self, bootstrap: &Bootstrap) -> Result<String> {
        let report = queries::run(wait_for(&bootstrap.options()).await?, &self.0).await?;
        if report.has_failures() {
            report.print(false)?;
        }
        ensure!(!report.has_failures(), "the command has failed, in whole or in part");
        Ok(report.text().lines().flat_map(|line| [line, "\n"]).collect())
    }
}
