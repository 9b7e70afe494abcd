//! `ottla schema delete`.

use client::protocol::joined;
use model::ErrorCode;
use sorting::Collect as _;

use super::client::{RegistryClient, if_exists};
use super::version::{number, path};
use crate::changes::Changes;
use crate::error::ToolError;
use crate::patterns;
use crate::report::Report;

/// The options of `ottla schema delete`.
#[derive(Debug, clap::Args)]
pub struct DeleteArgs {
    /// Subjects, or patterns such as 'test-*'. If a subject has exactly that name, only that subject is meant.
    #[arg(required = true, value_name = "SUBJECT")]
    subjects: Vec<String>,
    /// Deletes only this version.
    #[arg(long, value_name = "NUMBER", value_parser = number)]
    version: Option<i32>,
    /// Deletes permanently. Once no subject has a schema any more, the records that use it cannot be decoded.
    #[arg(long)]
    permanent: bool,
    /// Only checks that the versions exist, and that no other schema refers to them.
    #[arg(long)]
    dry_run: bool,
}

pub async fn run(registry: &RegistryClient, args: &DeleteArgs) -> Result<Report, ToolError> {
    let mut changes = Changes::new(args.dry_run);
    for subject in &select(registry, args).await? {
        let name = args.version.map_or(subject.clone(), |version| format!("{subject} version {version}"));
        match delete(registry, subject, args).await {
            Ok(false) => changes.skip(name, "already soft-deleted"),
            result => changes.add(name, result.map(drop)),
        }
    }
    Ok(changes.report(if args.permanent { "deleted permanently" } else { "soft-deleted" }))
}

/// Returns the subjects that the arguments name or match.
async fn select(registry: &RegistryClient, args: &DeleteArgs) -> Result<Vec<String>, ToolError> {
    if !args.subjects.iter().any(|subject| patterns::is_pattern(subject)) {
        return Ok(args.subjects.clone());
    }
    let all = registry.subjects(true).await?;
    let live = registry.subjects(false).await?.into_iter().collect_set();
    let may_select = |pattern: &str, name: &str| {
        // A subject in another context starts with `:.CONTEXT:`. Only a pattern that names a context reaches it.
        let is_in_reach = pattern.starts_with(":.") || !name.starts_with(":.");
        is_in_reach && (args.permanent || live.contains(name))
    };
    let no_match =
        |pattern: &str| ToolError::kafka(ErrorCode::ResourceNotFound, format!("no subject matches {pattern}"));
    patterns::matching(&args.subjects, &all, may_select, no_match)
}

/// Returns false if there is nothing to do.
async fn delete(registry: &RegistryClient, subject: &str, args: &DeleteArgs) -> Result<bool, ToolError> {
    let ((mut live, mut deleted), mut target) = (registry.numbers(subject).await?, path(subject));
    if let Some(version) = args.version {
        live.retain(|number| *number == version);
        deleted.retain(|number| *number == version);
        if live.is_empty() && deleted.is_empty() {
            return Err(ToolError::kafka(ErrorCode::ResourceNotFound, "the subject has no such version"));
        }
        target += &format!("/versions/{version}");
    }
    // Check the references first. A permanent delete has two steps, and should not be refused after the first one.
    for version in live.iter().chain(deleted.iter().filter(|_| args.permanent)) {
        let referrers = format!("{}/versions/{version}/referencedby?deleted={}", path(subject), args.permanent);
        let ids: Vec<i32> = if_exists(registry.get(&referrers).await)?.unwrap_or_default();
        if !ids.is_empty() {
            let message = format!("version {version} is referenced by the schemas with these ids: {}", joined(&ids));
            return Err(ToolError::kafka(ErrorCode::InvalidRequest, message));
        }
    }
    if !args.dry_run && !live.is_empty() {
        registry.delete(&target).await?;
    }
    if !args.dry_run && args.permanent {
        registry.delete(&format!("{target}?permanent=true")).await?;
    }
    Ok(args.permanent || !live.is_empty())
}
