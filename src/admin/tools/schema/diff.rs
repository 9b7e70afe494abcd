//! `ottla schema diff`.

use serde::Serialize;

use super::client::RegistryClient;
use super::version::{SchemaVersion, number};
use crate::error::ToolError;
use crate::report::{Report, lines};

/// The number of unchanged lines that are shown around a change.
const CONTEXT: usize = 5;
/// The maximum number of pairs of lines that are compared. Beyond it, everything from the first to the last changed
/// line is shown as replaced.
const MAX_PAIRS: usize = 4 << 20;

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
        let texts = [old, new].map(compared_text);
        let all = compare(&Vec::from_iter(texts[0].lines()), &Vec::from_iter(texts[1].lines()));
        let is_shown = |at: &usize| {
            let around = &all[at.saturating_sub(CONTEXT)..all.len().min(at + CONTEXT + 1)];
            around.iter().any(|(change, _)| *change != LineChange::Kept)
        };
        let shown = Vec::from_iter((0..all.len()).filter(is_shown));
        let line = |at: &usize| DiffLine { change: all[*at].0, text: all[*at].1.to_owned() };
        let hunks = shown.chunk_by(|a, b| a + 1 == *b).map(|run| run.iter().map(line).collect()).collect();
        Self { subject: new.subject.clone(), from: old.version, to: new.version, hunks }
    }
}

fn compared_text(version: &SchemaVersion) -> String {
    let mut text = format!("Type: {}\n", version.schema_type);
    text += &lines(version.references.iter().map(|to| format!("Reference: {}={}:{}", to.name, to.subject, to.version)));
    text.extend(version.attachments().map(|(title, json)| format!("{title}: {json}\n")));
    text + &version.text()
}

/// Returns the lines of both texts, of which a longest common subsequence is kept.
fn compare<'a>(old: &[&'a str], new: &[&'a str]) -> Vec<(LineChange, &'a str)> {
    let start = old.iter().zip(new).take_while(|(a, b)| a == b).count();
    let end = old[start..].iter().rev().zip(new[start..].iter().rev()).take_while(|(a, b)| a == b).count();
    let (head, tail) = (&old[..start], &old[old.len() - end..]);
    let (old, new) = (&old[start..old.len() - end], &new[start..new.len() - end]);
    let mut all = Vec::from_iter(head.iter().map(|line| (LineChange::Kept, *line)));
    let (mut i, mut j) = (0, 0);
    if old.len().saturating_mul(new.len()) <= MAX_PAIRS {
        // `common[i][j]` is the length of the longest common subsequence of `old[i..]` and `new[j..]`.
        let mut common = vec![vec![0u16; new.len() + 1]; old.len() + 1];
        for i in (0..old.len()).rev() {
            for j in (0..new.len()).rev() {
                common[i][j] =
                    if old[i] == new[j] { common[i + 1][j + 1] + 1 } else { common[i + 1][j].max(common[i][j + 1]) };
            }
        }
        while i < old.len() && j < new.len() {
            let (change, line) = if old[i] == new[j] {
                (LineChange::Kept, old[i])
            } else if common[i + 1][j] >= common[i][j + 1] {
                (LineChange::Removed, old[i])
            } else {
                (LineChange::Added, new[j])
            };
            all.push((change, line));
            i += usize::from(change != LineChange::Added);
            j += usize::from(change != LineChange::Removed);
        }
    }
    for (change, rest) in [(LineChange::Removed, &old[i..]), (LineChange::Added, &new[j..]), (LineChange::Kept, tail)] {
        all.extend(rest.iter().map(|line| (change, *line)));
    }
    all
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
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(seed::cases(128))]

        #[test]
        fn both_texts_can_be_read_from_their_comparison(old in "[ab ]{0,20}", new in "[ab ]{0,20}") {
            let (old, new) = (Vec::from_iter(old.split(' ')), Vec::from_iter(new.split(' ')));
            let all = compare(&old, &new);
            let without = |change| Vec::from_iter(all.iter().filter(|line| line.0 != change).map(|line| line.1));
            prop_assert_eq!((without(LineChange::Added), without(LineChange::Removed)), (old, new));
        }
    }
}
