//! Asks another broker who leads partitions. A follower's fetch in an old leader epoch is refused with the current
//! leader (KIP-951), and needs no right but the one that replication needs.

use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::messages::FetchRequest;
use model::{LeaderEpoch, NodeId, Offset};
use replication::follower::{FetchRequestData, PartitionRequest, TopicIdPartition};

use super::fetcher_task::{connect_to, deadline};
use super::{Fetchers, request};
use crate::partition::Partition;

/// The time after which another broker had better be asked.
const PATIENCE: Duration = Duration::from_secs(1);
/// The session epoch of a fetch without a session.
const NO_SESSION: i32 = -1;

impl Fetchers {
    /// Returns the partitions that a third broker, or `broker` itself, leads according to `broker`. Returns none if it
    /// does not answer.
    pub(crate) async fn ask_for_leaders(
        &self,
        broker: NodeId,
        partitions: &[Arc<Partition>],
    ) -> Vec<(TopicIdPartition, (NodeId, LeaderEpoch))> {
        let (local, me) = (&*self.local, self.local.metadata.id());
        // Any successor leads in an epoch above 0, so the fetch is refused, and counts as no progress.
        let partitions = partitions.iter().map(|partition| {
            let refused = PartitionRequest {
                fetch_offset: Offset(0),
                log_start: Offset(0),
                leader_epoch: LeaderEpoch(0),
                last_fetched_epoch: None,
            };
            ((partition.topic_id, partition.id.partition), refused)
        });
        let data =
            FetchRequestData { session_id: 0, epoch: NO_SESSION, partitions: partitions.collect(), forgotten: vec![] };
        let fetch = request::fetch(&local.metadata, &data, Some(0));
        let call = async {
            let mut connection = connect_to(local, broker, format!("broker-{me}-handover")).await?;
            connection.call::<FetchRequest>(&fetch, deadline(local)).await
        };
        let Ok(Ok(response)) = host::task::timeout(PATIENCE, call).await else { return Vec::new() };
        let leaders = request::partitions(response).map(|(key, data)| {
            (key, (NodeId(data.current_leader.leader_id.0), LeaderEpoch(data.current_leader.leader_epoch)))
        });
        leaders.filter(|(_, (leader, _))| ![me, NodeId::NONE].contains(leader)).collect()
    }
}
