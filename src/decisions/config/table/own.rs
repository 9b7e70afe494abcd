//! The keys that Ottla has in addition to those of Apache Kafka 4.4. DescribeConfigs lists such a key only if it is
//! set.

use crate::key::keys;
use crate::validator::{Validator, any, at_least};

keys! {
    pub(super) ROWS;
    "ottla.metrics.listener" String null any(), Medium ReadOnly,
        "The address of the metrics, the health checks and the console, as HOST:PORT or as a port on 127.0.0.1.";
    "ottla.metrics.naming" String "strimzi" any(), Low ReadOnly,
        "The scheme of the metrics' names: strimzi, confluent, bitnami or strimzi-reporter.";
    "ottla.console.enable" Boolean "false" any(), Medium ReadOnly,
        "Whether the web console is served.";
    "ottla.console.listener" String null any(), Low ReadOnly,
        "An address for the console alone, as HOST:PORT or as a port on 127.0.0.1. Without it, the console shares that of the metrics, which need no login. A console without a login then answers only on loopback, if all listeners of the broker do.";
    "ottla.console.cluster.name" String null any(), Low ReadOnly,
        "The name that the console shows on every page and in the browser's tab, in place of the cluster id.";
    "ottla.console.token.listener" String null any(), Low ReadOnly,
        "The listener with OAUTHBEARER on which the console logs in with the access tokens that a login proxy sends. It then takes no passwords.";
    "ottla.schema.registry.url" String null any(), Low ReadOnly,
        "The schema registry with which the console decodes records.";
    "ottla.schema.registry.listener" String null any(), Medium ReadOnly,
        "The address on which a broker serves the built-in schema registry, as HOST:PORT or as a port on 127.0.0.1.";
    "ottla.schema.registry.security" String null any(), Medium ReadOnly,
        "The listener whose TLS and logins the schema registry has, or none. Needed if a broker has several listeners, and not all are PLAINTEXT.";
    "ottla.mirror.secret" Password null any(), Medium ReadOnly,
        "At least 32 random characters, the same on all brokers. Mirrors store their passwords and private keys encrypted with it.";
    "ottla.remote.storage.url" String null any(), Medium ReadOnly,
        "Where tiered storage keeps segments: s3://BUCKET/PREFIX, az://CONTAINER/PREFIX, gs://BUCKET/PREFIX or file:///PATH. The keys ottla.remote.storage.options.* hold the store's endpoint and credentials.";
    "ottla.remote.storage.cache.bytes" Long "134217728" at_least(16_777_216), Low ReadOnly,
        "Memory for the batches and indexes that are read from remote storage. If this is not set, a memory limit may lower it.";
    "ottla.remote.storage.timeout.ms" Int "10000" at_least(1), Low ReadOnly,
        "Time for which a request to remote storage may make no progress. An upload gets more, and its completion 30 times as much.";
    "ottla.remote.storage.counter.interval.ms" Long "60000" at_least(100), Low ReadOnly,
        "Longest time between two advances of the counter that protects the remote store from clones. After its start, a broker waits twice as long before it deletes there. A clone must not have a lower value than its original.";
    "ottla.remote.storage.adopt.counter" Long "-1" at_least(-1), Low ClusterWide,
        "Declares that the remote store is this cluster's, although another cluster has advanced its counter to this value. Health names the value.";
    "ottla.max.worker.threads" Int "0" at_least(0), Low ReadOnly,
        "Limit for the threads that serve clients. The node sizes its other pools as if it had no more processors than this. 0 means one thread for each processor, or the CPU quota rounded up.";
    "ottla.log.write.back.bytes" Long "2097152" at_least(0), Low ReadOnly,
        "Whenever a segment has grown by this much, the system is asked to write that part to the disk. This is no sync. 0 leaves the time to the system.";
    "ottla.disk.min.free.bytes" Long "-1" at_least(-1), Medium ClusterWide,
        "Free space at which a disk refuses all producers; at twice as much, those of the fastest-growing topics. -1 means 1 % of the disk, from 16 MiB to 1 GiB. 0 lets them fill the disk.";
    "ottla.disk.min.free.bytes.confirmed" String null any(), Low ClusterWide,
        "A dynamic ottla.disk.min.free.bytes counts only beside an equal value of this key. Ottla's controllers set it by themselves.";
    "ottla.disk.reserve.bytes" Long "-1" at_least(-1), Low ReadOnly,
        "Size of the file ottla-reserve, on which a node lives when something else has filled its disk. -1 means 4 MiB, and more as the logs grow. 0 keeps none.";
    "ottla.lost.log.dir.ids" List "" Validator::List { of: &[], empty: true, null: false }, Low ReadOnly,
        "Ids of log directories that are gone for good, as health names them. The broker creates their replicas again, even if no other broker has the records.";
    "ottla.scrub.interval.ms" Long "604800000" at_least(0), Medium ReadOnly,
        "Time over which the scrubber reads all segments of a log directory, to find damage. 0 turns it off.";
    "ottla.scrub.max.bytes.per.second" Long "16777216" at_least(65_536), Low ReadOnly,
        "Limit for the scrubber's reads from each log directory.";
    "ottla.read.check.max.bytes.per.second" Long "33554432" at_least(-1), Medium ReadOnly,
        "Up to this rate, a broker checks all records for damage on their way to consumers. Beyond it, it trusts those that were written or checked in the last few minutes. -1 checks all, and 0 none.";
    "ottla.repair.max.bytes.per.second" Long "104857600" at_least(65_536), Low ReadOnly,
        "Limit on each broker for repairs, and separately for ottla partition verify and for replicas that the controller adds.";
    "ottla.set.aside.retention.ms" Long "604800000" at_least(0), Low ReadOnly,
        "How long damaged segments, and committed records that a replica had to drop, are kept as .aside files.";
    "ottla.set.aside.retention.bytes" Long "4294967296" at_least(0), Low ReadOnly,
        "Limit for the .aside files of each log directory. The oldest go first.";
    "ottla.leader.recovery.wait.ms" Long "10000" at_least(0), Low ReadOnly,
        "After all in-sync replicas of a partition have crashed: how long the controller waits for the remaining ones, once enough have returned.";
    "ottla.internal.topics.add.replicas.enable" Boolean "true" any(), Medium ReadOnly,
        "Whether the controller adds replicas to an internal topic that has fewer than its replication factor setting asks for.";
    "ottla.broker.silence.timeout.ms" Long "1250" at_least(600), Medium ReadOnly,
        "Time after which a broker that most controllers do not hear from leaves its partitions. If broker.session.timeout.ms is set, this applies only if it is set too.";
    "ottla.broker.replace.after.ms" Long "0" at_least(0), Medium ReadOnly,
        "Time after which the controller moves the replicas of a broker that is down to the others. 0 means never.";
    "ottla.max.partitions" Long "-1" at_least(-1), Medium ClusterWide,
        "The most partitions that the cluster may have. Further ones are refused. -1 means no cap.";
    "ottla.max.groups.per.broker" Long "-1" at_least(-1), Medium ClusterWide,
        "A broker that coordinates this many groups refuses new ones. -1 means no cap.";
    "ottla.producer.ids.budget" Long "-1" at_least(-1), Medium ClusterWide,
        "The producer ids that a broker should hold, counted once in each replica. Near it, idle ones expire early, and clients that leak them are slowed down. -1 means a million, or fewer under a memory limit. 0 turns it off.";
    "ottla.producer.ids.min.expiration.ms" Long "900000" at_least(1_000), Low ClusterWide,
        "Time for which a producer must be idle before the budget expires it. Keep it above the producers' delivery.timeout.ms: a later retry may be stored twice.";
    "ottla.group.stall.ms" Long "180000" at_least(0), Medium ClusterWide,
        "Time without progress after which a group with members and unread records is reported. 0 turns all warnings about groups off.";
}
