//! Replication and leader election.

use crate::key::keys;
use crate::validator::{Validator, any, at_least};

keys! {
    pub(crate) ROWS;
    "controller.socket.timeout.ms" Int "30000" any(), Medium ReadOnly,
        "Timeout of requests to controllers.";
    "default.replication.factor" Int "1" any(), Medium ReadOnly,
        "Default replication factor of new topics. If no node sets it, a topic gets a replica on each uncordoned broker, up to three.";
    "replica.lag.time.max.ms" Long "30000" any(), High ReadOnly,
        "Time after which a follower that has not caught up with the leader is removed from the ISR.";
    "replica.socket.timeout.ms" Int "30000" any(), High ReadOnly,
        "Timeout of a follower's requests to the leader. For a fetch, it is the longest pause between the bytes \
         of the response, so a slow link can take longer. Must be at least replica.fetch.wait.max.ms.";
    "replica.socket.receive.buffer.bytes" Int "65536" any(), High ReadOnly,
        "Receive buffer of connections to leaders. Unless this is set explicitly, the operating system sizes it.";
    "replica.fetch.max.bytes" Int "1048576" at_least(0), Medium ReadOnly,
        "Maximum bytes per partition in a follower's fetch. The first batch is returned even if it is larger.";
    "replica.fetch.wait.max.ms" Int "500" any(), High ReadOnly,
        "Maximum time that a follower's fetch waits for new records. Must not exceed replica.lag.time.max.ms.";
    "replica.fetch.backoff.ms" Int "1000" at_least(0), Medium ReadOnly,
        "Delay before a follower fetches a partition again after an error.";
    "replica.fetch.min.bytes" Int "1" any(), High ReadOnly,
        "Minimum bytes in a response to a follower's fetch. The leader waits up to replica.fetch.wait.max.ms for them.";
    "replica.fetch.response.max.bytes" Int "10485760" at_least(0), Medium ReadOnly,
        "Maximum bytes in a response to a follower's fetch. If this is not set, a memory limit may lower it.";
    "num.replica.fetchers" Int "1" at_least(1), High ClusterWide,
        "Connections of a follower to each leader. If it is not set, one for each 8 processors, up to 4. A dynamic update can at most halve or double the described value.";
    "replica.high.watermark.checkpoint.interval.ms" Long "5000" any(), High ReadOnly,
        "Interval at which the high watermarks are written to disk.";
    "fetch.purgatory.purge.interval.requests" Int "1000" any(), Medium ReadOnly,
        "Number of completed fetches after which the purgatory is purged. Kept for compatibility.";
    "producer.purgatory.purge.interval.requests" Int "1000" any(), Medium ReadOnly,
        "Number of completed produce requests after which the purgatory is purged. Kept for compatibility.";
    "delete.records.purgatory.purge.interval.requests" Int "1" any(), Medium ReadOnly,
        "Number of completed DeleteRecords after which the purgatory is purged. Kept for compatibility.";
    "auto.leader.rebalance.enable" Boolean "true" any(), High ReadOnly,
        "Elects preferred leaders automatically.";
    "leader.imbalance.check.interval.seconds" Long "300" at_least(1), High ReadOnly,
        "Interval between checks for partitions that are not led by their preferred leader.";
    "unclean.leader.election.interval.ms" Long "300000" at_least(1), Medium ReadOnly internal,
        "Interval between checks for leaderless partitions that allow an unclean leader election.";
    "unclean.leader.election.enable" Boolean "false" any(), High ClusterWide,
        "Permits the election of a replica that is not in sync if no other is available. Acknowledged records may be lost.";
    "security.inter.broker.protocol" String "PLAINTEXT" Validator::OneOf(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]), Medium ReadOnly,
        "Security protocol between brokers. Cannot be set together with inter.broker.listener.name.";
    "inter.broker.listener.name" String null any(), Medium ReadOnly,
        "Listener that brokers use between themselves. If it is not set, the value of security.inter.broker.protocol is used as the name.";
    "replica.selector.class" String null any(), Medium ReadOnly,
        "Selects the replica that consumers read from (the leader if unset). Supports only RackAwareReplicaSelector.";
    "follower.fetch.last.tiered.offset.enable" Boolean "false" any(), Medium ClusterWide,
        "Lets an empty follower start after the segments in remote storage, instead of copying them.";
}
