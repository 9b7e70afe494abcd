//! Tells this broker's coordinators which records its logs have, so that no commit outlives its records.

use std::sync::Arc;

use machine::own_logs::OwnLogs;
use model::{LeaderEpoch, Offset, PartitionIndex, TopicId};
use replicas::{Partition, ReplicaManager};
use replication::validate::Writers;

/// The logs of this broker.
pub struct BrokerLogs(pub Arc<ReplicaManager>);

impl BrokerLogs {
    /// Returns true if the metadata lists no other replica. No other broker can then have further records, even while
    /// the partition has no leader, as during a start. Its next leader epoch will begin where this log ends now.
    fn is_only_replica(&self, replica: &Partition) -> bool {
        let metadata = &self.0.metadata;
        let published = metadata.published();
        let Some(topic) = published.image.topic_by_id(replica.topic_id) else { return false };
        topic.partitions.get(&replica.id.partition).is_some_and(|it| it.replicas == [metadata.id()])
    }

    /// Returns a replica that is online, and that leads or is the only one.
    fn own_replica(&self, topic: TopicId, partition: PartitionIndex) -> Option<Arc<Partition>> {
        let replica = self.0.partitions.get(topic, partition)?;
        let is_own = replica.is_leader() || self.is_only_replica(&replica);
        (is_own && !replica.log().is_offline()).then_some(replica)
    }
}

impl OwnLogs for BrokerLogs {
    fn unsynced_epoch(&self, topic: TopicId, partition: PartitionIndex, next: Offset) -> Option<LeaderEpoch> {
        let replica = self.own_replica(topic, partition)?;
        let log = replica.log();
        if next <= log.recovery_point() || next > log.end_offset() {
            return None;
        }
        // No consumer has read above the high watermark, and any failover may replace those records. The only replica
        // has no failover, and its high watermark is out of date after a crash.
        if next > log.high_watermark() && !self.is_only_replica(&replica) {
            return None;
        }
        log.epoch_at(next.plus(-1))
    }

    fn end_of_epoch(&self, topic: TopicId, partition: PartitionIndex, epoch: LeaderEpoch) -> Option<Offset> {
        let replica = self.own_replica(topic, partition)?;
        // A mirror copies the lost records again, to the same offsets.
        if replica.writers() != Writers::Clients {
            return None;
        }
        // This empty log only stands in for a folder that is missing, and that the operator may put back.
        let log = replica.log();
        if log.end_offset() == Offset(0) && self.0.logs.had_vanished(topic, partition) {
            return None;
        }
        let (_, end) = log.end_offset_for_epoch(epoch);
        if end != Offset::NONE {
            return Some(end);
        }
        // All records of the log are older than `epoch`. The only replica has then lost the newer ones. Any other
        // leader may have been replaced by a broker that has them.
        self.is_only_replica(&replica).then(|| log.end_offset())
    }
}
