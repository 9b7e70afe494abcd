//! Reads the configs of topics at the source.

use std::collections::BTreeMap;

use client::cluster::Cluster;
use client::protocol::string;
use client::{ClientError, Connection};
use config::ConfigSource;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
use metadata::ResourceType;
use mirroring::SourceConfigs;
use model::{ErrorCode, TopicName};
use sorting::Collect as _;

use crate::{Result, TIMEOUT};

/// The configs of topics, or why they cannot be read.
pub struct Described(BTreeMap<String, Result<SourceConfigs, String>>);

impl Described {
    pub fn take(&mut self, topic: &str) -> Result<SourceConfigs, String> {
        self.0.remove(topic).unwrap_or_else(|| Err("the source does not describe it".to_owned()))
    }
}

/// Reads the configs of topics from any broker of the source.
pub async fn configs_of(source: &mut Cluster, topics: &[TopicName]) -> Result<Described> {
    Ok(described(source.call(&request(topics)).await?))
}

/// Reads the configs of a topic from the given broker.
pub async fn configs_at(broker: &mut Connection, topic: &TopicName) -> Result<SourceConfigs> {
    let response = client::cluster::call(broker, &request(std::slice::from_ref(topic)), TIMEOUT).await?;
    described(response).take(topic).map_err(ClientError::Invalid)
}

/// Builds the request. Its tagged field makes a source that runs Ottla also report whether each topic is itself a copy.
fn request(topics: &[TopicName]) -> DescribeConfigsRequest {
    let all_keys = DescribeConfigsResource::default()
        .with_resource_type(ResourceType::TOPIC.0)
        .with_configuration_keys(None)
        .with_unknown_tagged_field(mirroring::TAG, Default::default());
    let resources = topics.iter().map(|name| all_keys.clone().with_resource_name(string(name))).collect();
    DescribeConfigsRequest::default().with_resources(resources)
}

fn described(response: DescribeConfigsResponse) -> Described {
    let described = response.results.into_iter().map(|result| {
        let entries = result.configs.into_iter().filter_map(|it| {
            Some((it.name.to_string(), (it.value?.to_string(), it.config_source == ConfigSource::Topic.code())))
        });
        let configs = match ErrorCode::from_code(result.error_code) {
            Some(ErrorCode::None) => Ok(entries.collect_map()),
            Some(ErrorCode::TopicAuthorizationFailed) => {
                Err("the login lacks the right DescribeConfigs on it".to_owned())
            }
            _ => Err(format!("its configs cannot be read: {}", client::error::name(result.error_code))),
        };
        (result.resource_name.to_string(), configs)
    });
    Described(described.collect_map())
}
