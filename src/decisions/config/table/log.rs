//! Logs on disk: directories, rolling, retention, flushing, timestamps. Topics can override most of these keys.

use crate::key::keys;
use crate::validator::{Validator, any, at_least};

keys! {
    pub(crate) ROWS;
    "num.partitions" Int "1" at_least(1), Medium ReadOnly,
        "Default number of partitions of new topics.";
    "log.dir" List "/tmp/kafka-logs" Validator::List { of: &[], empty: false, null: false }, High ReadOnly,
        "Log directories, used if log.dirs is not set.";
    "log.dirs" List null Validator::List { of: &[], empty: false, null: true }, High ReadOnly,
        "Log directories, comma separated, ideally one per disk. The default is the value of log.dir.";
    "cordoned.log.dirs" List "" Validator::List { of: &[], empty: true, null: true }, Medium PerBroker,
        "Log directories that get no new partitions, comma separated; * means all of them.";
    "log.segment.bytes" Int "1073741824" at_least(1048576), High ClusterWide,
        "Size at which a segment is full. Topics override it with segment.bytes.";
    "log.roll.ms" Long null any(), High ClusterWide,
        "Age at which a segment is rolled even if it is not full. The default is the value of log.roll.hours. Topics override it with segment.ms.";
    "log.roll.hours" Int "168" at_least(1), High ReadOnly,
        "Like log.roll.ms, in hours. Used if log.roll.ms is not set.";
    "log.roll.jitter.ms" Long null any(), High ClusterWide,
        "Maximum random reduction of the age at which a segment is rolled. The default is the value of log.roll.jitter.hours.";
    "log.roll.jitter.hours" Int "0" at_least(0), High ReadOnly,
        "Like log.roll.jitter.ms, in hours. Used if log.roll.jitter.ms is not set.";
    "log.retention.ms" Long null any(), High ClusterWide,
        "Age at which a segment is deleted; -1 is unlimited. If it is not set, log.retention.minutes or log.retention.hours applies. Topics override it with retention.ms.";
    "log.retention.minutes" Int null any(), High ReadOnly,
        "Like log.retention.ms, in minutes. Used if log.retention.ms is not set.";
    "log.retention.hours" Int "168" any(), High ReadOnly,
        "Like log.retention.ms, in hours. Used if neither log.retention.ms nor log.retention.minutes is set.";
    "log.retention.bytes" Long "-1" any(), High ClusterWide,
        "Size of a partition above which its oldest segments are deleted; -1 is unlimited. Topics override it with retention.bytes.";
    "log.retention.check.interval.ms" Long "300000" at_least(1), Medium ReadOnly,
        "Interval between checks for segments to delete.";
    "log.cleanup.policy" List "delete" Validator::List { of: &["compact", "delete"], empty: true, null: false }, Medium ClusterWide,
        "Treatment of old segments: delete, compact, or both; an empty list retains them. Topics override it with cleanup.policy.";
    "log.index.size.max.bytes" Int "10485760" at_least(4), Medium ClusterWide,
        "Maximum size of an offset index. A segment is rolled when its index is full. Topics override it with segment.index.bytes.";
    "log.index.interval.bytes" Int "4096" at_least(0), Medium ClusterWide,
        "Bytes of log between two entries of the offset index. Topics override it with index.interval.bytes.";
    "log.flush.interval.messages" Long "9223372036854775807" at_least(1), High ClusterWide,
        "Number of records after which a partition is flushed to disk. Topics override it with flush.messages. Unless either is set, acks=all waits for a flush if the leader is alone in its ISR.";
    "log.segment.delete.delay.ms" Long "60000" at_least(0), High ClusterWide,
        "Delay before the files of a deleted segment are removed, because they may still be read. Topics override it with file.delete.delay.ms.";
    "log.flush.scheduler.interval.ms" Long "9223372036854775807" any(), High ReadOnly,
        "Interval between checks for logs that are due for a flush.";
    "log.flush.interval.ms" Long null any(), High ClusterWide,
        "Maximum time before a record is flushed to disk. The default is the value of log.flush.scheduler.interval.ms. Topics override it with flush.ms.";
    "log.flush.offset.checkpoint.interval.ms" Int "60000" at_least(0), High ReadOnly,
        "Interval at which the recovery points of the logs are written. After a crash, each log is recovered from its recovery point.";
    "log.flush.start.offset.checkpoint.interval.ms" Int "60000" at_least(0), High ReadOnly,
        "Interval at which the log start offsets are written.";
    "log.preallocate" Boolean "false" any(), Medium ClusterWide,
        "Preallocates the file of a new segment. Topics override it with preallocate.";
    "num.recovery.threads.per.data.dir" Int "2" at_least(1), High ClusterWide,
        "Threads per log directory for loading logs at startup. If it is not set, a node uses all its processors. Unlike in Kafka, it does not limit how many logs are flushed at once at shutdown.";
    "auto.create.topics.enable" Boolean "true" any(), High ReadOnly,
        "Creates missing topics when a client requests their metadata and permits the creation.";
    "min.insync.replicas" Int "1" at_least(1), High ClusterWide,
        "Minimum number of in-sync replicas, including the leader, to produce with acks=all. Topics can override it. If unset, it becomes 2 when a new cluster gets its third broker.";
    "log.message.timestamp.type" String "CreateTime" Validator::OneOf(&["CreateTime", "LogAppendTime"]), Medium ClusterWide,
        "Timestamp of records: that of the producer (CreateTime) or of the broker (LogAppendTime). Topics override it with message.timestamp.type.";
    "log.message.timestamp.before.max.ms" Long "9223372036854775807" at_least(0), Medium ClusterWide,
        "Maximum time by which a record's timestamp may be earlier than the broker's clock. Topics override it with message.timestamp.before.max.ms.";
    "log.message.timestamp.after.max.ms" Long "3600000" at_least(0), Medium ClusterWide,
        "Maximum time by which a record's timestamp may be later than the broker's clock. Topics override it with message.timestamp.after.max.ms.";
    "create.topic.policy.class.name" Class null any(), Low ReadOnly,
        "Java class of the policy that can reject new topics. Used by controllers.";
    "alter.config.policy.class.name" Class null any(), Low ReadOnly,
        "Java class of the policy that can reject changes of configurations. Used by controllers.";
    "log.dir.failure.timeout.ms" Long "30000" at_least(1), Low ReadOnly,
        "Time within which the controller must acknowledge the failure of a log directory. Otherwise the broker shuts down.";
    "log.initial.task.delay.ms" Long "30000" at_least(0), Low ReadOnly internal,
        "Delay between startup and the first run of the log maintenance tasks. For tests.";
}
