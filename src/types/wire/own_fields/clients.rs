//! What brokers notice about their clients. All of these messages are tagged fields of DescribeCluster.

use model::{Offset, PartitionIndex, Uuid, own_tags};

use super::OwnField;
use crate::schema;

schema! {
    /// A group coordinator asks a partition leader which records follow the offsets that groups have committed.
    /// Requires the ClusterAction permission.
    message UnreadQuery versions 0-0, flexible 0+ {
        /// The offsets.
        positions: Vec<UnreadPosition>, 0+;
    }

    /// An offset of a partition.
    struct UnreadPosition {
        /// The topic.
        topic_id: Uuid, 0+;
        /// The partition.
        partition: PartitionIndex, 0+;
        /// The offset.
        offset: Offset, 0+;
        /// True if the leader should search its disk for the next record.
        searches: bool, 0+;
    }

    /// The response to an [`UnreadQuery`].
    message UnreadReport versions 0-0, flexible 0+ {
        /// One answer for each position of the query, in the same order.
        answers: Vec<UnreadAnswer>, 0+;
    }

    /// What a partition has after the offset in the query.
    struct UnreadAnswer {
        /// False if the broker does not lead the partition. The other fields then mean nothing.
        is_known: bool, 0+;
        /// The log start offset.
        start: Offset, 0+;
        /// The last stable offset.
        end: Offset, 0+;
        /// Between the offset in the query and this offset, there are only transaction markers and aborted records.
        skipped_to: Offset, 0+;
        /// True if the search has found a record at `skipped_to`.
        has_record: bool, 0+;
        /// How close the segment with `skipped_to` is to deletion by retention, in percent. At 100 it is deleted.
        retention_used: i8, 0+;
        /// The high watermark, which is above `end` while a transaction is open; -1 from a broker of Ottla 0.7.0.
        high_watermark: Offset, 0+, tag 0, default Offset::NONE;
    }

    /// Asks a group coordinator how far groups are behind, in time.
    message TimeLagQuery versions 0-0, flexible 0+ {
        /// The groups.
        groups: Vec<String>, 0+;
    }

    /// The response to a [`TimeLagQuery`]. It is limited to the groups and topics that the client may describe.
    message TimeLagReport versions 0-0, flexible 0+ {
        /// One entry for each group and topic.
        lags: Vec<TopicTimeLag>, 0+;
    }

    /// How far a group was behind in a topic, when its coordinator last asked the leaders.
    struct TopicTimeLag {
        /// The group.
        group: String, 0+;
        /// The topic.
        topic: String, 0+;
        /// The partitions that have a committed offset, and whose leaders have answered.
        partitions: Vec<PartitionTimeLag>, 0+;
        /// True if the group may be behind in a partition that is not listed. Its leader has not answered, or the group
        /// subscribes to the topic, and the partition has records but no committed offset.
        lacks_partitions: bool, 0+, tag 0;
    }

    /// How far a group was behind in a partition.
    struct PartitionTimeLag {
        /// The partition.
        partition: PartitionIndex, 0+;
        /// The committed offset.
        committed: Offset, 0+;
        /// How long the first unread record had been waiting; 0 if there was none.
        lag_ms: i64, 0+;
        /// True if the record may have waited longer, as when it is older than the coordinator's history.
        is_lower_bound: bool, 0+;
    }

    /// The groups of a coordinator that need attention. The list is limited to the groups and topics that the client
    /// may describe.
    message GroupWarnings versions 0-0, flexible 0+ {
        /// The warnings. A group has at most one warning of each kind.
        warnings: Vec<GroupWarning>, 0+;
        /// The number of warnings that were left out. It is only set for a client that may describe the cluster.
        omitted: i32, 0+;
    }

    /// A warning about a group. The broker writes the text, so a tool can also show kinds that it does not know.
    struct GroupWarning {
        /// The group.
        group: String, 0+;
        /// `stalled`, `unowned`, `rebalancing`, `poll_timeout`, `retention` or `lost`.
        kind: String, 0+;
        /// What is wrong, worded as the rest of a sentence whose subject is the group.
        message: String, 0+;
        /// The remedy.
        advice: String, 0+;
        /// The topic; empty if the warning is about no partition.
        topic: String, 0+;
        /// The partition.
        partition: PartitionIndex, 0+;
        /// The committed offset, or else the partition's first offset.
        offset: Offset, 0+;
        /// The `client.id` of the member; empty if there is none.
        client_id: String, 0+;
        /// The address of the member; empty if there is none.
        host: String, 0+;
        /// True if the group is idle, and was not seen in lasting use.
        is_abandoned: bool, 0+, tag 0;
    }

    /// The clients that have created the most producer ids, groups, topics or connections on a broker in the last ten
    /// minutes. Requires the Describe permission on the cluster.
    message BusiestClients versions 0-0, flexible 0+ {
        /// The few busiest clients for each kind of thing that is created.
        clients: Vec<BusyClient>, 0+;
    }

    /// What the clients with one principal and similar client ids have created.
    struct BusyClient {
        /// `producer_ids`, `groups`, `topics` or `connections`.
        kind: String, 0+;
        /// The principal.
        principal: String, 0+;
        /// The `client.id`, with `*` for the parts that differ.
        client_id: String, 0+;
        /// The latest address.
        host: String, 0+;
        /// How many things of this kind the clients have created.
        count: i64, 0+;
        /// True if the count is so high that the broker warns of it (a *storm*).
        is_storm: bool, 0+;
    }
}

impl UnreadAnswer {
    /// Returns the end of all records, including those behind an open transaction if the leader has reported them.
    pub fn end_of_records(&self) -> Offset {
        self.end.max(self.high_watermark)
    }
}

impl TopicTimeLag {
    /// Returns true if the group may be further behind in the topic than the highest lag of `partitions` says.
    pub fn is_lower_bound(&self) -> bool {
        self.lacks_partitions || self.partitions.iter().any(|partition| partition.is_lower_bound)
    }
}

impl OwnField for UnreadQuery {
    const TAG: i32 = own_tags::UNREAD_QUERY;
}

impl OwnField for UnreadReport {
    const TAG: i32 = own_tags::UNREAD_REPORT;
}

impl OwnField for TimeLagQuery {
    const TAG: i32 = own_tags::TIME_LAG_QUERY;
}

impl OwnField for TimeLagReport {
    const TAG: i32 = own_tags::TIME_LAG_REPORT;
}

impl OwnField for GroupWarnings {
    const TAG: i32 = own_tags::GROUP_WARNINGS;
}

impl OwnField for BusiestClients {
    const TAG: i32 = own_tags::BUSIEST_CLIENTS;
}
