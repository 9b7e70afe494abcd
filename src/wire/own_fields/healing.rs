//! The fields with which replicas are checked, repaired, compared and elected.

use bytes::Bytes;
use model::{LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId};

use super::OwnField;
use crate::schema;

/// The number of ranges of offsets by which replicas are compared.
pub const DIGESTS: usize = 32;

schema! {
    /// Marks the Fetch request of a broker that repairs its replica. It needs CLUSTER_ACTION, and gets checked batches
    /// from any replica, up to the log end offset.
    message RepairFetch versions 0-0, flexible 0+ {}

    /// Asks for [`ReplicaReports`], in a DescribeLogDirs request.
    message ReplicaQuery versions 0-0, flexible 0+ {
        /// The replicas; if empty, those that are damaged or have been repaired.
        partitions: Vec<PartitionId>, 0+;
        /// If above 0, asks for the producers that the first partition has below this offset. Needs CLUSTER_ACTION.
        producers_below: Offset, 0+;
    }

    /// A partition.
    struct PartitionId {
        /// The topic id.
        topic: TopicId, 0+;
        /// The index.
        partition: PartitionIndex, 0+;
    }

    /// The answer to a [`ReplicaQuery`].
    message ReplicaReports versions 0-0, flexible 0+ {
        /// The replicas whose logs are open.
        replicas: Vec<ReplicaReport>, 0+;
        /// A producer snapshot; empty if none was asked for, or if the replica is not sure of it.
        producers: Bytes, 0+;
    }

    /// The state of one replica.
    struct ReplicaReport {
        /// The name of the topic.
        name: String, 0+;
        /// What the log has.
        log: LogExtent, 0+;
        /// The first offset on the disk.
        local_start: Offset, 0+;
        /// The offset up to which the log is compacted, or -1.
        compacted_upto: Offset, 0+;
        /// True if `cleanup.policy` has `compact`.
        is_compacted: bool, 0+;
        /// True while damage is being examined whose extent is not in `holes` yet.
        is_suspect: bool, 0+;
        /// True if no other replica has led the partition since this one did.
        was_last_leader: bool, 0+;
        /// The first few stretches of missing records.
        holes: Vec<MissingOffsets>, 0+;
        /// The number of repairs since the broker started.
        repairs: i32, 0+;
        /// The time of the last one.
        last_repair: Timestamp, 0+;
        /// The latest check that was ordered.
        verification: Verification, 0+;
    }

    /// What a log has, for a comparison with other replicas.
    struct LogExtent {
        /// The partition.
        id: PartitionId, 0+;
        /// The leader epoch in which the replica leads or follows.
        leader_epoch: LeaderEpoch, 0+;
        /// The log start offset.
        start: Offset, 0+;
        /// The high watermark.
        high_watermark: Offset, 0+;
        /// The log end offset.
        end: Offset, 0+;
        /// The last few leader epochs that have records, oldest first.
        epochs: Vec<EpochStart>, 0+;
        /// True if the log was opened without records that it had taken for committed.
        was_cut: bool, 0+;
        /// True if the log is empty because its records were set aside.
        was_emptied: bool, 0+, tag 0;
    }

    /// The start of a leader epoch.
    struct EpochStart {
        /// The epoch.
        epoch: LeaderEpoch, 0+;
        /// Its first offset.
        start: Offset, 0+;
    }

    /// Offsets whose records a replica has lost.
    struct MissingOffsets {
        /// The first one.
        from: Offset, 0+;
        /// The offset after the last one.
        upto: Offset, 0+;
        /// True if all other replicas have been asked for them in vain.
        is_lost: bool, 0+;
    }

    /// A check of all segments of a replica.
    struct Verification {
        /// The id of its order; 0 if there has been none.
        id: i64, 0+;
        /// The size of the log when it was ordered.
        total_bytes: i64, 0+;
        /// The progress.
        checked_bytes: i64, 0+;
        /// True once it has ended.
        is_done: bool, 0+;
        /// Why it has ended early; empty if it has not.
        failure: String, 0+;
        /// The number of segments that were damaged.
        damaged_segments: i32, 0+;
        /// A hash of the batches that begin in each of [`DIGESTS`] equal parts of the order's offsets.
        digests: Vec<i64>, 0+;
    }

    /// Work for replicas, in an AlterReplicaLogDirs request. The response returns the orders with their error codes.
    message ReplicaOrders versions 0-0, flexible 0+ {
        /// The id of the verifications.
        id: i64, 0+;
        /// Replicas to check, with the offsets to compare.
        verify: Vec<ReplicaOrder>, 0+;
        /// Lost offsets to give up.
        skip: Vec<ReplicaOrder>, 0+;
    }

    /// Offsets of a replica.
    struct ReplicaOrder {
        /// The partition.
        id: PartitionId, 0+;
        /// The first offset.
        from: Offset, 0+;
        /// The offset after the last one.
        upto: Offset, 0+;
        /// The outcome.
        error_code: i16, 0+;
    }

    /// What the controller needs to heal the cluster, in a BrokerHeartbeat request. An empty one in a
    /// BrokerRegistration request announces it.
    message BrokerState versions 0-0, flexible 0+ {
        /// The replicas whose partitions have no leader.
        leaderless: Vec<LogExtent>, 0+;
        /// The usable space of the emptiest log directory, or -1. It is 0 if all are short of space.
        usable_bytes: i64, 0+;
        /// The replication factors that the broker's configuration gives the internal topics.
        internal_topics: Vec<WantedReplicas>, 0+;
    }

    /// The replication factor of a topic.
    struct WantedReplicas {
        /// The name of the topic.
        name: String, 0+;
        /// The number of replicas.
        replicas: i16, 0+;
    }
}

impl PartitionId {
    /// Names a partition.
    pub fn new(topic: TopicId, partition: PartitionIndex) -> Self {
        Self { topic, partition, ..Self::default() }
    }

    /// Returns the topic id and the index.
    pub fn key(&self) -> (TopicId, PartitionIndex) {
        (self.topic, self.partition)
    }
}

impl LogExtent {
    /// Returns what an election compares.
    pub fn summary(&self) -> model::LogSummary {
        let Self { start, high_watermark, end, was_cut, was_emptied, .. } = *self;
        let epochs = self.epochs.iter().map(|it| (it.epoch, it.start)).collect();
        model::LogSummary { start, high_watermark, end, epochs, was_cut, was_emptied }
    }
}

impl ReplicaOrder {
    /// Returns the number of offsets that each digest covers.
    pub fn offsets_per_digest(&self) -> i64 {
        self.upto.0.saturating_sub(self.from.0).max(0) / DIGESTS as i64 + 1
    }
}

impl OwnField for RepairFetch {
    const TAG: i32 = 0x4f81;
}

impl OwnField for ReplicaQuery {
    const TAG: i32 = 0x4f82;
}

impl OwnField for ReplicaReports {
    const TAG: i32 = 0x4f83;
}

impl OwnField for ReplicaOrders {
    const TAG: i32 = 0x4f84;
}

impl OwnField for BrokerState {
    const TAG: i32 = 0x4f85;
}
