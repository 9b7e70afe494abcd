//! Sets and removes quotas.

use maud::{Html, html};
use tools::queries;
use web::Request;

use super::input::Field;
use super::{Action, Command};
use crate::failure::Failure;
use crate::layout::{format, forms};
use crate::visit::Visit;
use crate::{configs, quotas};

const LIMIT: Field = Field::new("value", "Limit", "such as 10 MiB/s or 50");
/// The quotas, with their titles.
const QUOTAS: [(&str, &str); 5] = [
    ("producer_byte_rate", "bytes produced per second"),
    ("consumer_byte_rate", "bytes consumed per second"),
    ("request_percentage", "percentage of a request thread"),
    ("controller_mutation_rate", "partitions created or deleted per second"),
    ("connection_creation_rate", "connections per second, for an IP address"),
];

pub async fn set(visit: &Visit<'_>) -> Action {
    let request = visit.request;
    let key = request.parameter("key").unwrap_or(QUOTAS[0].0);
    let old = old_value(visit, key).await;
    let entity = |kind: &str, title: &str, defaults: &str| {
        html! {
            div.pair {
                (forms::field(request, kind, title, ""))
                (forms::checkbox(request, &format!("{kind}-defaults"), defaults))
            }
        }
    };
    let is_sent = LIMIT.is_sent(request);
    let limit = if is_sent { LIMIT.text(request) } else { old.as_ref().and_then(Option::as_deref) };
    let fields = html! {
        (entity("user", "User", "Each user without a quota"))
        (entity("client", "Client id", "Each client id without a quota"))
        (entity("ip", "IP address", "Each address without a quota"))
        div.pair {
            (forms::choice(request, "key", "Quota", &QUOTAS))
            label { (LIMIT.label) input name=(LIMIT.name) value=[limit] placeholder=(LIMIT.placeholder); }
        }
    };
    let mut action = Action { fields: Some(fields), ..Action::new("Set the quota", "Quotas", ("Quotas", "/quotas")) };
    if is_sent {
        let new = new_value(request, key);
        if let Ok(new) = &new {
            action.changes = vec![(key.to_owned(), shown(key, &old), format::setting(key, new))];
        }
        action.command = Some(new.map(|new| quota_command(request, "set").argument(&format!("{key}={new}"))));
    }
    action
}

/// Returns the limit in the form, as a plain number.
fn new_value(request: &Request, key: &str) -> Result<String, String> {
    if entity(request).next().is_none() {
        return Err("Fill in “User”, “Client id” or “IP address”, or tick one of the boxes.".to_owned());
    }
    let text = LIMIT.text(request).ok_or_else(|| LIMIT.missing())?;
    match queries::quota_value(key, text) {
        Ok(number) => Ok(number.to_string()),
        Err(_) => Err(format!("“{}” must be a number, or a rate such as 10 MiB/s, and not “{text}”.", LIMIT.label)),
    }
}

pub async fn remove(visit: &Visit<'_>) -> Result<Action, Failure> {
    let key = visit.required("key")?;
    Ok(Action {
        command: Some(Ok(quota_command(visit.request, "remove").argument(key))),
        changes: vec![(key.to_owned(), shown(key, &old_value(visit, key).await), configs::or_unset(key, None))],
        ..Action::new("Remove the quota", "Quotas", ("Quotas", "/quotas"))
    })
}

/// Returns the parameters that say whom a quota applies to.
fn entity(request: &Request) -> impl Iterator<Item = (&str, &str)> {
    let options = ["user", "user-defaults", "client", "client-defaults", "ip", "ip-defaults"];
    options.into_iter().filter_map(|option| Some((option, request.parameter(option)?)))
}

fn quota_command(request: &Request, verb: &'static str) -> Command {
    entity(request).fold(Command::new(["quota", verb]), |command, (option, value)| {
        if option.ends_with("-defaults") { command.flag(option) } else { command.option(option, value) }
    })
}

/// Returns the quota that the request names, which may be unset. Returns `None` if the quotas cannot be read.
async fn old_value(visit: &Visit<'_>, key: &str) -> Option<Option<String>> {
    let is_named = |quota: &quotas::Quota| {
        quota.key == key
            && quota.entity.iter().map(|(kind, name)| (kind.as_str(), name.as_str())).eq(entity(visit.request))
    };
    Some(quotas::read(visit).await.ok()?.into_iter().find(is_named).map(|quota| quota.value))
}

fn shown(key: &str, old: &Option<Option<String>>) -> Html {
    match old {
        Some(value) => configs::or_unset(key, value.as_deref()),
        None => html! { (format::UNKNOWN) },
    }
}
