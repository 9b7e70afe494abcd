//! Resources with configurations, and the requests that read and change them.

use std::collections::BTreeMap;
use std::fmt;

use client::cluster::Cluster;
use client::protocol::string;
use host::task::compiled_once;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest, ListConfigResourcesRequest};
use model::ErrorCode;
use sorting::Collect as _;

use crate::frame::error::{self, ToolError};

/// The maximum number of resources in one request that reads or changes configurations.
pub const RESOURCES_PER_REQUEST: usize = 500;

/// The maximum number of metadata records that one request should cause. Each topic, partition and changed key is one
/// record. Kafka's controller refuses the whole request above 10,000.
pub const RECORDS_PER_REQUEST: usize = 8_000;

/// Values by key.
pub type Configs = BTreeMap<String, String>;

/// The configurations of a resource, or its error.
type Described = Result<Vec<DescribeConfigsResourceResult>, ToolError>;

/// The type of a resource (`ConfigResource.Type`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ResourceType {
    /// A topic.
    Topic = 2,
    /// A broker, or the cluster-wide broker defaults if the name is empty.
    Broker = 4,
    /// The log levels of a broker.
    BrokerLogger = 8,
    /// A client metrics subscription.
    ClientMetrics = 16,
    /// A group.
    Group = 32,
}

/// A resource with configurations.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Resource {
    /// The type.
    pub kind: ResourceType,
    /// The name, or the node id of a broker; empty for the defaults of all brokers.
    pub name: String,
}

impl Resource {
    /// Returns the resource of a topic.
    pub fn topic(name: &str) -> Self {
        Self { kind: ResourceType::Topic, name: name.to_owned() }
    }

    /// Returns the resource of a broker.
    pub fn broker(id: i32) -> Self {
        Self { kind: ResourceType::Broker, name: id.to_string() }
    }

    /// Returns the resource of the defaults of all brokers.
    pub fn broker_defaults() -> Self {
        Self { kind: ResourceType::Broker, name: String::new() }
    }

    /// Returns the resource of a group.
    pub fn group(name: &str) -> Self {
        Self { kind: ResourceType::Group, name: name.to_owned() }
    }

    /// Returns the broker that must handle requests for this resource; `None` if any broker can.
    pub(crate) fn broker_id(&self) -> Result<Option<i32>, ToolError> {
        match self.kind {
            ResourceType::Broker | ResourceType::BrokerLogger if !self.name.is_empty() => {
                let invalid = |_| ToolError::Usage(format!("{} is not the id of a broker", self.name));
                self.name.parse().map(Some).map_err(invalid)
            }
            _ => Ok(None),
        }
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            ResourceType::Topic => "topic",
            ResourceType::Broker if self.name.is_empty() => return f.write_str("broker defaults"),
            ResourceType::Broker => "broker",
            ResourceType::BrokerLogger => "broker logger",
            ResourceType::ClientMetrics => "client metrics",
            ResourceType::Group => "group",
        };
        write!(f, "{kind} {}", self.name)
    }
}

/// Returns the configurations of each resource, with their sources. Returns only `keys`, if given.
///
/// # Errors
/// A resource does not exist, or the client may not describe it.
pub async fn describe_all(
    cluster: &mut Cluster,
    resources: &[Resource],
    keys: Option<&[&str]>,
) -> Result<Vec<Vec<DescribeConfigsResourceResult>>, ToolError> {
    describe_each(cluster, resources, keys).await?.into_iter().collect()
}

/// Works like [`describe_all`], but returns an empty list instead of an error for a deleted or unauthorized topic. Use
/// it when the topic names come from a Metadata response rather than from the user.
///
/// # Errors
/// A broker does not respond, or reports any other error.
pub async fn describe_visible(
    cluster: &mut Cluster,
    resources: &[Resource],
    keys: Option<&[&str]>,
) -> Result<Vec<Vec<DescribeConfigsResourceResult>>, ToolError> {
    let described = describe_each(cluster, resources, keys).await?.into_iter();
    described.map(|configs| if configs.as_ref().is_err_and(is_invisible) { Ok(Vec::new()) } else { configs }).collect()
}

