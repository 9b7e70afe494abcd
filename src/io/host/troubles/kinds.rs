//! The kinds of lasting failures, each with its description and its remedy.

macro_rules! troubles {
    ($($kind:ident $name:literal $effect:ident $what:literal, $advice:expr;)*) => {
        /// A kind of lasting failure.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Trouble {
            $(#[doc = concat!("The node ", $what, ".")] $kind,)*
        }

        impl Trouble {
            /// All kinds.
            pub const ALL: &[Self] = &[$(Self::$kind),*];

            /// Returns the label in the metrics.
            pub fn name(self) -> &'static str {
                match self { $(Self::$kind => $name,)* }
            }

            /// Returns true if some clients are not served.
            pub fn is_outage(self) -> bool {
                self.effect() == OUTAGE
            }

            /// Returns true if nothing has failed yet. Health shows a warning at once, and still exits with 0.
            pub fn is_warning(self) -> bool {
                self.effect() == WARNING
            }

            fn effect(self) -> Effect {
                match self { $(Self::$kind => $effect,)* }
            }

            /// Returns the description that stands between the node and the subject in a report, such as "cannot
            /// compact".
            pub fn what(self) -> &'static str {
                match self { $(Self::$kind => $what,)* }
            }

            /// Returns the remedy.
            pub fn advice(self) -> &'static str {
                match self { $(Self::$kind => $advice,)* }
            }
        }
    };
}

#[derive(PartialEq, Eq)]
enum Effect {
    Outage,
    Degraded,
    Warning,
}

const OUTAGE: Effect = Effect::Outage;
const DEGRADED: Effect = Effect::Degraded;
const WARNING: Effect = Effect::Warning;
const RENEW: &str = "renew it; see \"Renewing certificates\" in docs/security.md";
const RETRIES: &str = "remove the cause; the node keeps trying";
const CONNECTION: &str = "check that the nodes can connect to each other: their addresses, credentials and ACLs";
const FREE_SPACE: &str = "see \"The disk is full\" in docs/disks.md";

