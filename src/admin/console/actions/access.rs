//! Adds and removes ACLs.

use maud::html;
use web::Request;

use super::input::Field;
use super::{Action, Command};
use crate::failure::Failure;
use crate::layout::forms;
use crate::visit::Visit;

const PRINCIPAL: Field = Field::new("principal", "Principal", "");
const OPERATION: Field = Field::new("operation", "Operation", "");
const RESOURCE: Field = Field::new("resource", "Resource", "");

/// Adds the ACL that allows an operation.
pub fn allow(visit: &Visit<'_>) -> Action {
    let request = visit.request;
    let fields = html! {
        (crate::access::fields(request))
        (forms::checkbox(request, "prefixed", "Also all names that start with this one"))
    };
    Action {
        fields: Some(fields),
        command: RESOURCE.is_sent(request).then(|| allow_command(request)),
        ..Action::new("Add the ACL", "Access", ("Access", "/access"))
    }
}

fn allow_command(request: &Request) -> Result<Command, String> {
    let [principal, operation, resource] = access(request)?;
    let mut command = Command::new(["acl", "add"]).option("allow-principal", principal).option("operation", operation);
    if request.parameter("prefixed").is_some() {
        command = command.option("resource-pattern-type", "prefixed");
    }
    with_resource(command, resource)
}

/// Removes the ACLs of a principal for an operation.
pub fn revoke(visit: &Visit<'_>) -> Result<Action, Failure> {
    let [principal, operation, resource] = access(visit.request).map_err(Failure::invalid)?;
    let command = Command::new(["acl", "remove"]).option("principal", principal).option("operation", operation);
    let command = command.option("resource-pattern-type", visit.required("pattern")?);
    let command = Some(with_resource(command.option("permission", visit.required("permission")?), resource));
    Ok(Action { command, ..Action::new(format!("Remove ACLs of {principal}"), "Access", ("Access", "/access")) })
}

/// Returns the principal, operation and resource of the ACL in a request. White space is part of a name.
fn access(request: &Request) -> Result<[&str; 3], String> {
    let read = |field: Field| request.parameter(field.name).ok_or_else(|| field.missing());
    Ok([read(PRINCIPAL)?, read(OPERATION)?, read(RESOURCE)?])
}

fn with_resource(command: Command, resource: &str) -> Result<Command, String> {
    match resource.split_once(':') {
        Some(("user", name)) => Ok(command.option("user-principal", name)),
        Some((kind @ ("topic" | "group" | "transactional-id" | "delegation-token"), name)) => {
            Ok(command.option(kind, name))
        }
        None if resource == "cluster" => Ok(command.flag("cluster")),
        _ => Err(format!("“Resource” must be such as topic:orders, group:billing or cluster, and not “{resource}”.")),
    }
}