/// Returns true if a topic was deleted, or the client may not describe its configuration.
pub fn is_invisible(error: &ToolError) -> bool {
    error.is(ErrorCode::UnknownTopicOrPartition) || error.is(ErrorCode::TopicAuthorizationFailed)
}

/// Returns the configurations of each resource, or its error. The brokers are asked concurrently.
///
/// # Errors
/// The bootstrap broker does not respond.
pub async fn describe_each(
    cluster: &mut Cluster,
    resources: &[Resource],
    keys: Option<&[&str]>,
) -> Result<Vec<Described>, ToolError> {
    read(cluster, resources, keys, false).await
}

/// Works like [`describe_each`], and also returns the synonyms of each key. They make the response much larger.
///
/// # Errors
/// The bootstrap broker does not respond.
pub async fn describe_with_synonyms(
    cluster: &mut Cluster,
    resources: &[Resource],
    keys: Option<&[&str]>,
) -> Result<Vec<Described>, ToolError> {
    read(cluster, resources, keys, true).await
}

#[compiled_once]
async fn read(
    cluster: &mut Cluster,
    resources: &[Resource],
    keys: Option<&[&str]>,
    with_synonyms: bool,
) -> Result<Vec<Described>, ToolError> {
    let keys = keys.map(|keys| Vec::from_iter(keys.iter().map(|key| string(key))));
    let mut by_broker = BTreeMap::<Option<i32>, Vec<DescribeConfigsResource>>::new();
    for resource in resources {
        let requested = DescribeConfigsResource::default()
            .with_resource_type(resource.kind as i8)
            .with_resource_name(string(&resource.name))
            .with_configuration_keys(keys.clone());
        by_broker.entry(resource.broker_id()?).or_default().push(requested);
    }
    let request =
        |resources| DescribeConfigsRequest::default().with_resources(resources).with_include_synonyms(with_synonyms);
    let (mut results, mut errors) = (Vec::new(), BTreeMap::new());
    for batch in by_broker.remove(&None).unwrap_or_default().chunks(RESOURCES_PER_REQUEST) {
        results.extend(cluster.call(&request(batch.to_vec())).await?.results);
    }
    let requests: Vec<_> = by_broker.into_iter().filter_map(|(id, it)| Some((id?, request(it)))).collect();
    for (id, response) in cluster.call_brokers(requests.iter().map(|(id, it)| (*id, it)).collect()).await {
        match response {
            Ok(response) => results.extend(response.results),
            Err(error) => drop(errors.insert(id, ToolError::from(error))),
        }
    }
    let mut results =
        results.into_iter().map(|it| ((it.resource_type, it.resource_name.to_string()), it)).collect_map();
    let mut all: Vec<Described> = Vec::with_capacity(resources.len());
    for resource in resources {
        let described = if let Some(result) = results.remove(&(resource.kind as i8, resource.name.clone())) {
            error::check(result.error_code, result.error_message.as_deref()).map(|()| result.configs)
        } else if let Some(error) = resource.broker_id()?.and_then(|id| errors.get(&id)) {
            Err(error.clone())
        } else if let Some(first) = resources[..all.len()].iter().position(|earlier| earlier == resource) {
            // The resource is named twice.
            all[first].clone()
        } else {
            Err(ToolError::Connection(format!("the response lacks {resource}")))
        };
        all.push(described);
    }
    Ok(all)
}

/// Returns the configuration values of each resource, omitting null and secret values.
///
/// # Errors
/// As for [`describe_all`].
pub async fn describe(
    cluster: &mut Cluster,
    resources: &[Resource],
    keys: Option<&[&str]>,
) -> Result<Vec<Configs>, ToolError> {
    let described = describe_all(cluster, resources, keys).await?;
    Ok(described.into_iter().map(values).collect())
}

/// Returns a setting of the bootstrap broker, with its synonyms; `None` if the client may not see it, or the broker
/// does not respond.
pub async fn of_bootstrap_broker(cluster: &mut Cluster, key: &str) -> Option<DescribeConfigsResourceResult> {
    let broker = Resource::broker(cluster.bootstrap_id().await.ok()??);
    describe_with_synonyms(cluster, &[broker], Some(&[key])).await.ok()?.pop()?.ok()?.pop()
}

