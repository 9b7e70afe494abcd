//! Adds and deletes SCRAM users, and changes their passwords.

use maud::html;
use model::ErrorCode;
use tools::queries::ToolError;

use super::confirmation::Identity;
use super::input::Field;
use super::{Action, Command};
use crate::failure::Failure;
use crate::layout::forms;
use crate::visit::Visit;

const USER: Field = Field::new("user", "User", "");
const SHA_256: &str = "SCRAM-SHA-256";
const SHA_512: &str = "SCRAM-SHA-512";
const MECHANISMS: [(&str, &str); 3] = [("", "All that the user has"), (SHA_512, SHA_512), (SHA_256, SHA_256)];
const HAS_CHANGED: &str = "the user's passwords were added or deleted since the preview";

/// Adds a SCRAM user, or changes the password.
pub async fn set(visit: &Visit<'_>) -> Result<Action, Failure> {
    let request = visit.request;
    // Ignore a secret that arrives in the URL, so that no link or form can come to rely on passing secrets that way.
    let password = if request.is_form { request.parameter("password") } else { None };
    let fields = html! {
        div.pair { (USER.render(request)) (forms::choice(request, "mechanism", "Mechanism", &MECHANISMS)) }
        label {
            "Password" input type="password" name="password" value=[password] autocomplete="new-password" required;
        }
    };
    let action = Action { fields: Some(fields), has_secret: true, ..action("Save the user".to_owned()) };
    let (user, password) = match (request.parameter(USER.name), password) {
        _ if !request.is_form => return Ok(action),
        (None, _) => return Ok(Action { command: Some(Err(USER.missing())), ..action }),
        (_, None) => return Ok(Action { command: Some(Err("Fill in “Password”.".to_owned())), ..action }),
        (Some(user), Some(password)) => (user, password),
    };
    let accepted = visit.console.listener.mechanisms();
    let mechanisms = match request.parameter("mechanism") {
        Some(named) => vec![named],
        // By default, the command would give a new user only a credential that this listener does not accept.
        None if accepted.contains(&SHA_256) && !accepted.contains(&SHA_512) => vec![SHA_256, SHA_512],
        None => Vec::new(),
    };
    let mut command = Command::new(["user", "set"]);
    for mechanism in &mechanisms {
        command = command.option("mechanism", mechanism);
    }
    let existing = existing(visit, user).await?;
    let mut replaced = existing.clone();
    replaced.retain(|name| mechanisms.is_empty() || mechanisms.contains(&name.as_str()));
    let warning = match replaced.as_slice() {
        [] if existing.is_empty() => None,
        [] => Some(format!("The user {user} exists. This adds a second password, and the old one stays valid.")),
        _ => Some(format!(
            "The user {user} exists. This replaces the password for {}: clients with the old one can no longer log in.",
            replaced.join(" and ")
        )),
    };
    Ok(Action {
        // Always pass the password as an option. Without it, the command would prompt for the password on this node's
        // terminal.
        command: Some(Ok(command.option("password", password).hiding("--password", password).argument(user))),
        identity: Identity::new(existing, HAS_CHANGED),
        warning,
        ..action
    })
}

/// Deletes a user, or the user's password for one mechanism.
pub async fn delete(visit: &Visit<'_>) -> Result<Action, Failure> {
    let (request, user) = (visit.request, visit.required("user")?);
    let existing = existing(visit, user).await?;
    let mechanism = request.parameter("mechanism");
    let kept = Vec::from_iter(existing.iter().filter(|name| mechanism.is_some_and(|deleted| deleted != *name)));
    let (title, warning) = match (mechanism, kept.first()) {
        (Some(mechanism), Some(kept)) => {
            (format!("Delete the {mechanism} password of {user}"), format!("The user can still log in with {kept}."))
        }
        _ => (
            format!("Delete the user {user}"),
            "The user's SCRAM connections are closed, and its delegation tokens removed. ACLs and quotas stay.".into(),
        ),
    };
    let fields = html! {
        (forms::hidden(&[("user", user)])) (forms::choice(request, "mechanism", "Mechanism", &MECHANISMS))
    };
    Ok(Action {
        fields: (existing.len() > 1).then_some(fields),
        command: Some(Ok(Command::new(["user", "delete"]).optional("mechanism", mechanism).argument(user))),
        identity: Identity::new(&existing, HAS_CHANGED),
        warning: Some(warning),
        ..action(title)
    })
}

/// Returns the mechanisms for which a user has a password.
async fn existing(visit: &Visit<'_>, user: &str) -> Result<Vec<String>, ToolError> {
    let report = match visit.query(&["user", "list", "--", user]).await {
        Err(error) if error.is(ErrorCode::ResourceNotFound) => return Ok(Vec::new()),
        report => report?,
    };
    let credentials = report.json()["users"].as_array().into_iter().flatten();
    Ok(credentials.filter_map(|it| it["mechanism"].as_str()).map(str::to_owned).collect())
}

fn action(title: String) -> Action {
    Action::new(title, "Users", ("Users", "/users"))
}
