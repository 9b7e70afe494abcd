//! Transactions and idempotent producers: the state topic, timeouts, expiration.

use crate::key::keys;
use crate::validator::{any, at_least};

keys! {
    pub(crate) ROWS;
    "transaction.state.log.min.isr" Int "2" at_least(1), High ReadOnly,
        "min.insync.replicas of the transactions topic. Unless this key or the cluster's min.insync.replicas is set, it is 1 for two replicas.";
    "transaction.state.log.load.buffer.size" Int "5242880" at_least(1), High ReadOnly,
        "Bytes that are read at once while a partition of the transactions topic is loaded.";
    "transaction.state.log.replication.factor" Short "3" at_least(1), High ReadOnly,
        "Replication factor of the transactions topic. The topic cannot be created until the cluster has this many brokers.";
    "transaction.state.log.num.partitions" Int "50" at_least(1), High ReadOnly,
        "Number of partitions of the transactions topic. Never change it once the topic exists.";
    "transaction.state.log.segment.bytes" Int "104857600" at_least(1), High ReadOnly,
        "Segment size of the transactions topic; small segments are compacted and loaded sooner.";
    "transaction.partition.verification.enable" Boolean "true" any(), Low ClusterWide,
        "Verifies with the coordinator that a partition is in a transaction before that transaction writes to it.";
    "producer.id.expiration.ms" Int "86400000" at_least(1), Low ClusterWide,
        "Time after which the state of an inactive idempotent producer is removed from a partition. It is retained while a transaction is open.";
    "producer.id.expiration.check.interval.ms" Int "600000" at_least(1), Low ReadOnly internal,
        "Interval between removals of expired producers from partitions.";
    "transactional.id.expiration.ms" Int "604800000" at_least(1), High ReadOnly,
        "Time after which an inactive transactional id expires.";
    "transaction.max.timeout.ms" Int "900000" at_least(1), High ReadOnly,
        "Maximum transaction timeout that producers can request.";
    "transaction.abort.timed.out.transaction.cleanup.interval.ms" Int "10000" at_least(1), Low ReadOnly,
        "Interval between checks for transactions that have timed out and must be aborted.";
    "transaction.remove.expired.transaction.cleanup.interval.ms" Int "3600000" at_least(1), Low ReadOnly,
        "Interval between removals of expired transactional ids.";
    "transaction.two.phase.commit.enable" Boolean "false" any(), Low ReadOnly,
        "Lets transactions take part in an external two-phase commit. Such transactions never time out.";
}
