//! The page that shows the configurations of a topic, broker or group next to their defaults.

use config::Scope;
use maud::{Markup, html};
use model::acl::AclOperation;
use tools::queries::{self, ComparedConfig, ConfigResourceType, Resource};

use crate::failure::{Failure, or_missing};
use crate::layout::table::{self, Table};
use crate::layout::{self, View, format, link};
use crate::topic;
use crate::visit::Visit;

/// The topic, broker or group that a request names with `type` and `name`.
pub struct Owner<'a> {
    pub kind: &'a str,
    pub resource: Resource,
    pub section: &'static str,
    scope: Scope,
}

impl<'a> Owner<'a> {
    pub fn of(visit: &Visit<'a>) -> Result<Self, Failure> {
        let kind = visit.required("type")?;
        let (resource_type, scope, section) = match kind {
            "topic" => (ConfigResourceType::Topic, Scope::Topic, "Topics"),
            "group" => (ConfigResourceType::Group, Scope::Group, "Groups"),
            "broker" => (ConfigResourceType::Broker, Scope::Broker, "Overview"),
            _ => return Err(Failure::NotFound(format!("there are no configurations of type {kind}"))),
        };
        let name = visit.request.parameter("name").unwrap_or_default().to_owned();
        Ok(Self { kind, resource: Resource { kind: resource_type, name }, section, scope })
    }

    /// Returns the description of a key.
    pub fn description(&self, key: &str) -> Option<&'static str> {
        config::key(self.scope, key).map(|key| key.doc)
    }

    /// Returns true if the key is a password, or is unknown.
    pub fn may_be_secret(&self, key: &str) -> bool {
        config::key(self.scope, key).is_none_or(|key| key.kind == config::ConfigType::Password)
    }

    /// Returns the address of a page about this resource.
    pub fn link(&self, path: &str, more: &[(&str, &str)]) -> String {
        link(path, &[&[("type", self.kind), ("name", &self.resource.name)], more].concat())
    }
}

pub async fn page(visit: &mut Visit<'_>) -> Result<View, Failure> {
    let (request, owner) = (visit.request, Owner::of(visit)?);
    let name = owner.resource.name.as_str();
    let outline = match owner.kind {
        "topic" => Some(queries::topic_outline(&mut visit.cluster, name).await?),
        _ => None,
    };
    let may_alter = match &outline {
        Some(outline) => outline.rights.allow(AclOperation::AlterConfigs),
        None => owner.kind == "group" || visit.may(AclOperation::AlterConfigs),
    };
    let configs = match queries::compared_configs(&mut visit.cluster, &owner.resource).await {
        Err(error) if !error.is_transient() => return Err(error.into()),
        configs => configs,
    };
    let content = or_missing(configs, |mut configs| {
        let shows_all = request.parameter("all").is_some();
        configs.retain(|config| shows_all || !config.is_default);
        configs.sort_by_key(|config| config.is_default);
        let filter = table::filter(request, "filter", &mut configs, |config| config.key.clone());
        let aside = html! {
            @if shows_all { a href=(owner.link("/configs", &[])) { "Only changed" } }
            @else { a href=(owner.link("/configs", &[("all", "1")])) { "Show all" } }
            (filter)
        };
        let title = if shows_all { "All configurations" } else { "Changed configurations" };
        layout::card_with(title, aside, table(&owner, may_alter).paged(request, configs))
    });
    let title = format!("Configuration of {}", owner.resource);
    Ok(match outline {
        Some(outline) => topic::view(visit, &outline, "Configuration", content),
        None if owner.kind == "group" => {
            View::new(title, "Groups", content).under(name, link("/group", &[("name", name)]))
        }
        None => View::new(title, "Overview", content).under("Overview", "/"),
    })
}

fn table<'a>(owner: &'a Owner<'a>, may_alter: bool) -> Table<'a, ComparedConfig> {
    let key = |it: &ComparedConfig| {
        html! {
            span.name { (it.key) } p.description { (owner.description(&it.key).unwrap_or_default()) }
        }
    };
    let edit = move |it: &ComparedConfig| {
        html! {
            @if may_alter && !it.is_read_only {
                a href=(owner.link("/configure", &[("key", &it.key)])) aria-label={ "Edit " (it.key) } { "Edit" }
            }
        }
    };
    Table::<ComparedConfig>::new("No configurations found.")
        .text("Configuration", key)
        .by_text(|it| &it.key)
        .text("Value", |it| html! { div.setting.changed[!it.is_default] { (value(it)) } })
        .text(
            "Default",
            |it| html! { div.setting { @if !it.is_default { (or_unset(&it.key, it.default.as_deref())) } } },
        )
        .wide()
        .text(
            "Source",
            |it| html! { @if it.is_default { span.quiet { "default" } } @else { span.tag { (source(it)) } } },
        )
        .by_text(|it| source(it))
        .wide()
        .right("", edit)
}

/// Renders the value of a configuration.
pub fn value(config: &ComparedConfig) -> Markup {
    if config.is_sensitive {
        html! { span.quiet { "(secret)" } }
    } else {
        or_unset(&config.key, config.value.as_deref())
    }
}

pub fn or_unset(key: &str, value: Option<&str>) -> Markup {
    value.map_or_else(|| html! { span.quiet { "not set" } }, |value| format::setting(key, value))
}

/// Returns where a value comes from.
fn source(config: &ComparedConfig) -> &'static str {
    match config.source {
        "DEFAULT_CONFIG" => "default",
        "STATIC_BROKER_CONFIG" => "server.properties",
        "DYNAMIC_DEFAULT_BROKER_CONFIG" => "all brokers",
        "DYNAMIC_BROKER_CONFIG" => "broker",
        "DYNAMIC_TOPIC_CONFIG" => "topic",
        "DYNAMIC_GROUP_CONFIG" => "group",
        other => other,
    }
}
