//! The output of `ottla topic copy`, `topic backup` and `topic restore`.

use serde::Serialize;

use crate::frame::error::ToolError;
use crate::frame::report::interruption::Signals;
use crate::frame::report::{DRY_RUN, Report, counted, lines};
use crate::queries::schema::transfer::AddedSchema;

/// The output of `ottla topic copy`, `topic backup` and `topic restore`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Transfer {
    /// True if `--dry-run` was given, so nothing was changed.
    is_dry_run: bool,
    /// The topics that were started.
    pub topics: Vec<TransferredTopic>,
    /// The schemas that were registered in the target's registry.
    pub schemas: Vec<AddedSchema>,
    /// What was left out, or differs from the source.
    pub warnings: Vec<String>,
}

/// A topic that was copied, backed up or restored.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TransferredTopic {
    /// The name of the topic that was read.
    pub source: String,
    /// The topic that was written, or the folder of the backup.
    pub target: String,
    /// True if the command creates the target's topic.
    pub is_new: bool,
    /// The number of offsets in the range. Compaction, transactions and a range of time leave fewer records.
    pub offsets: i64,
    /// The number of records that were written.
    pub records: u64,
    /// True if all records were written.
    pub is_complete: bool,
    /// True if the source has got records meanwhile, which the target lacks. Null if no cluster was read to the end.
    pub has_source_grown: Option<bool>,
    /// The groups whose offsets were set or saved.
    pub groups: Vec<String>,
}

impl TransferredTopic {
    pub fn new(source: &str, target: &str, offsets: i64) -> Self {
        Self { source: source.to_owned(), target: target.to_owned(), offsets, ..Self::default() }
    }
}

impl Transfer {
    pub fn new(is_dry_run: bool, warnings: Vec<String>) -> Self {
        Self { is_dry_run, topics: Vec::new(), schemas: Vec::new(), warnings }
    }

    /// Returns the output. `done` is a word such as "copied", and `error` is what has ended the command midway.
    pub fn report(self, done: &str, error: Option<ToolError>) -> Report {
        let would = if self.is_dry_run { "would be " } else { "" };
        let mut text = Vec::new();
        for AddedSchema { subject, source_id, id } in &self.schemas {
            let id = id.map(|id| format!(" with id {id}")).unwrap_or_default();
            text.push(format!("{subject}: schema {source_id} {would}registered{id}"));
        }
        for topic in &self.topics {
            let TransferredTopic { source, target, .. } = topic;
            let records = match self.is_dry_run {
                true => format!("up to {}", counted(topic.offsets, "record")),
                false => counted(topic.records, "record"),
            };
            let new = if topic.is_new { "the new topic " } else { "" };
            text.push(format!("{source}: {records} {would}{done} to {new}{target}"));
            if !topic.groups.is_empty() {
                text.push(format!("{source}: the offsets of {} {would}{done}", topic.groups.join(", ")));
            }
            if topic.has_source_grown == Some(true) {
                text.push(format!("{source}: it has grown meanwhile, and its newer records were not {done}"));
            }
        }
        let text = lines(text) + if self.is_dry_run { DRY_RUN } else { "" };
        Report::new(text, &self).with_warnings(self.warnings).ended_by(error)
    }
}

/// Waits for a signal, and returns the error for it.
pub async fn interrupted(signals: &mut Signals) -> ToolError {
    ToolError::Interrupted(format!("interrupted by {}", signals.requested().await))
}
