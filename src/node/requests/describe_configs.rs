//! The response to DescribeConfigs v1 to v4: configurations with their sources and synonyms (KIP-133, KIP-226).

use std::collections::BTreeSet;

use config::{DescribedConfig, NodeConfig, Resource, Settings};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use kafka_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
use metadata::{ConfigResource, Image, ResourceType};
use model::acl::AclOperation;
use model::{ErrorCode, NodeId, TopicName};
use sorting::Collect as _;
use wire::{Context, HandlerResponse};

use crate::list_response::{ListResponse, TOO_LARGE};
use crate::text::{text, text_or_null};
use crate::{Authorization, FileSlice};

/// The error for one resource. It has a message only if Apache Kafka sends one for this error.
pub struct ConfigError(pub ErrorCode, pub Option<String>);

impl ConfigError {
    /// Makes an INVALID_REQUEST error with a message.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self(ErrorCode::InvalidRequest, Some(message.into()))
    }
}

/// Builds the response. `configs_of` returns the configurations of a resource.
pub async fn describe(
    context: &Context,
    rights: Authorization,
    configs_of: impl Fn(&DescribeConfigsResource) -> Result<Vec<DescribedConfig>, ConfigError> + Send + Sync + 'static,
    request: DescribeConfigsRequest,
) -> HandlerResponse<DescribeConfigsResponse, FileSlice> {
    let mut list = ListResponse::new::<DescribeConfigsResponse>(context, request.resources.len());
    HandlerResponse::from_future(async move {
        for resource in &request.resources {
            let result = DescribeConfigsResult::default()
                .with_resource_type(resource.resource_type)
                .with_resource_name(resource.resource_name.clone());
            let configs = match list.is_full() {
                true => Err(ConfigError(ErrorCode::PolicyViolation, Some(TOO_LARGE.to_owned()))),
                false => check_rights(&rights, resource).and_then(|()| configs_of(resource)),
            };
            let result = match configs {
                Err(ConfigError(code, message)) => {
                    // As in Apache Kafka, a missing message is sent as an empty string, not as null.
                    let message = text(message.unwrap_or_default());
                    result.with_error_code(code.code()).with_error_message(Some(message))
                }
                Ok(configs) => {
                    let keys = resource.configuration_keys.iter().flatten();
                    let keys: BTreeSet<&str> = keys.map(|key| key.as_str()).collect_set();
                    // `ottla apply` and the controller store their own state in configs with these prefixes. List those
                    // only if they are requested by name. They mean nothing to a reader, and other tools that saw them
                    // would delete them as unwanted configs.
                    let prefixes = [config::APPLIED_PREFIX, config::automatic::PREFIX];
                    let is_listed = |name: &str| keys.is_empty() && !prefixes.iter().any(|it| name.starts_with(it));
                    let is_requested =
                        |config: &DescribedConfig| is_listed(&config.name) || keys.contains(&*config.name);
                    let configs = configs.into_iter().filter(is_requested);
                    result.with_configs(configs.map(|config| to_response(config, &request)).collect())
                }
            };
            list.push(&result).await;
        }
        list.finish()
    })
    .await
}

fn check_rights(rights: &Authorization, resource: &DescribeConfigsResource) -> Result<(), ConfigError> {
    let kind = ResourceType(resource.resource_type);
    let checked = rights.check_configs(AclOperation::DescribeConfigs, kind, &resource.resource_name);
    checked.map_err(|error| ConfigError(error.code, error.message))
}

/// Returns the configurations of a resource. `node` is the node's effective configuration.
pub fn configs_of(
    image: &Image,
    node: &NodeConfig,
    resource: &DescribeConfigsResource,
) -> Result<Vec<DescribedConfig>, ConfigError> {
    let name = &*resource.resource_name;
    let kind = ResourceType(resource.resource_type);
    let overrides = settings(image, &ConfigResource::new(kind, name));
    let result = match kind {
        ResourceType::TOPIC => {
            TopicName::check(name)
                .map_err(|error| ConfigError(ErrorCode::InvalidTopicException, Some(error.to_string())))?;
            if image.topic(name).is_none() {
                return Err(ConfigError(ErrorCode::UnknownTopicOrPartition, None));
            }
            config::describe(node, Resource::Topic(&overrides))
        }
        ResourceType::BROKER if name.is_empty() => config::describe(node, Resource::BrokerDefault),
        ResourceType::BROKER => {
            let id = node.node_id;
            if broker_id(name)? != id.0 {
                return Err(ConfigError::invalid(format!(
                    "Unexpected broker id, expected {id} or empty string, but received {name}"
                )));
            }
            config::describe(node, Resource::Broker)
        }
        ResourceType::BROKER_LOGGER => return crate::loggers::describe(node.node_id, name),
        ResourceType::CLIENT_METRICS if name.is_empty() => {
            return Err(ConfigError::invalid("Client metrics subscription name must not be empty"));
        }
        ResourceType::CLIENT_METRICS => config::describe(node, Resource::ClientMetrics(&overrides)),
        ResourceType::GROUP if name.is_empty() => {
            return Err(ConfigError::invalid("Group name must not be empty"));
        }
        ResourceType::GROUP => config::describe(node, Resource::Group(&overrides)),
        ResourceType(other) => {
            return Err(ConfigError::invalid(format!("Unexpected resource type {other} for resource {name}")));
        }
    };
    result.map_err(|error| ConfigError(ErrorCode::InvalidConfig, Some(error.to_string())))
}

/// Parses the name of a broker resource.
pub fn broker_id(name: &str) -> Result<i32, ConfigError> {
    name.parse().map_err(|_| ConfigError::invalid(format!("Broker id must be an integer, but it is: {name}")))
}

/// Returns two sets of dynamic broker configurations: the cluster-wide defaults, and the overrides for `node`.
pub fn dynamic_configs(image: &Image, node: NodeId) -> (Settings, Settings) {
    let of = |name: &str| settings(image, &ConfigResource::new(ResourceType::BROKER, name));
    (of(""), of(&node.to_string()))
}

/// Returns the configurations that are set for a resource.
pub fn settings(image: &Image, resource: &ConfigResource) -> Settings {
    let set = image.config(resource);
    set.map(|set| set.iter().map(|(key, value)| (key.clone(), value.clone())).collect_map()).unwrap_or_default()
}

fn to_response(config: DescribedConfig, request: &DescribeConfigsRequest) -> DescribeConfigsResourceResult {
    let response = DescribeConfigsResourceResult::default()
        .with_config_source(config.source.code())
        .with_is_sensitive(config.is_sensitive)
        .with_read_only(config.read_only)
        .with_config_type(config.kind_code())
        .with_documentation(if request.include_documentation { text_or_null(config.doc) } else { None });
    let synonyms = config.synonyms.into_iter().filter(|_| request.include_synonyms).map(|synonym| {
        DescribeConfigsSynonym::default()
            .with_name(text(synonym.name))
            .with_value(text_or_null(synonym.value))
            .with_source(synonym.source.code())
    });
    response.with_synonyms(synonyms.collect()).with_name(text(config.name)).with_value(text_or_null(config.value))
}
