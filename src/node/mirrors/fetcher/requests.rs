//! A fetcher's requests to the source. The source identifies a topic by its name, or by an id that differs from the id
//! in this cluster.

use std::collections::BTreeMap;

use client::protocol::topic_name;
use client::{ClientError, Connection, leaders};
use host::memory::{Division, Part};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{FetchRequest, FetchResponse, ListOffsetsRequest};
use kafka_protocol::protocol::Request;
use mirroring::fetcher::{Fetched, Key, Position};
use model::{LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName, TopicPartition};
use replication::follower::{FetchRequestData, LogView};
use sorting::Collect as _;

use super::Route;
use super::pace::{Cost, Pace};
use crate::{Result, TIMEOUT};

const MAX_WAIT_MS: i32 = 500;
const MAX_PARTITION_BYTES: i32 = 4 << 20;
/// From this version on, the source compares the last leader epoch (KIP-595).
const WITH_LAST_EPOCH: i16 = 12;
/// The last Fetch version that identifies topics by name (KIP-516).
const WITH_NAMES: i16 = 12;

/// Returns true if the source compares leader epochs, and so reports where a copy diverges.
fn compares_epochs(connection: &Connection) -> bool {
    connection.serves(FetchRequest::KEY, WITH_LAST_EPOCH)
}

/// Returns a consumer's Fetch request, with a tagged field that identifies the sender as a mirror. A source that runs
/// Ottla then also sends empty batches, whose headers tell the copy where each leader epoch begins.
fn mirrors_fetch(pace: &Pace, memory: &Part) -> FetchRequest {
    FetchRequest::default()
        .with_replica_id((-1).into())
        .with_max_wait_ms(MAX_WAIT_MS)
        .with_min_bytes(1)
        .with_max_bytes(memory.limit(pace.max_bytes()))
        .with_unknown_tagged_field(mirroring::TAG, Default::default())
}

/// Presents a position to the fetch session as a log that is never truncated.
pub struct Untruncated(pub Position);

impl LogView for Untruncated {
    fn start(&self) -> Offset {
        Offset::NONE
    }

    fn end(&self) -> Offset {
        self.0.from
    }

    fn high_watermark(&self) -> Offset {
        self.0.from
    }

    fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.0.last_epoch
    }

    fn end_of_epoch(&self, epoch: LeaderEpoch) -> (LeaderEpoch, Offset) {
        (epoch, self.0.from)
    }
}

/// Translates between the ids of topics here, and their names and ids at the source.
#[derive(Default)]
pub struct Topics {
    at_source: BTreeMap<TopicId, (kafka_protocol::messages::TopicName, TopicId)>,
    by_name: BTreeMap<TopicName, TopicId>,
    by_source_id: BTreeMap<TopicId, TopicId>,
}

impl Topics {
    pub fn add(&mut self, route: &Route) {
        let (name, id) = (&route.partition.id.topic, route.partition.topic_id);
        if let Some((_, before)) = self.at_source.insert(id, (topic_name(name), route.source_id)) {
            self.by_source_id.remove(&before);
        }
        self.by_name.insert(name.clone(), id);
        self.by_source_id.insert(route.source_id, id);
    }

    /// Fetches by name if any topic has no id at the source. With an old `inter.broker.protocol.version`, a broker
    /// offers to fetch by id although its topics have no ids.
    pub fn choose_version(&self, connection: &mut Connection) {
        if self.at_source.values().any(|(_, id)| id.is_zero()) {
            connection.pin_version(FetchRequest::KEY, WITH_NAMES);
        }
    }

    pub fn fetch(
        &self,
        connection: &Connection,
        request: &FetchRequestData,
        pace: &Pace,
        memory: &Part,
    ) -> FetchRequest {
        let compares = compares_epochs(connection);
        let topics = request.partitions.chunk_by(|a, b| a.0.0 == b.0.0).filter_map(|same| {
            let (name, id) = self.at_source.get(&same.first()?.0.0)?;
            let partitions = same.iter().map(|((_, index), wanted)| {
                FetchPartition::default()
                    .with_partition(index.0)
                    .with_fetch_offset(wanted.fetch_offset.0)
                    .with_current_leader_epoch(wanted.leader_epoch.0)
                    .with_last_fetched_epoch(wanted.last_fetched_epoch.filter(|_| compares).map_or(-1, |it| it.0))
                    .with_partition_max_bytes(MAX_PARTITION_BYTES)
            });
            Some(
                FetchTopic::default()
                    .with_topic(name.clone())
                    .with_topic_id(id.0)
                    .with_partitions(partitions.collect()),
            )
        });
        let forgotten = request.forgotten.iter().filter_map(|(topic, index)| {
            let (name, id) = self.at_source.get(topic)?;
            Some(ForgottenTopic::default().with_topic(name.clone()).with_topic_id(id.0).with_partitions(vec![index.0]))
        });
        mirrors_fetch(pace, memory)
            .with_session_id(request.session_id)
            .with_session_epoch(request.epoch)
            .with_topics(topics.collect())
            .with_forgotten_topics_data(forgotten.collect())
    }

