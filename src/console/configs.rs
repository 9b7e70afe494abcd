//! The page that shows the configurations of a topic, broker or group next to their defaults.

use maud::{Markup, html};
use tools::queries::{self, Cluster, ComparedConfig, ConfigResourceType, Resource};
use web::Request;

use crate::layout::{self, Column, link};
use crate::{Failure, required};

pub async fn page(request: &Request, mut cluster: Cluster) -> Result<Markup, Failure> {
    let (kind, name) = (required(request, "type")?, request.parameter("name").unwrap_or_default());
    let (resource_type, section, back) = match kind {
        "topic" => (ConfigResourceType::Topic, "Topics", link("/topic", &[("name", name)])),
        "group" => (ConfigResourceType::Group, "Groups", link("/group", &[("name", name)])),
        "broker" => (ConfigResourceType::Broker, "Overview", "/".to_owned()),
        _ => return Err(Failure::NotFound(format!("there are no configurations of type {kind}"))),
    };
    let resource = Resource { kind: resource_type, name: name.to_owned() };
    let shows_all = request.parameter("all").is_some();
    let mut configs = queries::compared_configs(&mut cluster, &resource).await?;
    let total = configs.len();
    configs.retain(|config| shows_all || !config.is_default);
    let content = html! {
        p { a href=(back) { "← back" } }
        @if configs.is_empty() {
            p { "All configurations have their default values." }
        } @else {
            (table(kind, name, &configs))
        }
        @if !shows_all {
            p { a href=(link("/configs", &[("type", kind), ("name", name), ("all", "1")])) { "Show all " (total) } }
        }
    };
    Ok(layout::page(&format!("Configurations of {resource}"), section, &content))
}

fn table(kind: &str, name: &str, configs: &[ComparedConfig]) -> Markup {
    let columns =
        [Column::Text("Configuration"), Column::Text("Value"), Column::Text("Default"), Column::Text("Source")];
    let row = |config: &ComparedConfig| {
        let value = if config.is_sensitive { Some("(secret)") } else { config.value.as_deref() };
        let current = if config.is_sensitive { "" } else { value.unwrap_or_default() };
        let parameters = [("type", kind), ("name", name), ("key", &config.key), ("current", current)];
        [
            html! {
                @if config.is_read_only { (config.key) } @else { a href=(link("/configure", &parameters)) { (config.key) } }
            },
            html! { @if config.is_default { (value.unwrap_or("–")) } @else { strong { (value.unwrap_or("–")) } } },
            html! { (config.default.as_deref().unwrap_or("–")) },
            html! { span.quiet { (source(config)) } },
        ]
    };
    layout::table(columns, configs.iter().map(row))
}

/// Returns where a value comes from.
fn source(config: &ComparedConfig) -> &'static str {
    match config.source {
        "DEFAULT_CONFIG" => "default",
        "STATIC_BROKER_CONFIG" => "server.properties",
        "DYNAMIC_DEFAULT_BROKER_CONFIG" => "defaults of all brokers",
        "DYNAMIC_BROKER_CONFIG" => "the broker",
        "DYNAMIC_TOPIC_CONFIG" => "the topic",
        "DYNAMIC_GROUP_CONFIG" => "the group",
        other => other,
    }
}
