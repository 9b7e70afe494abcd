//! Topic configs (`LogConfig`), and the two lists of throttled replicas.

use crate::key::keys;
use crate::validator::{Validator, any, at_least, between};

keys! {
    pub(crate) ROWS;
    "segment.bytes" Int "1073741824" at_least(1048576), Medium Resource,
        "Size at which a segment is full. Retention and compaction work on whole segments.";
    "segment.ms" Long "604800000" at_least(1), Medium Resource,
        "Age at which a segment is rolled even if it is not full, so that retention and compaction can reach it.";
    "segment.jitter.ms" Long "0" at_least(0), Medium Resource,
        "Maximum random time subtracted from segment.ms, so that segments are not rolled at the same time.";
    "segment.index.bytes" Int "10485760" at_least(4), Medium Resource,
        "Maximum size of an offset index. A segment is rolled when its index is full.";
    "flush.messages" Long "9223372036854775807" at_least(1), Medium Resource,
        "Number of records after which the partition is flushed to disk. Any value that is set, even the default, turns off the flush that acks=all waits for while a leader is alone in its ISR.";
    "flush.ms" Long "9223372036854775807" at_least(0), Medium Resource,
        "Maximum time before a record is flushed to disk. Prefer replication for durability.";
    "retention.bytes" Long "-1" any(), Medium Resource,
        "Size of a partition above which its oldest segments are deleted; -1 means no limit.";
    "retention.ms" Long "604800000" at_least(-1), Medium Resource,
        "Age at which a segment is deleted; -1 means never.";
    "max.message.bytes" Int "1048588" at_least(0), Medium Resource,
        "Largest record batch that is accepted, in bytes, after compression.";
    "max.decompressed.message.bytes" Int "2147483639" between(1.0, 2147483639.0), Medium Resource,
        "Maximum size of a record of a compressed batch, after decompression.";
    "index.interval.bytes" Int "4096" at_least(0), Medium Resource,
        "Bytes of log between two entries of the offset index. Smaller values make lookups faster and the index larger.";
    "delete.retention.ms" Long "86400000" at_least(0), Medium Resource,
        "Retention of tombstones and transaction markers after compaction, so that consumers see them.";
    "min.compaction.lag.ms" Long "0" at_least(0), Medium Resource,
        "Minimum age of a record before it is compacted.";
    "max.compaction.lag.ms" Long "9223372036854775807" at_least(1), Medium Resource,
        "Maximum time before a record becomes eligible for compaction.";
    "file.delete.delay.ms" Long "60000" at_least(0), Medium Resource,
        "Delay before the files of a deleted segment are removed, because they may still be read.";
    "min.cleanable.dirty.ratio" Double "0.5" between(0.0, 1.0), Medium Resource,
        "Fraction of the log that must be uncompacted before it is compacted.";
    "cleanup.policy" List "delete" Validator::List { of: &["compact", "delete"], empty: true, null: false }, Medium Resource,
        "Treatment of old segments: delete, compact, or both; an empty list retains them.";
    "unclean.leader.election.enable" Boolean "false" any(), Medium Resource,
        "Permits electing an out-of-sync replica as leader as a last resort. Acknowledged records may be lost.";
    "min.insync.replicas" Int "1" at_least(1), Medium Resource,
        "Minimum number of in-sync replicas, including the leader, for produce requests with acks=all.";
    "compression.type" String "producer" Validator::OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]), Medium Resource,
        "Compression of this topic's stored batches: producer keeps the producer's codec; otherwise gzip, snappy, lz4, zstd or uncompressed.";
    "compression.gzip.level" Int "-1" Validator::GzipLevel, Medium Resource,
        "Compression level if compression.type is gzip; -1 is the codec's own default.";
    "compression.lz4.level" Int "9" between(1.0, 17.0), Medium Resource,
        "Compression level if compression.type is lz4.";
    "compression.zstd.level" Int "3" between(-131072.0, 22.0), Medium Resource,
        "Compression level if compression.type is zstd; negative levels are faster.";
    "preallocate" Boolean "false" any(), Medium Resource,
        "Preallocates the file of a new segment.";
    "message.timestamp.type" String "CreateTime" Validator::OneOf(&["CreateTime", "LogAppendTime"]), Medium Resource,
        "Timestamp of records: that of the producer (CreateTime) or of the broker (LogAppendTime).";
    "message.timestamp.before.max.ms" Long "9223372036854775807" at_least(0), Medium Resource,
        "Maximum time by which a record's timestamp may be earlier than the broker's clock. No effect with LogAppendTime.";
    "message.timestamp.after.max.ms" Long "3600000" at_least(0), Medium Resource,
        "Maximum time by which a record's timestamp may be later than the broker's clock. No effect with LogAppendTime.";
    "leader.replication.throttled.replicas" List "" Validator::ThrottledReplicas, Medium Resource,
        "Replicas that are throttled on the leader side, as partition:broker, comma separated; * means all.";
    "follower.replication.throttled.replicas" List "" Validator::ThrottledReplicas, Medium Resource,
        "Replicas that are throttled on the follower side, as partition:broker, comma separated; * means all.";
    "remote.storage.enable" Boolean "false" any(), Medium Resource,
        "Copies sealed segments of this topic to remote storage.";
    "local.retention.ms" Long "-2" at_least(-2), Medium Resource,
        "Local retention time of segments that were copied to remote storage; -2 uses retention.ms.";
    "local.retention.bytes" Long "-2" at_least(-2), Medium Resource,
        "Local retention size of a partition whose segments were copied to remote storage; -2 uses retention.bytes.";
    "remote.log.copy.disable" Boolean "false" any(), Medium Resource,
        "Stops copying segments to remote storage. Those that were copied can still be read.";
    "remote.copy.lag.ms" Long "0" at_least(-1), Medium Resource,
        "Minimum age of a segment before it is copied to remote storage; -1 for as late as local retention allows.";
    "remote.copy.lag.bytes" Long "-1" at_least(-1), Medium Resource,
        "Bytes that must follow a segment before it is copied to remote storage; -1 for as many as local retention allows.";
    "remote.log.delete.on.disable" Boolean "false" any(), Medium Resource,
        "Deletes the remote segments when remote storage is disabled for this topic.";
    "errors.deadletterqueue.group.enable" Boolean "false" any(), Medium Resource,
        "Permits share groups to use this topic as their dead letter queue.";
    "internal.segment.bytes" Int null any(), Medium Resource internal,
        "Segment size that may be below the usual minimum. For tests.";
}
