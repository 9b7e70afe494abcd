//! A client of partition 0 of a topic, which follows its leader through a cluster.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponsePartition;
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, CreateTopicsRequest, ElectLeadersRequest, FetchRequest,
    ListOffsetsRequest, MetadataRequest,
};
use kafka_protocol::protocol::StrBytes;

use super::{Connection, admin, frames};
use crate::wait::eventually;

/// The timestamps with which ListOffsets asks for a special offset.
pub const LATEST: i64 = -1;
pub const EARLIEST: i64 = -2;
pub const MAX_TIMESTAMP: i64 = -3;
pub const EARLIEST_LOCAL: i64 = -4;
pub const LATEST_TIERED: i64 = -5;
pub const EARLIEST_PENDING_UPLOAD: i64 = -6;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
const TOPIC_ALREADY_EXISTS: i16 = 36;
const INVALID_CONFIG: i16 = 40;

/// The leader of partition 0 of a topic, whichever broker that is.
#[derive(Debug)]
pub struct Leader {
    pub topic: String,
    addresses: Vec<String>,
    /// The leader's id and a connection to it, until a request fails.
    connected: Option<(i32, Connection)>,
}

impl Leader {
    /// Creates a topic with one partition on the brokers `replicas`.
    ///
    /// # Errors
    /// The topic is refused, or has no leader in time.
    pub fn create(addresses: &[String], topic: &str, replicas: &[i32], configs: &[(&str, &str)]) -> Result<Self> {
        let text = |text: &str| StrBytes::from_string(text.to_owned());
        let config = |(key, value): &(&str, &str)| {
            CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(value)))
        };
        let assignment = CreatableReplicaAssignment::default().with_broker_ids(broker_ids(replicas));
        let new_topic = CreatableTopic::default()
            .with_name(admin::name(topic))
            .with_num_partitions(-1)
            .with_replication_factor(-1)
            .with_assignments(vec![assignment])
            .with_configs(configs.iter().map(config).collect());
        let request = CreateTopicsRequest::default().with_topics(vec![new_topic]).with_timeout_ms(15_000);
        // The request fails until all the brokers are registered.
        let created = eventually(&format!("{topic} is created"), || {
            let mut connection = Connection::open(addresses.first().context("no broker")?)?;
            let topics = connection.call(5, &request)?.topics;
            let created = topics.into_iter().next().context("the response has no topic")?;
            ensure!(matches!(created.error_code, 0 | TOPIC_ALREADY_EXISTS | INVALID_CONFIG), "{created:?}");
            Ok(created)
        })?;
        ensure!(created.error_code != INVALID_CONFIG, "{topic} is refused: {:?}", created.error_message);
        let mut leader = Self { topic: topic.to_owned(), addresses: addresses.to_vec(), connected: None };
        leader.offset(LATEST)?;
        Ok(leader)
    }

    /// Sends requests to the leader once. After an error, the next call looks for the leader again.
    ///
    /// # Errors
    /// There is no leader, or `requests` fails.
    pub fn attempt<T>(&mut self, requests: impl FnOnce(&mut Connection, &str) -> Result<T>) -> Result<T> {
        let (id, mut connection) = match self.connected.take() {
            Some(connected) => connected,
            None => {
                let (partition, address) = self.describe()?;
                (partition.leader_id.0, Connection::open_with_timeout(&address, RESPONSE_TIMEOUT)?)
            }
        };
        let result = requests(&mut connection, &self.topic).with_context(|| format!("{} on broker {id}", self.topic));
        self.connected = result.is_ok().then_some((id, connection));
        result
    }

    /// Repeats [`Leader::attempt`] until it succeeds.
    ///
    /// # Errors
    /// No attempt succeeds in time.
    pub fn call<T>(&mut self, what: &str, mut requests: impl FnMut(&mut Connection, &str) -> Result<T>) -> Result<T> {
        eventually(what, || self.attempt(&mut requests))
    }

    /// Returns the partition's metadata and its leader's address, from the first broker that knows a leader.
    ///
    /// # Errors
    /// None does.
    pub fn describe(&mut self) -> Result<(MetadataResponsePartition, String)> {
        let topic = MetadataRequestTopic::default().with_name(Some(admin::name(&self.topic)));
        let request = MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(false);
        let ask = |address: &String| {
            let response = Connection::open_with_timeout(address, RESPONSE_TIMEOUT / 4).ok()?.call(9, &request).ok()?;
            let partition = response.topics.into_iter().next()?.partitions.into_iter().next()?;
            let broker = response.brokers.iter().find(|it| it.node_id == partition.leader_id)?;
            Some((partition, format!("{}:{}", broker.host.as_str(), broker.port)))
        };
        // Start with another broker each time: one of them may have stale metadata.
        self.addresses.rotate_left(1);
        self.addresses.iter().find_map(ask).with_context(|| format!("no broker knows a leader of {}", self.topic))
    }

    /// Waits until exactly these brokers are in sync.
    ///
    /// # Errors
    /// That does not happen in time.
    pub fn wait_for_isr(&mut self, ids: &[i32]) -> Result<()> {
        // Ask the leader: a broker that has just returned may not have heard that it left the ISR.
        eventually(&format!("the ISR of {} is {ids:?}", self.topic), || {
            let mut direct = Self { topic: self.topic.clone(), addresses: vec![self.describe()?.1], connected: None };
            let isr = direct.describe()?.0.isr_nodes;
            ensure!(isr.len() == ids.len() && isr.iter().all(|id| ids.contains(&id.0)), "it is {isr:?}");
            Ok(())
        })
    }

    /// Makes the replica on broker `id` the preferred leader, and waits until it leads.
    ///
    /// # Errors
    /// That does not happen in time.
    pub fn move_to(&mut self, id: i32) -> Result<()> {
        let name = admin::name(&self.topic);
        eventually(&format!("broker {id} leads"), || {
            self.connected = None;
            let mut replicas = self.describe()?.0.replica_nodes;
            replicas.sort_by_key(|replica| replica.0 != id);
            let order = ReassignablePartition::default().with_replicas(Some(replicas));
            let order = ReassignableTopic::default().with_name(name.clone()).with_partitions(vec![order]);
            let elected = TopicPartitions::default().with_topic(name.clone()).with_partitions(vec![0]);
            self.attempt(|connection, topic| {
                connection.call(0, &AlterPartitionReassignmentsRequest::default().with_topics(vec![order]))?;
                connection.call(2, &ElectLeadersRequest::default().with_topic_partitions(Some(vec![elected])))?;
                list_offset(connection, topic, LATEST)
            })?;
            ensure!(self.id() == Some(id), "broker {:?} leads", self.id());
            Ok(())
        })
    }

    /// Returns the broker that served the last request, if that succeeded.
    pub fn id(&self) -> Option<i32> {
        self.connected.as_ref().map(|(id, _)| *id)
    }

    /// Returns the offset that ListOffsets finds for a timestamp.
    ///
    /// # Errors
    /// All attempts fail.
    pub fn offset(&mut self, timestamp: i64) -> Result<i64> {
        self.call(&format!("the offset for {timestamp} is listed"), |it, topic| list_offset(it, topic, timestamp))
    }

    /// Changes configurations of the topic.
    ///
    /// # Errors
    /// All attempts fail.
    pub fn alter(&mut self, configs: &[(&str, &str)]) -> Result<()> {
        self.call("the topic is configured", |connection, topic| admin::alter(connection, topic, configs))
    }
}

