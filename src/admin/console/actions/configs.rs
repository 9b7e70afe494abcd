//! Changes configurations.

use maud::{Html, html};
use tools::queries;

use super::confirmation::Identity;
use super::{Action, Command};
use crate::configs::{self, Owner};
use crate::failure::Failure;
use crate::layout::{format, forms};
use crate::visit::Visit;

/// Sets a configuration, or removes it so that its default applies.
pub async fn configure(visit: &mut Visit<'_>) -> Result<Action, Failure> {
    let (request, owner, key) = (visit.request, Owner::of(visit)?, visit.required("key")?);
    let name = owner.resource.name.as_str();
    let mut identity = Identity::default();
    if owner.kind == "topic" {
        // AlterConfigs does not imply Describe. A user who may not see the topic's id can still change the topic.
        match queries::topic_outline(&mut visit.cluster, name).await {
            Ok(outline) => identity = Identity::of_topic(&outline),
            Err(error) if error.is(model::ErrorCode::TopicAuthorizationFailed) => {}
            Err(error) => return Err(error.into()),
        }
    }
    // A user may be allowed to alter configs but not to read them. If the current configs cannot be read, the page
    // shows the old value as unknown.
    let all = configs::read(visit, &owner).await.unwrap_or_default();
    let old = all.iter().find(|config| config.key == key);
    let has_secret = old.map_or_else(|| owner.may_be_secret(key), |old| old.is_sensitive);
    let value = request.parameters.iter().find(|(name, _)| name == "value").map(|(_, value)| value.as_str());
    // Ignore a secret that arrives in the URL, so that no link or form can come to rely on passing secrets that way.
    let value = if request.is_form || !has_secret { value } else { None };
    let inherited = inherited(visit, &owner, key, has_secret).await;
    let command = |verb| match (owner.kind, name) {
        ("broker", "") => Command::new(["config", verb]).flag("broker-defaults"),
        _ => Command::new(["config", verb]).option(owner.kind, name),
    };
    let set = |value: &str| command("set").argument(&format!("{key}={value}"));
    let (command, new) = match value {
        _ if request.parameter("unset").is_some() => (Some(command("unset").argument(key)), inherited.clone()),
        Some(value) if has_secret => (Some(set(value).hiding(key, value)), html! { "(secret)" }),
        // A wrong unit can be ignored here, because the command reports it.
        Some(value) => (Some(set(value)), format::setting(key, &queries::config_value(key, value).unwrap_or_default())),
        None => (None, html! {}),
    };
    let current = value.or(old.and_then(|old| old.value.as_deref()));
    let fields = html! {
        (forms::hidden(&[("type", owner.kind), ("name", name), ("key", key)]))
        @if let Some(description) = owner.description(key) { p { (description) } }
        label { "Value" input name="value" type=[has_secret.then_some("password")] value=[current] autocomplete="off"; }
        @if key.ends_with(".ms") || key.ends_with(".bytes") {
            p.caption {
                "It may have a unit, as in " (if key.ends_with(".ms") { "12h or 7 days." } else { "500MB or 10 GiB." })
            }
        }
        div.setting { (forms::checkbox(request, "unset", "Use the default")) " " span.quiet { (inherited) } }
    };
    let back = (owner.resource.to_string(), owner.link("/configs", &[("all", "1")]));
    Ok(Action {
        fields: Some(fields),
        command: command.map(Ok),
        identity,
        changes: vec![(key.to_owned(), old.map_or_else(|| html! { (format::UNKNOWN) }, configs::value), new)],
        has_secret,
        ..Action::new(format!("Change {key}"), owner.section, (&back.0, &back.1))
    })
}

/// Renders the value that applies if the resource has none of its own, and where that value comes from.
async fn inherited(visit: &mut Visit<'_>, owner: &Owner<'_>, key: &str, is_secret: bool) -> Html {
    let Ok(inherited) = queries::inherited_config(&mut visit.cluster, &owner.resource, key).await else {
        return html! { "the brokers' default, which cannot be read" };
    };
    let source = configs::source(inherited.source);
    html! {
        @if is_secret && source != "default" { "(secret)" }
        @else { (configs::or_unset(&inherited.key, inherited.value.as_deref())) }
        " "
        span.tag {
            @if source == "default" { "built in" } @else { (source) }
            @if inherited.key != key { ": " (inherited.key) }
        }
    }
}
