//! Group coordination: the offsets topic, classic, consumer (KIP-848), share (KIP-932) and streams groups (KIP-1071).

use crate::key::keys;
use crate::validator::{Validator, any, at_least, between, list};

keys! {
    pub(crate) ROWS;
    "group.coordinator.rebalance.protocols" List "classic,consumer,streams" Validator::List { of: &["consumer", "classic", "share", "streams"], empty: false, null: false }, Medium ReadOnly,
        "Enabled rebalance protocols. The list must include classic.";
    "group.coordinator.threads" Int "4" at_least(1), High ReadOnly,
        "Threads that coordinate groups.";
    "group.coordinator.background.threads" Int "2" at_least(1), High ReadOnly,
        "Threads for long operations of group coordinators, such as matching regular expressions.";
    "group.coordinator.append.linger.ms" Int "-1" at_least(-1), Medium ReadOnly,
        "Time for which the coordinator collects writes into one batch. With -1, writes are collected only while an earlier batch is being committed.";
    "offsets.commit.timeout.ms" Int "5000" at_least(1), High ReadOnly,
        "Maximum time to wait for a write to the offsets topic to reach all in-sync replicas.";
    "offsets.load.buffer.size" Int "5242880" at_least(1), High ReadOnly,
        "Bytes that are read at once while a partition of the offsets topic is loaded.";
    "offsets.topic.replication.factor" Short "3" at_least(1), High ReadOnly,
        "Replication factor of the offsets topic. The topic cannot be created until the cluster has this many brokers.";
    "offsets.topic.num.partitions" Int "50" at_least(1), High ReadOnly,
        "Number of partitions of the offsets topic. Never change it once the topic exists.";
    "offsets.topic.segment.bytes" Int "104857600" at_least(1), High ReadOnly,
        "Segment size of the offsets topic; small segments are compacted and loaded sooner.";
    "offsets.topic.compression.codec" Int "0" any(), High ReadOnly,
        "Codec of the offsets topic by number: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd.";
    "group.coordinator.cached.buffer.max.bytes" Int "1048588" at_least(524288), Medium ClusterWide,
        "Largest buffer that the group coordinator keeps for its next write.";
    "offset.metadata.max.bytes" Int "4096" any(), High ReadOnly,
        "Maximum size of the metadata of a committed offset.";
    "offsets.retention.minutes" Int "10080" at_least(1), High ReadOnly,
        "Retention of committed offsets after the group has become empty, or has unsubscribed from the topic. \
         Unless this is set, an offset stays for up to a year while the log has its records.";
    "offsets.retention.check.interval.ms" Long "600000" at_least(1), High ReadOnly,
        "Interval between checks for expired offsets.";
    "group.min.session.timeout.ms" Int "6000" any(), Medium ReadOnly,
        "Minimum session timeout that members of classic groups can request.";
    "group.max.session.timeout.ms" Int "1800000" any(), Medium ReadOnly,
        "Maximum session timeout that members of classic groups can request.";
    "group.initial.rebalance.delay.ms" Int "3000" any(), Medium ReadOnly,
        "Delay of the first rebalance of an empty classic group, so that more members can join.";
    "group.max.size" Int "2147483647" at_least(1), Medium ReadOnly,
        "Maximum number of members of a classic group.";
    "group.consumer.session.timeout.ms" Int "45000" at_least(1), Medium ReadOnly,
        "Session timeout of consumer groups: without a heartbeat for this time, a member is removed.";
    "group.consumer.min.session.timeout.ms" Int "45000" at_least(1), Medium ReadOnly,
        "Minimum session timeout that can be set for a consumer group.";
    "group.consumer.max.session.timeout.ms" Int "60000" at_least(1), Medium ReadOnly,
        "Maximum session timeout that can be set for a consumer group.";
    "group.consumer.heartbeat.interval.ms" Int "5000" at_least(1), Medium ReadOnly,
        "Heartbeat interval of consumer groups.";
    "group.consumer.min.heartbeat.interval.ms" Int "5000" at_least(1), Medium ReadOnly,
        "Minimum heartbeat interval that can be set for a consumer group.";
    "group.consumer.max.heartbeat.interval.ms" Int "15000" at_least(1), Medium ReadOnly,
        "Maximum heartbeat interval that can be set for a consumer group.";
    "group.consumer.max.size" Int "2147483647" at_least(1), Medium ReadOnly,
        "Maximum number of members of a consumer group.";
    "group.consumer.assignors" List "uniform,range" Validator::List { of: &[], empty: false, null: false }, Medium ReadOnly,
        "Server-side assignors of consumer groups, by name or Java class. The first one is the default.";
    "group.consumer.migration.policy" String "bidirectional" Validator::OneOfAnyCase(&["DISABLED", "DOWNGRADE", "UPGRADE", "BIDIRECTIONAL"]), Medium ReadOnly,
        "Permitted conversions of non-empty groups between the classic and consumer protocols: upgrade, downgrade, bidirectional or disabled.";
    "group.consumer.assignment.interval.ms" Int "1000" at_least(0), Medium ClusterWide,
        "Minimum time between two assignments of a consumer group.";
    "group.consumer.min.assignment.interval.ms" Int "0" at_least(0), Medium ReadOnly,
        "Minimum assignment interval that can be set for a consumer group.";
    "group.consumer.max.assignment.interval.ms" Int "15000" at_least(0), Medium ReadOnly,
        "Maximum assignment interval that can be set for a consumer group.";
    "group.consumer.assignor.offload.enable" Boolean "true" any(), Medium ClusterWide internal,
        "Computes the assignments of consumer groups on background threads.";
    "group.consumer.regex.refresh.interval.ms" Int "600000" at_least(10000), Medium ReadOnly internal,
        "Interval at which the subscribed regular expressions are matched against the topics again.";
    "group.share.session.timeout.ms" Int "45000" at_least(1), Medium ReadOnly,
        "Session timeout of share groups: without a heartbeat for this time, a member is removed.";
    "group.share.min.session.timeout.ms" Int "45000" at_least(1), Medium ReadOnly,
        "Minimum session timeout that can be set for a share group.";
    "group.share.max.session.timeout.ms" Int "60000" at_least(1), Medium ReadOnly,
        "Maximum session timeout that can be set for a share group.";
    "group.share.heartbeat.interval.ms" Int "5000" at_least(1), Medium ReadOnly,
        "Heartbeat interval of share groups.";
    "group.share.min.heartbeat.interval.ms" Int "5000" at_least(1), Medium ReadOnly,
        "Minimum heartbeat interval that can be set for a share group.";
    "group.share.max.heartbeat.interval.ms" Int "15000" at_least(1), Medium ReadOnly,
        "Maximum heartbeat interval that can be set for a share group.";
    "group.share.max.size" Int "200" between(1.0, 1000.0), Medium ReadOnly,
        "Maximum number of members of a share group.";
    "group.share.assignors" List "simple" Validator::List { of: &[], empty: false, null: false }, Medium ReadOnly,
        "Assignor of share groups, by name or Java class. The list must contain exactly one.";
    "group.share.assignment.interval.ms" Int "1000" at_least(0), Medium ClusterWide,
        "Minimum time between two assignments of a share group.";
    "group.share.min.assignment.interval.ms" Int "0" at_least(0), Medium ReadOnly,
        "Minimum assignment interval that can be set for a share group.";
    "group.share.max.assignment.interval.ms" Int "15000" at_least(0), Medium ReadOnly,
        "Maximum assignment interval that can be set for a share group.";
    "group.share.assignor.offload.enable" Boolean "true" any(), Medium ClusterWide internal,
        "Computes the assignments of share groups on background threads.";
    "group.share.initialize.retry.interval.ms" Int "30000" at_least(1), Low ReadOnly internal,
        "Delay before the initialization of a share group's state is retried.";
    "errors.deadletterqueue.auto.create.topics.enable" Boolean "false" any(), Medium ClusterWide,
        "Creates a share group's dead letter queue if the topic does not exist.";
    "errors.deadletterqueue.topic.name.prefix" String "dlq." any(), Medium ClusterWide,
        "The prefix that the name of a dead letter queue must have.";
    "group.streams.session.timeout.ms" Int "45000" at_least(1), Medium ReadOnly,
        "Session timeout of streams groups: without a heartbeat for this time, a member is removed.";
    "group.streams.min.session.timeout.ms" Int "45000" at_least(1), Medium ReadOnly,
        "Minimum session timeout that can be set for a streams group.";
    "group.streams.max.session.timeout.ms" Int "60000" at_least(1), Medium ReadOnly,
        "Maximum session timeout that can be set for a streams group.";
    "group.streams.heartbeat.interval.ms" Int "5000" at_least(1), Medium ReadOnly,
        "Heartbeat interval of streams groups.";
    "group.streams.min.heartbeat.interval.ms" Int "5000" at_least(1), Medium ReadOnly,
        "Minimum heartbeat interval that can be set for a streams group.";
    "group.streams.max.heartbeat.interval.ms" Int "15000" at_least(1), Medium ReadOnly,
        "Maximum heartbeat interval that can be set for a streams group.";
    "group.streams.max.size" Int "2147483647" at_least(1), Medium ReadOnly,
        "Maximum number of members of a streams group.";
    "group.streams.num.standby.replicas" Int "0" at_least(0), Medium ReadOnly,
        "Number of standby replicas of each task.";
    "group.streams.max.standby.replicas" Int "2" at_least(0), Medium ReadOnly,
        "Maximum number of standby replicas that can be set for a streams group.";
    "group.streams.initial.rebalance.delay.ms" Int "3000" at_least(0), Medium ReadOnly,
        "Delay of the first assignment of an empty streams group, so that more members can join.";
    "group.streams.assignment.interval.ms" Int "1000" at_least(0), Medium ClusterWide,
        "Minimum time between two assignments of a streams group.";
    "group.streams.min.assignment.interval.ms" Int "0" at_least(0), Medium ReadOnly,
        "Minimum assignment interval that can be set for a streams group.";
    "group.streams.max.assignment.interval.ms" Int "15000" at_least(0), Medium ReadOnly,
        "Maximum assignment interval that can be set for a streams group.";
    "group.streams.assignors" List "sticky" Validator::List { of: &[], empty: false, null: false }, Medium ReadOnly,
        "The task assignors that streams groups can use. The first is the default.";
    "group.streams.assignor.offload.enable" Boolean "true" any(), Medium ClusterWide internal,
        "Computes the assignments of streams groups on background threads.";
    "group.streams.task.offset.interval.ms" Int "60000" at_least(1), Medium ReadOnly internal,
        "Interval at which members report the offsets of their tasks.";
    "group.streams.min.task.offset.interval.ms" Int "15000" at_least(1), Medium ReadOnly internal,
        "The lowest streams.task.offset.interval.ms that a group can set.";
    "group.streams.num.warmup.replicas" Int "2" at_least(0), Medium ReadOnly internal,
        "Maximum number of warm-up tasks in a streams group.";
    "group.streams.max.warmup.replicas" Int "20" at_least(0), Medium ReadOnly internal,
        "The highest streams.num.warmup.replicas that a group can set.";
    "group.streams.rack.aware.assignment.tags" List "" list(), Low ReadOnly,
        "The client tags that members should have; those without get a warning. The sticky assignor does not use them.";
    "group.streams.topology.description.plugin.class" Class null any(), Medium ReadOnly,
        "The Java class that stores the descriptions of topologies.";
    "group.streams.acceptable.recovery.lag" Long "10000" at_least(0), Medium ReadOnly internal,
        "A member whose state lags by at most this many records counts as caught up.";
}
