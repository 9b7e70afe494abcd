//! Produce v3 to v13: validates batches, appends them to the log, and returns their offsets (KIP-98, KIP-467,
//! KIP-516).

mod memory;
mod traffic;
mod transaction;

use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use host::task::{CpuQueue, TimeSlice, Turn, cpu_bound_in};
use indexmap::IndexMap;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::{
    BatchIndexAndErrorMessage, LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse, TopicProduceResponse,
};
use kafka_protocol::messages::{BrokerId, ProduceRequest, ProduceResponse};
use model::acl::AclOperation;
use model::batch::{Batch, BatchError, CompressionRatio};
use model::{ErrorCode, NodeId, PartitionIndex, TopicId, TopicName};
use replicas::append::{AppendParams, ProduceError};
use replicas::delayed_produce::{DelayedProduce, wait_for_isr};
use replicas::validation::{Validation, Validator};
use replicas::{Acks, LeaderAppend, Partition};
use replication::validate::Thread;
use requests::Authorization;
use requests::FileSlice;
use requests::refusals::{self, Refusal};
use requests::text::{text, text_or_null};
use storage::log::LogAppendInfo;
use wire::{Context, Handle, HandlerResponse, SequenceRange};

use crate::node::Node;
use crate::schema_registry::validate_with_schemas;
use traffic::RequestTraffic;
use transaction::VerifiedPartitions;

/// Maximum wait for an unknown topic id to appear in this broker's metadata.
const METADATA_TIMEOUT: Duration = Duration::from_millis(50);

/// A partition's records, ready for its log.
struct PreparedAppend {
    partition: Arc<Partition>,
    validation: Validation,
    turn: Turn,
}

impl Handle<ProduceRequest> for Node {
    async fn handle(&self, context: &Context, request: ProduceRequest) -> HandlerResponse<ProduceResponse, FileSlice> {
        let thread = self.thread_for(context, &request);
        let validator = Validator::new(thread, context.knows_zstd(), &context.session().compression_ratios);
        // On either thread, the connection's next request waits for this request, so batches stay in order.
        let producing = std::pin::pin!(self.produce(context, request, validator));
        match thread {
            Thread::Worker => producing.await,
            Thread::Own => cpu_bound_in(CpuQueue::Produce, producing).await,
        }
    }
}

impl Node {
    /// Chooses the thread that validates a request's batches.
    fn thread_for(&self, context: &Context, request: &ProduceRequest) -> Thread {
        let batches = request.topic_data.iter().flat_map(|topic| {
            let ratio = self.compression_ratio(context, topic);
            let partitions = topic.partition_data.iter();
            partitions.filter_map(move |partition| Some((partition.records.as_deref()?, ratio)))
        });
        Thread::for_batches(batches)
    }

    /// Returns how well the connection's recent batches for a topic were compressed.
    fn compression_ratio(&self, context: &Context, topic: &TopicProduceData) -> CompressionRatio {
        let ratios = &context.session().compression_ratios;
        if context.topics_by_id() {
            return ratios.of(topic.topic_id.into());
        }
        match self.published().image.topic(&topic.name) {
            Some(topic) => ratios.of(topic.id),
            None => CompressionRatio::default(),
        }
    }