    /// Reads from each partition at the given offset, up to the given number of bytes. The fetch uses no session.
    ///
    /// Returns what the caller must charge to `pace`, and the answers. There are none if the source has withheld the
    /// records because of a quota.
    pub async fn read(
        &self,
        connection: &mut Connection,
        wanted: &[(&Route, Offset, usize)],
        pace: &Pace,
        memory: &Division,
    ) -> Result<(Cost, Option<BTreeMap<Key, Fetched>>)> {
        let mut topics = Vec::new();
        for same in wanted.chunk_by(|a, b| a.0.partition.topic_id == b.0.partition.topic_id) {
            let partitions = same.iter().map(|(route, from, bytes)| {
                FetchPartition::default()
                    .with_partition(route.partition.id.partition.0)
                    .with_fetch_offset(from.0)
                    .with_current_leader_epoch(route.source_epoch.0)
                    .with_partition_max_bytes(i32::try_from(*bytes).unwrap_or(i32::MAX))
            });
            let (route, ..) = same[0];
            let topic = FetchTopic::default().with_topic(topic_name(&route.partition.id.topic));
            topics.push(topic.with_topic_id(route.source_id.0).with_partitions(partitions.collect()));
        }
        let part = memory.join();
        let request = mirrors_fetch(pace, &part).with_topics(topics);
        let asked_at = host::clock::monotonic();
        let response = connection.call_with_idle_timeout(&request, 3 * TIMEOUT).await;
        let response = response.map_err(|error| ClientError::Connection(error.to_string()))?;
        client::error::check(response.error_code, None)?;
        let cost = Cost::of(&response);
        if cost.bytes == 0 {
            // The caller will ask again, and a source may answer at once instead of letting the fetch wait.
            host::task::sleep_until(asked_at.plus(client::cluster::RETRY_INTERVAL)).await;
        }
        let partitions = self.partitions(response);
        if partitions.is_empty() && cost.throttle_ms > 0 {
            return Ok((cost, None));
        }
        Ok((cost, Some(partitions.collect_map())))
    }

    pub fn partitions(&self, response: FetchResponse) -> Vec<(Key, Fetched)> {
        let mut found = Vec::new();
        for topic in response.responses {
            let id = match topic.topic.as_str() {
                "" => self.by_source_id.get(&TopicId::from(topic.topic_id)),
                name => self.by_name.get(&TopicName::from(name)),
            };
            let Some(id) = id else { continue };
            for data in topic.partitions {
                found.push(((*id, PartitionIndex(data.partition_index)), fetched(data)));
            }
        }
        found
    }
}

fn fetched(data: PartitionData) -> Fetched {
    let (epoch, end) = (LeaderEpoch(data.diverging_epoch.epoch), Offset(data.diverging_epoch.end_offset));
    Fetched {
        error: data.error_code,
        diverging: if epoch.0 >= 0 { Some((epoch, end)) } else { None },
        start: Offset(data.log_start_offset),
        high_watermark: Offset(data.high_watermark),
        records: data.records.unwrap_or_default(),
    }
}

/// Returns the source's log start offsets, or error codes.
pub async fn starts(
    connection: &mut Connection,
    of: &[&Route],
) -> Result<BTreeMap<TopicPartition, Result<Offset, i16>>> {
    let mut topics = BTreeMap::<&TopicName, Vec<_>>::new();
    for Route { partition, source_epoch, .. } in of {
        let asked = ListOffsetsPartition::default().with_partition_index(partition.id.partition.0);
        topics
            .entry(&partition.id.topic)
            .or_default()
            .push(asked.with_current_leader_epoch(source_epoch.0).with_timestamp(leaders::EARLIEST));
    }
    let topics = topics
        .into_iter()
        .map(|(name, all)| ListOffsetsTopic::default().with_name(topic_name(name)).with_partitions(all))
        .collect();
    let request = ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(topics);
    let mut starts = BTreeMap::new();
    for topic in client::cluster::call(connection, &request, TIMEOUT).await?.topics {
        for it in topic.partitions {
            let start = if it.error_code == 0 { Ok(Offset(it.offset)) } else { Err(it.error_code) };
            starts.insert(TopicPartition::new(topic.name.as_str(), it.partition_index), start);
        }
    }
    Ok(starts)
}
