//! The recent lines of the audit log, from all nodes.

use maud::html;
use tools::queries::{self, AuditedChange};

use crate::failure::Failure;
use crate::layout::table::{self, Table};
use crate::layout::{self, Tone, View, format};
use crate::visit::Visit;

pub async fn list(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let mut audit = queries::audit(&mut visit.cluster).await?;
    let reach = audit.reach();
    audit.changes.reverse();
    let filter = table::filter(visit.request, "name", &mut audit.changes, AuditedChange::names);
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
    let content = html! { p.quiet { (reach) } (layout::card_with("Recent changes", filter, table)) };
    Ok(View::new("Audit", "Audit", content))
}