    async fn produce(
        &self,
        context: &Context,
        request: ProduceRequest,
        mut validator: Validator<'_>,
    ) -> HandlerResponse<ProduceResponse, FileSlice> {
        let acks = request.acks;
        let transactional = has_transactional(&request);
        let is_transactional = matches!(transactional, Ok(true));
        let topics = deduplicate(request.topic_data);
        if context.topics_by_id() {
            self.wait_for_topics(&topics).await;
        }
        // Read the rights after the wait, so that they are at least as new as the topics.
        let rights = self.authorization(context);
        let transactional_id = request.transactional_id.as_ref();
        let is_authorized = || transactional_id.is_some_and(|id| rights.transactional_id(AclOperation::Write, id));
        let mut rejection = match (transactional, acks) {
            (Err(error), _) => Some((ErrorCode::CorruptMessage, Some(error.to_string()))),
            (Ok(true), _) if !is_authorized() => Some((ErrorCode::TransactionalIdAuthorizationFailed, None)),
            (Ok(_), -1..=1) => None,
            (Ok(_), _) => Some((ErrorCode::InvalidRequiredAcks, None)),
        };
        let mut failed = false;
        let mut delayed = Vec::new();
        let mut awaits_sync = false;
        let mut verified = VerifiedPartitions::default();
        if let Some(id) = &request.transactional_id
            && is_transactional
            && rejection.is_none()
        {
            // Box this future, so that it does not enlarge the handler's future for non-transactional requests.
            match Box::pin(self.verify_partitions(context, id, &topics, &rights)).await {
                Ok(partitions) => verified = partitions,
                Err(error) => rejection = Some((error, None)),
            }
        }
        let mut responses = Vec::with_capacity(topics.len());
        let mut time_slice = TimeSlice::default();
        for topic in topics {
            let mut topic_response = TopicProduceResponse::default().with_topic_id(topic.topic_id);
            if !context.topics_by_id() {
                // Copy the name, because a slice would keep the request's frame in memory while the response waits.
                topic_response.name = text(topic.name.as_str()).into();
            }
            let resolved = self.resolve(&topic, context, &rights);
            topic_response.partition_responses.reserve_exact(topic.partition_data.len());
            let mut traffic = RequestTraffic::default();
            for partition in topic.partition_data {
                let (index, bytes) = (partition.index, partition.records.as_ref().map_or(0, Bytes::len));
                let at = (responses.len(), topic_response.partition_responses.len());
                let result = match &rejection {
                    Some((error, message)) => Err(ProduceError { message: message.clone(), ..(*error).into() }),
                    None => {
                        let range = partition.records.as_deref().and_then(SequenceRange::of);
                        let key = (&topic.name, topic.topic_id, index);
                        let topic_id = resolved.as_ref().map(|(_, id)| *id).map_err(|error| *error);
                        let led = topic_id.and_then(|id| self.replicas.partitions.led(id, PartitionIndex(index)));
                        time_slice.yield_if_over().await;
                        let records = partition.records.unwrap_or_default();
                        let prepared = match led {
                            Ok(led) => self.prepare_append(context, led, &records, &mut validator).await,
                            Err(error) => Err(error.into()),
                        };
                        in_sequence(context, key, range, || {
                            topic_id?;
                            let transaction = verified.take(at)?;
                            self.append(context, prepared?, AppendParams { acks: acks_of(acks), transaction })
                        })
                    }
                };
                let response = match result {
                    Ok((partition, append_result)) => {
                        self.note_served(context);
                        traffic.add(&partition, &append_result.appended, bytes);
                        awaits_sync |= append_result.awaits_sync;
                        let mut response = append_response(&append_result.appended);
                        match append_result.acknowledged {
                            Some(Ok(())) => {}
                            Some(Err(error)) => response.error_code = error.code(),
                            None => delayed.push(DelayedProduce::new(at, partition, &append_result)),
                        }
                        response
                    }
                    Err(error) => {
                        failed = true;
                        let name = resolved.as_ref().map_or(topic.name.as_str(), |(name, _)| name);
                        note_refusal(context, name, index, &error);
                        if error.error == ErrorCode::MessageTooLarge {
                            self.replicas.metrics.topics.of(name).bytes_rejected.add(bytes as u64);
                        }
                        self.error_response(context, error)
                    }
                };
                topic_response.partition_responses.push(response.with_index(index));
            }
            traffic.record(context);
            responses.push(topic_response);
        }
        let sync_waits = &context.session().sync_waits;
        let sync_wait = awaits_sync.then(|| sync_waits.begin());
        let is_held_by_sync = sync_waits.has_any();
        if is_held_by_sync {
            sync_waits.note_memory(memory::while_waiting(context, &responses, &delayed));
        }
        if delayed.is_empty() || (failed && acks == 0) {
            return self.answer_producer(context, acks, responses);
        }
        let Some(node) = self.me() else { return HandlerResponse::Close };
        let context = if is_held_by_sync { context.without_frame() } else { context.clone() };
        let timeout = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
        let waiting_write = context.session().stale_leader.begin_waiting_write();
        HandlerResponse::Later(Box::pin(async move {
            let _guards = (waiting_write, sync_wait);
            let set_error = |at: &(usize, usize), error: ErrorCode| {
                let topic = responses.get_mut(at.0);
                if let Some(response) = topic.and_then(|topic| topic.partition_responses.get_mut(at.1)) {
                    response.error_code = error.code();
                }
            };
            wait_for_isr(delayed, timeout, set_error).await;
            node.answer_producer(&context, acks, responses)
        }))
    }
}

