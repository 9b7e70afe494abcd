//! The page of a subject: one of its versions, and how that differs from another.

use decoding::subject::referred;
use maud::{Html, html};
use tools::queries::{LineChange, ListedSubject, SchemaDiff, SchemaReference, SchemaVersion};

use crate::failure::Failure;
use crate::layout::table::Table;
use crate::layout::{self, Tone, View, forms, link};
use crate::records::conditions::parsed;
use crate::records::highlight::highlighted;
use crate::visit::Visit;

pub async fn page(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let (request, name, registry) = (visit.request, visit.required("subject")?, visit.registry());
    super::check_visible(visit, name).await?;
    let subject = registry.subject(name).await?;
    let latest = subject.versions.last().or(subject.deleted_versions.last()).copied();
    let shown = super::version(visit, &registry, name, parsed(request, "version")?.or(latest)).await?;
    let from = parsed(request, "from")?;
    let changes = match from.or(subject.versions.iter().copied().rfind(|number| *number < shown.version)) {
        Some(from) => differences(&super::version(visit, &registry, name, Some(from)).await?, &shown),
        None => html! {},
    };
    let figures = [
        ("Version", shown.version.to_string()),
        ("Id", shown.id.to_string()),
        ("Type", shown.schema_type.clone()),
        ("Compatibility", super::level(&subject).replace('_', " ")),
    ];
    let content = html! {
        (layout::figures(&figures))
        form.card.inline {
            (forms::hidden(&[("subject", name)]))
            label { "Version" select name="version" { (options(&subject, Some(shown.version))) } }
            label {
                "Compared with"
                select name="from" { option value="" { "the one before" } (options(&subject, from)) }
            }
            button { "Show" }
        }
        (changes)
        @for (title, text) in [("Schema", shown.text())].into_iter().chain(shown.attachments()) {
            (layout::card(title, html! { pre { (highlighted(html! { (text) })) } }))
        }
        @if !shown.references.is_empty() { (references(&shown)) }
    };
    let is_deleted = subject.deleted_versions.contains(&shown.version);
    let badges = html! { @if is_deleted { (layout::badge(Tone::Warn, "deleted version")) } };
    Ok(View { badges, ..View::new(name, "Schemas", content).under("Schemas", "/schemas") })
}

fn options(subject: &ListedSubject, selected: Option<i32>) -> Html {
    html! {
        @for (numbers, remark) in [(&subject.versions, ""), (&subject.deleted_versions, " (deleted)")] {
            @for number in numbers.iter().rev() {
                option value=(number) selected[selected == Some(*number)] { (number) (remark) }
            }
        }
    }
}

fn differences(old: &SchemaVersion, new: &SchemaVersion) -> Html {
    let hunks = SchemaDiff::new(old, new).hunks;
    let content = html! {
        @if hunks.is_empty() { (layout::empty("No differences.")) }
        @for hunk in hunks {
            pre.diff {
                @for line in hunk {
                    @match line.change {
                        LineChange::Kept => span { (line) },
                        LineChange::Removed => del.bad { (line) },
                        LineChange::Added => ins.good { (line) },
                    }
                }
            }
        }
    };
    layout::card(&format!("Changes from version {} to {}", old.version, new.version), content)
}

fn references(version: &SchemaVersion) -> Html {
    let target = |to: &SchemaReference| {
        let (subject, number) = (referred(&version.subject, &to.subject), to.version.to_string());
        html! { a.name href=(link("/schema", &[("subject", &subject), ("version", &number)])) { (subject) } }
    };
    let table = Table::<SchemaReference>::new("")
        .text("Name", |to| html! { code { (to.name) } })
        .text("Subject", target)
        .right("Version", |to| html! { (to.version) });
    layout::card("References", table.all(&version.references))
}
