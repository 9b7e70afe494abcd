//! Fetches from the leaders of all partitions in parallel (`Fetcher`).

mod stall;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use host::clock::{Instant, monotonic};
use host::task::{BoxFuture, JoinSet};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::{FetchRequest, FetchResponse};
use model::batch::{Batch, BatchError, Batches};
use model::{ErrorCode, TopicName, TopicPartition, Uuid};
use sorting::Collect as _;
use wire::own_fields::{self, Scan, TaggedFields};

use super::fetched::{ConsumedRecord, Fetched, damaged};
use super::position::Position;
use crate::Connection;
use crate::cluster::{self, Cluster, RETRY_INTERVAL};
use crate::error::{self, ClientError};
use crate::leaders::{self, EARLIEST, LATEST};
use crate::protocol::topic_name;
use stall::{Stall, Waits};

/// Time that a leader waits for new records, in milliseconds.
const MAX_WAIT_MS: i32 = 500;
/// The maximum size of a response. The first batch may exceed it.
const MAX_BYTES: i32 = 16 << 20;
/// The default fetch size per partition.
const MAX_PARTITION_BYTES: i32 = 4 << 20;

/// Fetches records from partition leaders. Call [`Fetcher::next`] until it returns [`Progress::Ended`].
pub struct Fetcher {
    cluster: Cluster,
    is_read_committed: bool,
    /// The fetch size per partition, in bytes.
    max_partition_bytes: i32,
    /// The tagged fields of each request.
    request_fields: TaggedFields,
    /// The partitions that have not been read to their end offset yet.
    partitions: BTreeMap<TopicPartition, Partition>,
    /// The leader of each partition; -1 if it has none.
    leaders: BTreeMap<TopicPartition, i32>,
    ids: BTreeMap<TopicName, Uuid>,
    idle: BTreeMap<i32, Connection>,
    busy: BTreeSet<i32>,
    tasks: JoinSet<Event>,
    /// True if the leaders must be looked up before the next request.
    is_stale: bool,
    /// The position to reset to when the fetch offset is beyond the end of a partition.
    restart: Position,
    aborted_records: u64,
    waits: Waits,
    /// The last offsets of the partitions that have ended because compaction has left no batch there.
    gaps: BTreeMap<TopicPartition, Range<i64>>,
}

/// The fetch state of a partition.
#[derive(Clone, Copy, Debug)]
struct Partition {
    next_offset: i64,
    /// The offset to stop at; `None` for no end.
    end_offset: Option<i64>,
    /// When fetches began to fail. Cleared by a successful fetch.
    failing_since: Option<Instant>,
    /// True if a batch that ends at `next_offset` has been read.
    follows_batch: bool,
    stall: Stall,
}

/// The state of a [`Fetcher`] after a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// More records may follow.
    Continues,
    /// All partitions have been read to their end offsets.
    Ended,
}

/// A completed fetch.
struct Event {
    leader: i32,
    took: Duration,
    outcome: Result<(Connection, FetchResponse), ClientError>,
}

impl Fetcher {
    /// Creates a fetcher that reads from the offsets in `starts` up to those in `ends`.
    pub fn new(
        cluster: Cluster,
        starts: BTreeMap<TopicPartition, i64>,
        ends: Option<BTreeMap<TopicPartition, i64>>,
        is_read_committed: bool,
    ) -> Self {
        let partition = |(partition, next_offset): (TopicPartition, i64)| {
            let end_offset = ends.as_ref().and_then(|ends| ends.get(&partition)).copied();
            (partition, Partition::new(next_offset, end_offset))
        };
        let partitions =
            starts.into_iter().map(partition).filter(|(_, partition)| !partition.has_ended()).collect_map();
        Self {
            cluster,
            is_read_committed,
            max_partition_bytes: MAX_PARTITION_BYTES,
            request_fields: TaggedFields::new(),
            partitions,
            leaders: BTreeMap::new(),
            ids: BTreeMap::new(),
            idle: BTreeMap::new(),
            busy: BTreeSet::new(),
            tasks: JoinSet::new(),
            is_stale: true,
            restart: Position::Latest,
            aborted_records: 0,
            waits: Waits::default(),
            gaps: BTreeMap::new(),
        }
    }

    /// Sets the fetch size per partition (`max.partition.fetch.bytes`). The first batch may exceed it.
    pub fn with_max_partition_bytes(self, max_partition_bytes: i32) -> Self {
        Self { max_partition_bytes, ..self }
    }

    /// Tells the brokers that the records are only inspected, so that `ottla topic list` does not count a read.
    pub fn scanning(self) -> Self {
        Self { request_fields: own_fields::request::<Scan>(), ..self }
    }