fn acks_of(acks: i16) -> Acks {
    match acks {
        0 => Acks::None,
        1 => Acks::Leader,
        _ => Acks::All,
    }
}

/// Calls `append`, unless the batch follows a batch that was just rejected (see [`wire::RejectedBatches`]).
fn in_sequence<T>(
    context: &Context,
    partition: impl Hash,
    batch: Option<SequenceRange>,
    append: impl FnOnce() -> Result<T, ProduceError>,
) -> Result<T, ProduceError> {
    let Some(batch) = batch else { return append() };
    let rejected = &context.session().rejected_batches;
    let key = || BuildHasherDefault::<DefaultHasher>::default().hash_one(&partition);
    let result = rejected.take(key, batch).map_or_else(append, |error| Err(error.into()));
    result.inspect_err(|failed| rejected.add(key(), batch, failed.error))
}

/// Counts and logs a batch that was refused. Ignores the errors that a producer retries or otherwise handles by itself.
fn note_refusal(context: &Context, topic: &str, partition: i32, failed: &ProduceError) {
    let cause = match failed.error {
        ErrorCode::MessageTooLarge => "the batch exceeds the topic's max.message.bytes",
        ErrorCode::RecordListTooLarge => "the batch exceeds the topic's segment.bytes",
        ErrorCode::TopicAuthorizationFailed | ErrorCode::TransactionalIdAuthorizationFailed => "see `ottla acl why`",
        ErrorCode::InvalidRecord
        | ErrorCode::InvalidTimestamp
        | ErrorCode::CorruptMessage
        | ErrorCode::InvalidRequiredAcks
        | ErrorCode::InvalidTopicException
        | ErrorCode::PolicyViolation
        | ErrorCode::UnsupportedCompressionType
        | ErrorCode::UnsupportedForMessageFormat => {
            let of_record = failed.records.first().and_then(|(_, message)| message.as_deref());
            of_record.or(failed.message.as_deref()).unwrap_or("the request is invalid")
        }
        _ => return,
    };
    let reason = format_args!("{} for {topic:.249}-{partition}: {cause}", failed.error.name());
    refusals::note(Refusal::Records, context.session(), context.client_id(), &reason);
}

fn append_response(appended: &LogAppendInfo) -> PartitionProduceResponse {
    PartitionProduceResponse::default()
        .with_base_offset(appended.first_offset.0)
        .with_log_append_time_ms(appended.append_time.0)
        .with_log_start_offset(appended.log_start_offset.0)
}

impl Node {
    /// Waits briefly for topic ids that are not in the metadata yet. A client may have learned of a new topic from
    /// another broker, and the wait saves it a retry.
    async fn wait_for_topics(&self, topics: &[TopicProduceData]) {
        let is_known = || {
            let published = self.published();
            topics.iter().all(|topic| published.image.topic_by_id(topic.topic_id.into()).is_some())
        };
        if !is_known() {
            let _ = host::task::timeout(METADATA_TIMEOUT, self.controllers.until_published(|_| is_known())).await;
        }
    }

    /// Returns the name and id of a topic.
    ///
    /// # Errors
    /// The topic does not exist, or the client may not write to it.
    fn resolve(
        &self,
        topic: &TopicProduceData,
        context: &Context,
        rights: &Authorization,
    ) -> Result<(TopicName, TopicId), ErrorCode> {
        let published = self.published();
        let image = &published.image;
        let check = |name: &str| match rights.topic(AclOperation::Write, name) {
            true => Ok(()),
            false => Err(ErrorCode::TopicAuthorizationFailed),
        };
        if context.topics_by_id() {
            let id = TopicId::from(topic.topic_id);
            let topic = image.topic_by_id(id).ok_or(ErrorCode::UnknownTopicId)?;
            check(&topic.name)?;
            Ok((topic.name.clone(), id))
        } else {
            check(&topic.name)?;
            let topic = image.topic(&topic.name).ok_or(ErrorCode::UnknownTopicOrPartition)?;
            Ok((topic.name.clone(), topic.id))
        }
    }

