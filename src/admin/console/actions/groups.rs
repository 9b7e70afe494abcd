//! Resets the offsets of a group, and deletes it.

use maud::html;
use tools::queries;
use web::Request;

use super::confirmation::Identity;
use super::input::Field;
use super::{Action, Command};
use crate::failure::Failure;
use crate::layout::{forms, link};
use crate::visit::Visit;

const VALUE: Field = Field::new("value", "Time, offset or number", "");
const TOPIC: Field = Field::new("topic", "Topic", "all");
const TARGETS: [(&str, &str); 5] = [
    ("earliest", "the earliest offset"),
    ("latest", "the latest offset"),
    ("time", "a time, such as 2026-01-31T12:00:00"),
    ("offset", "an offset"),
    ("shift", "the current offset plus or minus a number"),
];

pub async fn seek(visit: &mut Visit<'_>) -> Result<Action, Failure> {
    let (request, group) = (visit.request, visit.required("group")?);
    let fields = html! {
        (forms::hidden(&[("group", group)]))
        (forms::choice(request, "to", "Move to", &TARGETS))
        div.pair { (VALUE.render(request)) (TOPIC.render(request)) }
    };
    let action = Action { fields: Some(fields), ..of_group(format!("Reset the offsets of {group}"), group) };
    let Some(target) = request.parameter("to") else { return Ok(action) };
    let found = match queries::find_group(&mut visit.cluster, group).await {
        Ok(found) => found,
        Err(error) if error.is_transient() => return Ok(Action { command: Some(Err(error.to_string())), ..action }),
        Err(error) => return Err(error.into()),
    };
    let command = match &found {
        Some(found) if !found.is_empty() => Err(format!("The group is {}: stop its members first.", found.state)),
        _ => seek_command(request, group, target),
    };
    Ok(Action {
        command: Some(command),
        warning: found.is_none().then(|| format!("The group {group} does not exist. This creates it.")),
        identity: Identity::new(found.map(|group| group.r#type), "the group was deleted or created since the preview"),
        ..action
    })
}

fn seek_command(request: &Request, group: &str, target: &str) -> Result<Command, String> {
    let command = Command::new(["group", "seek"]);
    let number = || VALUE.number::<i64>(request)?.ok_or_else(|| VALUE.missing());
    let command = match (target, VALUE.text(request)) {
        ("earliest", None | Some("earliest")) | ("offset", Some("earliest")) => command.flag("to-earliest"),
        ("latest", None | Some("latest")) | ("offset", Some("latest")) => command.flag("to-latest"),
        ("earliest" | "latest", Some(value)) => {
            return Err(format!(
                "“Move to” says the {target} offset, so “{value}” would be ignored. Choose what it means, or empty “{}”.",
                VALUE.label
            ));
        }
        ("time", value) => command.option("to-datetime", value.ok_or_else(|| VALUE.missing())?),
        ("offset", _) => command.option("to-offset", &number()?.to_string()),
        ("shift", _) => command.option("shift-by", &number()?.to_string()),
        _ => return Err(format!("“Move to” has no choice {target}.")),
    };
    Ok(TOPIC.text(request).into_iter().fold(command.argument(group), Command::argument))
}

pub async fn delete(visit: &mut Visit<'_>) -> Result<Action, Failure> {
    let group = visit.required("group")?;
    // If no group has exactly this name, the command would take a name such as `a*` for a pattern.
    if queries::find_group(&mut visit.cluster, group).await?.is_none() {
        return Err(Failure::NotFound(format!("group {group} does not exist")));
    }
    Ok(Action {
        command: Some(Ok(Command::new(["group", "delete"]).argument(group))),
        warning: Some(
            "The offsets are lost. Consumers start again where auto.offset.reset or share.auto.offset.reset says."
                .to_owned(),
        ),
        next: Some(("Groups".to_owned(), "/groups".to_owned())),
        ..of_group(format!("Delete the group {group}"), group)
    })
}

fn of_group(title: String, name: &str) -> Action {
    Action::new(title, "Groups", (name, &link("/group", &[("name", name)])))
}