    /// Ends a partition as soon as its last offsets look like a gap that compaction has left, instead of asking for
    /// some more seconds. Use it for a read that has only a few seconds itself.
    pub fn hurried(self) -> Self {
        Self { waits: Waits { before_ending: Duration::ZERO, ..self.waits }, ..self }
    }

    /// Stops fetching the partitions for which `is_needed` returns false.
    pub fn retain(&mut self, is_needed: impl Fn(&TopicPartition) -> bool) {
        self.partitions.retain(|partition, _| is_needed(partition));
    }

    /// Stops fetching and returns the cluster, so that the caller can send other requests.
    pub fn into_cluster(self) -> Cluster {
        self.cluster
    }

    /// Returns the cluster, so that the caller can send other requests.
    pub fn cluster(&mut self) -> &mut Cluster {
        &mut self.cluster
    }

    /// Returns, for each partition, the offset of the first record that [`Fetcher::next`] has not visited yet.
    pub fn positions(&self) -> BTreeMap<TopicPartition, i64> {
        self.partitions.iter().map(|(key, partition)| (key.clone(), partition.next_offset)).collect_map()
    }

    /// Returns how many records [`Fetcher::next`] has left out because their transactions were aborted.
    pub fn aborted_records(&self) -> u64 {
        self.aborted_records
    }

    /// Replaces the set of partitions to fetch. Each is read from its offset in `positions`, with no end offset.
    /// Discards all in-flight fetches.
    pub fn seek(&mut self, positions: &BTreeMap<TopicPartition, i64>) {
        self.partitions = positions.iter().map(|(key, at)| (key.clone(), Partition::new(*at, None))).collect_map();
        self.tasks = JoinSet::new();
        self.busy.clear();
        self.is_stale = true;
    }

    /// Waits for the next response and calls `visit` for its records.
    ///
    /// # Errors
    /// The client is not authorized, records are corrupt, or the fetches of a partition have failed for two minutes.
    /// Before a partition's end offset, empty responses for two minutes are an error too.
    pub async fn next(&mut self, mut visit: impl FnMut(ConsumedRecord<'_>)) -> Result<Progress, ClientError> {
        for fetched in self.next_response().await?.unwrap_or_default() {
            self.aborted_records += fetched.visit(&mut visit)?;
        }
        Ok(if self.partitions.is_empty() { Progress::Ended } else { Progress::Continues })
    }

    /// Waits for the next response and returns its batches. Returns `None` once all partitions have ended.
    ///
    /// # Errors
    /// As for [`Fetcher::next`].
    pub async fn next_response(&mut self) -> Result<Option<Vec<Fetched>>, ClientError> {
        if self.partitions.is_empty() {
            return Ok(None);
        }
        self.send().await?;
        if self.partitions.is_empty() {
            return Ok(None);
        }
        let Some(event) = self.tasks.join_next().await else {
            // No request could be sent, because no partition has a leader. Back off.
            host::task::sleep(RETRY_INTERVAL).await;
            return Ok(Some(Vec::new()));
        };
        let Event { leader, took, outcome } = event.map_err(|error| ClientError::Connection(error.to_string()))?;
        self.busy.remove(&leader);
        let fetched = match outcome {
            Ok((connection, response)) => {
                self.idle.insert(leader, connection);
                self.accept(leader, response, took).await?
            }
            Err(error) => {
                self.retry(self.led_by(leader), error)?;
                Vec::new()
            }
        };
        // Prefetch, so that the leader reads the next records while these are visited.
        self.send().await?;
        Ok(Some(fetched))
    }

    /// Sends a fetch to each leader that has none in flight.
    async fn send(&mut self) -> Result<(), ClientError> {
        if self.is_stale
            && let Err(error) = self.find_leaders().await
        {
            let all = self.partitions.keys().cloned().collect();
            return self.retry(all, error);
        }
        let mut by_leader = BTreeMap::<i32, Vec<&TopicPartition>>::new();
        for partition in self.partitions.keys() {
            by_leader.entry(self.leader(partition)).or_default().push(partition);
        }
        let requests: Vec<(i32, FetchRequest)> = by_leader
            .into_iter()
            .filter(|(leader, _)| !self.busy.contains(leader))
            .map(|(leader, partitions)| (leader, self.request(&partitions)))
            .collect();
        for (leader, request) in requests {
            let connection: BoxFuture<'static, _> = match self.idle.remove(&leader) {
                Some(connection) => Box::pin(std::future::ready(Ok(connection))),
                None if leader < 0 => {
                    self.retry(self.led_by(leader), leaders::no_leader())?;
                    continue;
                }
                None => Box::pin(self.cluster.start_connecting(leader).await),
            };
            self.busy.insert(leader);
            let is_retry =
                self.partitions.iter().any(|(key, it)| it.failing_since.is_some() && self.leader(key) == leader);
            let timeout = self.cluster.patience.for_response() + Duration::from_millis(MAX_WAIT_MS as u64);
            let started = monotonic();
            // Back off and connect inside the task, so that fetches from other leaders are not delayed.
            let fetch = async move {
                if is_retry {
                    host::task::sleep(RETRY_INTERVAL).await;
                }
                let mut connection: Connection = connection.await?;
                let response = cluster::call(&mut connection, &request, timeout).await?;
                if first_base_offset(&response).is_none() {
                    // A broker may send an empty response at once, instead of letting the fetch wait.
                    host::task::sleep_until(started.plus(RETRY_INTERVAL)).await;
                }
                Ok((connection, response))
            };
            self.tasks.spawn(async move {
                let outcome = fetch.await;
                Event { leader, took: monotonic().duration_since(started), outcome }
            });
        }
        Ok(())
    }

