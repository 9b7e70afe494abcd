//! Says in words what a record changes, for the audit log.

use serde_json::Value;

use crate::record::Key;
use crate::{Record, State, Subject};

/// The change of one version, config or mode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// What has changed, such as `subject orders-value version 2`.
    pub resource: String,
    /// The state before the change; empty if the resource did not exist.
    pub old: String,
    /// The state after the change; empty if the resource was removed.
    pub new: String,
}

impl State {
    /// Returns what these records would change. The registry's own housekeeping records (see `upkeep.rs`) are not
    /// reported as changes.
    pub fn changes(&self, records: &[Record]) -> Vec<Change> {
        let mut state = self.clone();
        let mut changes = Vec::new();
        for record in records {
            let before = state.clone();
            state.replay(&record.key, record.value.as_deref(), 0);
            let Some(key) = Key::decode(&record.key) else { continue };
            let Some((resource, old)) = before.describe(&key) else { continue };
            let Some((_, new)) = state.describe(&key) else { continue };
            if old != new {
                changes.push(Change { resource, old, new });
            }
        }
        changes
    }

    /// Returns the name of the resource that a key stands for, and a description of the resource's current state.
    fn describe(&self, key: &Key) -> Option<(String, String)> {
        let (resource, text) = match key {
            Key::Schema(subject, number) => {
                let version = self.version(subject, *number);
                let text = version.map(|version| format!("id={} deleted={}", version.id, version.is_deleted));
                (format!("{} version {number}", name_of(subject)), text)
            }
            Key::Config(scope) => {
                (name_of(scope), self.configs.get(scope).map(|it| Value::from(it.clone()).to_string()))
            }
            Key::Mode(scope) => (name_of(scope), self.modes.get(scope).map(|mode| format!("mode={mode}"))),
            Key::DeleteSubject(subject) => {
                let numbers = Vec::from_iter(self.live(subject).map(|version| version.number.to_string()));
                (name_of(subject), Some(format!("versions={}", numbers.join(","))))
            }
            Key::ClearSubject(scope) => {
                (name_of(scope), Some(format!("stored={}", self.versions_under(scope).count())))
            }
            Key::Context(_) | Key::HighestIds | Key::Other => return None,
        };
        Some((resource, text.unwrap_or_default()))
    }
}

fn name_of(scope: &Subject) -> String {
    match scope.as_str() {
        "" => "registry".to_owned(),
        subject => format!("subject {subject}"),
    }
}
