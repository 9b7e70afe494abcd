//! Sends batches to the leaders of their partitions (`Sender`).

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use host::clock::{Instant, monotonic, now};
use host::task::JoinSet;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::PartitionProduceResponse;
use kafka_protocol::messages::{InitProducerIdRequest, MetadataRequest, ProduceRequest, ProduceResponse};
use model::acl::AclOperation;
use model::batch::Batch;
use model::{ErrorCode, ProducerEpoch, ProducerId, Timestamp};
use sorting::{Collect as _, Order as _};

use super::NewRecord;
use super::accumulator::{Accumulator, ReadyBatch};
use crate::Connection;
use crate::admin::configs::{self, Query, Resource};
use crate::cluster::{self, Cluster, RETRY_INTERVAL};
use crate::error::{self, ClientError};
use crate::protocol::topic_name;

/// No more input is read while at least this many bytes are buffered.
const MAX_BUFFERED: usize = 64 << 20;
/// No more batches are added to a request once it exceeds this size.
const MAX_REQUEST: usize = 8 << 20;
/// How long a sender that is told to stop waits for the responses to its requests.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait for the broker to auto-create the topic.
const TOPIC_TIMEOUT_MS: u64 = 10_000;
/// A shorter wait is normal during a failover, so the user is not told about it.
const SILENT_WAIT_MS: u64 = 3_000;
const NOTE_INTERVAL_MS: u64 = 30_000;
/// The errors with which a leader refuses a batch for its size, or for one of its records.
const BAD_BATCH: [ErrorCode; 4] =
    [ErrorCode::MessageTooLarge, ErrorCode::RecordListTooLarge, ErrorCode::InvalidRecord, ErrorCode::InvalidTimestamp];
/// Other errors that a leader returns only before it appends a batch.
const NOT_APPENDED: [ErrorCode; 6] = [
    ErrorCode::TopicAuthorizationFailed,
    ErrorCode::InvalidTopicException,
    ErrorCode::UnknownTopicOrPartition,
    ErrorCode::NotEnoughReplicas,
    ErrorCode::CorruptMessage,
    ErrorCode::UnsupportedCompressionType,
];

