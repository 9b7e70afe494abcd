//! Finds the value that applies to a resource once its own value is removed.

use client::cluster::Cluster;
use config::{ConfigSource, Scope};
use kafka_protocol::messages::describe_configs_response::DescribeConfigsSynonym;

use super::source;
use crate::frame::error::ToolError;
use crate::queries::configs::{Query, Resource, ResourceType, describe_each, required};

/// A value that a resource inherits.
#[derive(Debug)]
pub struct Inherited {
    /// The key that has the value. Its unit may be another: `retention.ms` may come from `log.retention.hours`.
    pub key: String,
    /// The value; `None` if it is secret or null.
    pub value: Option<String>,
    /// Kafka's name of the source, such as `DYNAMIC_DEFAULT_BROKER_CONFIG`.
    pub source: &'static str,
}

/// Returns the value of `key` that applies if the resource has none of its own. Brokers may differ in their files. For
/// a topic and for the defaults of all brokers, the answer is that of the bootstrap broker.
///
/// # Errors
/// The client may not describe the resource, or the broker that it inherits from.
pub async fn inherited(cluster: &mut Cluster, resource: &Resource, key: &str) -> Result<Inherited, ToolError> {
    let (scope, found) = match resource.kind {
        ResourceType::Topic => (Scope::Topic, of_topic(cluster, key).await?),
        ResourceType::Broker if resource.name.is_empty() => {
            let broker = bootstrap_broker(cluster).await?;
            let mut found = synonyms(cluster, &broker, key).await?;
            found.retain(|it| it.source != ConfigSource::DynamicBroker.code());
            (Scope::Broker, first_except(found, key, ConfigSource::DynamicDefaultBroker))
        }
        ResourceType::Broker => {
            (Scope::Broker, first_except(synonyms(cluster, resource, key).await?, key, ConfigSource::DynamicBroker))
        }
        ResourceType::Group => {
            (Scope::Group, first_except(synonyms(cluster, resource, key).await?, key, ConfigSource::Group))
        }
        ResourceType::BrokerLogger | ResourceType::ClientMetrics => {
            return Err(ToolError::Usage(format!("{resource} inherits no values")));
        }
    };
    if let Some(synonym) = found {
        let value = synonym.value.map(|value| value.to_string());
        return Ok(Inherited { key: synonym.name.to_string(), value, source: source(synonym.source) });
    }
    let built_in = config::key(scope, key).and_then(config::Key::default_value);
    let value = built_in.map(|value| value.to_string());
    Ok(Inherited { key: key.to_owned(), value, source: source(ConfigSource::Default.code()) })
}

/// Asks a broker for the default of a topic's key. The synonyms that DescribeConfigs lists for the topic itself are not
/// enough, because they lack `log.retention.hours` and its like.
async fn of_topic(cluster: &mut Cluster, key: &str) -> Result<Option<DescribeConfigsSynonym>, ToolError> {
    for (name, _) in config::topic_synonyms(key) {
        let broker = bootstrap_broker(cluster).await?;
        if let Some(first) = synonyms(cluster, &broker, name).await?.into_iter().next() {
            return Ok(Some(first));
        }
    }
    Ok(None)
}

async fn bootstrap_broker(cluster: &mut Cluster) -> Result<Resource, ToolError> {
    let id = cluster.bootstrap_id().await?;
    id.map(Resource::broker).ok_or_else(|| ToolError::Connection("the broker does not tell its id".to_owned()))
}

/// Returns the settings that can determine a value, in order of precedence.
async fn synonyms(
    cluster: &mut Cluster,
    resource: &Resource,
    key: &str,
) -> Result<Vec<DescribeConfigsSynonym>, ToolError> {
    let query = Query { keys: Some(&[key]), with_synonyms: true, ..Query::default() };
    let described = required(describe_each(cluster, std::slice::from_ref(resource), &query).await?.remove(0))?;
    Ok(described.into_iter().flat_map(|config| config.synonyms).collect())
}

fn first_except(all: Vec<DescribeConfigsSynonym>, key: &str, own: ConfigSource) -> Option<DescribeConfigsSynonym> {
    all.into_iter().find(|it| it.source != own.code() || it.name.as_str() != key)
}
