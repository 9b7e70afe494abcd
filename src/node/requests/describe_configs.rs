//! The response to DescribeConfigs v1 to v4: configurations with their sources and synonyms (KIP-133, KIP-226).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use config::{DescribedConfig, Describer, NodeConfig, Resource, Settings, state_keys};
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

/// A response keeps the configs of at most this many kinds of topics for reuse. Each takes about 15 KB.
const MAX_REUSABLE: usize = 100;

/// The error for one resource. It has a message only if Apache Kafka sends one for this error.
pub struct ConfigError(pub ErrorCode, pub Option<String>);

impl ConfigError {
    /// Makes an INVALID_REQUEST error with a message.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self(ErrorCode::InvalidRequest, Some(message.into()))
    }
}

/// Returns a config that a resource has in this response only, after its regular configs.
pub type ExtraConfig = fn(&Image, &DescribeConfigsResource) -> Option<DescribedConfig>;

/// Builds the response. `node` is the node's effective configuration.
pub async fn describe(
    context: &Context,
    rights: Authorization,
    (image, node): (Image, Arc<NodeConfig>),
    extra_config: ExtraConfig,
    request: DescribeConfigsRequest,
) -> HandlerResponse<DescribeConfigsResponse, FileSlice> {
    let mut list = ListResponse::new::<DescribeConfigsResponse>(context, request.resources.len());
    HandlerResponse::from_future(async move {
        let mut results = Results::new(&image, &node, extra_config, &request);
        for resource in &request.resources {
            let result = DescribeConfigsResult::default()
                .with_resource_type(resource.resource_type)
                .with_resource_name(resource.resource_name.clone());
            let described = match list.is_full() {
                true => Err(ConfigError(ErrorCode::PolicyViolation, Some(TOO_LARGE.to_owned()))),
                false => check_rights(&rights, resource).and_then(|()| results.describe(resource)),
            };
            match described {
                Err(ConfigError(code, message)) => {
                    // As in Apache Kafka, a missing message is sent as an empty string, not as null.
                    let message = text(message.unwrap_or_default());
                    list.push(&result.with_error_code(code.code()).with_error_message(Some(message))).await;
                }
                Ok(Described { configs, reusable_for }) => {
                    let result = result.with_configs(configs);
                    list.push(&result).await;
                    results.keep(Described { configs: result.configs, reusable_for });
                }
            }
        }
        list.finish()
    })
    .await
}

/// Describes the resources of one request.
struct Results<'a> {
    image: &'a Image,
    node_id: NodeId,
    describer: Describer<'a>,
    extra_config: ExtraConfig,
    request: &'a DescribeConfigsRequest,
    /// All configs of topics that have been described, by their overrides. Tools ask for all configs of thousands of
    /// topics, and most of those topics have the same overrides as some other.
    reusable: BTreeMap<Settings, Vec<DescribeConfigsResourceResult>>,
}

/// The configs of one resource.
struct Described {
    configs: Vec<DescribeConfigsResourceResult>,
    /// If set, `configs` is the complete list for any topic with these overrides.
    reusable_for: Option<Settings>,
}

impl<'a> Results<'a> {
    fn new(
        image: &'a Image,
        node: &'a NodeConfig,
        extra_config: ExtraConfig,
        request: &'a DescribeConfigsRequest,
    ) -> Self {
        let describer = Describer::new(node);
        Self { image, node_id: node.node_id, describer, extra_config, request, reusable: BTreeMap::new() }
    }

    /// Returns the requested configs of a resource. Pass them to [`Self::keep`] once they are encoded.
    fn describe(&mut self, resource: &DescribeConfigsResource) -> Result<Described, ConfigError> {
        let name = &*resource.resource_name;
        let kind = ResourceType(resource.resource_type);
        if kind == ResourceType::TOPIC {
            check_topic(self.image, name)?;
        }
        let overrides = settings(self.image, &ConfigResource::new(kind, name));
        let keys = resource.configuration_keys.iter().flatten();
        let keys: BTreeSet<&str> = keys.map(|key| key.as_str()).collect_set();
        let extra = (self.extra_config)(self.image, resource);
        let is_reusable = kind == ResourceType::TOPIC && keys.is_empty() && extra.is_none();
        if is_reusable && let Some(configs) = self.reusable.remove(&overrides) {
            return Ok(Described { configs, reusable_for: Some(overrides) });
        }

        // Ottla's own state means nothing to a reader, and a tool that saw it would try to delete it as unwanted.
        let is_requested = |key: &str| if keys.is_empty() { !state_keys::is_hidden(key) } else { keys.contains(key) };
        let mut configs = self.configs_of(kind, name, &overrides, &is_requested)?;
        configs.extend(extra.filter(|config| is_requested(&config.name)));
        let configs = configs.into_iter().map(|config| to_response(config, self.request)).collect();
        Ok(Described { configs, reusable_for: is_reusable.then_some(overrides) })
    }

    /// Keeps a topic's configs for the next topic with the same overrides.
    fn keep(&mut self, described: Described) {
        if let Some(overrides) = described.reusable_for
            && self.reusable.len() < MAX_REUSABLE
        {
            self.reusable.insert(overrides, described.configs);
        }
    }