/// Returns the values by key, omitting null and secret values.
pub fn values(configs: Vec<DescribeConfigsResourceResult>) -> Configs {
    let value = |config: DescribeConfigsResourceResult| Some((config.name.to_string(), config.value?.to_string()));
    configs.into_iter().filter_map(value).collect_map()
}

/// Sets values, or removes them if they are `None`. The update is atomic.
///
/// # Errors
/// A key or value is invalid, or the client may not alter the resource.
pub async fn alter(
    cluster: &mut Cluster,
    resource: &Resource,
    changes: &[(String, Option<String>)],
    is_dry_run: bool,
) -> Result<(), ToolError> {
    let results = alter_all(cluster, &vec![(resource.clone(), changes.to_vec())], is_dry_run).await?;
    results.into_iter().collect()
}

/// Works like [`alter`] for several resources in one request, and returns their results in order. If a resource is one
/// particular broker, it must be the only resource, because the request goes to that broker.
///
/// # Errors
/// The broker does not respond.
pub async fn alter_all(
    cluster: &mut Cluster,
    changes: &ConfigChanges,
    is_dry_run: bool,
) -> Result<Vec<Result<(), ToolError>>, ToolError> {
    let Some((first, _)) = changes.first() else { return Ok(Vec::new()) };
    let config = |(key, value): &(String, Option<String>)| {
        AlterableConfig::default()
            .with_name(string(key))
            .with_config_operation(if value.is_some() { 0 } else { 1 })
            .with_value(value.as_deref().map(string))
    };
    let altered = changes.iter().map(|(resource, values)| {
        AlterConfigsResource::default()
            .with_resource_type(resource.kind as i8)
            .with_resource_name(string(&resource.name))
            .with_configs(values.iter().map(config).collect())
    });
    let request =
        IncrementalAlterConfigsRequest::default().with_resources(altered.collect()).with_validate_only(is_dry_run);
    let response = match first.broker_id()? {
        Some(id) => cluster.call_broker(id, &request).await?,
        None => cluster.call(&request).await?,
    };
    let results = response.responses.iter().map(|it| ((it.resource_type, &*it.resource_name), it)).collect_map();
    let result = |resource: &Resource| match results.get(&(resource.kind as i8, resource.name.as_str())) {
        Some(result) => error::check(result.error_code, result.error_message.as_deref()),
        None => Err(ToolError::Connection(format!("the response lacks {resource}"))),
    };
    Ok(changes.iter().map(|(resource, _)| result(resource)).collect())
}

/// The new values of a resource; `None` removes a key.
pub type ConfigChanges = Vec<(Resource, Vec<(String, Option<String>)>)>;

/// Returns true if the value is set on the resource itself, rather than inherited.
pub fn is_set_on(resource: &Resource, config: &DescribeConfigsResourceResult) -> bool {
    let own_source = match resource.kind {
        ResourceType::Topic => 1,
        ResourceType::Broker if resource.name.is_empty() => 3,
        ResourceType::Broker => 2,
        ResourceType::BrokerLogger => 6,
        ResourceType::ClientMetrics => 7,
        ResourceType::Group => 8,
    };
    config.config_source == own_source
}

/// Formats a value for display.
pub fn text(value: Option<&str>) -> String {
    value.map_or("(null)".to_owned(), |value| if value.is_empty() { "\"\"".to_owned() } else { value.to_owned() })
}

/// Returns all topics, also those that the client may not describe. Returns none for Apache Kafka before 4.1, which
/// cannot list them.
pub async fn all_topics(cluster: &mut Cluster) -> Result<Vec<Resource>, ToolError> {
    if !cluster.supports(wire::ApiKey::ListConfigResources as i16, 1) {
        return Ok(Vec::new());
    }
    let request = ListConfigResourcesRequest::default().with_resource_types(vec![ResourceType::Topic as i8]);
    let response = cluster.call(&request).await?;
    crate::frame::error::check(response.error_code, None)?;
    Ok(response.config_resources.iter().map(|topic| Resource::topic(&topic.resource_name)).collect())
}
