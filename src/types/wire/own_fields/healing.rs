//! The fields with which replicas are checked, repaired, compared and elected.

use bytes::Bytes;
use model::{LeaderEpoch, Offset, Origin, PartitionIndex, Timestamp, TopicId, own_tags};

use super::OwnField;
use crate::schema;

/// The number of ranges of offsets by which replicas are compared.
pub const DIGESTS: usize = 32;

schema! {
    /// Marks a Fetch request with which a broker gets records to repair its damaged replica. Such a request needs
    /// CLUSTER_ACTION. Followers may answer it too, not only the leader. The response has verified batches, and may go
    /// up to the log end offset.
    message RepairFetch versions 0-0, flexible 0+ {}

    /// An empty field that a leader adds to a partition in its Fetch response to a follower. It says that the leader
    /// cannot check the end of the follower's log: compaction has removed those offsets from the leader's log, and may
    /// have hidden the start of a later epoch (`storage/log/divergence.rs`).
    message CompactedTail versions 0-0, flexible 0+ {}

    /// Asks for [`ReplicaReports`], in a DescribeLogDirs request.
    message ReplicaQuery versions 0-0, flexible 0+ {
        /// The replicas to report on. An empty list asks for those that are damaged or have been repaired.
        partitions: Vec<PartitionId>, 0+;
        /// If above 0, asks for the state of the first partition's producers below this offset. Needs CLUSTER_ACTION.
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
        /// A producer snapshot; empty if none was asked for, or if the replica is not sure that its snapshot is
        /// correct.
        producers: Bytes, 0+;
    }

    /// The committed records that a broker's replicas have recently lost for good, as after an unclean election. A
    /// DescribeLogDirs response has this field together with `NodeTroubles`.
    message DroppedRecords versions 0-0, flexible 0+ {
        /// The stretches of offsets.
        stretches: Vec<DroppedOffsets>, 0+;
    }

    /// A range of offsets whose records a partition has dropped.
    struct DroppedOffsets {
        /// The name of the topic.
        topic: String, 0+;
        /// The index of the partition.
        partition: PartitionIndex, 0+;
        /// The first offset.
        first: Offset, 0+;
        /// The last offset; -1 if the broker cannot tell how many records were dropped, if any.
        last: Offset, 0+;
        /// When they were dropped.
        timestamp: Timestamp, 0+;
    }

    /// The state of one replica.
    struct ReplicaReport {
        /// The name of the topic.
        name: String, 0+;
        /// The offsets and epochs that the log has.
        log: LogExtent, 0+;
        /// The first offset on the disk.
        local_start: Offset, 0+;
        /// The offset up to which the log is compacted, or -1.
        compacted_upto: Offset, 0+;
        /// True if `cleanup.policy` has `compact`.
        is_compacted: bool, 0+;
        /// True while the replica is examining damage whose extent is not in `holes` yet.
        is_suspect: bool, 0+;
        /// True if no other replica has led the partition since this replica did.
        was_last_leader: bool, 0+;
        /// The first few stretches of missing records.
        holes: Vec<MissingOffsets>, 0+;
        /// The number of repairs since the broker started.
        repairs: i32, 0+;
        /// The time of the last repair.
        last_repair: Timestamp, 0+;
        /// The latest check that was ordered.
        verification: Verification, 0+;
    }

    /// The offsets and epochs that a log has, for a comparison with other replicas.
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
        /// True if the log, when it was opened, lacked records that it had considered committed.
        was_cut: bool, 0+;
        /// True if the log is empty because its records were set aside.
        was_emptied: bool, 0+, tag 0;
        /// Why the log starts where it does, as a [`LogExtent::origin_code`]; 0 from a release that does not tell.
        origin: i8, 0+, tag 1;
        /// If the log has lost records at its end, the offset that it once reached; otherwise 0.
        lost_end: i64, 0+, tag 2;
        /// See [`model::LogSummary::intact_min_isr`]; 0 for none.
        intact_min_isr: i32, 0+, tag 3;
        /// See [`model::LogSummary::was_found_empty`].
        was_found_empty: bool, 0+, tag 4;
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
        /// True if all other replicas have been asked for these records, without success.
        is_lost: bool, 0+;
        /// True while the replica expects to recover these records from a file that its disk has failed to read.
        expects_salvage: bool, 0+, tag 0;
    }

    /// A check of all segments of a replica.
    struct Verification {
        /// The id of the order that started the check; 0 if no check has been ordered.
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
        /// Hashes for comparing this replica with other replicas. The requested range of offsets is divided into
        /// [`DIGESTS`] equal parts, and each hash covers the batches that begin in one part.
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

    /// A field of a BrokerHeartbeat request, with the state that the controller needs to elect leaders for offline
    /// partitions and to place replicas. A broker announces that it will send this field by putting an empty one into
    /// its BrokerRegistration request.
    message BrokerState versions 0-0, flexible 0+ {
        /// The replicas whose partitions have no leader.
        leaderless: Vec<LogExtent>, 0+;
        /// The usable space of the emptiest log directory, or -1. It is 0 if all are short of space.
        usable_bytes: i64, 0+;
        /// The replication factors that the broker's configuration gives the internal topics.
        internal_topics: Vec<WantedReplicas>, 0+;
        /// True if a listener has never obtained the keys that verify OAuth tokens, so its clients cannot log in.
        lacks_oauth_keys: bool, 0+, tag 0;
    }

    /// The replicas that the controller adds to internal topics, in a ListPartitionReassignments response.
    message ReplicaHealing versions 0-0, flexible 0+ {
        /// The topics to which the controller adds replicas, each with the target number of replicas.
        topics: Vec<WantedReplicas>, 0+;
        /// The brokers that can take a replica.
        brokers: Vec<i32>, 0+;
    }

    /// A broker's *doubts*, in a BrokerHeartbeat request: its report of replicas that may lack committed records. A
    /// broker also sends this field to get [`Rulings`].
    message Doubts versions 0-0, flexible 0+ {
        /// The sender's own replicas that have lost records, although they are in the ISR or are eligible leader
        /// replicas.
        short: Vec<PartitionId>, 0+;
        /// The sender's follower replicas that object to a truncation, because their leaders lack committed records.
        objections: Vec<LogExtent>, 0+;
    }

    /// The controller's decisions about replicas that may lack committed records, which a broker has reported in
    /// [`Doubts`]. A controller that understands such reports puts this field into each heartbeat response to an Ottla
    /// broker.
    message Rulings versions 0-0, flexible 0+ {
        /// The objecting followers that may keep their records. The request's other objecting followers must truncate.
        upheld: Vec<PartitionId>, 0+;
        /// The replicas that must delete records before they are elected.
        starts: Vec<RequiredStart>, 0+;
    }

    /// The log start offset of another replica, up to which a replica must delete records before it is elected.
    struct RequiredStart {
        /// The partition.
        id: PartitionId, 0+;
        /// The leader epoch in which the partition has no leader.
        leader_epoch: LeaderEpoch, 0+;
        /// The offset.
        start: Offset, 0+;
    }

    /// The replication factor of a topic. Do not use the tag 0: brokers of Ottla 0.7.0 send an unused flag there.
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
    /// Returns the value of the field `origin`.
    pub fn origin_code(origin: Origin) -> i8 {
        match origin {
            Origin::New => 1,
            Origin::Trimmed => 2,
            Origin::Skipped => 3,
        }
    }

    /// Returns what an election compares.
    pub fn summary(&self) -> model::LogSummary {
        let origins = [Origin::New, Origin::Trimmed, Origin::Skipped];
        // The two flags do not say how much is lost, so assume at least one record.
        let is_short = self.was_cut || self.was_emptied;
        model::LogSummary {
            start: self.start,
            high_watermark: self.high_watermark,
            end: self.end,
            epochs: self.epochs.iter().map(|it| (it.epoch, it.start)).collect(),
            origin: origins.into_iter().find(|origin| Self::origin_code(*origin) == self.origin),
            lost_end: is_short.then_some(Offset(self.lost_end.max(self.end.0.saturating_add(1)))),
            intact_min_isr: usize::try_from(self.intact_min_isr).ok().filter(|count| *count > 0),
            was_found_empty: self.was_found_empty,
        }
    }
}