    fn leader(&self, key: &TopicPartition) -> i32 {
        self.leaders.get(key).copied().unwrap_or(-1)
    }

    fn led_by(&self, leader: i32) -> Vec<TopicPartition> {
        self.partitions.keys().filter(|key| self.leader(key) == leader).cloned().collect()
    }

    async fn find_leaders(&mut self) -> Result<(), ClientError> {
        let names: BTreeSet<&TopicName> = self.partitions.keys().map(|partition| &partition.topic).collect_set();
        let names: Vec<String> = names.into_iter().map(TopicName::to_string).collect();
        for topic in leaders::topics(&mut self.cluster, &names).await? {
            let name = leaders::name(&topic);
            for partition in &topic.partitions {
                let key = TopicPartition::new(name.clone(), partition.partition_index);
                self.leaders.insert(key, partition.leader_id.0);
            }
            self.ids.insert(name, Uuid(topic.topic_id));
        }
        self.is_stale = false;
        Ok(())
    }

    fn request(&self, partitions: &[&TopicPartition]) -> FetchRequest {
        let topic = |(name, indexes): (TopicName, Vec<i32>)| {
            let partition = |index: i32| {
                let state = self.partitions.get(&TopicPartition::new(name.clone(), index));
                FetchPartition::default()
                    .with_partition(index)
                    .with_fetch_offset(state.map_or(0, |state| state.next_offset))
                    .with_partition_max_bytes(self.max_partition_bytes)
            };
            FetchTopic::default()
                .with_topic(topic_name(&name))
                .with_topic_id(self.ids.get(&name).map_or_else(Default::default, |id| id.0))
                .with_partitions(indexes.into_iter().map(partition).collect())
        };
        FetchRequest::default()
            .with_replica_id((-1).into())
            .with_max_wait_ms(MAX_WAIT_MS)
            .with_min_bytes(1)
            .with_max_bytes(MAX_BYTES)
            .with_isolation_level(i8::from(self.is_read_committed))
            .with_session_epoch(-1)
            .with_unknown_tagged_fields(self.request_fields.clone())
            .with_topics(leaders::by_topic(partitions.iter().copied()).into_iter().map(topic).collect())
    }

    /// Advances the fetch offsets of the partitions in a response, and returns their records.
    async fn accept(
        &mut self,
        leader: i32,
        response: FetchResponse,
        took: Duration,
    ) -> Result<Vec<Fetched>, ClientError> {
        // A quota withholds the whole response, and the broker says how long that lasts. That is no stall.
        let is_withheld = response.throttle_time_ms > 0 && response.responses.is_empty();
        error::check(response.error_code, None).or_else(|error| self.retry(self.led_by(leader), error))?;
        let topics = response.responses.into_iter().flat_map(|topic| {
            let name = self.name(&topic);
            topic
                .partitions
                .into_iter()
                .map(move |data| (TopicPartition::new(name.clone(), data.partition_index), data))
        });
        let responses: Vec<(TopicPartition, PartitionData)> = topics.collect();
        let mut fetched = Vec::new();
        let mut readable = BTreeSet::new();
        let mut has_advanced = false;
        for (key, data) in responses {
            if data.error_code == ErrorCode::OffsetOutOfRange.code() {
                self.reset(&key).await?;
                continue;
            }
            if let Err(error) = error::check(data.error_code, Some(&format!("partition {key}"))) {
                self.retry(vec![key], error)?;
                continue;
            }
            let Some(partition) = self.partitions.get_mut(&key) else { continue };
            partition.failing_since = None;
            let start = partition.next_offset;
            let aborted = data.aborted_transactions.unwrap_or_default();
            let records = data.records.unwrap_or_default();
            for batch in Batches::new(&records) {
                match batch {
                    Ok(batch) => partition.next_offset = batch.next_offset().0.max(start),
                    // The fetch size limit may cut off the last batch. Leave that batch for the next fetch.
                    Err(BatchError::Truncated) => break,
                    Err(error) => return Err(damaged(&key, error)),
                }
            }
            let readable_end = if self.is_read_committed { data.last_stable_offset } else { data.high_watermark };
            if partition.next_offset > start {
                partition.follows_batch = true;
                has_advanced = true;
            } else if partition.end_offset.is_some_and(|end| end <= readable_end) {
                readable.insert(key.clone());
            }
            let end = partition.end_offset.unwrap_or(i64::MAX);
            if partition.has_ended() {
                self.partitions.remove(&key);
            }
            fetched.push(Fetched { partition: key, range: start..end, records, aborted });
        }
        if has_advanced {
            // The other partitions may be empty only because the response had no room for them.
            for (key, partition) in &mut self.partitions {
                if partition.stall.has_begun() && self.leaders.get(key) == Some(&leader) {
                    partition.stall = Stall::default();
                }
            }
        } else if !is_withheld {
            self.on_empty(leader, took, &readable).await?;
        }
        Ok(fetched)
    }

