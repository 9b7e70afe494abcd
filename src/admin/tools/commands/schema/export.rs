//! `ottla schema export`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sorting::Order as _;

use crate::frame::error::ToolError;
use crate::frame::printable::printable_json;
use crate::frame::report::{Report, note};
use crate::queries::schema::client::{RegistryClient, if_exists};
use crate::queries::schema::settings::{DEFAULT_CONTEXT, GLOBAL_CONTEXT, Settings, is_alias};
use crate::queries::schema::version::SchemaVersion;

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
    let subjects = registry.subjects(true).await?;
    let mut scopes = vec![DEFAULT_CONTEXT.to_owned()];
    if let Some(contexts) = if_exists(registry.get::<Vec<String>>("/contexts").await)? {
        // Apicurio includes the colons in a context's name.
        scopes.extend(contexts.iter().map(|name| format!(":{}:", name.trim_matches(':'))));
        scopes.push(GLOBAL_CONTEXT.to_owned());
    }
    let scopes = Vec::from_iter(scopes.iter().chain(&subjects).map(String::as_str));
    let mut exported = ExportedSchemas::default();
    let mut listing = registry.listing("").await;
    for (scope, settings) in scopes.iter().zip(registry.settings(&scopes).await?) {
        if settings.config.as_ref().is_some_and(is_alias) {
            listing.remove(*scope);
        }
        if !settings.is_empty() {
            exported.settings.insert((*scope).to_owned(), settings);
        }
    }
    let mut unlisted = Vec::new();
    for subject in &subjects {
        match listing.remove(subject) {
            Some(versions) => exported.versions.extend(versions),
            None => unlisted.push(subject.as_str()),
        }
    }
    let mut is_partial = false;
    let mut without_versions = Vec::new();
    for (subject, versions) in unlisted.iter().zip(registry.histories(&unlisted).await?) {
        match versions.first() {
            Some(first) if first.subject == *subject => exported.versions.extend(versions),
            Some(first) => {
                note(format!("missing: the versions of {subject}, which its alias {} hides", first.subject));
                is_partial = true;
            }
            None => without_versions.push(*subject),
        }
    }
    // Karapace lists a subject that has only a config among the deleted ones. But a live subject must have versions.
    // If we find none, they are out of reach, for example because a proxy has changed the slash in the subject's name.
    let live = if without_versions.is_empty() { Vec::new() } else { registry.subjects(false).await? };
    for subject in without_versions {
        let has_alias = exported.settings.get(subject).and_then(|it| it.config.as_ref()).is_some_and(is_alias);
        if has_alias || live.iter().any(|name| name == subject) {
            note(format!("missing: the versions of {subject}, which the registry lists but does not find"));
            is_partial = true;
        }
    }
    exported.versions.order_by_cached_key(SchemaVersion::key);
    let text = printable_json(&serde_json::to_string_pretty(&exported).unwrap_or_default());
    Ok(Report::new(text, &exported).failed_if(is_partial))
}
