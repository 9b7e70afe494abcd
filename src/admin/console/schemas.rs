//! The subjects of the schema registry, and who may see them.

pub mod encoding;
pub mod subject;

use std::collections::BTreeMap;

use maud::{Html, html};
use model::ErrorCode;
use tools::queries::{self, ListedSubject, RegistryClient, SchemaVersion, ToolError};

use crate::failure::Failure;
use crate::layout::table::{self, Table};
use crate::layout::{self, Tone, View, link};
use crate::visit::Visit;

/// The subjects of a page are described in parts of this size, so that a slow registry still yields some details.
const SUBJECTS_AT_ONCE: usize = 16;

pub async fn list(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let (request, registry) = (visit.request, visit.registry());
    let with_deleted = request.parameter("deleted").is_some();
    let mut names = match registry.subjects(with_deleted).await {
        Err(error) if error.is(ErrorCode::UnsupportedVersion) => return Ok(without_registry()),
        names => visible(visit, names?).await?,
    };
    let filter = table::filter(request, "name", &mut names, String::clone);
    let details = details(visit, &registry, &names[table::page(request, names.len())]).await;
    let name = |name: &String| {
        let is_deleted = details.get(name).is_some_and(|subject| subject.versions.is_empty());
        html! {
            a.name href=(link("/schema", &[("subject", name)])) { (name) }
            @if is_deleted { " " (layout::badge(Tone::Warn, "deleted")) }
        }
    };
    let cell = |name: &String, render: fn(&ListedSubject) -> Html| details.get(name).map(render).unwrap_or_default();
    let table = Table::<String>::new("No subjects found. Serializers and ottla schema register add them.")
        .text("Subject", name)
        .text("Type", |name| cell(name, |subject| html! { span.tag { (subject.schema_type) } }))
        .text("Compatibility", |name| cell(name, |subject| html! { (level(subject)) }))
        .wide()
        .right("Versions", |name| cell(name, |subject| html! { (subject.versions.len()) }))
        .right("Latest id", |name| cell(name, |subject| html! { (subject.id) }))
        .wide()
        .paged(request, names);
    let actions = match with_deleted {
        true => layout::button("Hide deleted", "/schemas"),
        false => layout::button("Show deleted", "/schemas?deleted=1"),
    };
    Ok(View { actions, ..View::new("Schemas", "Schemas", layout::card_with("Subjects", filter, table)) })
}

fn without_registry() -> View {
    let text = html! {
        "This broker has no schema registry. Start it with " code { "--registry" } ", or name another in "
        code { "ottla.schema.registry.url" } "."
    };
    View::new("Schemas", "Schemas", layout::card("Subjects", layout::empty(text)))
}

fn level(subject: &ListedSubject) -> &str {
    subject.compatibility.as_deref().unwrap_or("unknown")
}

/// Describes as many subjects as possible in a third of the page's timeout.
async fn details(visit: &Visit<'_>, registry: &RegistryClient, names: &[String]) -> BTreeMap<String, ListedSubject> {
    let (mut details, mut failure) = (BTreeMap::new(), None);
    let describe = async {
        for names in names.chunks(SUBJECTS_AT_ONCE) {
            for subject in registry.describe(names).await.unwrap_or_else(|error| vec![Err(error)]) {
                match subject {
                    Ok(subject) => _ = details.insert(subject.name.clone(), subject),
                    Err(error) => failure = Some(error.to_string()),
                }
            }
        }
    };
    if host::task::timeout(visit.console.timeout / 3, describe).await.is_err() {
        failure = Some("the schema registry is too slow".to_owned());
    }
    if let Some(reason) = failure {
        visit.cluster.missing().add_detail("the details of some subjects", &reason);
    }
    details
}

/// Keeps the subjects that the user may see. An external registry cannot filter them itself, because it sees only the
/// console's login, and not the user's.
async fn visible(visit: &mut Visit<'_>, subjects: Vec<String>) -> Result<Vec<String>, ToolError> {
    match visit.console.registry {
        Some(_) => queries::describable_subjects(&mut visit.cluster, subjects).await,
        None => Ok(subjects),
    }
}

async fn check_visible(visit: &mut Visit<'_>, subject: &str) -> Result<(), ToolError> {
    if visible(visit, vec![subject.to_owned()]).await?.is_empty() {
        return Err(ToolError::kafka(ErrorCode::TopicAuthorizationFailed, "a subject needs Describe on its topic"));
    }
    Ok(())
}

/// Returns a version, by default the latest, if the user may see it.
async fn version(
    visit: &mut Visit<'_>,
    registry: &RegistryClient,
    subject: &str,
    number: Option<i32>,
) -> Result<SchemaVersion, ToolError> {
    check_visible(visit, subject).await?;
    let version = registry.version(subject, number).await?;
    // The registry may answer with another subject, through an alias or from another context. Check that subject too.
    if version.subject != subject {
        check_visible(visit, &version.subject).await?;
    }
    Ok(version)
}
