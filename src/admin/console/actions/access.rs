//! Changes ACLs and SCRAM users.

use maud::html;

use super::{Action, Command};
use crate::failure::Failure;
use crate::layout::forms;
use crate::visit::Visit;

/// Adds the ACL that allows an operation.
pub fn allow(visit: &Visit<'_>) -> Result<Action, Failure> {
    let request = visit.request;
    let fields = html! {
        (crate::access::fields(request))
        (forms::checkbox(request, "prefixed", "Also all names that start with this one"))
    };
    let mut action = Action { fields: Some(fields), ..Action::new("Add the ACL", "Access", ("Access", "/access")) };
    if let Ok([principal, operation, resource]) = access(visit) {
        let mut command =
            Command::new(["acl", "add"]).option("allow-principal", principal).option("operation", operation);
        if request.parameter("prefixed").is_some() {
            command = command.option("resource-pattern-type", "prefixed");
        }
        action.command = Some(with_resource(command, resource)?);
    }
    Ok(action)
}

/// Removes the ACLs of a principal for an operation.
pub fn revoke(visit: &Visit<'_>) -> Result<Action, Failure> {
    let [principal, operation, resource] = access(visit)?;
    let command = Command::new(["acl", "remove"]).option("principal", principal).option("operation", operation);
    let command = command.option("resource-pattern-type", visit.required("pattern")?);
    let command = Some(with_resource(command.option("permission", visit.required("permission")?), resource)?);
    Ok(Action { command, ..Action::new(format!("Remove ACLs of {principal}"), "Access", ("Access", "/access")) })
}

/// Returns the principal, operation and resource of the ACL in a request.
fn access<'a>(visit: &Visit<'a>) -> Result<[&'a str; 3], Failure> {
    Ok([visit.required("principal")?, visit.required("operation")?, visit.required("resource")?])
}

fn with_resource(command: Command, resource: &str) -> Result<Command, Failure> {
    match resource.split_once(':') {
        Some(("user", name)) => Ok(command.option("user-principal", name)),
        Some((kind @ ("topic" | "group" | "transactional-id" | "delegation-token"), name)) => {
            Ok(command.option(kind, name))
        }
        None if resource == "cluster" => Ok(command.flag("cluster")),
        _ => Err(Failure::invalid(format!(
            "{resource} is not a resource such as topic:orders, group:billing or cluster"
        ))),
    }
}

/// Adds a SCRAM user, or changes the password.
pub fn set_user(visit: &Visit<'_>) -> Result<Action, Failure> {
    let request = visit.request;
    const SHA_256: &str = "SCRAM-SHA-256";
    const SHA_512: &str = "SCRAM-SHA-512";
    let accepted = visit.console.listener.mechanisms();
    let mechanisms = match request.parameter("mechanism") {
        Some(named) => vec![named],
        // By default, the command would give a new user only a credential that this listener does not accept.
        None if accepted.contains(&SHA_256) && !accepted.contains(&SHA_512) => vec![SHA_256, SHA_512],
        None => Vec::new(),
    };
    let password = request.parameter("password").filter(|_| request.is_form);
    // Always pass the password as an option. Without it, the command would prompt for the password on this node's
    // terminal.
    let command = request.parameter("user").zip(password).map(|(user, password)| {
        let mut command = Command::new(["user", "set"]);
        for mechanism in &mechanisms {
            command = command.option("mechanism", mechanism);
        }
        command.option("password", password).hiding("--password", password).argument(user)
    });
    let fields = html! {
        div.pair {
            (forms::field(request, "user", "User", ""))
            (forms::choice(request, "mechanism", "Mechanism", &[("", "All that the user has"), (SHA_512, SHA_512), (SHA_256, SHA_256)]))
        }
        label { "Password" input type="password" name="password" autocomplete="new-password" required; }
    };
    Ok(Action {
        fields: Some(fields),
        command,
        has_secret: true,
        ..Action::new("Save the user", "Users", ("Users", "/users"))
    })
}

pub fn delete_user(visit: &Visit<'_>) -> Result<Action, Failure> {
    let user = visit.required("user")?;
    Ok(Action {
        command: Some(Command::new(["user", "delete"]).argument(user)),
        warning: Some(
            "The user's SCRAM connections are closed, and its delegation tokens removed. ACLs and quotas stay."
                .to_owned(),
        ),
        ..Action::new(format!("Delete the user {user}"), "Users", ("Users", "/users"))
    })
}
