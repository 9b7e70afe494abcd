//! Lists, describes and changes the configurations of topics, brokers and groups.

use std::collections::BTreeMap;
use std::fmt;

use host::task::compiled_once;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
pub use kafka_protocol::messages::describe_configs_response::DescribeConfigsResourceResult as Entry;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{
    DescribeConfigsRequest, DescribeConfigsResponse, IncrementalAlterConfigsRequest, ListConfigResourcesRequest,
};
use model::ErrorCode;
use sorting::Collect as _;
use wire::own_fields::TaggedFields;

use super::{Answer, Gap, Listing};
use crate::cluster::Cluster;
use crate::error::{self, ClientError};
use crate::protocol::string;

/// The maximum number of resources in one request that reads or changes configurations.
pub const RESOURCES_PER_REQUEST: usize = 500;

/// A resource with the values to set on it. `None` removes a value.
pub type Change = (Resource, Vec<(String, Option<String>)>);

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
    ///
    /// # Errors
    /// The name of a broker is not a number.
    pub fn broker_id(&self) -> Result<Option<i32>, ClientError> {
        match self.kind {
            ResourceType::Broker | ResourceType::BrokerLogger if !self.name.is_empty() => {
                let invalid = |_| ClientError::Invalid(format!("{} is not the id of a broker", self.name));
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

/// What to read of each resource. The default is all keys.
#[derive(Debug, Default)]
pub struct Query<'a> {
    /// The keys; `None` for all.
    pub keys: Option<&'a [&'a str]>,
    /// True to get the synonyms of each key too. They make the response much larger.
    pub with_synonyms: bool,
    /// Ottla's own fields for each resource, which Apache Kafka ignores.
    pub fields: TaggedFields,
}

impl<'a> Query<'a> {
    /// Returns the query for these keys.
    pub fn of(keys: &'a [&'a str]) -> Self {
        Self { keys: Some(keys), ..Self::default() }
    }

    /// Builds the request, for a caller that chooses the broker itself. [`answers`] reads the response.
    pub fn request(&self, resources: &[Resource]) -> DescribeConfigsRequest {
        let keys = self.keys.map(|keys| Vec::from_iter(keys.iter().map(|key| string(key))));
        let requested = resources.iter().map(|resource| {
            DescribeConfigsResource::default()
                .with_resource_type(resource.kind as i8)
                .with_resource_name(string(&resource.name))
                .with_configuration_keys(keys.clone())
                .with_unknown_tagged_fields(self.fields.clone())
        });
        DescribeConfigsRequest::default().with_resources(requested.collect()).with_include_synonyms(self.with_synonyms)
    }
}

/// Returns the answer for each of `resources`, in their order. No resource may be named twice.
pub fn answers(resources: &[Resource], response: DescribeConfigsResponse) -> Vec<Answer<Vec<Entry>>> {
    let results = response.results.into_iter();
    let mut results = results.map(|it| ((it.resource_type, it.resource_name.to_string()), it)).collect_map();
    let answer = |resource: &Resource| match results.remove(&(resource.kind as i8, resource.name.clone())) {
        Some(it) if it.error_code == ErrorCode::UnknownTopicOrPartition.code() => Answer::Absent,
        Some(it) => error::check(it.error_code, it.error_message.as_deref()).map(|()| it.configs).into(),
        None => Answer::Unreachable(left_out(resource)),
    };
    resources.iter().map(answer).collect()
}

/// Returns the configurations of each resource, in their order. Only a topic can be absent. Each broker is asked about
/// itself, and the bootstrap broker about all other resources.
///
/// # Errors
/// The bootstrap broker does not respond.
#[compiled_once]
pub async fn describe(
    cluster: &mut Cluster,
    resources: &[Resource],
    query: &Query<'_>,
) -> Result<Vec<Answer<Vec<Entry>>>, ClientError> {
    let mut by_broker = BTreeMap::<i32, Vec<Resource>>::new();
    let mut others = Vec::new();
    for resource in resources.iter().collect_set() {
        match resource.broker_id()? {
            Some(id) => by_broker.entry(id).or_default().push(resource.clone()),
            None => others.push(resource.clone()),
        }
    }
    let mut found = BTreeMap::new();
    let requests = Vec::from_iter(others.chunks(RESOURCES_PER_REQUEST).map(|batch| query.request(batch)));
    for (batch, response) in others.chunks(RESOURCES_PER_REQUEST).zip(cluster.call_all(&requests).await?) {
        found.extend(batch.iter().zip(answers(batch, response)));
    }
    let requests = Vec::from_iter(by_broker.values().map(|batch| query.request(batch)));
    for (id, response) in cluster.call_brokers(by_broker.keys().copied().zip(&requests).collect()).await {
        let batch = &by_broker[&id];
        match response {
            Ok(response) => found.extend(batch.iter().zip(answers(batch, response))),
            Err(error) => found.extend(batch.iter().map(|resource| (resource, Answer::failed(error.clone())))),
        }
    }
    Ok(resources.iter().map(|resource| found[resource].clone()).collect())
}

/// Lists the resources of these types, or of all types if `kinds` is empty (KIP-1142). The list also has the topics
/// that the login may not describe. Of the groups, it has those with configurations of their own.
///
/// # Errors
/// The bootstrap broker does not respond. UNSUPPORTED_VERSION if it is older than Apache Kafka 4.1; but with empty
/// `kinds`, releases from 3.7 on list their client metrics.
pub async fn list(cluster: &mut Cluster, kinds: &[ResourceType]) -> Result<Listing<Resource>, ClientError> {
    use ResourceType::{Broker, BrokerLogger, ClientMetrics, Group, Topic};
    if !kinds.is_empty() && !cluster.supports(wire::ApiKey::ListConfigResources as i16, 1) {
        return Err(ClientError::kafka(ErrorCode::UnsupportedVersion, "Apache Kafka lists them from 4.1 on"));
    }
    let codes = kinds.iter().map(|kind| *kind as i8).collect();
    let response = cluster.call(&ListConfigResourcesRequest::default().with_resource_types(codes)).await?;
    match error::check(response.error_code, None) {
        Err(error) if error.is(ErrorCode::ClusterAuthorizationFailed) => {
            return Ok(Listing::new(Vec::new(), vec![Gap::Hidden(error)]));
        }
        result => result?,
    }
    let resources = response.config_resources.iter().filter_map(|it| {
        let mut known = [Topic, Broker, BrokerLogger, ClientMetrics, Group].into_iter();
        let kind = known.find(|kind| *kind as i8 == it.resource_type)?;
        Some(Resource { kind, name: it.resource_name.to_string() })
    });
    Ok(Listing::new(resources.collect(), Vec::new()))
}

/// Changes several resources in one request, each atomically, and returns their results in order. If a resource is one
/// particular broker, it must be the only resource, because the request goes to that broker.
///
/// # Errors
/// The broker does not respond.
pub async fn alter(
    cluster: &mut Cluster,
    changes: &[Change],
    is_dry_run: bool,
) -> Result<Vec<Result<(), ClientError>>, ClientError> {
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
        None => Err(left_out(resource)),
    };
    Ok(changes.iter().map(|(resource, _)| result(resource)).collect())
}

fn left_out(resource: &Resource) -> ClientError {
    ClientError::Connection(format!("the response lacks {resource}"))
}
