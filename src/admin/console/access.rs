//! The Access page: lists the ACLs and explains the authorizer's decisions.

use maud::{Html, html};
use model::ErrorCode;
use model::acl::AclOperation;
use tools::queries::{self, ListedAcl, ToolError};
use web::Request;

use crate::actions::for_forms;
use crate::command::Command;
use crate::failure::{self, Failure};
use crate::layout::table::{self, Table};
use crate::layout::{self, Tone, View, forms, link};
use crate::visit::Visit;

/// The ACL operations that the form offers: those that clients need, and "All".
const OPERATIONS: [&str; 9] =
    ["Read", "Write", "Create", "Delete", "Alter", "Describe", "DescribeConfigs", "AlterConfigs", "All"];

/// The setting that opens the resources without ACLs to everyone.
pub const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";
/// The settings that decide what no ACL decides.
pub const AUTHORIZER_KEYS: [&str; 2] = ["super.users", ALLOW_EVERYONE];

pub async fn page(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let request = visit.request;
    let mut acls = match queries::acls(&mut visit.cluster).await {
        Err(ToolError::Kafka { code, .. }) if code == ErrorCode::SecurityDisabled.code() => {
            let text = html! {
                "The cluster has no authorizer, so every client may do everything. "
                "Set " code { "authorizer.class.name" } " to use ACLs."
            };
            return Ok(View::new("Access", "Access", layout::notice(Tone::Plain, text)));
        }
        acls => acls?,
    };
    let mut title = "ACLs".to_owned();
    if let Some(principal) = request.parameter("of") {
        acls.retain(|acl| acl.principal == principal || acl.principal == "User:*");
        title = format!("ACLs that apply to {principal}");
    }
    let filter = table::filter(request, "name", &mut acls, |acl| format!("{}\n{}", acl.resource_name, acl.principal));
    let may_alter = visit.may(AclOperation::Alter);
    let (decision, status) = match decision(visit, may_alter).await {
        Ok(decision) => (decision, web::StatusCode::OK),
        Err(error) => (layout::notice(Tone::Bad, layout::advice(for_forms(&error))), failure::status(&error)),
    };
    let content = html! {
        (layout::card("Why is it denied?", html! { form.inline { (fields(request)) button { "Explain" } } (decision) }))
        (layout::card_with(&title, filter, table(may_alter).paged(request, acls)))
    };
    let actions = html! { @if may_alter { a.button.primary href="/allow" { "Add an ACL" } } };
    Ok(View { actions, status, ..View::new("Access", "Access", content) })
}

/// Renders the fields that name an operation of a principal on a resource.
pub fn fields(request: &Request) -> Html {
    html! {
        (forms::field(request, "principal", "Principal", "User:alice"))
        (forms::choice(request, "operation", "Operation", &OPERATIONS.map(|name| (name, name))))
        (forms::field(request, "resource", "Resource", "topic:orders, group:billing or cluster"))
    }
}

/// Explains the authorizer's decision for the operation entered in the form, if the form is complete.
async fn decision(visit: &Visit<'_>, may_alter: bool) -> Result<Html, ToolError> {
    let parameters = ["principal", "operation", "resource"].map(|name| Some((name, visit.request.parameter(name)?)));
    let [Some(principal), Some(operation), Some(resource)] = parameters else {
        if visit.request.parameter("operation").is_some() {
            return Err(ToolError::Usage("Fill in “Principal” and “Resource”.".to_owned()));
        }
        return Ok(html! {});
    };
    let mut command = Command::new(["acl", "why"]).argument(principal.1).argument(operation.1).argument(resource.1);
    if let Some(settings) = &visit.console.settings {
        let [super_users, allows_everyone] = AUTHORIZER_KEYS.map(|key| settings.get(key).map_or("", String::as_str));
        command = command.option("super-users", super_users);
        if allows_everyone.trim().eq_ignore_ascii_case("true") {
            command = command.flag("allow-everyone-if-no-acl-found");
        }
    }
    let report = visit.query(&command.words(false)).await?;
    let is_allowed = report.json()["is_allowed"] == true;
    let acl = &report.json()["acl"];
    let fields = ["resource_type", "resource_name", "pattern_type", "principal", "operation", "permission_type"];
    let text = html! {
        (for_forms(report.text()))
        @if !is_allowed && may_alter {
            " "
            // A denial overrides every ACL that allows, so adding one would not help.
            @if acl.is_object() {
                a href=(revoke_link(fields.map(|name| acl[name].as_str().unwrap_or_default()))) { "Remove the denial…" }
            } @else {
                a href=(link("/allow", &[principal, operation, resource])) { "Allow it…" }
            }
        }
    };
    Ok(layout::notice(if is_allowed { Tone::Good } else { Tone::Bad }, text))
}

/// Returns the address of the page that removes an ACL.
fn revoke_link([resource_type, name, pattern, principal, operation, permission]: [&str; 6]) -> String {
    let kind = resource_type.to_lowercase().replace('_', "-");
    let resource = if kind == "cluster" { kind } else { format!("{kind}:{name}") };
    let parameters = [
        ("resource", resource.as_str()),
        ("pattern", pattern),
        ("principal", principal),
        ("operation", operation),
        ("permission", permission),
    ];
    link("/revoke", &parameters)
}

fn table(may_alter: bool) -> Table<'static, ListedAcl> {
    let kind = |acl: &ListedAcl| acl.resource_type.to_lowercase().replace('_', "-");
    let resource = move |acl: &ListedAcl| {
        html! {
            span.tag { (kind(acl)) } " " (acl.resource_name) @if acl.pattern_type == "PREFIXED" { "… " span.mark { "prefix" } }
        }
    };
    let remove = move |acl: &ListedAcl| {
        let ListedAcl { resource_type, resource_name, pattern_type, principal, operation, permission_type, .. } = acl;
        let address = revoke_link([resource_type, resource_name, pattern_type, principal, operation, permission_type]);
        html! { @if may_alter { a href=(address) { "Remove…" } } }
    };
    let permission = |acl: &ListedAcl| {
        let tone = if acl.permission_type == "DENY" { Tone::Bad } else { Tone::Good };
        layout::badge(tone, format!("{} {}", acl.permission_type, acl.operation).to_lowercase().replace('_', " "))
    };
    Table::<ListedAcl>::new("No ACLs found.")
        .text("Principal", |acl| html! { span.name { (acl.principal) } })
        .by_text(|acl| &acl.principal)
        .text("Operation", permission)
        .by_text(|acl| acl.operation)
        .text("Resource", resource)
        .by_text(|acl| &acl.resource_name)
        .text("Host", |acl| html! { (acl.host) })
        .wide()
        .right("", remove)
        .stacked()
}