/// The source of the records of a [`Sender`].
pub trait Input: Send + 'static {
    /// The error with which sending ends.
    type Error: From<ClientError>;

    /// Blocks until there is more input, or the input has ended. Runs on a thread that may block.
    ///
    /// # Errors
    /// The input cannot be read.
    fn fill(&mut self) -> io::Result<()>;

    /// Calls `visit` for each complete record that [`Input::fill`] has read. Returns false if the input has ended. If a
    /// record names a partition, that partition must be below `partition_count`. `visit` also gets a number for the
    /// record, such as its line number, which must increase from record to record.
    ///
    /// # Errors
    /// A record is invalid. `visit` has already been called for the earlier ones.
    fn drain(&mut self, partition_count: usize, visit: impl FnMut(u64, NewRecord<'_>)) -> Result<bool, Self::Error>;

    /// Returns the finished batches that [`Input::fill`] has read. They follow the records of [`Input::drain`].
    fn take_batches(&mut self) -> Vec<super::WholeBatch> {
        Vec::new()
    }

    /// Tells the user why records have been waiting for some seconds.
    fn note_wait(reason: &ClientError);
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
    /// The newest timestamp that the records were sent with.
    pub max_timestamp: Timestamp,
}

/// What has become of the records of an [`Input`], by their numbers.
#[derive(Debug)]
pub struct Delivery<E> {
    /// The acknowledged records.
    pub written: Vec<Written>,
    /// The last record that was read; 0 if there was none.
    pub last_read: u64,
    /// The records up to `last_read` that are not written, in order.
    pub unwritten: Vec<u64>,
    /// The records that were sent without a clear answer, in order.
    pub unconfirmed: Vec<u64>,
    /// The error that ended the delivery, with the record that a leader has refused, if any.
    pub failure: Option<(E, Option<u64>)>,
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
    /// The partitions with a batch in flight, perhaps to a former leader, and the numbers of its records.
    in_flight: BTreeMap<i32, Vec<u64>>,
    tasks: JoinSet<Event<I>>,
    /// When the first attempt to send a partition's next batch began. Progress elsewhere does not renew it.
    waiting_since: BTreeMap<i32, Instant>,
    is_retry_scheduled: bool,
    last_noted_wait: Option<Instant>,
    written: BTreeMap<i32, Written>,
    /// Is called for each acknowledged batch.
    on_written: Box<dyn FnMut(Written) + Send>,
    last_read: u64,
    /// The first record that a leader has refused, with the reason. The records before it are still sent.
    refusal: Option<(ClientError, u64)>,
    /// The error after which nothing more is sent.
    fatal: Option<ClientError>,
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
        let found = find_topic(&mut cluster, topic).await?;
        let leaders = leaders(&found);
        if let Some(partition) = accumulator.fixed().filter(|fixed| !leaders.contains_key(fixed)) {
            return Err(ClientError::Invalid(format!("topic {topic} has no partition {partition}")));
        }
        let producer = if acks == -1 { Some(producer_id(&mut cluster).await?) } else { None };
        let first_partition = usize::try_from(host::random::below(leaders.len() as u64)).unwrap_or_default();
        accumulator.start(leaders.len(), first_partition, producer);
        if may_describe_configs(&found)
            && let Some(limit) = max_message_bytes(&mut cluster, topic).await
        {
            accumulator.set_limit(limit);
        }
        Ok(Self {
            cluster,
            topic: topic.to_owned(),
            acks,
            accumulator,
            partition_count: leaders.len(),
            leaders,
            idle: BTreeMap::new(),
            busy: BTreeSet::new(),
            in_flight: BTreeMap::new(),
            tasks: JoinSet::new(),
            waiting_since: BTreeMap::new(),
            is_retry_scheduled: false,
            last_noted_wait: None,
            written: BTreeMap::new(),
            on_written: Box::new(drop),
            last_read: 0,
            refusal: None,
            fatal: None,
        })
    }

    /// Calls `on_written` for each batch that is acknowledged. The batches of a partition come in order.
    pub fn on_written(self, on_written: impl FnMut(Written) + Send + 'static) -> Self {
        Self { on_written: Box::new(on_written), ..self }
    }

    /// Sends the records of the input. Stops early at the first record that is invalid or refused, when delivery times
    /// out, or when `stop` completes with a reason.
    pub async fn run(mut self, input: I, stop: impl Future<Output = I::Error>) -> Delivery<I::Error> {
        let failure = tokio::select! {
            biased;
            reason = stop => {
                // A batch without a response by then is reported as unconfirmed.
                let _ = host::task::timeout(STOP_TIMEOUT, self.await_responses()).await;
                Some((reason, None))
            }
            failure = self.deliver(input) => failure,
        };
        let (unwritten, mut unconfirmed) = self.accumulator.into_rest();
        unconfirmed.extend(self.in_flight.into_values().flatten());
        unconfirmed.order();
        let written = self.written.into_values().collect();
        Delivery { written, last_read: self.last_read, unwritten, unconfirmed, failure }
    }

    async fn await_responses(&mut self) {
        while !self.busy.is_empty() {
            match self.tasks.join_next().await {
                Some(Ok(Event::Responded(leader, connection, batches, response))) => {
                    self.handle(leader, *connection, batches, response);
                }
                Some(_) => {}
                None => return,
            }
        }
    }

    /// Returns the [`Delivery::failure`]. May be cancelled: at each await, every batch is buffered or in flight.
    async fn deliver(&mut self, input: I) -> Option<(I::Error, Option<u64>)> {
        let (mut idle_input, mut input_error) = (Some(input), None);
        loop {
            if let Some(input) =
                idle_input.take_if(|_| !self.has_failed() && self.accumulator.buffered() < MAX_BUFFERED)
            {
                self.tasks.spawn(read(input));
            }
            self.send().await;
            // After a failure, wait for the requests in flight, but not for more input.
            if self.has_failed() && self.busy.is_empty() && (self.fatal.is_some() || !self.is_retry_scheduled) {
                break;
            }
            // Without a task, nothing is left to read, to send or to wait for.
            let Some(event) = self.tasks.join_next().await else { break };
            match event {
                Ok(Event::Read(read)) => match self.append(read) {
                    Ok(input) => idle_input = input,
                    Err(error) => input_error = Some(error),
                },
                Ok(Event::Responded(leader, connection, batches, response)) => {
                    self.handle(leader, *connection, batches, response);
                }
                Ok(Event::Retry) => {
                    self.is_retry_scheduled = false;
                    match find_topic(&mut self.cluster, &self.topic).await {
                        Ok(topic) => self.leaders = leaders(&topic),
                        Err(error) => self.retry(error),
                    }
                }
                Err(error) => self.fatal = Some(ClientError::Connection(error.to_string())),
            }
        }
        match (self.fatal.take(), self.refusal.take()) {
            (Some(error), _) => Some((error.into(), None)),
            (None, Some((error, number))) => Some((error.into(), Some(number))),
            (None, None) => input_error.map(|error| (error, None)),
        }
    }

    fn has_failed(&self) -> bool {
        self.fatal.is_some() || self.refusal.is_some()
    }

    /// Adds the records that were read to the accumulator. Returns the input, unless it has ended.
    fn append(&mut self, read: io::Result<I>) -> Result<Option<I>, I::Error> {
        let mut input = read.map_err(|error| ClientError::Invalid(format!("the input cannot be read: {error}")))?;
        let timestamp = now();
        let has_more = input.drain(self.partition_count, |number, record| {
            if self.has_failed() {
                return;
            }
            match self.accumulator.append(number, &record, timestamp) {
                Ok(()) => self.last_read = number,
                Err(error) => self.fatal = Some(ClientError::Invalid(error.to_string())),
            }
        })?;
        for batch in input.take_batches() {
            if self.has_failed() {
                break;
            }
            match self.accumulator.append_whole(self.last_read, &batch) {
                Ok(last_number) => self.last_read = last_number,
                Err(error) => self.fatal = Some(ClientError::Invalid(error.to_string())),
            }
        }
        Ok(has_more.then_some(input))
    }

    /// Sends the next batches to all idle leaders. Does nothing during a retry backoff.
    async fn send(&mut self) {
        if self.is_retry_scheduled || self.fatal.is_some() {
            return;
        }
        let mut by_leader = BTreeMap::<i32, Vec<i32>>::new();
        for (partition, leader) in self.leaders.iter().filter(|(partition, _)| !self.in_flight.contains_key(partition))
        {
            by_leader.entry(*leader).or_default().push(*partition);
        }
        for (leader, partitions) in by_leader {
            if self.busy.contains(&leader)
                || !partitions.iter().any(|partition| self.accumulator.has_records(*partition))
            {
                continue;
            }
            let started = monotonic();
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
                    for partition in partitions {
                        if self.accumulator.has_records(partition) {
                            self.waiting_since.entry(partition).or_insert(started);
                        }
                    }
                    self.retry(error);
                    continue;
                }
            };
            let (mut batches, mut size) = (BTreeMap::new(), 0);
            for partition in partitions {
                let batch = if size < MAX_REQUEST { self.accumulator.take(partition) } else { Ok(None) };
                match batch {
                    Ok(Some(batch)) => {
                        size += batch.bytes.len();
                        self.waiting_since.entry(partition).or_insert(started);
                        self.in_flight.insert(partition, batch.numbers.clone());
                        batches.insert(partition, batch);
                    }
                    Ok(None) => {}
                    Err(error) => self.fatal = Some(ClientError::Invalid(error.to_string())),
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
        batches: BTreeMap<i32, ReadyBatch>,
        response: Result<ProduceResponse, ClientError>,
    ) {
        self.busy.remove(&leader);
        let (mut results, unanswered) = match response {
            Ok(response) => {
                self.idle.insert(leader, connection);
                let results = response.responses.into_iter().flat_map(|topic| topic.partition_responses);
                let results = results.map(|result| (result.index, base_offset(&result))).collect_map();
                (results, ClientError::Connection(format!("broker {leader} sent no result")))
            }
            Err(error) => (BTreeMap::new(), error),
        };
        for (partition, batch) in batches {
            self.in_flight.remove(&partition);
            match results.remove(&partition).unwrap_or_else(|| Err(unanswered.clone())) {
                Ok(first_offset) => {
                    self.waiting_since.remove(&partition);
                    self.accumulator.acknowledge(&batch);
                    let max_timestamp = Batch::first(&batch.bytes).map_or(Timestamp::NONE, |it| it.max_timestamp());
                    let first = Written { partition, records: 0, first_offset, max_timestamp };
                    (self.on_written)(Written { records: batch.numbers.len() as u64, ..first });
                    let written = self.written.entry(partition).or_insert(first);
                    written.records += batch.numbers.len() as u64;
                    written.max_timestamp = written.max_timestamp.max(max_timestamp);
                }
                Err(error) => self.handle_failure(partition, batch, error),
            }
        }
    }

    /// Handles a failed batch. A batch that is refused for its contents is halved repeatedly, until the halves are
    /// accepted or a single record is found to be the cause.
    fn handle_failure(&mut self, partition: i32, mut batch: ReadyBatch, error: ClientError) {
        let is_bad_batch = BAD_BATCH.iter().any(|code| error.is(*code));
        // Earlier attempts had the same contents, so a bad batch was never written.
        batch.may_be_written =
            !is_bad_batch && (batch.may_be_written || !NOT_APPENDED.iter().any(|code| error.is(*code)));
        let (first, count) = (batch.numbers[0], batch.numbers.len());
        self.accumulator.put_back(partition, batch);
        if !is_bad_batch {
            self.retry(error);
        } else if count == 1 {
            if self.accumulator.refuse(first) {
                self.refusal = Some((error, first));
            }
        } else if let Err(error) = self.accumulator.halve(partition) {
            self.fatal = Some(ClientError::Invalid(error.to_string()));
        }
    }

    /// Schedules another attempt, or gives up if `error` is not retriable or the delivery timeout has expired.
    fn retry(&mut self, error: ClientError) {
        let is_late = self.waiting_since.values().any(|since| self.cluster.is_outage_too_long(*since));
        if !error.is_transient() || is_late {
            self.fatal.get_or_insert(error);
        } else if !self.is_retry_scheduled {
            let has_waited = self.waiting_since.values().any(|since| since.elapsed_ms() >= SILENT_WAIT_MS);
            if has_waited && self.last_noted_wait.is_none_or(|at| at.elapsed_ms() >= NOTE_INTERVAL_MS) {
                self.last_noted_wait = Some(host::clock::monotonic());
                I::note_wait(&error);
            }
            self.is_retry_scheduled = true;
            self.tasks.spawn(async {
                host::task::sleep(RETRY_INTERVAL).await;
                Event::Retry
            });
        }
    }
}

fn base_offset(result: &PartitionProduceResponse) -> Result<i64, ClientError> {
    // DUPLICATE_SEQUENCE_NUMBER is not a failure: an earlier attempt already wrote the batch.
    if result.error_code != 0 && result.error_code != ErrorCode::DuplicateSequenceNumber.code() {
        let of_record = result.record_errors.first().and_then(|error| error.batch_index_error_message.as_deref());
        let partition = format!("partition {}", result.index);
        error::check(result.error_code, of_record.or(result.error_message.as_deref()).or(Some(&partition)))?;
    }
    Ok(result.base_offset)
}

/// Returns false if DescribeConfigs would be denied. A producer does not need that permission, so we then skip the
/// request, to keep a needless denial out of the broker's log.
fn may_describe_configs(topic: &MetadataResponseTopic) -> bool {
    const NOT_REPORTED: i32 = i32::MIN;
    let operations = topic.topic_authorized_operations;
    operations == NOT_REPORTED || operations & (1 << AclOperation::DescribeConfigs.code()) != 0
}

/// Returns the topic's limit, if the client may see it.
async fn max_message_bytes(cluster: &mut Cluster, topic: &str) -> Option<usize> {
    let described = configs::describe(cluster, &[Resource::topic(topic)], &Query::of(&["max.message.bytes"])).await;
    let entries = described.ok()?.pop()?.proven().ok()??;
    entries.first()?.value.as_ref()?.parse().ok()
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
    timeout: Duration,
) -> Event<I> {
    let response = cluster::call(&mut connection, &request, timeout).await;
    Event::Responded(leader, Box::new(connection), batches, response)
}

fn leaders(topic: &MetadataResponseTopic) -> BTreeMap<i32, i32> {
    topic.partitions.iter().map(|partition| (partition.partition_index, partition.leader_id.0)).collect_map()
}

/// Returns the metadata of the topic. Waits if the broker has to auto-create the topic first.
async fn find_topic(cluster: &mut Cluster, name: &str) -> Result<MetadataResponseTopic, ClientError> {
    let topic = MetadataRequestTopic::default().with_name(Some(topic_name(name)));
    let request = MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(true);
    let reports_rights = cluster.supports(wire::ApiKey::Metadata as i16, 8);
    let request = request.with_include_topic_authorized_operations(reports_rights);
    let since = monotonic();
    loop {
        let topic = cluster.metadata(&request).await?.topics.into_iter().next().unwrap_or_default();
        let is_late = since.elapsed_ms() > TOPIC_TIMEOUT_MS || cluster.is_outage_too_long(since);
        if !error::is_transient(topic.error_code) || is_late {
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
