//! `ottla schema export`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sorting::Order as _;

use super::client::{RegistryClient, if_exists};
use super::settings::{DEFAULT_CONTEXT, GLOBAL_CONTEXT, Settings};
use super::version::SchemaVersion;
use crate::error::ToolError;
use crate::printable::printable_json;
use crate::report::{Report, note};

/// The content of a registry.
#[derive(Debug, Default, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExportedSchemas {
    /// All versions, with the soft-deleted ones.
    pub versions: Vec<SchemaVersion>,
    /// The settings by subject or context. `:.:` is the default context.
    pub settings: BTreeMap<String, Settings>,
}

pub async fn run(registry: &RegistryClient) -> Result<Report, ToolError> {
    let (subjects, mut exported, mut is_partial) = (registry.subjects(true).await?, ExportedSchemas::default(), false);
    let mut scopes = vec![DEFAULT_CONTEXT.to_owned()];
    if let Some(contexts) = if_exists(registry.get::<Vec<String>>("/contexts").await)? {
        scopes.extend(contexts.iter().map(|name| format!(":{name}:")).chain([GLOBAL_CONTEXT.to_owned()]));
    }
    for scope in scopes.iter().chain(&subjects) {
        let settings = registry.settings(scope).await?;
        if !settings.is_empty() {
            exported.settings.insert(scope.clone(), settings);
        }
    }
    for subject in &subjects {
        let (live, deleted) = registry.numbers(subject).await?;
        for number in live.iter().chain(&deleted) {
            let version = registry.version(subject, Some(*number)).await?;
            if version.subject != *subject {
                note(format!("missing: the versions of {subject}, which its alias {} hides", version.subject));
                is_partial = true;
                break;
            }
            exported.versions.push(SchemaVersion { is_deleted: deleted.contains(number), ..version });
        }
    }
    exported.versions.order_by_cached_key(SchemaVersion::key);
    let text = printable_json(&serde_json::to_string_pretty(&exported).unwrap_or_default());
    Ok(Report::new(text, &exported).failed_if(is_partial))
}
