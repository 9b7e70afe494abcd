//! Delivery limits and record locks of share groups (KIP-932).

use crate::key::keys;
use crate::validator::{any, at_least, between};

keys! {
    pub(crate) ROWS;
    "group.share.delivery.count.limit" Int "5" between(2.0, 10.0), Medium ReadOnly,
        "Maximum number of deliveries of a record to a share group.";
    "group.share.max.delivery.count.limit" Int "10" between(5.0, 25.0), Medium ReadOnly,
        "Maximum value of the group config share.delivery.count.limit.";
    "group.share.min.delivery.count.limit" Int "2" between(2.0, 5.0), Medium ReadOnly,
        "Minimum value of the group config share.delivery.count.limit.";
    "group.share.record.lock.duration.ms" Int "30000" between(1000.0, 3600000.0), Medium ReadOnly,
        "Duration of a share group's lock on a delivered record. Afterwards the record can be delivered to another member.";
    "group.share.min.record.lock.duration.ms" Int "15000" between(1000.0, 30000.0), Medium ReadOnly,
        "Minimum lock duration that can be set for a share group.";
    "group.share.max.record.lock.duration.ms" Int "60000" between(30000.0, 3600000.0), Medium ReadOnly,
        "Maximum lock duration that can be set for a share group.";
    "group.share.partition.max.record.locks" Int "2000" between(100.0, 10000.0), Medium ReadOnly,
        "Maximum number of records that a share group can lock per partition.";
    "group.share.max.partition.max.record.locks" Int "4000" between(2000.0, 10000.0), Medium ReadOnly,
        "Maximum value of the group config share.partition.max.record.locks.";
    "group.share.min.partition.max.record.locks" Int "100" between(100.0, 2000.0), Medium ReadOnly,
        "Minimum value of the group config share.partition.max.record.locks.";
    "share.fetch.purgatory.purge.interval.requests" Int "1000" any(), Medium ReadOnly,
        "Number of completed share fetches after which the purgatory is purged. Kept for compatibility.";
    "group.share.max.share.sessions" Int "2000" at_least(1), Medium ReadOnly,
        "Maximum number of share sessions of this broker. Must be at least group.share.max.size.";
    "group.share.persister.class.name" String "org.apache.kafka.server.share.persister.DefaultStatePersister" any(), Medium ReadOnly internal,
        "Java class that persists the state of share groups. For tests.";
    "group.share.dlq.manager.class.name" String "org.apache.kafka.server.share.dlq.DefaultShareGroupDLQManager" any(), Medium ReadOnly internal,
        "The Java class that writes to dead letter queues.";
}
