//! Changes configurations and quotas.

use maud::{Markup, html};
use tools::queries;
use web::Request;

use super::{Action, Command};
use crate::configs::{self, Owner};
use crate::failure::Failure;
use crate::layout::{format, forms};
use crate::quotas;
use crate::visit::Visit;

/// The quotas, with their titles.
const QUOTAS: [(&str, &str); 5] = [
    ("producer_byte_rate", "bytes produced per second"),
    ("consumer_byte_rate", "bytes consumed per second"),
    ("request_percentage", "percentage of a request thread"),
    ("controller_mutation_rate", "partitions created or deleted per second"),
    ("connection_creation_rate", "connections per second, for an IP address"),
];

/// Sets a configuration, or removes it so that its default applies.
pub async fn configure(visit: &mut Visit<'_>) -> Result<Action, Failure> {
    let (request, owner, key) = (visit.request, Owner::of(visit)?, visit.required("key")?);
    let name = owner.resource.name.as_str();
    // A user may be allowed to alter configs but not to read them. If the current configs cannot be read, the page
    // shows the old value as unknown.
    let all = queries::compared_configs(&mut visit.cluster, &owner.resource).await.unwrap_or_default();
    let old = all.iter().find(|config| config.key == key);
    let has_secret = old.map_or_else(|| owner.may_be_secret(key), |old| old.is_sensitive);
    let value = request.parameters.iter().find(|(name, _)| name == "value").map(|(_, value)| value.as_str());
    // Ignore a secret that arrives in the URL, so that no link or form can come to rely on passing secrets that way.
    let value = value.filter(|_| request.is_form || !has_secret);
    // Only the confirming form can force a change. A link that did so would hide the refusal from the preview.
    let is_forced = request.is_form && request.parameter("force").is_some();
    let command = |verb| {
        let command = match (owner.kind, name) {
            ("broker", "") => Command::new(["config", verb]).flag("broker-defaults"),
            _ => Command::new(["config", verb]).option(owner.kind, name),
        };
        if is_forced { command.flag("force") } else { command }
    };
    let set = |value: &str| command("set").argument(&format!("{key}={value}"));
    let (command, new) = match value {
        _ if request.parameter("unset").is_some() => (Some(command("unset").argument(key)), html! { "the default" }),
        Some(value) if has_secret => (Some(set(value).hiding(key, value)), html! { "(secret)" }),
        // A wrong unit can be ignored here, because the command reports it.
        Some(value) => (Some(set(value)), format::setting(key, &queries::config_value(key, value).unwrap_or_default())),
        None => (None, html! {}),
    };
    let current = value.or(old.and_then(|old| old.value.as_deref())).filter(|_| !has_secret);
    let fields = html! {
        (forms::hidden(&[("type", owner.kind), ("name", name), ("key", key)]))
        @if let Some(description) = owner.description(key) { p { (description) } }
        label { "Value" input name="value" type=[has_secret.then_some("password")] value=[current] autocomplete="off"; }
        @if key.ends_with(".ms") || key.ends_with(".bytes") {
            p.caption {
                "It may have a unit, as in " (if key.ends_with(".ms") { "12h or 7d." } else { "500MB or 10GiB." })
            }
        }
        div.setting {
            (forms::checkbox(request, "unset", "Use the default"))
            @if let Some(default) = old.and_then(|old| old.default.as_deref()) {
                " " span.quiet { "Built in: " (format::setting(key, default)) }
            }
        }
    };
    let back = (owner.resource.to_string(), owner.link("/configs", &[("all", "1")]));
    Ok(Action {
        fields: Some(fields),
        command,
        changes: vec![(key.to_owned(), old.map_or_else(|| html! { (format::UNKNOWN) }, configs::value), new)],
        has_secret,
        ..Action::new(format!("Change {key}"), owner.section, (&back.0, &back.1))
    })
}

pub async fn set_quota(visit: &mut Visit<'_>) -> Result<Action, Failure> {
    let request = visit.request;
    let entity = |kind: &str, title: &str, defaults: &str| {
        html! {
            div.pair {
                (forms::field(request, kind, title, ""))
                (forms::checkbox(request, &format!("{kind}-defaults"), defaults))
            }
        }
    };
    let fields = html! {
        (entity("user", "User", "Each user without a quota"))
        (entity("client", "Client id", "Each client id without a quota"))
        (entity("ip", "IP address", "Each address without a quota"))
        div.pair {
            (forms::choice(request, "key", "Quota", &QUOTAS))
            (forms::field(request, "value", "Limit", "such as 10MiB or 50"))
        }
    };
    let mut action = Action { fields: Some(fields), ..Action::new("Set the quota", "Quotas", ("Quotas", "/quotas")) };
    if let (Some(key), Some(value)) = (request.parameter("key"), request.parameter("value").map(str::trim)) {
        action.command = Some(quota_command(request, "set").argument(&format!("{key}={value}")));
        action.changes = vec![(key.to_owned(), old_quota(visit, key).await, format::setting(key, value))];
    }
    Ok(action)
}

pub async fn remove_quota(visit: &mut Visit<'_>) -> Result<Action, Failure> {
    let key = visit.required("key")?;
    Ok(Action {
        command: Some(quota_command(visit.request, "remove").argument(key)),
        changes: vec![(key.to_owned(), old_quota(visit, key).await, configs::or_unset(key, None))],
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

async fn old_quota(visit: &Visit<'_>, key: &str) -> Markup {
    let Ok(quotas) = quotas::read(visit).await else { return html! { (format::UNKNOWN) } };
    let is_named = |quota: &&quotas::Quota| {
        quota.key == key
            && quota.entity.iter().map(|(kind, name)| (kind.as_str(), name.as_str())).eq(entity(visit.request))
    };
    configs::or_unset(key, quotas.iter().find(is_named).map(|quota| quota.value.as_str()))
}
