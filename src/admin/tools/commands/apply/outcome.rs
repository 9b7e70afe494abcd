//! The output of `ottla apply`.

use model::ErrorCode;
use serde::Serialize;

use super::file::Place;
use super::keys;
use super::preview::Preview;
use super::step::{Difference, Step};
use crate::frame::error::{ErrorReport, ToolError};
use crate::frame::report::removal::Removal;
use crate::frame::report::{Report, counted, lines};
use crate::queries::configs::{self, Resource};
use crate::queries::{acl, quota};

/// A step, and what has become of it.
#[derive(Debug)]
pub struct Outcome {
    pub step: Step,
    pub place: Option<Place>,
    /// True if the change was sent, and not only checked.
    pub is_sent: bool,
    pub error: Option<ToolError>,
}

/// The output of `ottla apply`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Applied {
    /// True if `--dry-run` was given, so nothing was changed.
    is_dry_run: bool,
    /// The changes; empty if the cluster already matched the file.
    changes: Vec<AppliedChange>,
    /// The records that the changes remove, for each topic that is deleted or will retain less data.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    removals: Vec<Removal>,
    /// Other consequences that may be unexpected, and what `--fit` has left out.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// A difference between the file and the cluster.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct AppliedChange {
    action: ChangeAction,
    /// What is changed, such as `topic orders`.
    resource: String,
    /// The line in the YAML file that asks for the change; null if no line does, as with `--prune`.
    line: Option<usize>,
    /// The YAML file that contains `line`.
    file: Option<String>,
    values: Vec<Difference>,
    state: ChangeState,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<ErrorReport>,
}

#[derive(Clone, Copy, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
enum ChangeAction {
    Create,
    Update,
    Delete,
}

/// The state of a change. It is `unconfirmed` if the request was sent but not answered, so the change may have been
/// made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
enum ChangeState {
    Planned,
    Done,
    Failed,
    Unconfirmed,
}

impl Outcome {
    pub fn new(step: Step, place: Option<Place>) -> Self {
        Self { step, place, is_sent: false, error: None }
    }

    pub fn is_done(&self) -> bool {
        self.is_sent && self.error.is_none()
    }

    fn change(&self) -> AppliedChange {
        let is_unanswered =
            |error: &ToolError| matches!(error, ToolError::Connection(_)) || error.is(ErrorCode::RequestTimedOut);
        let state = match &self.error {
            None if self.is_sent => ChangeState::Done,
            None => ChangeState::Planned,
            Some(error) if self.is_sent && is_unanswered(error) => ChangeState::Unconfirmed,
            Some(_) => ChangeState::Failed,
        };
        let (action, resource, values) = describe(&self.step);
        let error = self.error.as_ref().map(ErrorReport::from);
        let line = self.place.as_ref().map(|place| place.line);
        let file = self.place.as_ref().map(|place| place.path.display().to_string());
        AppliedChange { action, resource, line, file, values, state, error }
    }
}

/// Returns what a step does, the name of its entry, and its values.
fn describe(step: &Step) -> (ChangeAction, String, Vec<Difference>) {
    use ChangeAction::{Create, Delete, Update};
    match step {
        Step::CreateTopic { name, partitions, replication_factor, configs } => {
            let mut values =
                vec![number("partitions", None, *partitions), number("replication_factor", None, *replication_factor)];
            values.retain(|value| value.new.is_some());
            values.extend(without_secrets(&Resource::topic(name), configs));
            (Create, format!("topic {name}"), values)
        }
        Step::AddPartitions { name, from, to } => {
            (Update, format!("topic {name}"), vec![number("partitions", Some(from), Some(to))])
        }
        Step::DeleteTopic(name) => (Delete, format!("topic {name}"), Vec::new()),
        Step::Configure(resource, changes) => (Update, resource.to_string(), without_secrets(resource, changes)),
        Step::SetQuotas(entity, changes) => {
            let values = changes.iter().map(|change| number(&change.key, change.old, change.new));
            (Update, format!("quotas of {}", quota::describe(entity)), values.collect())
        }
        Step::SetRule { name, old, new } => {
            let action = match (old, new) {
                (None, _) => Create,
                (_, None) => Delete,
                _ => Update,
            };
            let text =
                Difference { key: "rule".to_owned(), old: old.clone(), new: new.as_ref().map(ToString::to_string) };
            (action, format!("rule {name}"), vec![text])
        }
        Step::AddAcl(acl) => (Create, format!("acl {}", acl::describe(acl)), Vec::new()),
        Step::RemoveAcl(acl) => (Delete, format!("acl {}", acl::describe(acl)), Vec::new()),
    }
}