    /// Runs the checks and the validation, which may take long, and only then takes a turn at the disk.
    async fn prepare_append(
        &self,
        context: &Context,
        partition: Arc<Partition>,
        records: &Bytes,
        validator: &mut Validator<'_>,
    ) -> Result<PreparedAppend, ProduceError> {
        let mut validated_with_schemas = None;
        if !partition.rules.load().schemas.is_none() {
            let checking = validate_with_schemas(self.registry.as_deref(), &partition, records, validator);
            validated_with_schemas = Some(Box::pin(checking).await?);
        }
        if self.storms.producer_ids.is_tight() {
            Box::pin(self.storms.admit_batch(context, &partition, records)).await?;
        }
        // As in Kafka, only the client id `__admin_client` may write to internal topics.
        if partition.id.topic.is_internal() && context.client_id() != "__admin_client" {
            return Err(ErrorCode::InvalidTopicException.into());
        }
        if partition.id.topic.as_str() == model::InternalTopic::Schemas.name()
            && (self.registry.is_some() || self.metadata.with_image(controller::broker_with_registry).is_some())
        {
            let message =
                "only the built-in schema registry writes to this topic: a second writer could give an id twice";
            return Err(ProduceError { message: Some(message.to_owned()), ..ErrorCode::InvalidTopicException.into() });
        }
        let validation = match validated_with_schemas {
            Some(validation) => validation,
            None => validator.validate(&partition, records).await,
        };
        let turn = partition.write_turn().await.ok_or(ErrorCode::NotLeaderOrFollower)?;
        Ok(PreparedAppend { partition, validation, turn })
    }

    fn append(
        &self,
        context: &Context,
        prepared: PreparedAppend,
        params: AppendParams,
    ) -> Result<(Arc<Partition>, LeaderAppend), ProduceError> {
        let PreparedAppend { partition, validation, turn } = prepared;
        let append_result = self.replicas.append(&turn, &partition, validation, params)?;
        if let Some(id) = append_result.appended.new_producer {
            self.storms.count_producer(context, id);
        }
        Ok((partition, append_result))
    }

    fn answer_producer(
        &self,
        context: &Context,
        acks: i16,
        responses: Vec<TopicProduceResponse>,
    ) -> HandlerResponse<ProduceResponse, FileSlice> {
        if acks != 0 {
            let response = self.produce_response(context, responses);
            return if self.stops_refusing_producer(context) { HandlerResponse::Close } else { response.into() };
        }
        // acks=0 has no response to carry an error, so close the connection: the client then refreshes its metadata.
        let has_failed = responses.iter().flat_map(|topic| &topic.partition_responses).any(|it| it.error_code != 0);
        if has_failed { HandlerResponse::Close } else { HandlerResponse::Nothing }
    }

    /// Builds the response. Adds the current leader to each partition that failed with NOT_LEADER_OR_FOLLOWER
    /// (KIP-951).
    fn produce_response(&self, context: &Context, mut responses: Vec<TopicProduceResponse>) -> ProduceResponse {
        let mut leaders = BTreeSet::new();
        for topic in &mut responses {
            let (name, id) = (&topic.name, topic.topic_id);
            for response in &mut topic.partition_responses {
                if response.error_code != ErrorCode::NotLeaderOrFollower.code() {
                    continue;
                }
                let topic = if context.topics_by_id() { Some(id.into()) } else { self.metadata.topic_id(name) };
                let Some(topic) = topic else { continue };
                let index = PartitionIndex(response.index);
                let Some((leader, epoch)) = self.metadata.leader_hint(topic, index) else { continue };
                if leader == self.metadata.id() {
                    self.note_refused_producer(context, topic, index);
                } else if context.has_current_leader() {
                    leaders.insert(leader);
                    response.current_leader =
                        LeaderIdAndEpoch::default().with_leader_id(BrokerId(leader.0)).with_leader_epoch(epoch.0);
                }
            }
        }
        let mut response = ProduceResponse::default().with_responses(responses);
        response.node_endpoints = self.endpoints(&leaders, context);
        response
    }