    fn configs_of(
        &self,
        kind: ResourceType,
        name: &str,
        overrides: &Settings,
        is_requested: &dyn Fn(&str) -> bool,
    ) -> Result<Vec<DescribedConfig>, ConfigError> {
        let resource = match kind {
            ResourceType::TOPIC => Resource::Topic(overrides),
            ResourceType::BROKER if name.is_empty() => Resource::BrokerDefault,
            ResourceType::BROKER => {
                let id = self.node_id;
                if broker_id(name)? != id.0 {
                    return Err(ConfigError::invalid(format!(
                        "Unexpected broker id, expected {id} or empty string, but received {name}"
                    )));
                }
                Resource::Broker
            }
            ResourceType::BROKER_LOGGER => {
                let mut loggers = crate::loggers::describe(self.node_id, name)?;
                loggers.retain(|logger| is_requested(&logger.name));
                return Ok(loggers);
            }
            ResourceType::CLIENT_METRICS if name.is_empty() => {
                return Err(ConfigError::invalid("Client metrics subscription name must not be empty"));
            }
            ResourceType::CLIENT_METRICS => Resource::ClientMetrics(overrides),
            ResourceType::GROUP if name.is_empty() => {
                return Err(ConfigError::invalid("Group name must not be empty"));
            }
            ResourceType::GROUP => Resource::Group(overrides),
            ResourceType(other) => {
                return Err(ConfigError::invalid(format!("Unexpected resource type {other} for resource {name}")));
            }
        };
        let configs = self.describer.describe(resource, is_requested);
        configs.map_err(|error| ConfigError(ErrorCode::InvalidConfig, Some(error.to_string())))
    }
}

fn check_rights(rights: &Authorization, resource: &DescribeConfigsResource) -> Result<(), ConfigError> {
    let kind = ResourceType(resource.resource_type);
    let checked = rights.check_configs(AclOperation::DescribeConfigs, kind, &resource.resource_name);
    checked.map_err(|error| ConfigError(error.code, error.message))
}

fn check_topic(image: &Image, name: &str) -> Result<(), ConfigError> {
    TopicName::check(name).map_err(|error| ConfigError(ErrorCode::InvalidTopicException, Some(error.to_string())))?;
    if image.topic(name).is_none() {
        return Err(ConfigError(ErrorCode::UnknownTopicOrPartition, None));
    }
    Ok(())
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

#[cfg(test)]
mod tests {
    use metadata::records::{ConfigRecord, TopicRecord};
    use model::Uuid;

    use super::*;

    #[test]
    fn a_resource_gets_the_same_configs_whatever_was_described_before_it() {
        let mut image = Image::default();
        let topics = [("a", None), ("b", Some("1")), ("c", Some("1")), ("d", Some("2")), ("copy", None)];
        for (id, (name, retention)) in (1..).zip(topics) {
            let topic_id = Uuid::from_bytes([id; 16]);
            image.replay(&TopicRecord { name: name.into(), topic_id, ..Default::default() }.into());
            let config = ConfigRecord {
                resource_type: ResourceType::TOPIC.0,
                resource_name: name.into(),
                name: "retention.ms".into(),
                value: retention.map(str::to_owned),
                ..Default::default()
            };
            image.replay(&config.into());
        }
        let node = NodeConfig::from_settings(config::preset::single_node()).unwrap();
        let extra_config: ExtraConfig = |_, resource| {
            let node = NodeConfig::from_settings(config::preset::single_node()).unwrap();
            config::describe_new_topic(&node, &Settings::new()).pop().filter(|_| &*resource.resource_name == "copy")
        };
        let resource = |kind: ResourceType, name: &str, key: Option<&str>| {
            DescribeConfigsResource::default()
                .with_resource_type(kind.0)
                .with_resource_name(text(name))
                .with_configuration_keys(key.map(|key| vec![text(key)]))
        };
        let mut resources = Vec::from_iter(topics.map(|(name, _)| resource(ResourceType::TOPIC, name, None)));
        resources.push(resource(ResourceType::TOPIC, "c", Some("retention.ms")));
        resources.push(resource(ResourceType::TOPIC, "missing", None));
        resources.push(resource(ResourceType::GROUP, "a", None));

        let request = DescribeConfigsRequest::default().with_include_synonyms(true);
        let mut results = Results::new(&image, &node, extra_config, &request);
        for resource in resources.iter().chain(&resources) {
            let alone = Results::new(&image, &node, extra_config, &request).describe(resource).ok();
            let described = results.describe(resource).ok();
            assert_eq!(described.as_ref().map(|it| &it.configs), alone.as_ref().map(|it| &it.configs), "{resource:?}");
            if let Some(described) = described {
                results.keep(described);
            }
        }
        assert_eq!(results.reusable.len(), 3);
    }

    #[test]
    fn hidden_state_is_described_only_by_name() {
        // Each key has whether it is listed, and the value that a request by name gets.
        let keys = [
            ("ottla.rule.r", true, Some("1")),
            ("ottla.applied.incomplete", false, Some("1")),
            ("ottla.automatic.min.insync.replicas", false, Some("1")),
            ("ottla.disk.min.free.bytes.confirmed", true, Some("1")),
            ("ottla.mirrors.m", false, None),
        ];
        let stored = Settings::from(keys.map(|(key, ..)| (key.to_owned(), "1".to_owned())));
        let node = NodeConfig::from_settings(config::preset::single_node()).unwrap();
        let (node, _) = node.with_dynamic(&stored, &Settings::new()).unwrap();
        let image = Image::default();
        let request = DescribeConfigsRequest::default();
        let describe = |broker: &str, key: Option<&str>| {
            let resource = DescribeConfigsResource::default()
                .with_resource_type(ResourceType::BROKER.0)
                .with_resource_name(text(broker))
                .with_configuration_keys(key.map(|key| vec![text(key)]));
            Results::new(&image, &node, |_, _| None, &request).describe(&resource).ok().unwrap().configs
        };
        for (key, is_listed, value) in keys {
            for broker in ["", &node.node_id.to_string()] {
                let listed = describe(broker, None);
                assert_eq!(listed.iter().any(|config| &*config.name == key), is_listed, "{key} of broker {broker:?}");
            }
            assert_eq!(describe("", Some(key))[0].value.as_deref(), value, "{key}");
        }
    }
}