fn number<T: ToString>(key: &str, old: Option<T>, new: Option<T>) -> Difference {
    Difference { key: key.to_owned(), old: old.as_ref().map(T::to_string), new: new.as_ref().map(T::to_string) }
}

/// Hides the values of unknown keys, as Kafka does: they may be secrets.
fn without_secrets(resource: &Resource, changes: &[Difference]) -> Vec<Difference> {
    let mut changes = changes.to_vec();
    for change in &mut changes {
        if change.old.is_none() && keys::declared(resource, &change.key).is_none() {
            change.new = Some("(hidden)".to_owned());
        }
    }
    changes
}

/// What the output says besides the steps.
#[derive(Debug, Default)]
pub struct Summary {
    pub is_dry_run: bool,
    /// True if there are several files, so that a line number must come with the name of its file.
    pub names_files: bool,
    pub warnings: Vec<String>,
    pub preview: Preview,
}

impl Summary {
    pub fn report(&self, outcomes: &[Outcome]) -> Report {
        let changes = Vec::from_iter(outcomes.iter().map(Outcome::change));
        let has_failures = changes.iter().any(|change| change.error.is_some());
        let done = outcomes.iter().filter(|outcome| outcome.is_done()).count();
        let all = counted(changes.len(), "change");
        let last_line = match (has_failures, self.is_dry_run) {
            _ if changes.is_empty() => "nothing to do".to_owned(),
            (false, true) => format!("{all} would be made (dry run)"),
            (true, true) => "nothing would be changed, because of the errors (dry run)".to_owned(),
            (_, false) if done == changes.len() => format!("{all} made"),
            (_, false) => format!("{done} of {all} made"),
        };
        let text = lines(changes.iter().flat_map(|change| text(change, self)).chain([last_line]));

        let mut effective = Vec::new();
        for (outcome, change) in outcomes.iter().zip(&changes) {
            let would_be_made = self.is_dry_run && outcome.error.as_ref().is_none_or(ToolError::needs_force);
            if would_be_made || matches!(change.state, ChangeState::Done | ChangeState::Unconfirmed) {
                effective.push(&outcome.step);
            }
        }
        let removals = self.preview.removals(&effective);
        let warnings = [self.warnings.clone(), self.preview.warnings(&effective)].concat();
        let applied = Applied { is_dry_run: self.is_dry_run, changes, removals, warnings };
        let removals = applied.removals.iter().filter_map(|removal| removal.warning(self.is_dry_run));
        let report = Report::new(text, &applied).with_warnings(removals.chain(applied.warnings.iter().cloned()));
        report.failed_if(has_failures)
    }
}

fn text(change: &AppliedChange, summary: &Summary) -> Vec<String> {
    let sign = match change.action {
        ChangeAction::Create => '+',
        ChangeAction::Update => '~',
        ChangeAction::Delete => '-',
    };
    let remark = match change.state {
        ChangeState::Planned | ChangeState::Failed if !summary.is_dry_run => " (not done)",
        ChangeState::Unconfirmed => " (may be done)",
        _ => "",
    };
    let mut text = vec![format!("{sign} {}{remark}", change.resource)];
    let shown = |value: &Option<String>| configs::text(value.as_deref().or(Some("(not set)")));
    for Difference { key, old, new } in &change.values {
        text.push(match change.action {
            ChangeAction::Create => format!("    {key}: {}", shown(new)),
            _ => format!("    {key}: {} -> {}", shown(old), shown(new)),
        });
    }
    if let Some(error) = &change.error {
        let place = match (change.line, &change.file) {
            (Some(line), Some(file)) if summary.names_files => format!(" in the entry on line {line} of {file}"),
            (Some(line), _) => format!(" in the entry on line {line}"),
            (None, _) => String::new(),
        };
        text.push(format!("    error{place}: {}", error.message));
    }
    text
}