    fn error_response(&self, context: &Context, failed: ProduceError) -> PartitionProduceResponse {
        let errors = failed.records.into_iter().map(|(index, message)| {
            BatchIndexAndErrorMessage::default()
                .with_batch_index(index)
                .with_batch_index_error_message(text_or_null(message))
        });
        let error = match failed.error {
            ErrorCode::KafkaStorageError if !context.knows_storage_error() => ErrorCode::NotLeaderOrFollower,
            error => error,
        };
        let mut response = PartitionProduceResponse::default()
            .with_error_code(error.code())
            .with_base_offset(-1)
            .with_log_append_time_ms(-1)
            .with_log_start_offset(failed.log_start_offset);
        if context.knows_record_errors() {
            response.record_errors = errors.collect();
            response.error_message = text_or_null(failed.message);
        }
        response
    }

    fn endpoints(&self, leaders: &BTreeSet<NodeId>, context: &Context) -> Vec<NodeEndpoint> {
        self.metadata
            .brokers_among(leaders, &context.session().listener)
            .into_iter()
            .map(|broker| {
                NodeEndpoint::default()
                    .with_node_id(BrokerId(broker.node.0))
                    .with_host(text(broker.host))
                    .with_port(broker.port)
                    .with_rack(text_or_null(broker.rack))
            })
            .collect()
    }
}

/// Removes duplicate topics and partitions. As in Kafka, the last entry for a partition wins. Topics without partitions
/// are dropped.
fn deduplicate(topics: Vec<TopicProduceData>) -> Vec<TopicProduceData> {
    if let [topic] = &*topics
        && let [_] = &*topic.partition_data
    {
        return topics;
    }
    let indexes = |topic: &TopicProduceData| topic.partition_data.iter().map(|partition| partition.index).collect();
    let has_distinct_partitions =
        topics.iter().all(|topic| !topic.partition_data.is_empty() && are_distinct::<i32>(indexes(topic)));
    if has_distinct_partitions && are_distinct(topics.iter().map(|topic| (&topic.name, topic.topic_id)).collect()) {
        return topics;
    }
    let mut merged: IndexMap<_, (TopicProduceData, IndexMap<i32, PartitionProduceData>)> = IndexMap::new();
    for mut topic in topics.into_iter().filter(|topic| !topic.partition_data.is_empty()) {
        let partitions = std::mem::take(&mut topic.partition_data);
        let key = (topic.name.clone(), topic.topic_id);
        let (_, merged_partitions) = merged.entry(key).or_insert_with(|| (topic, IndexMap::new()));
        merged_partitions.extend(partitions.into_iter().map(|partition| (partition.index, partition)));
    }
    let topics = merged.into_values();
    topics.map(|(topic, partitions)| topic.with_partition_data(partitions.into_values().collect())).collect()
}

fn are_distinct<T: Ord>(mut all: Vec<T>) -> bool {
    all.sort_unstable();
    all.is_sorted_by(|a, b| a < b)
}

/// Returns the records of each partition.
fn batches(request: &ProduceRequest) -> impl Iterator<Item = &[u8]> {
    let partitions = request.topic_data.iter().flat_map(|topic| &topic.partition_data);
    partitions.filter_map(|partition| partition.records.as_deref())
}

/// Returns true if the first batch of any partition is transactional. Checks the partitions in order, up to the first
/// match. Fails on a batch header with an invalid length or magic; the caller then rejects the whole request
/// (`RequestUtils.hasTransactionalRecords`, `ByteBufferLogInputStream`).
fn has_transactional(request: &ProduceRequest) -> Result<bool, BatchError> {
    for records in batches(request) {
        match Batch::first(records) {
            Ok(batch) if batch.is_transactional() => return Ok(true),
            Err(error @ BatchError::Length(..14)) => return Err(error),
            Err(error @ BatchError::Magic(magic)) if !(0..=1).contains(&magic) => return Err(error),
            _ => {}
        }
    }
    Ok(false)
}
