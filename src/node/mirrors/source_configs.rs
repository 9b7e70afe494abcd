//! Reads the configs of topics at the source.
//!
//! A broker fills in its own defaults for the configs that a topic does not set. Only the defaults of the brokers that
//! have the topic's replicas act on its records, so those brokers are asked.

use std::collections::{BTreeMap, BTreeSet};

use client::cluster::Cluster;
use client::protocol::string;
use client::{ClientError, Connection};
use config::{ConfigSource, Settings};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
use metadata::ResourceType;
use mirroring::{CombinedConfigs, SourceConfigs, combine_configs};
use model::{ErrorCode, TopicName};
use sorting::Collect as _;

use crate::source::Listing;
use crate::{Result, TIMEOUT};

/// One broker's answer: the configs of each topic, or why they cannot be read.
type Described = BTreeMap<String, Result<SourceConfigs, String>>;

/// Reads the configs of the topics in a listing, some topics at a time.
pub struct ConfigReader<'a> {
    listing: &'a Listing,
    /// The last answer of each broker, or why it did not answer.
    answers: BTreeMap<i32, Result<Described>>,
}

impl<'a> ConfigReader<'a> {
    pub fn new(listing: &'a Listing) -> Self {
        Self { listing, answers: BTreeMap::new() }
    }

    /// Asks all brokers that have replicas of these topics. A broker that has failed to answer is not asked again,
    /// because each attempt could take the whole timeout.
    pub async fn ask(&mut self, source: &mut Cluster, topics: &[TopicName]) {
        self.answers.retain(|_, answer| answer.is_err());
        let mut by_broker = BTreeMap::<i32, Vec<TopicName>>::new();
        for topic in topics {
            for broker in self.brokers_of(topic) {
                if !self.answers.contains_key(&broker) {
                    by_broker.entry(broker).or_default().push(topic.clone());
                }
            }
        }
        let requests = Vec::from_iter(by_broker.iter().map(|(broker, topics)| (*broker, request(topics))));
        let requests = requests.iter().map(|(broker, request)| (*broker, request)).collect();
        for (broker, response) in source.call_brokers(requests).await {
            self.answers.insert(broker, response.map(described));
        }
    }

    /// Returns the configs of a topic that was just asked for, from the brokers that have answered. Fails with the
    /// reason if none has. `here` has the effective configs of the copy, and is `None` for a new copy.
    pub fn take(&mut self, topic: &TopicName, here: Option<&Settings>) -> Result<CombinedConfigs, String> {
        let mut answers = Vec::new();
        let mut problem = "no broker that has a replica of it is running at the source".to_owned();
        for broker in self.brokers_of(topic) {
            match self.answers.get_mut(&broker) {
                Some(Ok(described)) => match take(described, topic) {
                    Ok(configs) => answers.push((broker, configs)),
                    Err(reason) => problem = reason,
                },
                Some(Err(error)) => problem = format!("its configs cannot be read: {error}"),
                None => {}
            }
        }
        if answers.is_empty() {
            return Err(problem);
        }
        let mut combined = combine_configs(&answers, here.is_none());
        let mut expected = self.brokers_of(topic);
        expected.extend(self.offline_brokers_of(topic));
        let silent = expected.into_iter().find(|broker| answers.iter().all(|(answered, _)| answered != broker));
        if let Some(broker) = silent
            && let Some(here) = here
        {
            combined.allow_for_silence(broker, here);
        }
        Ok(combined)
    }

    /// Returns the brokers whose replicas of a topic the source reports as offline. It is not enough that a broker is
    /// missing from the listing, because a hosted source may name replicas on brokers that it never lists.
    fn offline_brokers_of(&self, topic: &TopicName) -> Vec<i32> {
        let partitions = self.listing.topics.get(topic).into_iter().flat_map(|it| &it.partitions);
        partitions.flat_map(|it| &it.offline_replicas).map(|broker| broker.0).collect()
    }

    /// Returns the running brokers that have replicas of a topic. The leader of the first partition comes first.
    fn brokers_of(&self, topic: &TopicName) -> Vec<i32> {
        let mut seen = BTreeSet::new();
        let mut brokers = Vec::new();
        for partition in self.listing.topics.get(topic).into_iter().flat_map(|it| &it.partitions) {
            for broker in std::iter::once(&partition.leader_id).chain(&partition.replica_nodes) {
                if self.listing.brokers.contains_key(&broker.0) && seen.insert(broker.0) {
                    brokers.push(broker.0);
                }
            }
        }
        brokers
    }
}

/// Reads the configs of a topic from the given broker.
pub async fn configs_at(broker: &mut Connection, topic: &TopicName) -> Result<SourceConfigs> {
    let response = client::cluster::call(broker, &request(std::slice::from_ref(topic)), TIMEOUT).await?;
    take(&mut described(response), topic).map_err(ClientError::Invalid)
}

fn take(described: &mut Described, topic: &str) -> Result<SourceConfigs, String> {
    described.remove(topic).unwrap_or_else(|| Err("the source does not describe it".to_owned()))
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
    described.collect_map()
}
