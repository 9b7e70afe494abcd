//! Reads the committed records of an internal topic: from the log if this broker leads, else as a consumer.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::{Address, ChannelBuilder, Pool};
use host::clock::monotonic;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{BrokerId, FetchRequest, FetchResponse, ListOffsetsRequest};
use kafka_protocol::protocol::StrBytes;
use model::batch::BatchError;
use model::{ErrorCode, InternalTopic, LeaderEpoch, NodeId, Offset, PartitionIndex, TopicId};
use storage::log::ReadError;
use wire::client::ClientRequest;

use super::error::{LinkError, PartitionError};
use super::metadata_partition::Position;
use crate::gaps::confirmed_len;
use crate::metadata_cache::MetadataCache;
use crate::partition::Partition;
use crate::partitions::Partitions;

const READ_BYTES: usize = 1 << 20;
/// The timeout of a request. It is short, because a leader that does not answer is soon replaced.
const TIMEOUT: Duration = Duration::from_secs(10);

/// A partition of the topic, as the cluster's metadata has it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Source {
    /// The topic.
    pub topic_id: TopicId,
    /// The partition.
    pub index: PartitionIndex,
    /// Its leader.
    pub leader: NodeId,
    /// Its leader epoch.
    pub leader_epoch: LeaderEpoch,
}

/// The limits of the committed records.
#[derive(Clone, Copy)]
pub enum Bound {
    /// The log start offset.
    Start = -2,
    /// The high watermark.
    End = -1,
}

/// The result of a read.
pub enum Read {
    /// The next batches.
    Batches(Bytes),
    /// The log no longer contains the position, or the records before the position have been replaced.
    Diverged,
    /// Nothing was read.
    Failed(PartitionError),
}

/// Reads one topic.
pub struct MetadataReader {
    topic: InternalTopic,
    metadata: Arc<MetadataCache>,
    partitions: Arc<Partitions>,
    pool: Pool,
}

impl MetadataReader {
    /// Creates a reader, which has connections of its own.
    pub fn new(
        topic: InternalTopic,
        metadata: Arc<MetadataCache>,
        partitions: Arc<Partitions>,
        channel: ChannelBuilder,
    ) -> Self {
        let name = topic.name().trim_start_matches('_').replace('_', "-");
        let pool = Pool::new(format!("broker-{}-{name}", metadata.id()), channel);
        Self { topic, metadata, partitions, pool }
    }

    /// Returns true for the `client.id` of a reader on any broker, such as `broker-2-schemas`.
    pub fn has_client_id(client_id: &str) -> bool {
        let Some((broker, name)) = client_id.strip_prefix("broker-").and_then(|it| it.split_once('-')) else {
            return false;
        };
        broker.parse::<i32>().is_ok() && matches!(name, "schemas" | "remote-log-metadata")
    }

    /// Returns the start or the end offset of the partition. The end offset is above every write that was acknowledged
    /// before this call (KIP-207).
    pub async fn offset(&self, source: Source, bound: Bound) -> Result<Offset, PartitionError> {
        if source.leader == self.metadata.id() {
            let partition = self.led(source)?;
            return match bound {
                Bound::Start => Ok(partition.log().start_offset()),
                Bound::End if partition.is_high_watermark_behind() => Err(ErrorCode::OffsetNotAvailable.into()),
                Bound::End => Ok(partition.log().high_watermark()),
            };
        }
        let partition = ListOffsetsPartition::default()
            .with_partition_index(source.index.0)
            .with_current_leader_epoch(source.leader_epoch.0)
            .with_timestamp(bound as i64);
        let topic = ListOffsetsTopic::default().with_name(StrBytes::from_static_str(self.topic.name()).into());
        let request = ListOffsetsRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_topics(vec![topic.with_partitions(vec![partition])]);
        let response = self.call(source.leader, &request).await?;
        let found =
            response.topics.first().and_then(|topic| topic.partitions.first()).ok_or(PartitionError::EmptyResponse)?;
        match error(found.error_code) {
            ErrorCode::None if found.offset >= 0 => Ok(Offset(found.offset)),
            ErrorCode::None => Err(ErrorCode::OffsetNotAvailable.into()),
            error => Err(error.into()),
        }
    }

