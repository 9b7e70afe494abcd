//! `ottla schema delete`.

use std::collections::BTreeSet;

use client::protocol::joined;
use model::ErrorCode;
use sorting::Collect as _;

use crate::frame::error::ToolError;
use crate::frame::report::Report;
use crate::frame::report::changes::Changes;
use crate::queries::patterns;
use crate::queries::schema::client::{Each, RegistryClient, if_exists, only};
use crate::queries::schema::version::{Numbers, number, path};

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

/// The state of the versions to delete.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Found {
    /// At least one is not deleted.
    Live,
    OnlySoftDeleted,
}

pub async fn run(registry: &RegistryClient, args: &DeleteArgs) -> Result<Report, ToolError> {
    let mut changes = Changes::new(args.dry_run);
    let selected = select(registry, args).await?;
    let mut seen = BTreeSet::new();
    let subjects = Vec::from_iter(selected.iter().map(String::as_str).filter(|subject| seen.insert(*subject)));
    let mut has_deleted = false;
    for (subject, mut checked) in subjects.iter().zip(check(registry, &subjects, args).await?) {
        // The schemas that referred to this subject may be among those that were just deleted.
        if has_deleted && checked.is_err() {
            checked = check(registry, &[subject], args).await.and_then(only);
        }
        let name = args.version.map_or((*subject).to_owned(), |version| format!("{subject} version {version}"));
        let is_named = args.subjects.iter().any(|argument| argument == subject);
        match checked {
            // Karapace also lists the subjects that have only a config, so a pattern may match one.
            Err(error) if error.is(ErrorCode::ResourceNotFound) && !is_named && args.version.is_none() => {
                changes.skip(name, "has no schemas");
            }
            Ok(Found::OnlySoftDeleted) if !args.permanent => changes.skip(name, "already soft-deleted"),
            Ok(found) if !args.dry_run => {
                changes.add(name, delete(registry, subject, found, args).await);
                has_deleted = true;
            }
            checked => changes.add(name, checked.map(drop)),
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

/// Checks that the versions to delete exist, and that no schema refers to them. A permanent delete has two steps, and
/// should not be refused after the first one.
async fn check(registry: &RegistryClient, subjects: &[&str], args: &DeleteArgs) -> Result<Each<Found>, ToolError> {
    let mut results = Vec::new();
    let mut targets = Vec::new();
    let mut places = Vec::new();
    for (index, numbers) in registry.numbers_of(subjects).await?.into_iter().enumerate() {
        let chosen = numbers.and_then(|numbers| chosen(numbers, args.version));
        if let Ok((live, deleted)) = &chosen {
            for version in live.iter().chain(deleted.iter().filter(|_| args.permanent)) {
                let subject = path(subjects[index]);
                targets.push(format!("{subject}/versions/{version}/referencedby?deleted={}", args.permanent));
                places.push((index, *version));
            }
        }
        results.push(chosen.map(|(live, _)| if live.is_empty() { Found::OnlySoftDeleted } else { Found::Live }));
    }
    for ((index, version), referrers) in places.into_iter().zip(registry.get_all::<Vec<i32>>(targets).await?) {
        let error = match if_exists(referrers) {
            Ok(Some(ids)) if !ids.is_empty() => {
                let message =
                    format!("version {version} is referenced by the schemas with these ids: {}", joined(&ids));
                ToolError::kafka(ErrorCode::InvalidRequest, message)
            }
            Ok(_) => continue,
            Err(error) => error,
        };
        if results[index].is_ok() {
            results[index] = Err(error);
        }
    }
    Ok(results)
}

/// Keeps only `version` among the numbers of a subject, if it is given.
fn chosen((mut live, mut deleted): Numbers, version: Option<i32>) -> Result<Numbers, ToolError> {
    if let Some(version) = version {
        live.retain(|number| *number == version);
        deleted.retain(|number| *number == version);
        if live.is_empty() && deleted.is_empty() {
            return Err(ToolError::kafka(ErrorCode::ResourceNotFound, "the subject has no such version"));
        }
    }
    Ok((live, deleted))
}

async fn delete(registry: &RegistryClient, subject: &str, found: Found, args: &DeleteArgs) -> Result<(), ToolError> {
    let mut target = path(subject);
    if let Some(version) = args.version {
        target += &format!("/versions/{version}");
    }
    if found == Found::Live {
        registry.delete(&target).await?;
    }
    if args.permanent {
        registry.delete(&format!("{target}?permanent=true")).await?;
    }
    Ok(())
}
