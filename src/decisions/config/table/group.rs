//! Group configs (`GroupConfig`).

use crate::key::keys;
use crate::validator::{Validator, any, at_least, list};

keys! {
    pub(crate) ROWS;
    "consumer.session.timeout.ms" Int "45000" at_least(1), Medium Resource,
        "If a member sends no heartbeat for this long, it is removed from the group.";
    "consumer.heartbeat.interval.ms" Int "5000" at_least(1), Medium Resource,
        "Heartbeat interval of the members.";
    "consumer.assignment.interval.ms" Int "1000" at_least(0), Medium Resource,
        "Minimum time between assignment updates in this consumer group.";
    "consumer.assignor.offload.enable" Boolean "true" any(), Medium Resource internal,
        "Computes the assignments of consumer groups on background threads.";
    "share.session.timeout.ms" Int "45000" at_least(1), Medium Resource,
        "If a member sends no heartbeat for this long, it is removed from the share group.";
    "share.heartbeat.interval.ms" Int "5000" at_least(1), Medium Resource,
        "Heartbeat interval of the share group's members.";
    "share.record.lock.duration.ms" Int "30000" at_least(1000), Medium Resource,
        "Duration of the lock on a delivered record. Afterwards the record can be delivered to another member.";
    "share.delivery.count.limit" Int "5" at_least(2), Medium Resource,
        "Maximum number of deliveries of a record.";
    "share.partition.max.record.locks" Int "2000" at_least(100), Medium Resource,
        "Maximum number of locked records of a partition.";
    "share.auto.offset.reset" String "latest" Validator::OffsetReset, Medium Resource,
        "Start offset in partitions new to the group: latest, earliest, or by_duration:<ISO 8601 duration>.";
    "share.isolation.level" String "read_uncommitted" Validator::OneOf(&["read_committed", "read_uncommitted"]), Medium Resource,
        "Isolation level: with read_committed, records are delivered only after their transaction commits.";
    "share.renew.acknowledge.enable" Boolean "true" any(), Medium Resource,
        "Permits members to renew the lock on a record.";
    "share.assignment.interval.ms" Int "1000" at_least(0), Medium Resource,
        "Minimum time between assignment updates in this share group.";
    "share.assignor.offload.enable" Boolean "true" any(), Medium Resource internal,
        "Computes the assignments of share groups on background threads.";
    "streams.session.timeout.ms" Int "45000" at_least(1), Medium Resource,
        "If a member sends no heartbeat for this long, it is removed from the streams group.";
    "streams.heartbeat.interval.ms" Int "5000" at_least(1), Medium Resource,
        "Heartbeat interval of the streams group's members.";
    "streams.num.standby.replicas" Int "0" at_least(0), Medium Resource,
        "Number of standby replicas of each task.";
    "streams.initial.rebalance.delay.ms" Int "3000" at_least(0), Medium Resource,
        "Time to wait for more members to join an empty streams group before its first rebalance.";
    "streams.assignment.interval.ms" Int "1000" at_least(0), Medium Resource,
        "Minimum time between assignment updates in this streams group.";
    "streams.assignor.offload.enable" Boolean "true" any(), Medium Resource internal,
        "Computes the assignments of streams groups on background threads.";
    "streams.task.offset.interval.ms" Int "60000" at_least(1), Medium Resource internal,
        "Interval at which members report the offsets of their tasks.";
    "streams.num.warmup.replicas" Int "2" at_least(0), Medium Resource internal,
        "Maximum number of warm-up tasks in a streams group.";
    "streams.rack.aware.assignment.tags" List "" list(), Low Resource,
        "The client tags that members should have; those without get a warning. The sticky assignor does not use them.";
    "streams.acceptable.recovery.lag" Long "10000" at_least(0), Medium Resource internal,
        "A member whose state lags by at most this many records counts as caught up.";
    "streams.assignor.name" String null any(), Medium Resource,
        "The task assignor of this streams group: one of group.streams.assignors.";
    "errors.deadletterqueue.topic.name" String "" any(), Medium Resource,
        "The share group's dead letter queue; empty for none.";
    "errors.deadletterqueue.copy.record.enable" Boolean "false" any(), Medium Resource,
        "Copies the key, value and headers of a record to the dead letter queue.";
}
