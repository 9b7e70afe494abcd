//! What `ottla migrate check` reports.

use std::fmt;

use serde::Serialize;

/// Whether a finding prevents the migration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
#[cfg_attr(test, schemars(rename = "MigrationSeverity"))]
pub enum Severity {
    /// An Ottla node would not start, or would not serve some records. A check that could not be completed is an
    /// obstacle too.
    Obstacle,
    /// An Ottla node would start, but would behave differently from Apache Kafka in this respect.
    Note,
}

/// Something that matters to a migration.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "MigrationFinding"))]
pub struct Finding {
    pub severity: Severity,
    /// What it concerns, such as `feature metadata.version`, `brokers 1, 2`, `topic orders` or the name of a file.
    pub subject: String,
    pub message: String,
}

impl Finding {
    pub fn obstacle(subject: impl Into<String>, message: impl Into<String>) -> Self {
        Self { severity: Severity::Obstacle, subject: subject.into(), message: message.into() }
    }

    pub fn note(subject: impl Into<String>, message: impl Into<String>) -> Self {
        Self { severity: Severity::Note, ..Self::obstacle(subject, message) }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let severity = match self.severity {
            Severity::Obstacle => "obstacle",
            Severity::Note => "note",
        };
        write!(f, "{severity}: {}: {}", self.subject, self.message)
    }
}
