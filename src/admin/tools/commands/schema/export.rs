//! `ottla schema export`.

use std::collections::BTreeMap;

use model::ErrorCode;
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
        scopes.extend(contexts.iter().map(|name| format!(":{name}:")).chain([GLOBAL_CONTEXT.to_owned()]));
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
    for (subject, versions) in unlisted.iter().zip(registry.histories(&unlisted).await?) {
        match versions.first() {
            Some(first) if first.subject == *subject => exported.versions.extend(versions),
            Some(first) => {
                note(format!("missing: the versions of {subject}, which its alias {} hides", first.subject));
                is_partial = true;
            }
            None => {
                let message = format!("the registry lists the subject {subject}, but finds no versions of it");
                return Err(ToolError::kafka(ErrorCode::ResourceNotFound, message));
            }
        }
    }
    exported.versions.order_by_cached_key(SchemaVersion::key);
    let text = printable_json(&serde_json::to_string_pretty(&exported).unwrap_or_default());
    Ok(Report::new(text, &exported).failed_if(is_partial))
}
