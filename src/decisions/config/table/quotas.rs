//! Configuration keys for quota measurement windows and for replication throttles (KIP-73).

use crate::key::keys;
use crate::validator::{any, at_least};

keys! {
    pub(crate) ROWS;
    "quota.window.num" Int "11" at_least(1), Low ReadOnly,
        "Number of samples for client quotas.";
    "replication.quota.window.num" Int "11" at_least(1), Low ReadOnly,
        "Number of samples for replication throttles.";
    "alter.log.dirs.replication.quota.window.num" Int "11" at_least(1), Low ReadOnly,
        "Number of samples for the throttle of moves between log directories.";
    "controller.quota.window.num" Int "11" at_least(1), Low ReadOnly,
        "Number of samples for controller mutation quotas.";
    "quota.window.size.seconds" Int "1" at_least(1), Low ReadOnly,
        "Duration of a sample for client quotas, in seconds.";
    "replication.quota.window.size.seconds" Int "1" at_least(1), Low ReadOnly,
        "Duration of a sample for replication throttles, in seconds.";
    "alter.log.dirs.replication.quota.window.size.seconds" Int "1" at_least(1), Low ReadOnly,
        "Duration of a sample for the throttle of moves between log directories, in seconds.";
    "controller.quota.window.size.seconds" Int "1" at_least(1), Low ReadOnly,
        "Duration of a sample for controller mutation quotas, in seconds.";
    "client.quota.callback.class" Class null any(), Low ReadOnly,
        "Java class that computes client quotas, overriding the configured quotas.";
}

keys! {
    /// Replication throttles, which can only be set dynamically (`QuotaConfig.brokerQuotaConfigs`).
    pub(crate) BROKER_DYNAMIC;
    "leader.replication.throttled.rate" Long "9223372036854775807" at_least(0), Medium ClusterWide,
        "Maximum rate at which this broker, as a leader, sends data for throttled replicas, in bytes per second.";
    "follower.replication.throttled.rate" Long "9223372036854775807" at_least(0), Medium ClusterWide,
        "Maximum rate at which this broker, as a follower, fetches data for throttled replicas, in bytes per second.";
    "replica.alter.log.dirs.io.max.bytes.per.second" Long "9223372036854775807" at_least(0), Medium ClusterWide,
        "Maximum rate at which this broker moves replicas between its log directories, in bytes per second.";
}
