//! The page that shows the configurations of a topic, broker or group next to their defaults.

use config::{Effect, Key, Scope, Update};
use maud::{Html, html};
use model::acl::AclOperation;
use tools::queries::{self, ComparedConfig, ConfigResourceType, Resource, ToolError};

use crate::access::ALLOW_EVERYONE;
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
        config::key(self.scope, key).or_else(|| own_key(key)).map(|key| key.doc)
    }

    /// Returns true for the defaults of all brokers.
    fn is_all_brokers(&self) -> bool {
        self.scope == Scope::Broker && self.resource.name.is_empty()
    }

    /// Returns false if the cluster would refuse any change of this key for this resource.
    fn can_change(&self, config: &ComparedConfig) -> bool {
        if config.is_read_only {
            return false;
        }
        // A value that was set dynamically can at least be removed.
        if self.scope != Scope::Broker || config.source.starts_with("DYNAMIC_") {
            return true;
        }
        let is_refused = |key: &Key| matches!(key.effect(), Effect::Refused { .. });
        if config::key(self.scope, &config.key).is_some_and(is_refused) {
            return false;
        }
        // Try a value that is valid in itself, so that only the key can be at fault.
        let sample = config.value.as_deref().or(config.default.as_deref()).unwrap_or("1");
        let change = config::Settings::from([(config.key.clone(), sample.to_owned())]);
        config::validate_broker_dynamic(&change, !self.is_all_brokers()).is_ok()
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

fn own_key(name: &str) -> Option<&'static Key> {
    config::own_keys().find(|key| key.name == name)
}

/// Returns true for a key whose value brokers hide although it holds no secret. A URL may have a password in it.
pub fn is_plain_key(name: &str) -> bool {
    name == ALLOW_EVERYONE || own_key(name).is_some_and(|key| !key.is_sensitive() && !name.ends_with(".url"))
}

/// Returns the configs of a resource, sorted by key. For brokers, adds the keys that DescribeConfigs lists only if they
/// are set.
///
/// # Errors
/// The resource does not exist, or the user may not describe it.
pub async fn read(visit: &mut Visit<'_>, owner: &Owner<'_>) -> Result<Vec<ComparedConfig>, ToolError> {
    let mut configs = queries::compared_configs(&mut visit.cluster, &owner.resource).await?;
    if owner.scope != Scope::Broker {
        return Ok(configs);
    }
    // A broker hides the values of the keys that Kafka does not know, as Kafka does. This node knows its own.
    let is_this_node = owner.resource.name == visit.console.node_id.to_string();
    for config in configs.iter_mut().filter(|it| it.is_sensitive && is_plain_key(&it.key)) {
        if is_this_node && let Some(value) = visit.console.settings.as_ref().and_then(|it| it.get(&config.key)) {
            config.value = Some(value.clone());
            config.is_sensitive = false;
        }
    }
    let mut unlisted = Vec::from_iter(config::own_keys().chain(config::dynamic_only()));
    if owner.is_all_brokers() {
        unlisted.extend(config::keys(Scope::Broker));
        unlisted.retain(|key| key.update == Update::ClusterWide);
    }
    unlisted.retain(|key| !key.internal && config::state_keys::find(key.name).is_none());
    unlisted.retain(|key| !configs.iter().any(|config| config.key == key.name));
    for key in unlisted {
        let default = key.default_value().map(|value| value.to_string());
        configs.push(ComparedConfig {
            key: key.name.to_owned(),
            // Without a default for all brokers, each broker's own file decides.
            value: if owner.is_all_brokers() { None } else { default.clone() },
            default,
            source: "DEFAULT_CONFIG",
            is_default: true,
            is_read_only: key.is_read_only(),
            is_sensitive: key.is_sensitive(),
        });
    }
    configs.sort_by(|a, b| a.key.cmp(&b.key));
    Ok(configs)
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
    let configs = match read(visit, &owner).await {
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
        None => {
            let offers_more = owner.is_all_brokers() && may_alter && request.parameter("all").is_none();
            let all = owner.link("/configs", &[("all", "1")]);
            let actions = html! { @if offers_more { a.button.primary href=(all) { "Add a default" } } };
            View { actions, ..View::new(title, "Overview", content).under("Overview", "/") }
        }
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
            @if may_alter && owner.can_change(it) {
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
            |it| html! { @if it.is_default { span.quiet { "default" } } @else { span.tag { (source(it.source)) } } },
        )
        .by_text(|it| source(it.source))
        .wide()
        .right("", edit)
}

/// Renders the value of a configuration.
pub fn value(config: &ComparedConfig) -> Html {
    if config.is_sensitive && is_plain_key(&config.key) {
        html! { span.quiet { "set, but only that broker's console shows it" } }
    } else if config.is_sensitive && !config.is_default {
        html! { span.quiet { "(secret)" } }
    } else {
        or_unset(&config.key, config.value.as_deref())
    }
}

pub fn or_unset(key: &str, value: Option<&str>) -> Html {
    value.map_or_else(|| html! { span.quiet { "not set" } }, |value| format::setting(key, value))
}

/// Returns where a value comes from.
pub fn source(kafka_name: &'static str) -> &'static str {
    match kafka_name {
        "DEFAULT_CONFIG" => "default",
        "STATIC_BROKER_CONFIG" => "server.properties",
        "DYNAMIC_DEFAULT_BROKER_CONFIG" => "all brokers",
        "DYNAMIC_BROKER_CONFIG" => "broker",
        "DYNAMIC_TOPIC_CONFIG" => "topic",
        "DYNAMIC_GROUP_CONFIG" => "group",
        other => other,
    }
}
