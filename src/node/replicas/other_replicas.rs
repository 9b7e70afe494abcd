//! Asks the other replicas of a partition what they have. They may run Apache Kafka, or an older release.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use client::{Address, ChannelBuilder, Pool};
use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::{DescribeLogDirsRequest, FetchRequest};
use model::{NodeId, Offset, TopicPartition};
use replication::follower::TopicIdPartition;
use replication::producers::Producers;
use sorting::Order as _;
use wire::client::ClientRequest;
use wire::own_fields::{self, PartitionId, RepairFetch, ReplicaQuery, ReplicaReport, ReplicaReports};

use crate::metadata_cache::MetadataCache;

/// The longest wait for an answer. It is short, because another replica may be able to answer sooner.
const TIMEOUT_MS: u32 = 5_000;
/// The size of a read for a repair.
pub const READ_BYTES: usize = 1 << 20;

/// How far the replica on a broker is compacted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactedReplica {
    pub broker: NodeId,
    /// The offset up to which the replica is compacted; -1 if the replica is down or damaged, or was never compacted.
    pub upto: Offset,
}

pub struct OtherReplicas {
    metadata: Arc<MetadataCache>,
    pool: Pool,
}

impl OtherReplicas {
    pub fn new(metadata: Arc<MetadataCache>, channel: ChannelBuilder) -> Self {
        Self { pool: Pool::new(format!("broker-{}-repair", metadata.id()), channel), metadata }
    }

    /// Returns the other brokers that have a replica: first the leader, then those in sync, then the rest. Returns
    /// `None` if the partition is unknown.
    pub fn of(&self, (topic, index): TopicIdPartition) -> Option<Vec<NodeId>> {
        let published = self.metadata.published();
        let registered = published.image.topic_by_id(topic)?.partitions.get(&index)?;
        let mut others = Vec::from_iter(registered.replicas.iter().copied().filter(|id| *id != self.metadata.id()));
        others.order_by_key(|id| (*id != registered.leader, !registered.isr.contains(id)));
        Some(others)
    }

    pub async fn call<R: ClientRequest>(&self, node: NodeId, request: &R) -> io::Result<R::Response> {
        let config = self.metadata.config();
        let is_alive = self.metadata.with_image(|image| image.brokers.get(&node).is_some_and(|broker| !broker.fenced));
        let address = self.metadata.address_of(node, &config.listeners.inter_broker).filter(|_| is_alive);
        let (host, port) = address.ok_or_else(|| io::Error::other("the broker is down"))?;
        let timeout = Duration::from_millis(TIMEOUT_MS.min(config.replication.socket_timeout_ms.unsigned_abs()).into());
        self.pool.call(&Address { node, host, port }, request, timeout).await
    }

    async fn query(
        &self,
        node: NodeId,
        key: TopicIdPartition,
        producers_below: Offset,
    ) -> io::Result<Option<ReplicaReports>> {
        let query =
            ReplicaQuery { partitions: vec![PartitionId::new(key.0, key.1)], producers_below, ..Default::default() };
        let request = DescribeLogDirsRequest::default().with_unknown_tagged_fields(own_fields::with(&query));
        Ok(own_fields::get(&self.call(node, &request.with_topics(Some(Vec::new()))).await?.unknown_tagged_fields))
    }

    /// Returns true if a broker reports on its replicas, which Apache Kafka does not. The broker need not have a
    /// replica of this partition.
    pub async fn makes_reports(&self, node: NodeId, key: TopicIdPartition) -> io::Result<bool> {
        Ok(self.query(node, key, Offset(0)).await?.is_some())
    }

    /// Returns the state of a replica; `None` if its broker makes no such reports.
    pub async fn report(&self, node: NodeId, key: TopicIdPartition) -> io::Result<Option<ReplicaReport>> {
        let reports = self.query(node, key, Offset(0)).await?;
        reports.map(|mut it| it.replicas.pop().ok_or_else(|| io::Error::other("the replica is offline"))).transpose()
    }

    /// Returns another replica's producer state for the batches below `offset`. The state is empty if that broker makes
    /// no such reports.
    pub async fn producers_below(&self, node: NodeId, key: TopicIdPartition, offset: Offset) -> io::Result<Producers> {
        match self.query(node, key, offset).await?.filter(|_| offset.0 > 0) {
            Some(it) => {
                Producers::from_snapshot(&it.producers, offset, host::clock::now(), i64::MAX).map_err(io::Error::other)
            }
            None => Ok(Producers::starting_at(offset)),
        }
    }

    /// Returns the sizes of some logs on a broker, in bytes.
    pub async fn sizes(
        &self,
        node: NodeId,
        partitions: &BTreeSet<TopicPartition>,
    ) -> io::Result<BTreeMap<TopicPartition, u64>> {
        let topics = partitions.iter().map(|id| {
            let topic = DescribableLogDirTopic::default().with_topic(client::protocol::topic_name(&id.topic));
            topic.with_partitions(vec![id.partition.0])
        });
        let response = self.call(node, &DescribeLogDirsRequest::default().with_topics(Some(topics.collect()))).await?;
        let mut sizes = BTreeMap::new();
        for topic in response.results.iter().flat_map(|dir| &dir.topics) {
            for log in topic.partitions.iter().filter(|log| !log.is_future_key) {
                let id = TopicPartition::new(topic.name.as_str(), log.partition_index);
                sizes.insert(id, u64::try_from(log.partition_size).unwrap_or(0));
            }
        }
        Ok(sizes)
    }

    /// Reads another replica as a consumer does, but up to its log end offset. `wanted` has the fetch offset, and any
    /// leader epochs to check.
    pub async fn fetch(
        &self,
        node: NodeId,
        key: TopicIdPartition,
        wanted: FetchPartition,
    ) -> io::Result<PartitionData> {
        let wanted = wanted.with_partition(key.1.0).with_partition_max_bytes(READ_BYTES as i32);
        let topic = FetchTopic::default().with_topic_id(key.0.0).with_partitions(vec![wanted]);
        let request = FetchRequest::default().with_unknown_tagged_fields(own_fields::request::<RepairFetch>());
        let mut response = self.call(node, &request.with_topics(vec![topic])).await?;
        response.responses.pop().and_then(|mut topic| topic.partitions.pop()).ok_or(io::ErrorKind::InvalidData.into())
    }

    /// Returns the other replica whose compaction is furthest behind. Also returns the brokers that do not report how
    /// far they have compacted, such as Apache Kafka.
    pub async fn least_compacted(&self, id: &TopicPartition) -> (CompactedReplica, Vec<NodeId>) {
        let key = self.metadata.topic_id(&id.topic).map(|topic| (topic, id.partition));
        let Some((key, others)) = key.and_then(|key| Some((key, self.of(key)?))) else {
            return (CompactedReplica { broker: NodeId::NONE, upto: Offset::NONE }, Vec::new());
        };
        let mut least = CompactedReplica { broker: NodeId::NONE, upto: Offset(i64::MAX) };
        let mut without_report = Vec::new();
        for broker in others {
            let upto = match self.report(broker, key).await {
                Ok(Some(it)) if !it.is_suspect && it.holes.is_empty() => it.compacted_upto,
                Ok(None) => {
                    without_report.push(broker);
                    continue;
                }
                _ => return (CompactedReplica { broker, upto: Offset::NONE }, Vec::new()),
            };
            if upto < least.upto {
                least = CompactedReplica { broker, upto };
            }
        }
        (least, without_report)
    }
}
