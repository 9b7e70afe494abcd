//! A member of a share group (KIP-932) on a single broker.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::share_fetch_request::{AcknowledgementBatch, FetchPartition, FetchTopic};
use kafka_protocol::messages::{IncrementalAlterConfigsRequest, ShareFetchRequest, ShareGroupHeartbeatRequest};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use super::{Connection, admin};
use crate::kit::Stopwatch;

const TIMEOUT: Duration = Duration::from_secs(60);
/// The type of an acknowledgement that accepts a record.
pub const ACCEPT: i8 = 1;
/// The resource type of groups in requests about configs.
const GROUP: i8 = 32;

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// Sets configs of a group.
///
/// # Errors
/// The broker rejects one.
pub fn configure(connection: &mut Connection, group: &str, configs: &[(&str, &str)]) -> Result<()> {
    let config =
        |(key, value): &(&str, &str)| AlterableConfig::default().with_name(text(key)).with_value(Some(text(value)));
    let resource = AlterConfigsResource::default().with_resource_type(GROUP).with_resource_name(text(group));
    let resource = resource.with_configs(configs.iter().map(config).collect());
    for response in
        connection.call(1, &IncrementalAlterConfigsRequest::default().with_resources(vec![resource]))?.responses
    {
        ensure!(response.error_code == 0, "{group} cannot be configured: {:?}", response.error_message);
    }
    Ok(())
}

/// Makes a group subscribe to a topic, so that its share partitions exist, and leaves it again. Returns the topic's id.
///
/// # Errors
/// The topic is not assigned in time.
pub fn initialize(connection: &mut Connection, group: &str, topic: &str) -> Result<Uuid> {
    admin::wait_for_coordinator(connection, group)?;
    let mut heartbeat = ShareGroupHeartbeatRequest::default()
        .with_group_id(admin::group(group))
        .with_member_id(text("initializer"))
        .with_subscribed_topic_names(Some(vec![admin::name(topic)]));
    let watch = Stopwatch::start();
    while watch.left_of(TIMEOUT).is_some() {
        let response = connection.call(1, &heartbeat)?;
        ensure!(response.error_code == 0, "{group} cannot be joined: {:?}", response.error_message);
        if let Some(assigned) = response.assignment.iter().flat_map(|it| &it.topic_partitions).next() {
            connection.call(1, &heartbeat.with_member_epoch(-1))?;
            return Ok(assigned.topic_id);
        }
        heartbeat.member_epoch = response.member_epoch;
        crate::pause::short();
    }
    bail!("{group} was not assigned {topic}")
}

/// The first offset, last offset and delivery count of acquired records.
pub type Acquired = (i64, i64, i16);

/// A share session on one partition, whose member accepts every record unless it closes the session.
#[derive(Debug)]
pub struct Session {
    connection: Connection,
    request: ShareFetchRequest,
}

impl Session {
    /// # Errors
    /// The broker does not accept the connection.
    pub fn new(address: &str, (group, member): (&str, &str), (topic, partition): (Uuid, i32)) -> Result<Self> {
        let partition = FetchPartition::default().with_partition_index(partition);
        let request = ShareFetchRequest::default()
            .with_group_id(Some(admin::group(group)))
            .with_member_id(Some(text(member)))
            .with_max_wait_ms(100)
            .with_min_bytes(1)
            .with_max_bytes(50 << 20)
            .with_topics(vec![FetchTopic::default().with_topic_id(topic).with_partitions(vec![partition])]);
        Ok(Self { connection: Connection::open(address)?, request })
    }

    /// Accepts the records of the previous call, and fetches more.
    ///
    /// # Errors
    /// The response has an error.
    pub fn fetch(&mut self, max_records: i32) -> Result<Vec<Acquired>> {
        (self.request.max_records, self.request.batch_size) = (max_records, max_records);
        let response = self.connection.call(1, &self.request)?;
        ensure!(response.error_code == 0, "ShareFetch returned error {}", response.error_code);
        let mut acquired = Vec::new();
        for partition in response.responses.iter().flat_map(|topic| &topic.partitions) {
            let errors = (partition.error_code, partition.acknowledge_error_code);
            ensure!(errors == (0, 0), "ShareFetch returned the errors {errors:?} for a partition");
            acquired.extend(
                partition.acquired_records.iter().map(|it| (it.first_offset, it.last_offset, it.delivery_count)),
            );
        }
        let accept = |(first, last, _): &Acquired| {
            let batch = AcknowledgementBatch::default().with_first_offset(*first).with_last_offset(*last);
            batch.with_acknowledge_types(vec![ACCEPT])
        };
        for partition in self.request.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            partition.acknowledgement_batches = acquired.iter().map(accept).collect();
        }
        self.request.share_session_epoch += 1;
        Ok(acquired)
    }

    /// Fetches until there are records.
    ///
    /// # Errors
    /// None arrive in time.
    pub fn fetch_some(&mut self, max_records: i32) -> Result<Vec<Acquired>> {
        let watch = Stopwatch::start();
        while watch.left_of(TIMEOUT).is_some() {
            let acquired = self.fetch(max_records)?;
            if !acquired.is_empty() {
                return Ok(acquired);
            }
        }
        bail!("no record was delivered")
    }

    /// Acknowledges the records from `first` on, each with its own type, and closes the session.
    ///
    /// # Errors
    /// The response has an error.
    pub fn close(mut self, first: i64, types: &[i8]) -> Result<()> {
        let last = first + i64::try_from(types.len())? - 1;
        let batch = AcknowledgementBatch::default().with_first_offset(first).with_last_offset(last);
        for partition in self.request.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            partition.acknowledgement_batches = vec![batch.clone().with_acknowledge_types(types.to_vec())];
        }
        self.request.share_session_epoch = -1;
        self.fetch(1).map(drop)
    }
}
