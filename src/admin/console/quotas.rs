//! The client quotas.

use maud::html;
use model::acl::AclOperation;
use serde_json::Value;
use tools::queries::ToolError;

use crate::failure::Failure;
use crate::layout::table::{self, Table};
use crate::layout::{self, View, format, link};
use crate::visit::Visit;

/// A quota.
pub struct Quota {
    /// Whom the quota applies to, in the form of the options of `ottla quota`: for example, `user` with a name, or
    /// `user-defaults` without one.
    pub entity: Vec<(String, String)>,
    pub key: String,
    pub value: String,
}

/// Returns all quotas.
pub async fn read(visit: &Visit<'_>) -> Result<Vec<Quota>, ToolError> {
    let report = visit.query(&["quota", "list"]).await?;
    let part = |part: &Value| {
        let kind = part["type"].as_str().unwrap_or_default().trim_end_matches("-id");
        part["name"]
            .as_str()
            .map_or_else(|| (format!("{kind}-defaults"), "on".to_owned()), |name| (kind.into(), name.into()))
    };
    let quota = |quota: &Value| Quota {
        entity: quota["entity"].as_array().into_iter().flatten().map(part).collect(),
        key: quota["key"].as_str().unwrap_or_default().to_owned(),
        value: quota["value"].as_f64().unwrap_or_default().to_string(),
    };
    Ok(report.json()["quotas"].as_array().into_iter().flatten().map(quota).collect())
}

pub async fn list(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let mut quotas = read(visit).await?;
    let names = |quota: &Quota| quota.entity.iter().map(|(kind, name)| format!("{kind} {name}\n")).collect();
    let filter = table::filter(visit.request, "name", &mut quotas, names);
    let may_alter = visit.may(AclOperation::AlterConfigs);
    let entity = |quota: &Quota| {
        html! {
            @for (kind, name) in &quota.entity {
                span.tag { (kind.replace('-', " ")) } " "
                @if !kind.ends_with("-defaults") { span.name { (name) } " " }
            }
        }
    };
    let links = |quota: &Quota| {
        let entity = quota.entity.iter().map(|(kind, name)| (kind.as_str(), name.as_str()));
        let parameters: Vec<_> = entity.chain([("key", quota.key.as_str())]).collect();
        html! {
            @if may_alter {
                span.links {
                    a href=(link("/set-quota", &parameters)) { "Edit" }
                    a href=(link("/remove-quota", &parameters)) { "Remove…" }
                }
            }
        }
    };
    let table = Table::<Quota>::new("No quotas found.")
        .text("Applies to", entity)
        .by_text(|quota| quota.entity.first().map_or("", |(_, name)| name))
        .text("Quota", |quota| html! { (quota.key.replace('_', " ")) })
        .by_text(|quota| &quota.key)
        .text("Limit", |quota| html! { div.setting { (format::setting(&quota.key, &quota.value)) } })
        .right("", links)
        .stacked()
        .paged(visit.request, quotas);
    let actions = html! { @if may_alter { a.button.primary href="/set-quota" { "Set a quota" } } };
    Ok(View { actions, ..View::new("Quotas", "Quotas", layout::card_with("Limits on each broker", filter, table)) })
}