    /// Returns the name of a topic. From Fetch v13 on, responses carry only the topic id.
    fn name(&self, topic: &FetchableTopicResponse) -> TopicName {
        let by_id = self.ids.iter().find(|(_, id)| id.0 == topic.topic_id && topic.topic.is_empty());
        by_id.map_or_else(|| topic.topic.as_str().into(), |(name, _)| name.clone())
    }

    /// Sets where to resume if the fetch offset is beyond the end of a partition. That happens when the topic is
    /// recreated, or the log is truncated after a leader change. The default is [`Position::Latest`].
    pub fn set_restart(&mut self, position: Position) {
        self.restart = position;
    }

    /// Handles OFFSET_OUT_OF_RANGE. A fetch offset that is too low is reset to the log start offset. One that is too
    /// high is reset to the position given to [`Fetcher::set_restart`].
    async fn reset(&mut self, key: &TopicPartition) -> Result<(), ClientError> {
        let mut bounds = Vec::new();
        for timestamp in [EARLIEST, LATEST] {
            let offsets = leaders::list_offsets(&mut self.cluster, &leaders::at([key], timestamp), false).await?;
            bounds.extend(offsets.into_values().collect::<Result<Vec<_>, _>>()?);
        }
        let is_beyond = |partition: &Partition| bounds.last().is_some_and(|end| partition.next_offset > *end);
        let is_too_high = self.partitions.get(key).is_some_and(is_beyond);
        if is_too_high {
            let at =
                self.restart.resolve(&mut self.cluster, &[key.clone()].collect_set(), self.is_read_committed).await?;
            if let (Some(partition), Some(at)) = (self.partitions.get_mut(key), at.get(key)) {
                partition.next_offset = *at;
            }
        }
        if let (Some(partition), [start, end]) = (self.partitions.get_mut(key), bounds.as_slice()) {
            let offset = partition.next_offset.min(*end).max(*start);
            if is_too_high || offset != partition.next_offset {
                *partition = Partition::new(offset, partition.end_offset);
            }
            if partition.has_ended() {
                self.partitions.remove(key);
            }
        }
        Ok(())
    }

    /// Schedules a retry of the `failed` partitions, with a backoff and a metadata refresh before the next request.
    /// If the cluster accepts partial results, drops the partitions that have failed for half of its timeout.
    ///
    /// # Errors
    /// Returns `error` if it is not retriable or the retry timeout of a partition has expired.
    fn retry(&mut self, failed: Vec<TopicPartition>, error: ClientError) -> Result<(), ClientError> {
        if !error.is_transient() {
            return Err(error);
        }
        let (patience, mut lost) = (&self.cluster.patience, Vec::new());
        for key in failed {
            let Some(partition) = self.partitions.get_mut(&key) else { continue };
            let since = *partition.failing_since.get_or_insert_with(monotonic);
            if patience.is_partial() && monotonic() >= since.plus(patience.timeout() / 2) {
                self.partitions.remove(&key);
                lost.push(key);
            } else if self.cluster.is_outage_too_long(since) {
                return Err(error);
            }
        }
        self.cluster.missing().add_partitions("the remaining records", false, lost.iter().map(|key| (key, &error)));
        self.is_stale = true;
        Ok(())
    }
}

impl Partition {
    fn new(next_offset: i64, end_offset: Option<i64>) -> Self {
        Self { next_offset, end_offset, failing_since: None, follows_batch: false, stall: Stall::default() }
    }

    fn has_ended(&self) -> bool {
        self.end_offset.is_some_and(|end| self.next_offset >= end)
    }

    /// Returns the offsets that are left to read; `None` if the read has no end.
    fn unread(&self) -> Option<Range<i64>> {
        Some(self.next_offset..self.end_offset?)
    }
}

/// Returns the base offset of the first whole batch in a response.
fn first_base_offset(response: &FetchResponse) -> Option<i64> {
    let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    partitions.find_map(|data| Some(Batch::first(data.records.as_ref()?).ok()?.base_offset().0))
}
