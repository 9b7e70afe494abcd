//! Sends batches to the leaders of their partitions (`Sender`).

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use client::Connection;
use host::clock::{Instant, monotonic, now};
use host::task::JoinSet;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{InitProducerIdRequest, MetadataRequest, ProduceRequest, ProduceResponse};
use model::{ErrorCode, ProducerEpoch, ProducerId};

use super::ProducedPartition;
use super::accumulator::{Accumulator, ReadyBatch};
use super::lines::LineReader;
use super::source::Source;
use crate::cluster::{self, Cluster, RETRY_INTERVAL};
use crate::error::{self, ToolError};
use crate::protocol::topic_name;

/// No more input is read while at least this many bytes are buffered.
const MAX_BUFFERED: usize = 64 << 20;
/// No more batches are added to a request once it exceeds this size.
const MAX_REQUEST: usize = 8 << 20;
/// How long batches are retried before the command fails (`delivery.timeout.ms`).
const DELIVERY_TIMEOUT_MS: u64 = 120_000;
/// How long to wait for the broker to auto-create the topic.
const TOPIC_TIMEOUT_MS: u64 = 10_000;

/// Reads records and sends them. At most one request per leader and one batch per partition are in flight, so the
/// records of a partition stay in order.
pub struct Sender {
    cluster: Cluster,
    topic: String,
    acks: i16,
    accumulator: Accumulator,
    /// The leader of each partition; -1 while there is none.
    leaders: BTreeMap<i32, i32>,
    /// Idle connections to leaders.
    idle: BTreeMap<i32, Connection>,
    /// The leaders with a request in flight.
    busy: BTreeSet<i32>,
    /// The partitions with a batch in flight, perhaps to a former leader.
    in_flight: BTreeSet<i32>,
    tasks: JoinSet<Event>,
    /// When the current series of failures began. An acknowledged batch resets it to `None`.
    failing_since: Option<Instant>,
    is_retry_scheduled: bool,
    written: BTreeMap<i32, ProducedPartition>,
}

/// The result of a background task.
enum Event {
    /// Input was read.
    Read(Source, io::Result<Vec<u8>>),
    /// A Produce request completed: the leader's node id, the connection, the batches by partition, and the result.
    Responded(i32, Box<Connection>, BTreeMap<i32, ReadyBatch>, Result<ProduceResponse, ToolError>),
    /// The retry backoff has elapsed: refresh the leaders and send again.
    Retry,
}

impl Sender {
    /// Looks up the partition leaders and creates the sender. With acks=all, also gets a producer id for idempotence.
    ///
    /// # Errors
    /// The topic does not exist and is not auto-created, or the client is not authorized to write to it.
    pub async fn start(
        mut cluster: Cluster,
        topic: &str,
        acks: i16,
        mut accumulator: Accumulator,
    ) -> Result<Self, ToolError> {
        let leaders = leaders(&find_topic(&mut cluster, topic).await?);
        if let Some(partition) = accumulator.fixed().filter(|fixed| !leaders.contains_key(fixed)) {
            return Err(ToolError::Usage(format!("topic {topic} has no partition {partition}")));
        }
        let producer = if acks == -1 { Some(producer_id(&mut cluster).await?) } else { None };
        let first_partition = usize::try_from(host::random::below(leaders.len() as u64)).unwrap_or_default();
        accumulator.start(leaders.len(), first_partition, producer);
        Ok(Self {
            cluster,
            topic: topic.to_owned(),
            acks,
            accumulator,
            leaders,
            idle: BTreeMap::new(),
            busy: BTreeSet::new(),
            in_flight: BTreeSet::new(),
            tasks: JoinSet::new(),
            failing_since: None,
            is_retry_scheduled: false,
            written: BTreeMap::new(),
        })
    }

