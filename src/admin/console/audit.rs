//! The recent lines of the audit log, from all nodes.

use maud::html;
use tools::queries::{self, AuditedChange};
use web::Request;

use crate::failure::Failure;
use crate::layout::table::{self, Table};
use crate::layout::{self, Tone, View, format, forms};
use crate::visit::Visit;

pub async fn list(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let request = visit.request;
    let mut audit = queries::audit(&mut visit.cluster).await?;
    audit.keep_between(time(request, "since")?, time(request, "until")?)?;
    let reach = audit.reach();
    audit.changes.reverse();
    let filter = table::filter(visit.request, "name", &mut audit.changes, AuditedChange::searched_text);
    let action = |it: &AuditedChange| {
        html! { (it.action) @if it.outcome != "done" { " " (layout::badge(Tone::Warn, &it.outcome)) } }
    };
    let table = Table::<AuditedChange>::new("No changes found.")
        .text("Time", |it| format::time(it.timestamp))
        .text("Caller", |it| html! { (it.principal) div.quiet { (it.client_id) " " (it.address) } })
        .text("Action", action)
        .text("Change", |it| html! { span.name { (it.resource) } div.quiet { (it.details()) } })
        .stacked()
        .paged(visit.request, audit.changes);
    let content = html! {
        section.card {
            form.inline {
                (forms::hidden(&layout::parameters(request, &["since", "until", "page"])))
                (forms::field(request, "since", "Since", "2h, or 2026-01-31T12:00:00"))
                (forms::field(request, "until", "Until", "now"))
                button { "Show" }
            }
        }
        p.quiet { (reach) }
        (layout::card_with("Recent changes", filter, table))
    };
    Ok(View::new("Audit", "Audit", content))
}

/// Returns one end of the range of time, if the user has entered it.
fn time(request: &Request, name: &str) -> Result<Option<i64>, Failure> {
    match request.parameter(name).map(str::trim) {
        None | Some("") => Ok(None),
        Some(text) => queries::parse_past_time(text).map(Some).map_err(Failure::invalid),
    }
}
