//! The share coordinator, which keeps the state of share groups in its own topic.

use crate::key::keys;
use crate::validator::{any, at_least, between};

keys! {
    pub(crate) ROWS;
    "share.coordinator.state.topic.num.partitions" Int "50" at_least(1), High ReadOnly,
        "Number of partitions of the share group state topic. Never change it once the topic exists.";
    "share.coordinator.state.topic.replication.factor" Short "3" at_least(1), High ReadOnly,
        "Replication factor of the share group state topic. The topic cannot be created until the cluster has this many brokers. Unless this key is set, offsets.topic.replication.factor applies.";
    "share.coordinator.state.topic.min.isr" Short "2" at_least(1), High ReadOnly,
        "min.insync.replicas of the share group state topic. Unless this key or the topic's replication factor is set, it is 1 for fewer than three replicas.";
    "share.coordinator.state.topic.segment.bytes" Int "104857600" at_least(1), High ReadOnly,
        "Segment size of the share group state topic.";
    "share.coordinator.threads" Int "1" at_least(1), Medium ReadOnly,
        "Number of threads of the share coordinator.";
    "share.coordinator.snapshot.update.records.per.snapshot" Int "500" between(0.0, 500.0), Medium ReadOnly,
        "Number of updates of a share partition's state between two snapshots.";
    "share.coordinator.load.buffer.size" Int "5242880" at_least(1), High ReadOnly,
        "Bytes that are read at once while a partition of the share group state topic is loaded.";
    "share.coordinator.state.topic.compression.codec" Int "0" any(), High ReadOnly,
        "Codec of the share group state topic by number: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd.";
    "share.coordinator.append.linger.ms" Int "-1" at_least(-1), Medium ReadOnly,
        "Time for which the share coordinator collects writes into one batch. With -1, writes are collected \
         only while an earlier batch is being committed.";
    "share.coordinator.write.timeout.ms" Int "5000" at_least(1), High ReadOnly,
        "Maximum time to wait for a write of share group state to reach all in-sync replicas.";
    "share.coordinator.state.topic.prune.interval.ms" Int "300000" at_least(1), Low ReadOnly internal,
        "Interval at which obsolete records are deleted from the share group state topic.";
    "share.coordinator.cold.partition.snapshot.interval.ms" Int "300000" at_least(1), Low ReadOnly internal,
        "Interval at which snapshots of inactive share partitions are written, so that older records can be deleted.";
    "share.coordinator.cached.buffer.max.bytes" Int "1048588" at_least(524288), Medium ClusterWide,
        "Largest buffer that the share coordinator keeps for its next write.";
}
