//! `ottla config diff`.

use std::collections::BTreeMap;

use client::cluster::Cluster;
use config::{Default, Scope};
use serde::Serialize;
use sorting::{Collect as _, Order as _};

use super::{DEFAULT_CONFIG, source};
use crate::frame::error::ToolError;
use crate::frame::report::{Report, Table};
use crate::queries::configs::{Entry, Query, Resource, ResourceType, describe_all, describe_each, required, text};

/// The output of `ottla config diff`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConfigDiff {
    /// The two sides of the comparison: two resources, or one resource and `default`.
    sides: [String; 2],
    differences: Vec<Difference>,
}

/// A key with different values.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct Difference {
    key: String,
    /// The two values, in the same order as `sides`. A value is null if it is secret or not set.
    values: [Option<String>; 2],
}

/// A configuration value together with its default.
#[derive(Debug)]
pub struct ComparedConfig {
    /// The key.
    pub key: String,
    /// The value; `None` if it is secret or null.
    pub value: Option<String>,
    /// The default; `None` if it is null or not known.
    pub default: Option<String>,
    /// Kafka's name of the source, such as `DYNAMIC_TOPIC_CONFIG`.
    pub source: &'static str,
    /// True if the default applies.
    pub is_default: bool,
    /// True if changing the value requires editing `server.properties` and restarting.
    pub is_read_only: bool,
    /// True if the value is secret.
    pub is_sensitive: bool,
}

/// Returns the configs of a resource with their defaults, sorted by key.
///
/// # Errors
/// The resource does not exist, or the client may not describe it.
pub async fn compared(cluster: &mut Cluster, resource: &Resource) -> Result<Vec<ComparedConfig>, ToolError> {
    compared_each(cluster, std::slice::from_ref(resource)).await?.remove(0)
}

/// Works like [`compared`] for many resources, and returns the result for each.
///
/// # Errors
/// The bootstrap broker does not respond.
pub async fn compared_each(
    cluster: &mut Cluster,
    resources: &[Resource],
) -> Result<Vec<Result<Vec<ComparedConfig>, ToolError>>, ToolError> {
    let all = resources.iter().zip(describe_each(cluster, resources, &with_synonyms()).await?);
    Ok(all.map(|(resource, described)| Ok(with_defaults(resource, required(described)?))).collect())
}

fn with_synonyms() -> Query<'static> {
    Query { with_synonyms: true, ..Query::default() }
}

fn with_defaults(resource: &Resource, described: Vec<Entry>) -> Vec<ComparedConfig> {
    let config = |config: Entry| ComparedConfig {
        key: config.name.to_string(),
        value: value(&config),
        default: default(resource.kind, &config),
        source: source(config.config_source),
        is_default: config.config_source == DEFAULT_CONFIG,
        is_read_only: config.read_only,
        is_sensitive: config.is_sensitive,
    };
    let mut configs: Vec<ComparedConfig> = described.into_iter().map(config).collect();
    configs.order_by(|a, b| a.key.cmp(&b.key));
    configs
}

type Values = BTreeMap<String, Option<String>>;

pub async fn diff(cluster: &mut Cluster, resources: &[Resource]) -> Result<Report, ToolError> {
    cluster.accept_partial_results();
    let (names, left, right) = match resources {
        [resource] => {
            let configs = required(describe_each(cluster, resources, &with_synonyms()).await?.remove(0))?.into_iter();
            let changed: Vec<_> = configs.filter(|config| config.config_source != DEFAULT_CONFIG).collect();
            (
                [resource.to_string(), "default".to_owned()],
                values(&changed, value),
                values(&changed, |config| default(resource.kind, config)),
            )
        }
        [one, other] if one.kind == other.kind => {
            let described = describe_all(cluster, resources, None).await?;
            let mut sides = described.iter().map(|configs| values(configs, value));
            let (left, right) = (sides.next().unwrap_or_default(), sides.next().unwrap_or_default());
            ([one.to_string(), other.to_string()], left, right)
        }
        _ => return Err(ToolError::Usage("specify one resource, or two of the same type".to_owned())),
    };
    let differences = differences(&left, &right);
    let mut table = Table::new(["KEY", &names[0], &names[1]]);
    for difference in &differences {
        let [left, right] = &difference.values;
        table.row([difference.key.clone(), text(left.as_deref()), text(right.as_deref())]);
    }
    Ok(Report::new(table.to_string(), &ConfigDiff { sides: names.clone(), differences }))
}

fn values(configs: &[Entry], value_of: impl Fn(&Entry) -> Option<String>) -> Values {
    configs.iter().map(|config| (config.name.to_string(), value_of(config))).collect_map()
}

fn value(config: &Entry) -> Option<String> {
    config.value.as_ref().map(|value| value.to_string())
}

/// Returns the default of a key, as reported by DescribeConfigs. Falls back to Ottla's built-in default if the response
/// has no default or gives it in another unit. For example, the default of `retention.ms` may be reported as
/// `log.retention.hours`.
fn default(kind: ResourceType, config: &Entry) -> Option<String> {
    if let Some(synonym) = config.synonyms.iter().find(|synonym| synonym.source == DEFAULT_CONFIG)
        && synonym.name.ends_with(".hours") == config.name.ends_with(".hours")
    {
        return synonym.value.as_ref().map(|value| value.to_string());
    }
    let scope = match kind {
        ResourceType::Topic => Scope::Topic,
        ResourceType::Broker => Scope::Broker,
        ResourceType::Group => Scope::Group,
        ResourceType::ClientMetrics => Scope::ClientMetrics,
        ResourceType::BrokerLogger => return None,
    };
    match config::key(scope, &config.name)?.default {
        Default::Is(value) => Some(value.to_owned()),
        Default::Null | Default::Required => None,
    }
}

/// Returns the keys whose values differ between the two sides.
fn differences(left: &Values, right: &Values) -> Vec<Difference> {
    let mut keys: Vec<&String> = left.keys().chain(right.keys()).collect();
    keys.order();
    keys.dedup();
    let value_of = |side: &Values, key: &String| side.get(key).cloned().flatten();
    let all = keys
        .into_iter()
        .map(|key| Difference { key: key.clone(), values: [value_of(left, key), value_of(right, key)] });
    all.filter(|difference| difference.values[0] != difference.values[1]).collect()
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::describe_configs_response::DescribeConfigsSynonym;

    use super::*;
    use client::protocol::string;

    #[test]
    fn a_key_missing_on_one_side_is_a_difference() {
        let side = |pairs: &[(&str, &str)]| -> Values {
            pairs.iter().map(|(key, value)| ((*key).to_owned(), Some((*value).to_owned()))).collect()
        };
        let found = differences(&side(&[("a", "1"), ("b", "2"), ("c", "3")]), &side(&[("a", "1"), ("b", "0")]));
        let found: Vec<_> = found.iter().map(|it| (it.key.as_str(), it.values[1].as_deref())).collect();
        assert_eq!(found, [("b", Some("0")), ("c", None)]);
    }

    #[test]
    fn the_default_of_retention_ms_is_in_milliseconds_not_hours() {
        let hours = DescribeConfigsSynonym::default()
            .with_name(string("log.retention.hours"))
            .with_value(Some(string("168")))
            .with_source(DEFAULT_CONFIG);
        let config = Entry::default().with_name(string("retention.ms"));
        assert_eq!(default(ResourceType::Topic, &config.with_synonyms(vec![hours])).as_deref(), Some("604800000"));
    }
}
