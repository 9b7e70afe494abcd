//! Reads as a member of a share group (KIP-932, `ShareConsumerImpl`).
//!
//! The consumer acknowledges a record as accepted after it has delivered the record to its sink. Delivery is at least
//! once: if a leader does not get the acknowledgement in time, it hands the record out again. Each such attempt counts
//! towards the record's delivery limit, so the consumer never asks for more records than it is going to deliver.

mod acquired;
mod member;
mod session;

use std::collections::{BTreeMap, BTreeSet};

use host::clock::{Instant, monotonic};
use host::task::{BoxFuture, JoinSet};
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use model::{ErrorCode, PartitionIndex, TopicId, TopicName, TopicPartition, Uuid};
use sorting::Order as _;
use wire::messages::share_fetch::PartitionData;

use super::group::Sink;
use crate::cluster::{Cluster, RETRY_INTERVAL};
use crate::error::{self, ClientError};
use crate::leaders;
use crate::protocol::topic_name;
use member::{Identity, Member};
use session::Session;

/// The most records that one fetch asks for (`max.poll.records`).
const MAX_RECORDS: u64 = 500;

/// A partition, as the requests of share groups name it.
type Key = (TopicId, PartitionIndex);

/// A consumer in a share group.
pub struct ShareConsumer {
    cluster: Cluster,
    identity: Identity,
    member: Member,
    topics: Vec<String>,
    names: BTreeMap<TopicId, TopicName>,
    assigned: BTreeSet<Key>,
    /// The leader of each partition that has one.
    leaders: BTreeMap<Key, i32>,
    /// True if the leaders must be looked up before the next request.
    is_stale: bool,
    /// When the fetches of a partition began to fail.
    failing: BTreeMap<Key, Instant>,
    idle: BTreeMap<i32, Session>,
    /// The leaders with a request in flight, and the number of records that each was asked for.
    busy: BTreeMap<i32, u64>,
    /// The leader that was last asked for records. If only a few are wanted, the leaders take turns.
    last_asked: i32,
    rounds: JoinSet<Round>,
    on_unacknowledged: fn(&ClientError),
}

/// The outcome of the acknowledgements for a leader, and of the fetch that follows them.
struct Round {
    leader: i32,
    /// The partitions that were fetched.
    partitions: BTreeSet<Key>,
    acknowledged: Result<(), ClientError>,
    fetched: Result<(Session, Vec<(Key, PartitionData)>), ClientError>,
}

impl ShareConsumer {
    /// Joins a share group that reads `topics`. Heartbeats use the separate client `heartbeats`, so that they do not
    /// wait for other requests. `on_unacknowledged` is called when an acknowledgement fails, which means that records
    /// that were already delivered may be delivered again.
    pub fn join(
        cluster: Cluster,
        heartbeats: Cluster,
        group: String,
        topics: Vec<String>,
        on_unacknowledged: fn(&ClientError),
    ) -> Self {
        let identity = Identity { group, member: host::random::uuid().to_string() };
        Self {
            cluster,
            member: Member::join(heartbeats, identity.clone(), &topics),
            identity,
            topics,
            names: BTreeMap::new(),
            assigned: BTreeSet::new(),
            leaders: BTreeMap::new(),
            is_stale: false,
            failing: BTreeMap::new(),
            idle: BTreeMap::new(),
            busy: BTreeMap::new(),
            last_asked: -1,
            rounds: JoinSet::new(),
            on_unacknowledged,
        }
    }

    /// Delivers records until `remaining` of them are delivered or the sink is closed. Cancel safe: a record is
    /// acknowledged only after the sink has flushed it. Call [`ShareConsumer::leave`] afterwards.
    ///
    /// # Errors
    /// The group or a partition cannot be read, or the sink fails.
    pub async fn consume<S: Sink>(&mut self, mut remaining: u64, sink: &mut S) -> Result<(), S::Error> {
        while remaining > 0 {
            self.send(remaining).await?;
            let lacks_leaders = self.busy.is_empty() && !self.assigned.is_empty();
            let round = tokio::select! {
                biased;
                assigned = self.member.assigned() => {
                    self.assigned = assigned?;
                    self.failing.retain(|key, _| self.assigned.contains(key));
                    self.is_stale = true;
                    continue;
                }
                Some(round) = self.rounds.join_next() => round,
                () = host::task::sleep(RETRY_INTERVAL), if lacks_leaders => continue,
            };
            let round = round.map_err(|error| ClientError::Connection(error.to_string()))?;
            if !self.deliver(round, &mut remaining, sink)? {
                break;
            }
        }
        Ok(())
    }

    /// Starts a round with each leader that has none, if there is something to acknowledge or to fetch.
    async fn send(&mut self, remaining: u64) -> Result<(), ClientError> {
        if self.is_stale
            && let Err(error) = self.find_leaders().await
        {
            self.retry(self.assigned.clone(), error)?;
        }
        let mut by_leader = BTreeMap::<i32, BTreeSet<Key>>::new();
        for key in &self.assigned {
            by_leader.entry(self.leaders.get(key).copied().unwrap_or(-1)).or_default().insert(*key);
        }
        if let Some(leaderless) = by_leader.remove(&-1) {
            self.retry(leaderless, leaders::no_leader())?;
        }
        let portion = remaining.div_ceil(by_leader.len().max(1) as u64).min(MAX_RECORDS);
        // A former leader may still wait for acknowledgements.
        self.idle.keys().for_each(|leader| _ = by_leader.entry(*leader).or_default());
        let mut due: Vec<_> = by_leader.into_iter().filter(|(leader, _)| !self.busy.contains_key(leader)).collect();
        due.order_by_key(|(leader, _)| *leader <= self.last_asked);
        for (leader, partitions) in due {
            let unclaimed = remaining.saturating_sub(self.busy.values().sum());
            let wanted = if partitions.is_empty() { 0 } else { portion.min(unclaimed) };
            if wanted > 0 || self.idle.get(&leader).is_some_and(Session::has_accepted) {
                self.start_round(leader, partitions, wanted).await;
            } else if partitions.is_empty() {
                self.idle.remove(&leader);
            }
        }
        Ok(())
    }