troubles! {
    InternalTopic "internal_topic" OUTAGE "cannot create",
        "start more brokers; if the cluster is meant to be this small, lower the topic's replication factor in the \
         brokers' configuration files";
    Coordinator "coordinator" OUTAGE "cannot load the coordinator of", RETRIES;
    SchemasLost "schemas_lost" OUTAGE "has schemas only in memory that are gone from",
        "do not restart this broker; to store the schemas again, run `(set -C; ottla schema export > schemas.json) \
         && ottla schema config --mode IMPORT && ottla schema import schemas.json`; if you want to discard them \
         instead, run `ottla schema config --mode READWRITE`";
    SharePartition "share_partition" OUTAGE "cannot serve the share partition", RETRIES;
    DeadLetters "dead_letters" DEGRADED "drops the dead letters of", "correct the group's dead-letter topic";
    DeadLettersWaiting "dead_letters_waiting" DEGRADED "holds back the dead letters of",
        "run that command before the queue stalls; if the source is gone, use `failover` in place of `promote`";
    Producers "producers" OUTAGE "cannot serve producers that need", CONNECTION;
    Accept "accept" OUTAGE "cannot accept connections on", "close connections, or raise its limit on open files";
    Controller "controller" DEGRADED "cannot work with the active controller for", CONNECTION;
    Apply "apply" WARNING "has not applied all of",
        "`ottla apply --dry-run` lists the differences; update the file, or run `ottla apply`";
    Dns "dns" WARNING "gets slow or no answers from DNS for", "check that name, and DNS; see docs/dns.md";
    Unreached "unreached" DEGRADED "cannot reach the restarted broker",
        "check that DNS has its new address, and the logins between the nodes";
    Replaced "replaced" DEGRADED "has stopped serving, because another process has registered as broker",
        "stop this process, and keep it from restarting; see \"A replaced broker\" in docs/reference/cluster.md";
    Split "split" DEGRADED "sees a second cluster with this cluster's id at",
        "stop the wrong one: see \"A second cluster with the same id\" in docs/controllers.md";
    Unelectable "unelectable" DEGRADED "leads a static quorum that can never elect voter",
        "put controller.quorum.voters back on that voter and restart it, or make the quorum dynamic with \
         `ottla cluster features upgrade --feature kraft.version=1`";
    Disk "disk" DEGRADED "has slow or stalled writes to", "check the disk; the node catches up when the disk recovers";
    DiskFull "disk_full" OUTAGE "has a full disk at", FREE_SPACE;
    DiskFilling "disk_filling" WARNING "is running out of space at", FREE_SPACE;
    SlowSyncs "slow_syncs" WARNING "has writes that wait for fsync in",
        "use a faster disk, or fewer partitions; to acknowledge writes without fsync, as Kafka does, run `ottla config \
         set --broker-defaults log.flush.interval.messages=9223372036854775807`, but a power failure can then lose \
         acknowledged records; see \"A slow disk\" in docs/disks.md";
    Memory "memory" WARNING "is running out of memory", "raise its memory limit; see docs/reference/memory.md";
    Log "log" DEGRADED "cannot open the log of", "see \"A damaged log\" in docs/disks.md";
    MissingDirectory "missing_directory" DEGRADED "lacks the log directory", "see \"A missing disk\" in docs/disks.md";
    TwoLogs "two_logs" DEGRADED "has two different logs of", "see \"Two logs of one partition\" in docs/disks.md";
    StrayRecords "stray_records" WARNING "has set aside committed records in",
        "produce the records that you need again, then delete that folder; \
         see \"Two logs of one partition\" in docs/disks.md";
    OtherCluster "other_cluster" WARNING "gets requests with another cluster's id from",
        "check that the disks of both nodes are mounted; see \"A new cluster by mistake\" in docs/disks.md";
    Metadata "metadata" DEGRADED "has a damaged copy of the metadata in",
        "run `ottla metadata backup`, and check the disk; see \"One damaged copy\" in docs/recovery.md";
    MetadataReplaced "metadata_replaced" WARNING "has replaced a damaged copy of the metadata in", "check the disk";
    OpenDirectory "open_directory" WARNING "cannot keep other accounts out of",
        "do that as root; meanwhile the node closes the folders inside";
    Scrub "scrub" DEGRADED "cannot read a segment of", "check the disk, then restart the broker";
    Repair "repair" DEGRADED "cannot repair its damaged replica of", RETRIES;
    RepairGivenUp "repair_given_up" DEGRADED "has given up repairing its damaged replica of",
        "replace the disk or move the replica; the broker tries again in an hour, or when you run \
         `ottla partition verify`";
    Fetch "fetch" DEGRADED "cannot fetch from broker", CONNECTION;
    Follower "follower" DEGRADED "cannot replicate", RETRIES;
    SlowFollower "slow_follower" WARNING "has writes with acks=all that wait for broker", "check that broker's disk, network and load";
    LostAcks "lost_acks" WARNING "has lost acks=1 or acks=0 records, because the new leader did not have them, in",
        "use acks=all for records that must not be lost; see \"Fast failover and acks=1\" in docs/reliability.md";
    Move "move" DEGRADED "sees no progress in the moves to broker",
        "see that it runs, raise the throttle (docs/balance.md), or run `ottla partition move --cancel`";
    DirectoryMove "directory_move" DEGRADED "cannot finish the move to another log directory for", RETRIES;
    Mirror "mirror" DEGRADED "cannot copy all of the mirror", "see `ottla mirror describe`, and docs/mirrors.md";
    Compaction "compaction" DEGRADED "cannot compact", RETRIES;
    CompactionHeld "compaction_held" WARNING "is behind with the compaction of",
        "remove the cause; the log grows until then";
    Uncleanable "uncleanable" DEGRADED "has given up compacting", "remove the cause, then restart the broker";
    Cleanup "cleanup" DEGRADED "cannot delete", RETRIES;
    Tier "tier" DEGRADED "cannot use remote storage for", RETRIES;
    TierRead "tier_read" DEGRADED "cannot read, as a follower, the remote segments of", RETRIES;
    TierStore "tier_store" DEGRADED "neither copies nor frees its disk, because it cannot identify the store",
        "mount the share, or correct the store's URL or credentials; a new URL or key needs a restart of the broker; \
         see \"The cluster's store\" in docs/tiered-storage.md";
    TierShared "tier_shared" DEGRADED "deletes no remote segments, because another cluster has used the store",
        "give a clone its own copy of the store; see \"Clones and restored snapshots\" in docs/tiered-storage.md";
    TierCounter "tier_counter" DEGRADED "cannot read or advance the counter that keeps clones from deleting in",
        "remove the cause; brokers must be allowed to read and overwrite the object ottla-counter-ID";
    TierMetadata "tier_metadata" DEGRADED "cannot delete local copies of tiered segments, because it cannot read",
        RETRIES;
    TierTrim "tier_trim" DEGRADED "cannot delete local copies of the tiered segments of",
        "check that all brokers use the same remote storage, or make this broker the partition's leader, so that it \
         uploads the missing segments";
    TierLag "tier_lag" DEGRADED "is behind in copying segments to remote storage for",
        "remove the cause; segments stay on disk until they are copied";
    Config "config" DEGRADED "ignores", "correct the configuration";
    CertificateExpired "certificate_expired" DEGRADED "has an expired certificate for", RENEW;
    CertificateExpiring "certificate_expiring" WARNING "has a certificate that expires soon for", RENEW;
    Handshake "handshake" WARNING "fails a TLS handshake with itself on",
        "correct its key store or trust store; ignore this warning if the other nodes use different stores that work \
         with this node's";
    OAuthKeys "oauth_keys" OUTAGE "has no OAuth keys for the listener",
        "check the JWKS URL and its trust store; the node keeps trying, and clients with tokens cannot use the partitions that it leads until it has keys";
    IdentityProvider "identity_provider" DEGRADED "cannot renew", RETRIES;
    Storm "storm" WARNING "sees a storm of new",
        "change the application to reuse its clients, group ids and topic names; \
         see \"Storms\" in docs/health.md";
    ProducerIds "producer_ids" WARNING "nears or exceeds its budget of producer ids",
        "have the application reuse its producers, or raise ottla.producer.ids.budget";
    GroupCap "group_cap" WARNING "refuses new groups", "delete unused groups, or raise ottla.max.groups.per.broker";
    Logged "logged" DEGRADED "keeps logging an error in", "see its log";
}
