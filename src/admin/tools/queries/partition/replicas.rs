//! Questions and orders for single replicas. Only brokers of Ottla understand them.

use std::collections::BTreeMap;

use client::admin::log_dirs::{self, Query};
use client::cluster::Cluster;
use kafka_protocol::messages::AlterReplicaLogDirsRequest;
use model::{ErrorCode, PartitionIndex, TopicId};
use serde::Serialize;
use sorting::Collect as _;
use wire::own_fields::{self, MissingOffsets, PartitionId, ReplicaOrders, ReplicaQuery, ReplicaReport, ReplicaReports};

use super::state::PartitionState;
use crate::frame::error::{self, ToolError};

/// A range of offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Offsets {
    /// The first offset.
    pub first: i64,
    /// The last offset.
    pub last: i64,
}

impl From<&MissingOffsets> for Offsets {
    fn from(hole: &MissingOffsets) -> Self {
        Self { first: hole.from.0, last: hole.upto.0.saturating_sub(1) }
    }
}

impl std::fmt::Display for Offsets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{}", self.first, self.last)
    }
}

type OfBroker = Result<BTreeMap<(TopicId, PartitionIndex), ReplicaReport>, ToolError>;

/// What the running brokers have said about their replicas.
pub struct Reports(BTreeMap<i32, OfBroker>);

pub fn id_of(partition: &PartitionState) -> PartitionId {
    PartitionId::new(partition.topic_id, PartitionIndex(partition.partition))
}

fn unsupported() -> ToolError {
    ToolError::kafka(ErrorCode::UnsupportedVersion, "the broker runs Apache Kafka, or an older release of Ottla")
}

impl Reports {
    /// Asks all replicas of `partitions`.
    pub async fn read(cluster: &mut Cluster, partitions: &[&PartitionState]) -> Result<Self, ToolError> {
        let running = cluster.broker_ids().await?;
        let mut queries = Vec::new();
        for broker in partitions.iter().flat_map(|it| &it.replicas).filter(|id| running.contains(id)).collect_set() {
            let partitions = partitions.iter().filter(|it| it.replicas.contains(broker)).map(|it| id_of(it)).collect();
            let fields = own_fields::with(&ReplicaQuery { partitions, ..Default::default() });
            queries.push((*broker, Query { fields, ..Query::of(&[]) }));
        }
        let all = log_dirs::describe_each(cluster, queries.iter().map(|(broker, query)| (*broker, query)).collect());
        let reports = all.await.into_iter().map(|(broker, dirs)| {
            let reports = dirs.map_err(ToolError::from).and_then(|dirs| {
                own_fields::get::<ReplicaReports>(&dirs.response.unknown_tagged_fields).ok_or_else(unsupported)
            });
            (broker, reports.map(|all| all.replicas.into_iter().map(|it| (it.log.id.key(), it)).collect_map()))
        });
        Ok(Self(reports.collect_map()))
    }

    /// Returns the report of one replica, or why there is none.
    pub fn of(&self, partition: &PartitionState, broker: i32) -> Result<&ReplicaReport, ToolError> {
        let down = || ToolError::kafka(ErrorCode::BrokerNotAvailable, "the broker is down");
        let reports = self.0.get(&broker).ok_or_else(down)?.as_ref().map_err(Clone::clone)?;
        let offline = || ToolError::kafka(ErrorCode::KafkaStorageError, "the replica is offline");
        reports.get(&id_of(partition).key()).ok_or_else(offline)
    }

    /// Returns the replicas that have reported, in the order of the assignment.
    pub fn all<'a>(&'a self, partition: &'a PartitionState) -> impl Iterator<Item = (i32, &'a ReplicaReport)> {
        partition.replicas.iter().filter_map(|broker| Some((*broker, self.of(partition, *broker).ok()?)))
    }
}

/// Sends orders to a broker, and returns the first error among their outcomes.
pub async fn order(cluster: &mut Cluster, broker: i32, orders: &ReplicaOrders) -> Result<(), ToolError> {
    let request = AlterReplicaLogDirsRequest::default().with_unknown_tagged_fields(own_fields::with(orders));
    let response = cluster.call_broker(broker, &request).await?;
    let done: ReplicaOrders = own_fields::get(&response.unknown_tagged_fields).ok_or_else(unsupported)?;
    done.verify.iter().chain(&done.skip).try_for_each(|order| error::check(order.error_code, None))
}
