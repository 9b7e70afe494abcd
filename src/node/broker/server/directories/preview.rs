//! Prints the plan for the directories, for `ottla check-config`.

use config::{Finding, FindingKind, NodeConfig};
use host::task::compiled_once;
use storage::manager::start::{Plan, Refusal, Step};

/// Says what a start would do besides using formatted directories. Only existing data makes a configuration invalid,
/// because the check may run before the first format, or on another machine.
#[compiled_once]
pub async fn check_directories(config: &NodeConfig) -> Vec<Finding> {
    let (kind, messages) = match super::plan(config).await {
        Ok(plan) => (FindingKind::Note, describe(&plan)),
        Err(error) => match error.downcast_ref() {
            Some(Refusal::Conflict(reason)) => (FindingKind::Invalid, vec![reason.clone()]),
            _ => (FindingKind::Note, vec![format!("a start would fail at present: {error:#}")]),
        },
    };
    messages.into_iter().map(|message| Finding { kind, key: None, message }).collect()
}

fn describe(plan: &Plan) -> Vec<String> {
    let opening = match plan {
        Plan::Open(opening) => opening,
        Plan::FormatMetadataDir(_) => return vec!["a start formats the new directory of the metadata log".to_owned()],
        _ => return vec!["no directory is formatted, so a start founds a new cluster".to_owned()],
    };
    let mut lines = Vec::new();
    for (path, step) in &opening.steps {
        let path = path.display();
        lines.push(match step {
            Step::Use(_) => continue,
            Step::GiveId => format!("{path} has no directory id, so a start gives it one"),
            Step::Defer => format!("{path} is not formatted: a start formats it, unless it may be a missing disk"),
            Step::Offline(error) => format!("{path} cannot be read, so it would be offline: {error}"),
        });
    }
    for dir in &opening.older_metadata_logs {
        lines.push(format!("{} has an older metadata log, which a start renames to *-stray", dir.display()));
    }
    lines
}
