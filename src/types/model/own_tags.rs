//! The tags of all fields that Ottla adds to Kafka's messages and records (KIP-482). Apache Kafka ignores them.
//!
//! Never change or reuse a tag, because other releases read these numbers, also from disk. Each tag is far above
//! Kafka's own tags, which count up from 0, and has the same meaning in all messages. A test in `wire::own_fields`
//! checks both.
//!
//! To ask for a field in a response, a client normally puts the same tag in its request. Some fields have separate tags
//! for the request and the response instead.

macro_rules! own_tags {
    ($($name:ident = $tag:literal, $about:literal;)*) => {
        $(#[doc = $about] pub const $name: i32 = $tag;)*

        /// All tags, with their names.
        pub const ALL: &[(&str, i32)] = &[$((stringify!($name), $name)),*];
    };
}

own_tags! {
    UNREAD_QUERY = 0x4f40, "DescribeCluster request: what lies ahead of committed offsets.";
    UNREAD_REPORT = 0x4f41, "DescribeCluster response: the answer to that.";
    GROUP_WARNINGS = 0x4f42, "DescribeCluster: the groups that need attention.";
    BUSIEST_CLIENTS = 0x4f43, "DescribeCluster: the clients that create the most.";
    TRAFFIC_QUERY = 0x4f44, "DescribeCluster request: the bytes that clients write and read.";
    TRAFFIC_REPORT = 0x4f45, "DescribeCluster response: the answer to that.";
    TIME_LAG_QUERY = 0x4f58, "DescribeCluster request: how far groups are behind, in time.";
    TIME_LAG_REPORT = 0x4f59, "DescribeCluster response: the answer to that.";
    LASTING_USE = 0x4f5a, "An offset's record in `__consumer_offsets`: the group has been committing for a long time.";
    UNSYNCED_EPOCH = 0x4f5b,
        "A record of a group's progress: the leader epoch of the last consumed record, which was not synced yet.";
    OMITTED_TOPICS = 0x4f5f,
        "A group in OffsetFetch and DescribeShareGroupOffsets: whether ACLs hide some of its offsets.";
    CONNECTED_CLIENTS = 0x4f60, "DescribeCluster: the clients that are connected to a broker.";
    TOPIC_USE_QUERY = 0x4f61, "DescribeCluster request: when topics were last written and read.";
    TOPIC_USE_REPORT = 0x4f62, "DescribeCluster response: the answer to that.";
    SCAN = 0x4f63, "Fetch request: a tool inspects the records, which does not count as a use of their topic.";
    APPLIED_OFFSET = 0x4f74, "Envelope response: the last metadata offset that the controller has applied.";
    GROUP_HISTORY = 0x4f75, "The APIs that describe groups: why a group has rebalanced.";
    TOPIC_PRODUCERS = 0x4f76, "DescribeProducers: the clients that write to a topic.";
    REMOTE_LOG = 0x4f78, "DescribeLogDirs: the part of a partition that is in remote storage.";
    LATER_EPOCH = 0x4f79, "A segment's record in `__remote_log_metadata`: a leader epoch after the segment.";
    BROKER_REPORT = 0x4f80, "DescribeCluster: a broker's activity, for the console's charts.";
    REPAIR_FETCH = 0x4f81, "Fetch request: the sender repairs its replica.";
    REPLICA_QUERY = 0x4f82, "DescribeLogDirs request: the replicas to report on.";
    REPLICA_REPORTS = 0x4f83, "DescribeLogDirs response: the state of those replicas.";
    REPLICA_ORDERS = 0x4f84, "AlterReplicaLogDirs: replicas to verify, and offsets to skip.";
    BROKER_STATE = 0x4f85,
        "BrokerHeartbeat and BrokerRegistration requests: what the controller needs to heal the cluster.";
    DOUBTS = 0x4f88, "BrokerHeartbeat request: replicas that lack committed records.";
    RULINGS = 0x4f89, "BrokerHeartbeat response: the answer to those doubts.";
    DIRECTORY_SHORTAGES = 0x4f8a,
        "Fetch and BrokerHeartbeat requests, and DescribeLogDirs: the log directories that are low on space.";
    DROPPED_RECORDS = 0x4f8d, "DescribeLogDirs response: the committed records that were dropped.";
    REPLICA_HEALING = 0x4f8f, "ListPartitionReassignments: the replicas that the controller adds to internal topics.";
    IN_FLIGHT = 0x4f90, "DescribeCluster: the records that the members of a share group hold.";
    NODE_TROUBLES = 0x4fa0, "DescribeLogDirs and DescribeQuorum: a node's lasting failures and warnings.";
    REGISTRY = 0x4fb0,
        "DescribeCluster: a call to the schema registry, and its answer. BrokerRegistration: the broker has one.";
    PRINCIPAL_GROUPS = 0x4fb1, "The principal in an Envelope request: its groups.";
    IGNORED_REGISTRY_CALL = 0x4fb2, "DescribeCluster response: why a forwarded call to the schema registry was ignored.";
    FILE_DEFAULTS = 0x4fb8, "BrokerRegistration request: the defaults for topics in the broker's file.";
    MIRROR = 0x4fc0,
        "The messages of mirrors, and the mark on their requests and on their records in `__consumer_offsets`.";
    CONFIRMED_QUORUM = 0x4fd0, "DescribeQuorum request: a majority must confirm the high watermark.";
    COMPACTED_TAIL = 0x4fd8, "A partition in a Fetch response: compaction has removed the end of the diverging epoch.";
    STOPPING_BROKER = 0x4fe4, "Fetch between brokers: the sender is shutting down.";
    PLANNED_HANDOVERS = 0x4fe5, "BrokerHeartbeat: the partitions whose leadership is about to move.";
    IDENTITY_CHECK = 0x4fe8, "ApiVersions: a controller compares the cluster and node ids with its own.";
    UNREACHED_BROKERS = 0x4fe9, "BrokerHeartbeat request: the brokers that the sender has yet to reach.";
    AWAITS_PEERS = 0x4fea, "BrokerHeartbeat response: another broker has yet to reach this one.";
    PING = 0x4feb, "ApiVersions request: a broker tells a controller that it runs.";
    PONG = 0x4fec, "ApiVersions response: the answer to a ping.";
    INTER_BROKER_LOGIN = 0x4ff2, "DescribeCluster: the SCRAM user as which a broker logs in to the others.";
    RECENT_REFUSALS = 0x4ff4, "DescribeCluster: the clients that a broker has refused last.";
    RECENT_AUDIT = 0x4ff5, "DescribeCluster and DescribeQuorum: the latest lines of a node's audit log.";
    CONTROLLERS_AUDIT = 0x4ff6, "DescribeCluster: the same for the controllers that are no brokers.";
}
