//! What brokers notice about their clients. All of these are fields of DescribeCluster.

use model::{Offset, PartitionIndex, Uuid, own_tags};

use super::OwnField;
use crate::schema;

schema! {
    /// A group coordinator asks a leader what lies ahead of committed offsets. Needs ClusterAction.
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
        /// One for each position, in their order.
        answers: Vec<UnreadAnswer>, 0+;
    }

    /// What lies ahead of an offset.
    struct UnreadAnswer {
        /// False if the broker does not lead the partition. The other fields then mean nothing.
        is_known: bool, 0+;
        /// The log start offset.
        start: Offset, 0+;
        /// The last stable offset.
        end: Offset, 0+;
        /// From the position up to here, there are only markers and aborted records.
        skipped_to: Offset, 0+;
        /// True if the search has found a record at `skipped_to`.
        has_record: bool, 0+;
        /// How much of its retention the position has used up, in percent.
        retention_used: i8, 0+;
    }

    /// The groups of a coordinator that need attention, as far as the client may describe them and their topics.
    message GroupWarnings versions 0-0, flexible 0+ {
        /// At most one of each kind for a group.
        warnings: Vec<GroupWarning>, 0+;
        /// The number of further ones. Only for a client that may describe the cluster.
        omitted: i32, 0+;
    }

    /// A warning in the broker's own words, so that a tool can show kinds that it does not know.
    struct GroupWarning {
        /// The group.
        group: String, 0+;
        /// `stalled`, `rebalancing`, `poll_timeout`, `retention` or `lost`.
        kind: String, 0+;
        /// The rest of a sentence that begins with the group.
        message: String, 0+;
        /// The remedy.
        advice: String, 0+;
        /// The topic; empty if the warning is about no partition.
        topic: String, 0+;
        /// The partition.
        partition: PartitionIndex, 0+;
        /// The committed offset.
        offset: Offset, 0+;
        /// The `client.id` of the member; empty if there is none.
        client_id: String, 0+;
        /// The address of the member; empty if there is none.
        host: String, 0+;
        /// True if the group is idle, and was not seen in lasting use.
        is_abandoned: bool, 0+, tag 0;
    }

    /// The clients that have created the most on a broker in the last ten minutes. Needs Describe on the cluster.
    message BusiestClients versions 0-0, flexible 0+ {
        /// The first few of each kind.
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
        /// How many.
        count: i64, 0+;
        /// True if the broker warns of it.
        is_storm: bool, 0+;
    }
}

impl OwnField for UnreadQuery {
    const TAG: i32 = own_tags::UNREAD_QUERY;
}

impl OwnField for UnreadReport {
    const TAG: i32 = own_tags::UNREAD_REPORT;
}

impl OwnField for GroupWarnings {
    const TAG: i32 = own_tags::GROUP_WARNINGS;
}

impl OwnField for BusiestClients {
    const TAG: i32 = own_tags::BUSIEST_CLIENTS;
}
