//! Reads the configs of topics at the source.
//!
//! A broker fills in its own defaults for the configs that a topic does not set. Only the defaults of the brokers that
//! have the topic's replicas act on its records, so those brokers are asked.

use std::collections::{BTreeMap, BTreeSet};

use client::admin::Answer;
use client::admin::configs::{self, Entry, Query, Resource};
use client::cluster::Cluster;
use client::{ClientError, Connection};
use config::{ConfigSource, Settings};
use kafka_protocol::messages::DescribeConfigsResponse;
use mirroring::{CombinedConfigs, SourceConfigs, combine_configs};
use model::TopicName;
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
        let mut by_broker = BTreeMap::<i32, Vec<Resource>>::new();
        for topic in topics {
            for broker in self.brokers_of(topic) {
                if !self.answers.contains_key(&broker) {
                    by_broker.entry(broker).or_default().push(Resource::topic(topic));
                }
            }
        }
        let requests = Vec::from_iter(by_broker.iter().map(|(broker, topics)| (*broker, query().request(topics))));
        let requests = requests.iter().map(|(broker, request)| (*broker, request)).collect();
        for (broker, response) in source.call_brokers(requests).await {
            self.answers.insert(broker, response.map(|response| described(&by_broker[&broker], response)));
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
    let resources = [Resource::topic(topic)];
    let response = client::cluster::call(broker, &query().request(&resources), TIMEOUT).await?;
    take(&mut described(&resources, response), topic).map_err(ClientError::Invalid)
}

fn take(described: &mut Described, topic: &str) -> Result<SourceConfigs, String> {
    described.remove(topic).unwrap_or_else(|| Err("the source does not describe it".to_owned()))
}

/// Returns the query. Its tagged field makes a source that runs Ottla also report whether each topic is itself a copy.
fn query() -> Query<'static> {
    Query { fields: [(mirroring::TAG, Default::default())].into(), ..Query::default() }
}

fn described(topics: &[Resource], response: DescribeConfigsResponse) -> Described {
    let entry = |it: Entry| {
        Some((it.name.to_string(), (it.value?.to_string(), it.config_source == ConfigSource::Topic.code())))
    };
    let answers = configs::answers(topics, response).into_iter().map(|answer| match answer {
        Answer::Known(entries) => Ok(entries.into_iter().filter_map(entry).collect_map()),
        Answer::Absent => Err("its configs cannot be read: UNKNOWN_TOPIC_OR_PARTITION".to_owned()),
        Answer::Hidden(_) => Err("the login lacks the right DescribeConfigs on it".to_owned()),
        Answer::Unreachable(error) => Err(format!("its configs cannot be read: {error}")),
    });
    topics.iter().map(|topic| topic.name.clone()).zip(answers).collect_map()
}
