//! `ottla schema diff`.

use serde::Serialize;
use similar::ChangeTag;
use similar::algorithms::{Capture, Replace, myers};

use crate::frame::error::ToolError;
use crate::frame::report::{Report, lines};
use crate::queries::schema::client::RegistryClient;
use crate::queries::schema::version::{SchemaVersion, number};

/// The number of unchanged lines that are shown around a change.
const CONTEXT: usize = 5;

/// The options of `ottla schema diff`.
#[derive(Debug, clap::Args)]
pub struct DiffArgs {
    /// The subject.
    subject: String,
    /// The old version; by default the one before the latest.
    #[arg(value_parser = number)]
    from: Option<i32>,
    /// The new version; the latest by default.
    #[arg(value_parser = number)]
    to: Option<i32>,
}

/// The differences between two versions: in the schema, its references, its metadata and its rules.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SchemaDiff {
    subject: String,
    from: i32,
    to: i32,
    /// The runs of changed lines, each with the lines around it.
    pub hunks: Vec<Vec<DiffLine>>,
}

/// A line of either version.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DiffLine {
    pub change: LineChange,
    text: String,
}

/// Which of the two versions contain a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum LineChange {
    /// The line is in both versions.
    Kept,
    /// The line is only in the old version.
    Removed,
    /// The line is only in the new version.
    Added,
}

impl std::fmt::Display for DiffLine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let sign = match self.change {
            LineChange::Kept => ' ',
            LineChange::Removed => '-',
            LineChange::Added => '+',
        };
        write!(f, "{sign}{}", self.text)
    }
}

impl SchemaDiff {
    /// Compares two versions.
    pub fn new(old: &SchemaVersion, new: &SchemaVersion) -> Self {
        let hunks = compare(&compared_text(old), &compared_text(new));
        Self { subject: new.subject.clone(), from: old.version, to: new.version, hunks }
    }
}

fn compared_text(version: &SchemaVersion) -> String {
    let mut text = format!("Type: {}\n", version.schema_type);
    text += &lines(version.references.iter().map(|to| format!("Reference: {}={}:{}", to.name, to.subject, to.version)));
    text.extend(version.attachments().map(|(title, json)| format!("{title}: {json}\n")));
    text + &version.text()
}

/// Returns the runs of changed lines, each with the lines around it.
fn compare(old: &str, new: &str) -> Vec<Vec<DiffLine>> {
    let (old, new) = (Vec::from_iter(old.lines()), Vec::from_iter(new.lines()));
    // Name the algorithm's own function, so that the library's other algorithms are not compiled.
    let mut steps = Replace::new(Capture::new());
    let Ok(()) = myers::diff(&mut steps, &old, 0..old.len(), &new, 0..new.len());
    let mut hunks = Vec::new();
    for run in similar::group_diff_ops(steps.into_inner().into_ops(), CONTEXT) {
        let mut hunk = Vec::new();
        for line in run.iter().flat_map(|step| step.iter_changes(&old, &new)) {
            let change = match line.tag() {
                ChangeTag::Equal => LineChange::Kept,
                ChangeTag::Delete => LineChange::Removed,
                ChangeTag::Insert => LineChange::Added,
            };
            hunk.push(DiffLine { change, text: line.value().to_owned() });
        }
        hunks.push(hunk);
    }
    hunks
}

pub async fn run(registry: &RegistryClient, args: &DiffArgs) -> Result<Report, ToolError> {
    let new = registry.version(&args.subject, args.to).await?;
    let (versions, _) = registry.numbers(&new.subject).await?;
    let from = args.from.or(versions.into_iter().rfind(|version| *version < new.version));
    let from = from.ok_or_else(|| ToolError::Usage(format!("{} has only one version", new.subject)))?;
    let old = registry.version(&new.subject, Some(from)).await?;
    let diff = SchemaDiff::new(&old, &new);
    let mut text = lines([format!("--- {}", old.name()), format!("+++ {}", new.name())]);
    text.extend(diff.hunks.iter().map(|hunk| format!("@@\n{}", lines(hunk))));
    text.extend(diff.hunks.is_empty().then_some("no differences\n"));
    Ok(Report::new(text, &diff))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distant_changes_are_separate_hunks_with_the_lines_around_them() {
        let old = lines(1..=20);
        let new = old.replace("\n2\n", "\ntwo\n") + "21\n";
        let hunks = Vec::from_iter(compare(&old, &new).iter().map(|hunk| lines(hunk).replace('\n', ",")));
        assert_eq!(hunks, [" 1,-2,+two, 3, 4, 5, 6, 7,", " 16, 17, 18, 19, 20,+21,"]);
        assert!(compare(&old, &old).is_empty());
    }
}