impl ReplicaOrder {
    /// Returns the number of offsets that each digest covers.
    pub fn offsets_per_digest(&self) -> i64 {
        self.upto.0.saturating_sub(self.from.0).max(0) / DIGESTS as i64 + 1
    }
}

impl OwnField for CompactedTail {
    const TAG: i32 = own_tags::COMPACTED_TAIL;
}

impl OwnField for RepairFetch {
    const TAG: i32 = own_tags::REPAIR_FETCH;
}

impl OwnField for ReplicaQuery {
    const TAG: i32 = own_tags::REPLICA_QUERY;
}

impl OwnField for ReplicaReports {
    const TAG: i32 = own_tags::REPLICA_REPORTS;
}

impl OwnField for DroppedRecords {
    const TAG: i32 = own_tags::DROPPED_RECORDS;
}

impl OwnField for ReplicaOrders {
    const TAG: i32 = own_tags::REPLICA_ORDERS;
}

impl OwnField for BrokerState {
    const TAG: i32 = own_tags::BROKER_STATE;
}

impl OwnField for ReplicaHealing {
    const TAG: i32 = own_tags::REPLICA_HEALING;
}

impl OwnField for Doubts {
    const TAG: i32 = own_tags::DOUBTS;
}

impl OwnField for Rulings {
    const TAG: i32 = own_tags::RULINGS;
}
