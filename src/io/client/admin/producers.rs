//! The producers of partitions (DescribeProducers, KIP-664).

use std::collections::BTreeMap;

use host::task::compiled_once;
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::describe_producers_response::ProducerState;
use kafka_protocol::messages::{DescribeProducersRequest, DescribeProducersResponse};
use model::{ErrorCode, TopicName, TopicPartition};
use wire::own_fields::{self, TopicProducer, TopicProducers};

use super::Answer;
use crate::cluster::Cluster;
use crate::protocol::topic_name;
use crate::{ClientError, leaders};

/// What the leader of a partition knows about its producers.
#[derive(Debug)]
pub struct Producers {
    /// The idempotent and transactional producers.
    pub active: Vec<ProducerState>,
    /// The clients that write to any partition of the topic on this leader. They come with only one of the topic's
    /// partitions there. Apache Kafka reports none.
    pub clients: Vec<TopicProducer>,
}

/// Asks the leader of each partition for its producers, which needs Read on the topic. [`Producers::clients`] stays
/// empty unless `with_clients` is true.
///
/// # Errors
/// The metadata cannot be read.
#[compiled_once]
pub async fn describe(
    cluster: &mut Cluster,
    partitions: Vec<TopicPartition>,
    with_clients: bool,
) -> Result<BTreeMap<TopicPartition, Answer<Producers>>, ClientError> {
    let request = |topics: BTreeMap<TopicName, Vec<i32>>| {
        let mut request = DescribeProducersRequest::default();
        for (name, partitions) in topics {
            let topic = TopicRequest::default().with_name(topic_name(&name));
            request.topics.push(topic.with_partition_indexes(partitions));
        }
        if with_clients {
            request.unknown_tagged_fields = own_fields::request::<TopicProducers>();
        }
        request
    };
    let mut answers = BTreeMap::new();
    for (partition, result) in leaders::call_leaders(cluster, partitions, request, producers_in).await? {
        let answer = match result {
            Err(error) if error.is(ErrorCode::UnknownTopicOrPartition) => Answer::Absent,
            result => Answer::from(result),
        };
        answers.insert(partition, answer);
    }
    Ok(answers)
}

fn producers_in(response: DescribeProducersResponse) -> Vec<(TopicPartition, i16, Producers)> {
    let mut results = Vec::new();
    for topic in response.topics {
        let name = TopicName::from(topic.name.as_str());
        let mut clients = own_fields::get::<TopicProducers>(&topic.unknown_tagged_fields).unwrap_or_default().producers;
        for partition in topic.partitions {
            let key = TopicPartition::new(name.clone(), partition.partition_index);
            let producers = Producers { active: partition.active_producers, clients: std::mem::take(&mut clients) };
            results.push((key, partition.error_code, producers));
        }
    }
    results
}
