//! Describes the log directories of brokers, and the replicas in them.

use std::collections::BTreeMap;

use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use kafka_protocol::messages::describe_log_dirs_response::DescribeLogDirsPartition;
use kafka_protocol::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use model::{ErrorCode, TopicName, TopicPartition};
use sorting::Collect as _;
use wire::own_fields::TaggedFields;

use super::{Gap, Listing};
use crate::cluster::Cluster;
use crate::error::{self, ClientError};
use crate::leaders::{self, Results};
use crate::protocol::topic_name;

/// What to ask a broker. The default is its directories with all replicas.
#[derive(Debug, Default)]
pub struct Query {
    /// The partitions whose replicas are listed, by topic; `None` for all.
    pub partitions: Option<BTreeMap<TopicName, Vec<i32>>>,
    /// Ottla's own fields, which Apache Kafka ignores.
    pub fields: TaggedFields,
}

impl Query {
    /// Returns the query for the replicas of these partitions.
    pub fn of(partitions: &[TopicPartition]) -> Self {
        Self { partitions: Some(leaders::by_topic(partitions)), ..Self::default() }
    }

    fn request(&self) -> DescribeLogDirsRequest {
        let topic = |(name, partitions): (&TopicName, &Vec<i32>)| {
            DescribableLogDirTopic::default().with_topic(topic_name(name)).with_partitions(partitions.clone())
        };
        let topics = self.partitions.as_ref().map(|topics| topics.iter().map(topic).collect());
        DescribeLogDirsRequest::default().with_topics(topics).with_unknown_tagged_fields(self.fields.clone())
    }
}

/// The log directories of a broker.
#[derive(Clone, Debug)]
pub struct LogDirs {
    /// The broker's id.
    pub broker: i32,
    /// The directories, and Ottla's own fields. A sum over replicas must use [`LogDirs::replicas`] instead.
    pub response: DescribeLogDirsResponse,
}

impl LogDirs {
    /// Returns the replicas with the names of their topics. A replica that is moving between directories is listed
    /// twice: its new copy has `is_future_key`. An offline directory is a gap, because it lists none of its replicas.
    pub fn replicas(&self) -> Listing<(&str, &DescribeLogDirsPartition)> {
        let mut replicas = Vec::new();
        let mut gaps = Vec::new();
        for dir in &self.response.results {
            if dir.error_code != 0 {
                let message = Some(format!("the log directory {} of broker {} is offline", dir.log_dir, self.broker));
                let error = ClientError::Kafka { code: dir.error_code, message };
                gaps.push(Gap::Unreachable { broker: self.broker, error });
            }
            for topic in &dir.topics {
                replicas.extend(topic.partitions.iter().map(|partition| (topic.name.as_str(), partition)));
            }
        }
        Listing::new(replicas, gaps)
    }
}

/// Asks the brokers, all at once. A broker either lists its directories or fails: with CLUSTER_AUTHORIZATION_FAILED if
/// the login lacks Describe on the cluster.
pub async fn describe(
    cluster: &mut Cluster,
    brokers: &[i32],
    query: &Query,
) -> BTreeMap<i32, Result<LogDirs, ClientError>> {
    describe_each(cluster, brokers.iter().map(|broker| (*broker, query)).collect()).await
}

/// Works like [`describe`], with a query for each broker.
pub async fn describe_each(
    cluster: &mut Cluster,
    queries: Vec<(i32, &Query)>,
) -> BTreeMap<i32, Result<LogDirs, ClientError>> {
    let requests = Vec::from_iter(queries.iter().map(|(broker, query)| (*broker, query.request())));
    let responses = cluster.call_brokers(requests.iter().map(|(broker, request)| (*broker, request)).collect()).await;
    let read = |broker, response: Result<DescribeLogDirsResponse, ClientError>| {
        let response = response?;
        error::check(error_code(&response), Some(&format!("broker {broker}")))?;
        Ok(LogDirs { broker, response })
    };
    responses.into_iter().map(|(broker, response)| (broker, read(broker, response))).collect_map()
}

/// Returns the leader's replica of each partition.
///
/// # Errors
/// As for [`leaders::call_leaders`].
pub async fn of_leaders(
    cluster: &mut Cluster,
    partitions: Vec<TopicPartition>,
    fields: TaggedFields,
) -> Result<Results<DescribeLogDirsPartition>, ClientError> {
    let request = |topics| Query { partitions: Some(topics), fields: fields.clone() }.request();
    let results = |response: DescribeLogDirsResponse| {
        let code = error_code(&response);
        if code != 0 {
            return partitions.iter().map(|partition| (partition.clone(), code, Default::default())).collect();
        }
        let mut results = Vec::new();
        for topic in response.results.into_iter().flat_map(|dir| dir.topics) {
            let name = TopicName::from(topic.name.as_str());
            let current = topic.partitions.into_iter().filter(|replica| !replica.is_future_key);
            results.extend(current.map(|it| (TopicPartition::new(name.clone(), it.partition_index), 0, it)));
        }
        results
    };
    leaders::call_leaders(cluster, partitions.clone(), request, results).await
}

/// Returns the error code of a response. Before Apache Kafka 3.2 there is no such field, and a broker refuses a login
/// with an empty response. That cannot be a real answer, because every broker has a log directory.
fn error_code(response: &DescribeLogDirsResponse) -> i16 {
    let is_empty = response.results.is_empty() && response.unknown_tagged_fields.is_empty();
    if is_empty && response.error_code == 0 {
        ErrorCode::ClusterAuthorizationFailed.code()
    } else {
        response.error_code
    }
}