    /// Reads partitions that have the same leader, without waiting for records. Returns a result for each.
    pub async fn read(&self, wanted: &[(Source, Position)]) -> Vec<Read> {
        let Some((first, _)) = wanted.first() else { return Vec::new() };
        if first.leader == self.metadata.id() {
            let mut reads = Vec::new();
            for (source, position) in wanted {
                reads.push(self.read_locally(*source, *position).await.unwrap_or_else(Read::Failed));
            }
            return reads;
        }
        let partitions = wanted.iter().map(|(source, position)| {
            FetchPartition::default()
                .with_partition(source.index.0)
                .with_current_leader_epoch(source.leader_epoch.0)
                .with_fetch_offset(position.offset.0)
                .with_last_fetched_epoch(position.last_epoch.unwrap_or(LeaderEpoch::NONE).0)
                .with_partition_max_bytes(READ_BYTES as i32)
        });
        let topic = FetchTopic::default().with_topic_id(first.topic_id.0).with_partitions(partitions.collect());
        let request = FetchRequest::default().with_max_bytes(8 * READ_BYTES as i32).with_topics(vec![topic]);
        let response = self.fetch(first.leader, &request).await;
        let read = |(source, position): &(Source, Position)| match &response {
            Err(error) => Read::Failed(error.clone().into()),
            Ok(response) => {
                let mut all = response.responses.iter().flat_map(|topic| &topic.partitions);
                let found = all.find(|data| data.partition_index == source.index.0);
                match found {
                    Some(data) => fetched(data, position.offset),
                    None => Read::Failed(error(response.error_code).into()),
                }
            }
        };
        wanted.iter().map(read).collect()
    }

    /// Sends a fetch, and repeats it after the throttle time if it was throttled. A leader that runs Apache Kafka or an
    /// earlier release of Ottla applies its client quotas to this reader, and a throttled response has no partitions.
    async fn fetch(&self, leader: NodeId, request: &FetchRequest) -> Result<FetchResponse, LinkError> {
        let deadline = monotonic().plus(TIMEOUT);
        loop {
            let response = self.call(leader, request).await?;
            if response.throttle_time_ms <= 0 || !response.responses.is_empty() {
                return Ok(response);
            }
            let pause = Duration::from_millis(response.throttle_time_ms.unsigned_abs().into());
            if monotonic().plus(pause) > deadline {
                return Err(ErrorCode::ThrottlingQuotaExceeded.into());
            }
            host::task::sleep(pause).await;
        }
    }

    async fn read_locally(&self, source: Source, position: Position) -> Result<Read, PartitionError> {
        let (log, from) = (self.led(source)?.log(), position.offset);
        let is_replaced = from > log.start_offset()
            && position.last_epoch.is_some_and(|epoch| log.epoch_at(from.plus(-1)) != Some(epoch));
        if from < log.start_offset() || from > log.end_offset() || is_replaced {
            return Ok(Read::Diverged);
        }
        let end = log.high_watermark();
        if from >= end {
            return Ok(Read::Batches(Bytes::new()));
        }
        let read = host::task::blocking(move || {
            let slice = log.read_checked(from..end, READ_BYTES)?;
            Ok(slice.read_all().map_err(ReadError::from)?)
        });
        read.await?.map(|bytes| confirmed(&bytes, from))
    }

    fn led(&self, source: Source) -> Result<Arc<Partition>, PartitionError> {
        self.partitions.led(source.topic_id, source.index).map_err(PartitionError::from)
    }

    async fn call<R: ClientRequest>(&self, node: NodeId, request: &R) -> Result<R::Response, LinkError> {
        let address = self.metadata.address_of(node, &self.metadata.config().listeners.inter_broker);
        let (host, port) = address.ok_or(LinkError::NoLeader)?;
        let response = self.pool.call(&Address { node, host, port }, request, TIMEOUT).await;
        response.map_err(|error| LinkError::Broker(node, error.into()))
    }
}

fn fetched(data: &PartitionData, from: Offset) -> Read {
    match error(data.error_code) {
        ErrorCode::None if data.diverging_epoch.epoch >= 0 => Read::Diverged,
        ErrorCode::None => confirmed(&data.records.clone().unwrap_or_default(), from),
        ErrorCode::OffsetOutOfRange => Read::Diverged,
        error => Read::Failed(error.into()),
    }
}

/// Returns the batches up to the first one whose base offset may be damaged. The position of a reader follows the
/// batches' offsets, so a wrong one would make it miss records.
fn confirmed(bytes: &Bytes, from: Offset) -> Read {
    match confirmed_len(bytes, from) {
        Some(len) => Read::Batches(bytes.slice(..len)),
        None => {
            let error = PartitionError::from(BatchError::Records("the batches are out of order"));
            Read::Failed(PartitionError::At(from, error.into()))
        }
    }
}

fn error(code: i16) -> ErrorCode {
    ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError)
}