fn broker_ids(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}

/// Produces a batch with acks=all, and returns its base offset.
///
/// # Errors
/// The response has an error, or does not come.
pub fn produce(connection: &mut Connection, topic: &str, batch: &[u8]) -> Result<i64> {
    match frames::decode_produce(connection.exchange(frames::produce(topic, -1, &[(0, batch)])?)?)?.1.as_slice() {
        [(_, 0, offset)] => Ok(*offset),
        other => bail!("Produce returned {other:?}"),
    }
}

/// Fetches up to 1 MiB. The result may have an error code.
///
/// # Errors
/// The response does not come.
pub fn fetch(connection: &mut Connection, topic: &str, offset: i64, is_committed: bool) -> Result<PartitionData> {
    let partition = FetchPartition::default().with_fetch_offset(offset).with_partition_max_bytes(1 << 20);
    let request = FetchRequest::default()
        .with_max_wait_ms(100)
        .with_min_bytes(1)
        .with_isolation_level(is_committed.into())
        .with_topics(vec![FetchTopic::default().with_topic(admin::name(topic)).with_partitions(vec![partition])]);
    let topics = connection.call(frames::FETCH, &request)?.responses;
    topics.into_iter().flat_map(|topic| topic.partitions).next().context("the Fetch response has no partition")
}

/// Sends ListOffsets v11, the first version that knows all special timestamps.
///
/// # Errors
/// The response has an error, or does not come.
pub fn list_offset(connection: &mut Connection, topic: &str, timestamp: i64) -> Result<i64> {
    let partition = ListOffsetsPartition::default().with_timestamp(timestamp);
    let topic = ListOffsetsTopic::default().with_name(admin::name(topic)).with_partitions(vec![partition]);
    let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_timeout_ms(10_000);
    let topics = connection.call(11, &request.with_topics(vec![topic]))?.topics;
    let found = topics.iter().flat_map(|topic| &topic.partitions).next().context("the response has no partition")?;
    ensure!(found.error_code == 0, "ListOffsets returned error {}", found.error_code);
    Ok(found.offset)
}
