//! Resets the offsets of a group, and deletes it.

use maud::html;

use super::{Action, Command};
use crate::failure::Failure;
use crate::layout::{forms, link};
use crate::visit::Visit;

pub fn seek(visit: &Visit<'_>) -> Result<Action, Failure> {
    let (request, group) = (visit.request, visit.required("group")?);
    let value = request.parameter("value").unwrap_or_default().trim();
    let command = Command::new(["group", "seek"]);
    let command = match request.parameter("to") {
        None => None,
        Some("earliest") => Some(command.flag("to-earliest")),
        Some("latest") => Some(command.flag("to-latest")),
        Some("time") => Some(command.option("to-datetime", value)),
        Some("offset") => Some(command.option("to-offset", value)),
        Some("shift") => Some(command.option("shift-by", value)),
        Some(other) => return Err(Failure::invalid(format!("unknown offset reset target: {other}"))),
    };
    let command =
        command.map(|command| request.parameter("topic").into_iter().fold(command.argument(group), Command::argument));
    let targets = [
        ("earliest", "the earliest offset"),
        ("latest", "the latest offset"),
        ("time", "a time, such as 2026-01-31T12:00:00"),
        ("offset", "an offset"),
        ("shift", "the current offset plus or minus a number"),
    ];
    let fields = html! {
        (forms::hidden(&[("group", group)]))
        (forms::choice(request, "to", "Move to", &targets))
        div.pair {
            (forms::field(request, "value", "Time, offset or number", ""))
            (forms::field(request, "topic", "Topic", "all"))
        }
    };
    let action =
        Action::new(format!("Reset the offsets of {group}"), "Groups", (group, &link("/group", &[("name", group)])));
    Ok(Action { fields: Some(fields), command, ..action })
}

pub fn delete(visit: &Visit<'_>) -> Result<Action, Failure> {
    let group = visit.required("group")?;
    Ok(Action {
        command: Some(Command::new(["group", "delete"]).argument(group)),
        warning: Some(
            "The offsets are lost. Consumers start again where auto.offset.reset or share.auto.offset.reset says."
                .to_owned(),
        ),
        next: Some(("Groups".to_owned(), "/groups".to_owned())),
        ..Action::new(format!("Delete the group {group}"), "Groups", (group, &link("/group", &[("name", group)])))
    })
}