    /// Sends all records of the input.
    ///
    /// # Errors
    /// A line is invalid (the records before it are still sent), a broker rejects a batch, or delivery times out.
    pub async fn run(mut self, source: Source, mut lines: LineReader) -> Result<Vec<ProducedPartition>, ToolError> {
        lines.partition_count = self.leaders.len();
        let mut source = Some(source);
        let mut is_reading = false;
        let mut line_error = None;
        loop {
            if !is_reading
                && self.accumulator.buffered() < MAX_BUFFERED
                && let Some(source) = source.take()
            {
                is_reading = true;
                self.tasks.spawn(read(source));
            }
            self.send().await?;
            match self.tasks.join_next().await {
                // Stop: nothing is left to read, to send or to wait for.
                None => break,
                Some(Ok(Event::Read(from, input))) => {
                    is_reading = false;
                    let input =
                        input.map_err(|error| ToolError::Usage(format!("the input cannot be read: {error}")))?;
                    match self.append(&mut lines, &input)? {
                        Ok(()) if input.is_empty() => {}
                        Ok(()) => source = Some(from),
                        Err(reason) => line_error = Some(ToolError::Usage(reason)),
                    }
                }
                Some(Ok(Event::Responded(leader, connection, batches, response))) => {
                    self.busy.remove(&leader);
                    self.in_flight.retain(|partition| !batches.contains_key(partition));
                    self.handle(leader, *connection, batches, response)?;
                }
                Some(Ok(Event::Retry)) => {
                    self.is_retry_scheduled = false;
                    match find_topic(&mut self.cluster, &self.topic).await {
                        Ok(topic) => self.leaders = leaders(&topic),
                        Err(error) => self.retry(error)?,
                    }
                }
                Some(Err(error)) => return Err(ToolError::Connection(error.to_string())),
            }
        }
        line_error.map_or(Ok(self.written.into_values().collect()), Err)
    }

    /// Parses `input` and adds its records to the accumulator. The inner error reports an invalid line.
    fn append(&mut self, lines: &mut LineReader, input: &[u8]) -> Result<Result<(), String>, ToolError> {
        let timestamp = now();
        let mut append_result = Ok(());
        let read = lines.read(input, |record| {
            if append_result.is_ok() {
                append_result = self.accumulator.append(&record, timestamp);
            }
        });
        append_result.map_err(|error| ToolError::Usage(error.to_string()))?;
        Ok(read)
    }

    /// Sends the next batches to all idle leaders. Does nothing during a retry backoff.
    async fn send(&mut self) -> Result<(), ToolError> {
        if self.is_retry_scheduled {
            return Ok(());
        }
        let mut by_leader = BTreeMap::<i32, Vec<i32>>::new();
        for (partition, leader) in self.leaders.iter().filter(|(partition, _)| !self.in_flight.contains(partition)) {
            by_leader.entry(*leader).or_default().push(*partition);
        }
        for (leader, partitions) in by_leader {
            if self.busy.contains(&leader)
                || !partitions.iter().any(|partition| self.accumulator.has_records(*partition))
            {
                continue;
            }
            let connection = match self.idle.remove(&leader) {
                Some(connection) => Ok(connection),
                None if leader < 0 => {
                    Err(ToolError::Kafka { code: ErrorCode::LeaderNotAvailable.code(), message: None })
                }
                None => self.cluster.connect_to(leader).await,
            };
            let connection = match connection {
                Ok(connection) => connection,
                Err(error) => {
                    self.retry(error)?;
                    continue;
                }
            };
            let (mut batches, mut size) = (BTreeMap::new(), 0);
            for partition in partitions {
                let batch = if size < MAX_REQUEST { self.accumulator.take(partition) } else { Ok(None) };
                if let Some(batch) = batch.map_err(|error| ToolError::Usage(error.to_string()))? {
                    size += batch.bytes.len();
                    self.in_flight.insert(partition);
                    batches.insert(partition, batch);
                }
            }
            self.busy.insert(leader);
            self.tasks.spawn(produce(
                leader,
                connection,
                self.request(&batches),
                batches,
                self.cluster.patience.timeout(),
            ));
        }
        Ok(())
    }

    fn request(&self, batches: &BTreeMap<i32, ReadyBatch>) -> ProduceRequest {
        let partition = |(index, batch): (&i32, &ReadyBatch)| {
            PartitionProduceData::default().with_index(*index).with_records(Some(batch.bytes.clone()))
        };
        let partitions = batches.iter().map(partition).collect();
        let topic = TopicProduceData::default().with_name(topic_name(&self.topic)).with_partition_data(partitions);
        ProduceRequest::default()
            .with_acks(self.acks)
            .with_timeout_ms(self.cluster.timeout_ms())
            .with_topic_data(vec![topic])
    }

