//! The Access page: lists the ACLs and explains the authorizer's decisions.

use maud::{Markup, html};
use tools::queries::{self, Cluster, ListedAcl};
use web::Request;

use crate::Failure;
use crate::actions::field;
use crate::layout::{self, Column, link};

/// The ACL operations that the form offers: those that clients need, and "All".
const OPERATIONS: [&str; 9] =
    ["Read", "Write", "Create", "Delete", "Alter", "Describe", "DescribeConfigs", "AlterConfigs", "All"];

pub async fn page(request: &Request, mut cluster: Cluster) -> Result<Markup, Failure> {
    let listed = queries::acls(&mut cluster).await?;
    let (acls, filter) = layout::filtered(request, listed, |acl| &acl.resource_name);
    let decision = decision(request, cluster).await?;
    let content = html! {
        h2 { "Why is it denied?" }
        form {
            (field(request, "principal", "Principal", "User:alice"))
            label {
                "Operation"
                select name="operation" {
                    @for name in OPERATIONS { option selected[request.parameter("operation") == Some(name)] { (name) } }
                }
            }
            (field(request, "resource", "Resource", "topic:orders, group:billing or cluster"))
            button { "Explain" }
        }
        @if let Some(decision) = decision { (decision) }
        h2 { "ACLs" }
        (filter)
        (table(&acls))
    };
    Ok(layout::page("Access", "Access", &content))
}

/// Explains the authorizer's decision for the operation entered in the form; `None` if the form is incomplete.
async fn decision(request: &Request, cluster: Cluster) -> Result<Option<Markup>, Failure> {
    let parameters = ["principal", "operation", "resource"].map(|name| Some((name, request.parameter(name)?)));
    let [Some(principal), Some(operation), Some(resource)] = parameters else { return Ok(None) };
    let args = ["acl", "why", "--", principal.1, operation.1, resource.1].map(str::to_owned);
    let report = queries::run(cluster, &args).await?;
    let is_allowed = report.json()["is_allowed"] == true;
    Ok(Some(html! {
        p class=(if is_allowed { "good" } else { "bad" }) { (report.text()) }
        @if !is_allowed { p { a.action href=(link("/allow", &[principal, operation, resource])) { "Allow it…" } } }
    }))
}

fn table(acls: &[ListedAcl]) -> Markup {
    let columns = [
        Column::Text("Resource"),
        Column::Text("Principal"),
        Column::Text("Host"),
        Column::Text("Operation"),
        Column::Text("Permission"),
        Column::Text(""),
    ];
    let row = |acl: &ListedAcl| {
        let kind = acl.resource_type.to_lowercase().replace('_', "-");
        let resource = if kind == "cluster" { kind.clone() } else { format!("{kind}:{}", acl.resource_name) };
        let parameters = [
            ("resource", resource.as_str()),
            ("pattern", acl.pattern_type),
            ("principal", &acl.principal),
            ("operation", acl.operation),
            ("permission", acl.permission_type),
        ];
        [
            html! { span.quiet { (kind) } " " (acl.resource_name) @if acl.pattern_type == "PREFIXED" { span.quiet { "…" } } },
            html! { (acl.principal) },
            html! { (acl.host) },
            html! { (acl.operation) },
            html! { @if acl.permission_type == "DENY" { span.bad { "deny" } } @else { "allow" } },
            html! { a href=(link("/revoke", &parameters)) { "Remove…" } },
        ]
    };
    layout::table(columns, acls.iter().map(row))
}
