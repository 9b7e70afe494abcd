//! Tiered storage (KIP-405): remote storage and metadata managers, thread pools, quotas.

use crate::key::keys;
use crate::validator::{Validator, any, at_least, between};

keys! {
    pub(crate) ROWS;
    "remote.log.storage.system.enable" Boolean "false" any(), Medium ReadOnly,
        "Switches tiered storage on for this node: full segments may then be copied to a remote store.";
    "remote.log.storage.manager.impl.prefix" String "rsm.config." Validator::NonEmpty, Medium ReadOnly,
        "Settings with this prefix are handed to the plug-in that stores segments remotely.";
    "remote.log.metadata.manager.impl.prefix" String "rlmm.config." Validator::NonEmpty, Medium ReadOnly,
        "Settings with this prefix are handed to the plug-in that stores the metadata of remote segments.";
    "remote.log.storage.manager.class.name" String null Validator::NonEmpty, Medium ReadOnly,
        "The plug-in that stores segments remotely, as a Java class name.";
    "remote.log.storage.manager.class.path" String null any(), Medium ReadOnly,
        "Class path of the RemoteStorageManager.";
    "remote.log.metadata.manager.class.name" String "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager" Validator::NonEmpty, Medium ReadOnly,
        "The plug-in that stores the metadata of remote segments, as a Java class name.";
    "remote.log.metadata.manager.class.path" String null any(), Medium ReadOnly,
        "Class path of the RemoteLogMetadataManager.";
    "remote.log.metadata.manager.listener.name" String null Validator::NonEmpty, Medium ReadOnly,
        "The listener of this broker that the plug-in for remote metadata connects to, if it needs one.";
    "remote.log.metadata.custom.metadata.max.bytes" Int "128" at_least(0), Low ReadOnly,
        "Maximum size of the custom metadata that a storage plug-in may attach to a segment. If it is exceeded, the remote copy is deleted.";
    "remote.log.index.file.cache.total.size.bytes" Long "1073741824" at_least(1), Low ClusterWide,
        "Disk space for the local cache of remote segment indexes.";
    "remote.log.index.file.cache.ttl.ms" Long "900000" at_least(-1), Low ReadOnly internal,
        "Time after which an unused index of a remote segment is removed from the local cache; -1 is unlimited.";
    "remote.log.manager.thread.pool.size" Int "2" at_least(1), Medium ReadOnly,
        "Deprecated: use remote.log.manager.follower.thread.pool.size.";
    "remote.log.manager.copier.thread.pool.size" Int "10" at_least(1), Medium ClusterWide,
        "Threads that copy segments to the remote store.";
    "remote.log.manager.expiration.thread.pool.size" Int "10" at_least(1), Medium ClusterWide,
        "Threads that delete expired segments from the remote store.";
    "remote.log.manager.follower.thread.pool.size" Int "2" at_least(1), Medium ClusterWide,
        "Threads with which followers track the highest offset that the leader has uploaded.";
    "remote.log.manager.task.interval.ms" Long "30000" at_least(1), Low ReadOnly,
        "Interval between checks for segments to copy to remote storage, or to delete there.";
    "remote.log.manager.task.retry.backoff.ms" Long "500" at_least(1), Low ReadOnly internal,
        "Initial backoff before a failed remote task is retried.";
    "remote.log.manager.task.retry.backoff.max.ms" Long "30000" at_least(1), Low ReadOnly internal,
        "Maximum backoff before a failed remote task is retried.";
    "remote.log.manager.task.retry.jitter" Double "0.2" between(0.0, 0.5), Low ReadOnly internal,
        "Random jitter of the retry backoff of remote tasks, as a fraction.";
    "remote.log.reader.threads" Int "10" at_least(1), Medium ClusterWide,
        "Threads that read remote segments for consumers.";
    "remote.log.reader.max.pending.tasks" Int "100" at_least(1), Medium ReadOnly,
        "Maximum number of queued remote reads. Further fetches wait.";
    "log.local.retention.ms" Long "-2" at_least(-2), Medium ClusterWide,
        "Local retention time of segments that were copied to remote storage; -2 means that log.retention.ms applies.";
    "log.local.retention.bytes" Long "-2" at_least(-2), Medium ClusterWide,
        "Local retention size of a partition whose segments were copied to remote storage; -2 means that log.retention.bytes applies.";
    "log.remote.copy.lag.ms" Long "0" at_least(-1), Medium ClusterWide,
        "Minimum age of a segment before it is copied to remote storage; -1 for as late as local retention allows.";
    "log.remote.copy.lag.bytes" Long "-1" at_least(-1), Medium ClusterWide,
        "Bytes that must follow a segment before it is copied to remote storage; -1 for as many as local retention allows.";
    "remote.log.manager.copy.max.bytes.per.second" Long "9223372036854775807" at_least(1), Medium ClusterWide,
        "Maximum rate of the uploads to remote storage, in bytes per second.";
    "remote.log.manager.copy.quota.window.num" Int "11" at_least(1), Medium ReadOnly,
        "Number of samples for the upload rate.";
    "remote.log.manager.copy.quota.window.size.seconds" Int "1" at_least(1), Medium ReadOnly,
        "Duration of a sample for the upload rate, in seconds.";
    "remote.log.manager.fetch.max.bytes.per.second" Long "9223372036854775807" at_least(1), Medium ClusterWide,
        "Maximum rate of the downloads from remote storage, in bytes per second.";
    "remote.log.manager.fetch.quota.window.num" Int "11" at_least(1), Medium ReadOnly,
        "Number of samples for the download rate.";
    "remote.log.manager.fetch.quota.window.size.seconds" Int "1" at_least(1), Medium ReadOnly,
        "Duration of a sample for the download rate, in seconds.";
    "remote.fetch.max.wait.ms" Int "500" at_least(1), Medium ClusterWide,
        "Maximum time that a fetch waits for remote data.";
    "remote.list.offsets.request.timeout.ms" Long "30000" at_least(1), Medium ClusterWide,
        "Timeout of a ListOffsets request that reads remote segments.";
}