    async fn start_round(&mut self, leader: i32, mut partitions: BTreeSet<Key>, wanted: u64) {
        let timeout = self.cluster.patience.for_response();
        let session: BoxFuture<'static, Result<Session, ClientError>> = match self.idle.remove(&leader) {
            Some(session) => Box::pin(std::future::ready(Ok(session))),
            None => {
                let (connecting, identity) = (self.cluster.start_connecting(leader).await, self.identity.clone());
                Box::pin(async move { connecting.await.map(|connection| Session::new(connection, identity, timeout)) })
            }
        };
        self.busy.insert(leader, wanted);
        if wanted > 0 {
            self.last_asked = leader;
        } else {
            partitions.clear();
        }
        let is_retry = partitions.iter().any(|key| self.failing.contains_key(key));
        self.rounds.spawn(async move {
            if is_retry {
                host::task::sleep(RETRY_INTERVAL).await;
            }
            let mut session = match session.await {
                Ok(session) => session,
                Err(error) => return Round { leader, partitions, acknowledged: Ok(()), fetched: Err(error) },
            };
            let acknowledged = session.acknowledge().await;
            let fetched = if wanted > 0 { session.fetch(&partitions, wanted as i32).await } else { Ok(Vec::new()) };
            Round { leader, partitions, acknowledged, fetched: fetched.map(|fetched| (session, fetched)) }
        });
    }

    /// Looks up the partition leaders. A deleted topic is not an error: the coordinator will remove it from the
    /// assignment, and until then the other topics must still be read.
    async fn find_leaders(&mut self) -> Result<(), ClientError> {
        let topics = self.topics.iter().map(|name| MetadataRequestTopic::default().with_name(Some(topic_name(name))));
        let request = MetadataRequest::default().with_topics(Some(topics.collect()));
        let response = self.cluster.metadata(&request.with_allow_auto_topic_creation(false)).await?;
        self.leaders.clear();
        for topic in &response.topics {
            let id = Uuid(topic.topic_id);
            self.names.insert(id, leaders::name(topic));
            let led = topic.partitions.iter().filter(|partition| partition.leader_id.0 >= 0);
            self.leaders.extend(led.map(|it| ((id, PartitionIndex(it.partition_index)), it.leader_id.0)));
        }
        self.is_stale = false;
        Ok(())
    }

    /// Passes the records of a round to the sink. Returns false if the sink is closed.
    fn deliver<S: Sink>(&mut self, round: Round, remaining: &mut u64, sink: &mut S) -> Result<bool, S::Error> {
        let Round { leader, mut partitions, acknowledged, fetched } = round;
        self.busy.remove(&leader);
        if let Err(error) = &acknowledged {
            (self.on_unacknowledged)(error);
        }
        let (mut session, fetched) = match fetched {
            Ok(fetched) => fetched,
            Err(error) => return Ok(self.retry(partitions, error).map(|()| true)?),
        };
        let mut delivered = Vec::new();
        for (key, data) in fetched {
            let Some(name) = self.names.get(&key.0) else { continue };
            let partition = TopicPartition::new(name.clone(), key.1);
            if let Err(error) = error::check(data.error_code, Some(&format!("partition {partition}"))) {
                partitions.remove(&key);
                self.retry([key], error)?;
                continue;
            }
            delivered.push((key, acquired::visit(partition, data, remaining, |record| sink.write(record))?));
        }
        self.failing.retain(|key, _| !partitions.contains(key));
        let is_open = sink.flush()?;
        if is_open {
            delivered.into_iter().for_each(|(key, offsets)| session.accept(key, offsets));
        }
        self.idle.insert(leader, session);
        Ok(is_open)
    }

    /// Schedules a retry of the `failed` partitions, after a backoff and a lookup of the leaders.
    ///
    /// # Errors
    /// Returns `error` if it is not retriable, or a partition has failed for too long.
    fn retry(&mut self, failed: impl IntoIterator<Item = Key>, error: ClientError) -> Result<(), ClientError> {
        use ErrorCode as E;
        let of_sessions =
            [E::ShareSessionNotFound, E::InvalidShareSessionEpoch, E::ShareSessionLimitReached, E::FencedStateEpoch];
        if !error.is_transient() && !of_sessions.into_iter().any(|code| error.is(code)) {
            return Err(error);
        }
        for key in failed.into_iter().filter(|key| self.assigned.contains(key)) {
            let since = *self.failing.entry(key).or_insert_with(monotonic);
            if self.cluster.is_outage_too_long(since) {
                return Err(error);
            }
        }
        self.is_stale = true;
        Ok(())
    }

    /// Accepts the last records that were delivered, releases all others, and leaves the group.
    ///
    /// # Errors
    /// The last acknowledgements have failed, or the coordinator does not respond.
    pub async fn leave(&mut self) -> Result<(), ClientError> {
        let idle = std::mem::take(&mut self.idle).into_values().map(Session::close);
        let mut results = futures_util::future::join_all(idle).await;
        while let Some(round) = self.rounds.join_next().await {
            let round = round.map_err(|error| ClientError::Connection(error.to_string()))?;
            results.push(round.acknowledged);
            if let Ok((session, _)) = round.fetched {
                results.push(session.close().await);
            }
        }
        results.push(self.member.leave().await);
        results.into_iter().collect()
    }
}
