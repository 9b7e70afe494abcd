//! Sends batches to the leaders of their partitions (`Sender`).

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use host::clock::{Instant, monotonic, now};
use host::task::JoinSet;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{InitProducerIdRequest, MetadataRequest, ProduceRequest, ProduceResponse};
use model::{ErrorCode, ProducerEpoch, ProducerId};

use super::NewRecord;
use super::accumulator::{Accumulator, ReadyBatch};
use crate::Connection;
use crate::cluster::{self, Cluster, RETRY_INTERVAL};
use crate::error::{self, ClientError};
use crate::protocol::topic_name;

/// No more input is read while at least this many bytes are buffered.
const MAX_BUFFERED: usize = 64 << 20;
/// No more batches are added to a request once it exceeds this size.
const MAX_REQUEST: usize = 8 << 20;
/// How long batches are retried before the sender fails (`delivery.timeout.ms`).
const DELIVERY_TIMEOUT_MS: u64 = 120_000;
/// How long to wait for the broker to auto-create the topic.
const TOPIC_TIMEOUT_MS: u64 = 10_000;

/// The source of the records of a [`Sender`].
pub trait Input: Send + 'static {
    /// The error with which sending ends.
    type Error: From<ClientError>;

    /// Blocks until there is more input, or the input has ended. Runs on a thread that may block.
    ///
    /// # Errors
    /// The input cannot be read.
    fn fill(&mut self) -> io::Result<()>;

    /// Calls `visit` for the records that [`Input::fill`] has completed. Returns false if the input has ended. A record
    /// that names a partition must name one below `partition_count`.
    ///
    /// # Errors
    /// A record is invalid. `visit` has already been called for the earlier ones.
    fn drain(&mut self, partition_count: usize, visit: impl FnMut(NewRecord<'_>)) -> Result<bool, Self::Error>;
}

/// The records that were written to a partition.
#[derive(Clone, Copy, Debug)]
pub struct Written {
    /// The partition's index.
    pub partition: i32,
    /// The number of records.
    pub records: u64,
    /// The offset of the first record.
    pub first_offset: i64,
}

/// Reads records and sends them. At most one request per leader and one batch per partition are in flight, so the
/// records of a partition stay in order.
pub struct Sender<I> {
    cluster: Cluster,
    topic: String,
    acks: i16,
    accumulator: Accumulator,
    /// The number of partitions when the sender started.
    partition_count: usize,
    /// The leader of each partition; -1 while there is none.
    leaders: BTreeMap<i32, i32>,
    /// Idle connections to leaders.
    idle: BTreeMap<i32, Connection>,
    /// The leaders with a request in flight.
    busy: BTreeSet<i32>,
    /// The partitions with a batch in flight, perhaps to a former leader.
    in_flight: BTreeSet<i32>,
    tasks: JoinSet<Event<I>>,
    /// When the current series of failures began. An acknowledged batch resets it to `None`.
    failing_since: Option<Instant>,
    is_retry_scheduled: bool,
    written: BTreeMap<i32, Written>,
}

/// The result of a background task.
enum Event<I> {
    /// Input was read.
    Read(io::Result<I>),
    /// A Produce request completed: the leader's node id, the connection, the batches by partition, and the result.
    Responded(i32, Box<Connection>, BTreeMap<i32, ReadyBatch>, Result<ProduceResponse, ClientError>),
    /// The retry backoff has elapsed: refresh the leaders and send again.
    Retry,
}

impl<I: Input> Sender<I> {
    /// Looks up the partition leaders and creates the sender. With acks=all, also gets a producer id for idempotence.
    ///
    /// # Errors
    /// The topic does not exist and is not auto-created, or the client is not authorized to write to it.
    pub async fn start(
        mut cluster: Cluster,
        topic: &str,
        acks: i16,
        mut accumulator: Accumulator,
    ) -> Result<Self, ClientError> {
        let leaders = leaders(&find_topic(&mut cluster, topic).await?);
        if let Some(partition) = accumulator.fixed().filter(|fixed| !leaders.contains_key(fixed)) {
            return Err(ClientError::Invalid(format!("topic {topic} has no partition {partition}")));
        }
        let producer = if acks == -1 { Some(producer_id(&mut cluster).await?) } else { None };
        let first_partition = usize::try_from(host::random::below(leaders.len() as u64)).unwrap_or_default();
        accumulator.start(leaders.len(), first_partition, producer);
        Ok(Self {
            cluster,
            topic: topic.to_owned(),
            acks,
            accumulator,
            partition_count: leaders.len(),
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
    /// The input is invalid (the records before that are still sent), a broker rejects a batch, or delivery times out.
    pub async fn run(mut self, input: I) -> Result<Vec<Written>, I::Error> {
        let (mut idle_input, mut input_error) = (Some(input), None);
        loop {
            if let Some(input) = idle_input.take_if(|_| self.accumulator.buffered() < MAX_BUFFERED) {
                self.tasks.spawn(read(input));
            }
            self.send().await?;
            match self.tasks.join_next().await {
                // Stop: nothing is left to read, to send or to wait for.
                None => break,
                Some(Ok(Event::Read(read))) => {
                    let mut input =
                        read.map_err(|error| ClientError::Invalid(format!("the input cannot be read: {error}")))?;
                    match self.append(&mut input)? {
                        Ok(has_more) => idle_input = has_more.then_some(input),
                        Err(error) => input_error = Some(error),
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
                Some(Err(error)) => return Err(ClientError::Connection(error.to_string()).into()),
            }
        }
        input_error.map_or(Ok(self.written.into_values().collect()), Err)
    }

    /// Adds the records that `input` has read to the accumulator. The inner result is that of [`Input::drain`].
    fn append(&mut self, input: &mut I) -> Result<Result<bool, I::Error>, ClientError> {
        let timestamp = now();
        let mut append_result = Ok(());
        let drained = input.drain(self.partition_count, |record| {
            if append_result.is_ok() {
                append_result = self.accumulator.append(&record, timestamp);
            }
        });
        append_result.map_err(|error| ClientError::Invalid(error.to_string()))?;
        Ok(drained)
    }

    /// Sends the next batches to all idle leaders. Does nothing during a retry backoff.
    async fn send(&mut self) -> Result<(), ClientError> {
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
                    Err(ClientError::Kafka { code: ErrorCode::LeaderNotAvailable.code(), message: None })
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
                if let Some(batch) = batch.map_err(|error| ClientError::Invalid(error.to_string()))? {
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
        response: Result<ProduceResponse, ClientError>,
    ) -> Result<(), ClientError> {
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
                        let written = Written { partition, records: 0, first_offset };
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
    fn retry(&mut self, error: ClientError) -> Result<(), ClientError> {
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

async fn read<I: Input>(mut input: I) -> Event<I> {
    let read = host::task::blocking(move || input.fill().map(|()| input)).await;
    Event::Read(read.unwrap_or_else(|error| Err(io::Error::other(error))))
}

async fn produce<I>(
    leader: i32,
    mut connection: Connection,
    request: ProduceRequest,
    batches: BTreeMap<i32, ReadyBatch>,
    timeout: std::time::Duration,
) -> Event<I> {
    let response = cluster::call(&mut connection, &request, timeout).await;
    Event::Responded(leader, Box::new(connection), batches, response)
}

fn leaders(topic: &MetadataResponseTopic) -> BTreeMap<i32, i32> {
    topic.partitions.iter().map(|partition| (partition.partition_index, partition.leader_id.0)).collect()
}

/// Returns the metadata of the topic. Waits if the broker has to auto-create the topic first.
async fn find_topic(cluster: &mut Cluster, name: &str) -> Result<MetadataResponseTopic, ClientError> {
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

async fn producer_id(cluster: &mut Cluster) -> Result<(ProducerId, ProducerEpoch), ClientError> {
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