    /// Counts the acknowledged batches of a request, and re-enqueues the others for a retry.
    fn handle(
        &mut self,
        leader: i32,
        connection: Connection,
        mut batches: BTreeMap<i32, ReadyBatch>,
        response: Result<ProduceResponse, ToolError>,
    ) -> Result<(), ToolError> {
        let mut outcome = Ok(());
        match response {
            Ok(response) => {
                self.idle.insert(leader, connection);
                for result in response.responses.into_iter().flat_map(|topic| topic.partition_responses) {
                    // DUPLICATE_SEQUENCE_NUMBER is not a failure: an earlier attempt already wrote the batch.
                    if result.error_code != 0 && result.error_code != ErrorCode::DuplicateSequenceNumber.code() {
                        let message = result.error_message.as_deref();
                        outcome =
                            error::check(result.error_code, message.or(Some(&format!("partition {}", result.index))));
                    } else if let Some(batch) = batches.remove(&result.index) {
                        self.failing_since = None;
                        let (partition, first_offset) = (result.index, result.base_offset);
                        let written = ProducedPartition { partition, records: 0, first_offset };
                        self.written.entry(partition).or_insert(written).records += batch.records;
                    }
                }
            }
            Err(error) => outcome = Err(error),
        }
        batches.into_iter().for_each(|(partition, batch)| self.accumulator.put_back(partition, batch));
        outcome.or_else(|error| self.retry(error))
    }

    /// Schedules another attempt.
    ///
    /// # Errors
    /// Returns `error` if it is not retriable or the delivery timeout has expired.
    fn retry(&mut self, error: ToolError) -> Result<(), ToolError> {
        let since = *self.failing_since.get_or_insert_with(monotonic);
        if !error.is_transient() || since.elapsed_ms() > DELIVERY_TIMEOUT_MS {
            return Err(error);
        }
        if !self.is_retry_scheduled {
            self.is_retry_scheduled = true;
            self.tasks.spawn(async {
                host::task::sleep(RETRY_INTERVAL).await;
                Event::Retry
            });
        }
        Ok(())
    }
}

async fn read(mut source: Source) -> Event {
    let read = host::task::blocking(move || {
        let input = source.read();
        (source, input)
    });
    match read.await {
        Ok((source, input)) => Event::Read(source, input),
        Err(error) => Event::Read(Source::empty(), Err(io::Error::other(error))),
    }
}

async fn produce(
    leader: i32,
    mut connection: Connection,
    request: ProduceRequest,
    batches: BTreeMap<i32, ReadyBatch>,
    timeout: std::time::Duration,
) -> Event {
    let response = cluster::call(&mut connection, &request, timeout).await;
    Event::Responded(leader, Box::new(connection), batches, response)
}

fn leaders(topic: &MetadataResponseTopic) -> BTreeMap<i32, i32> {
    topic.partitions.iter().map(|partition| (partition.partition_index, partition.leader_id.0)).collect()
}

/// Returns the metadata of the topic. Waits if the broker has to auto-create the topic first.
async fn find_topic(cluster: &mut Cluster, name: &str) -> Result<MetadataResponseTopic, ToolError> {
    let topic = MetadataRequestTopic::default().with_name(Some(topic_name(name)));
    let request = MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(true);
    let since = monotonic();
    loop {
        let topic = cluster.metadata(&request).await?.topics.into_iter().next().unwrap_or_default();
        if !error::is_transient(topic.error_code) || since.elapsed_ms() > TOPIC_TIMEOUT_MS {
            error::check(topic.error_code, Some(&format!("topic {name}")))?;
            return Ok(topic);
        }
        host::task::sleep(RETRY_INTERVAL).await;
    }
}

async fn producer_id(cluster: &mut Cluster) -> Result<(ProducerId, ProducerEpoch), ToolError> {
    let request = InitProducerIdRequest::default()
        .with_transactional_id(None)
        .with_transaction_timeout_ms(i32::MAX)
        .with_producer_id((-1).into())
        .with_producer_epoch(-1);
    // Ask the bootstrap broker, which is known to respond.
    let retries = cluster.patience.start_retries();
    let mut response = cluster.call(&request).await?;
    while error::is_transient(response.error_code) && cluster.patience.backs_off(retries).await {
        response = cluster.call(&request).await?;
    }
    error::check(response.error_code, None)?;
    Ok((ProducerId(response.producer_id.0), ProducerEpoch(response.producer_epoch)))
}
