//! All metrics, each declared once.
//!
//! Apache Kafka's metrics are declared by MBean name, from which [`Metric::name`] derives the Prometheus name. The
//! others have only a Prometheus name: `kafka_exporter` metrics, standard process metrics, and Ottla's own.

/// A metric.
#[derive(Debug)]
pub struct Metric {
    /// The metric type.
    pub kind: Kind,
    /// The declared name: an MBean (`DOMAIN:type=TYPE,name=NAME`), an MBean attribute (`DOMAIN:type=TYPE[ATTRIBUTE]`),
    /// or a plain Prometheus name.
    pub source: &'static str,
    /// A human-readable description, including the unit.
    pub help: &'static str,
}

/// A Prometheus metric type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A number that only increases while the node runs.
    Counter,
    /// A value that can go up and down.
    Gauge,
    /// A distribution.
    Summary,
}

/// A scheme that maps MBean names to Prometheus names. Every Kafka dashboard assumes one of these schemes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Naming {
    /// The JMX exporter with Strimzi's rules: `kafka_server_brokertopicmetrics_messagesin_total`.
    #[default]
    Strimzi,
    /// The JMX exporter with Confluent's rules: `kafka_server_brokertopicmetrics_messagesinpersec`.
    Confluent,
    /// The JMX exporter with the rules of Bitnami's chart: `kafka_server_brokertopicmetrics_messagesinpersec_count`.
    Bitnami,
    /// Strimzi's metrics reporter, without JMX: `kafka_server_brokertopicmetrics_messagesinpersec_total`.
    Reporter,
}

impl Naming {
    /// Parses a value of `ottla.metrics.naming`.
    pub fn from_name(name: &str) -> Option<Self> {
        match name {
            "strimzi" => Some(Self::Strimzi),
            "confluent" => Some(Self::Confluent),
            "bitnami" => Some(Self::Bitnami),
            "strimzi-reporter" => Some(Self::Reporter),
            _ => None,
        }
    }

    /// Returns the label for a property of an MBean.
    pub fn label(self, property: &'static str) -> &'static str {
        match (self, property) {
            (Self::Confluent, "clientSoftwareName") => "client_software_name",
            (Self::Confluent, "clientSoftwareVersion") => "client_software_version",
            (Self::Confluent, "clientId") => "clientid",
            (Self::Confluent, "logDirectory") => "logdirectory",
            (Self::Bitnami, "clientId") => "client_id",
            _ => property,
        }
    }

    fn bean(self, bean: &str) -> String {
        match (self, bean) {
            (Self::Strimzi, "raft-metrics" | "raft-channel-metrics" | "broker-metadata-metrics") => {
                bean.replace('-', "")
            }
            (Self::Confluent, "socket-server-metrics") => bean.replace('-', ""),
            _ => bean.to_owned(),
        }
    }

    fn attribute(self, name: &str) -> String {
        match (self, name) {
            (Self::Confluent, "RequestHandlerAvgIdlePercent") => format!("{name}_OneMinuteRate"),
            (Self::Reporter, "current-state") => format!("{name}-info"),
            (Self::Reporter, rate) if rate.ends_with("PerSec") => format!("{rate}_total"),
            (Self::Strimzi, "connections") => "connections_software".to_owned(),
            (Self::Strimzi, _) => match (name.strip_suffix("PerSec"), name.strip_suffix("Percent")) {
                (Some(name), _) => format!("{name}_total"),
                (_, Some(name)) => format!("{name}_percent"),
                _ => name.to_owned(),
            },
            _ => name.to_owned(),
        }
    }
}

impl Metric {
    /// Returns the name in Prometheus.
    pub fn name(&self, naming: Naming) -> String {
        let Some((domain, properties)) = self.source.split_once(":type=") else {
            return self.source.to_owned();
        };
        let properties = properties.trim_end_matches(']');
        let (bean, name) = properties.split_once(",name=").or(properties.split_once('[')).unwrap_or((properties, ""));
        let name = match naming {
            Naming::Bitnami if properties.contains(",name=") => self.bitnami_name(domain, name),
            _ => naming.attribute(name),
        };
        format!("{domain}_{}_{name}", naming.bean(bean)).replace(['.', '-'], "_").to_lowercase()
    }

    /// Returns the name that this metric has when it is reported for a single topic. That is the same name as for the
    /// total over all topics, except with [`Naming::Bitnami`].
    pub(crate) fn name_by_topic(&self, naming: Naming) -> String {
        let name = self.name(naming);
        if naming == Naming::Bitnami { name.replacen("_total_", "_", 1) } else { name }
    }

    /// Applies Bitnami's rules to an MBean's `name`. In most cases they append the JMX attribute, such as `Count`.
    fn bitnami_name(&self, domain: &str, name: &str) -> String {
        let attribute = match name {
            "RequestHandlerAvgIdlePercent" => "OneMinuteRate",
            rate if rate.ends_with("PerSec") => "Count",
            _ => "Value",
        };
        match domain {
            "kafka.server" => format!("total_{name}_{attribute}"),
            "kafka.controller" | "kafka.network" if self.kind != Kind::Summary => format!("{name}_{attribute}"),
            _ => name.to_owned(),
        }
    }
}

macro_rules! metrics {
    ($( $kind:ident $name:ident $source:literal $help:literal; )*) => {
        $(
            #[doc = $help]
            pub static $name: Metric = Metric { kind: Kind::$kind, source: $source, help: $help };
        )*
        /// All metrics.
        pub static ALL: &[&Metric] = &[$( &$name ),*];
    };
}

metrics! {
    Counter MESSAGES_IN "kafka.server:type=BrokerTopicMetrics,name=MessagesInPerSec" "Records from clients.";
    Counter BYTES_IN "kafka.server:type=BrokerTopicMetrics,name=BytesInPerSec" "Bytes of records from clients.";
    Counter BYTES_OUT "kafka.server:type=BrokerTopicMetrics,name=BytesOutPerSec" "Bytes of records sent to clients.";
    Counter PRODUCE_REQUESTS "kafka.server:type=BrokerTopicMetrics,name=TotalProduceRequestsPerSec"
        "Produce requests, counted once per partition.";
    Counter FAILED_PRODUCE_REQUESTS "kafka.server:type=BrokerTopicMetrics,name=FailedProduceRequestsPerSec"
        "Produce requests that failed with an unexpected error, counted once per failed partition.";
    Counter FETCH_REQUESTS "kafka.server:type=BrokerTopicMetrics,name=TotalFetchRequestsPerSec"
        "Fetch requests from clients and followers, counted once per partition that is read. Sessions skip idle ones.";
    Counter FAILED_FETCH_REQUESTS "kafka.server:type=BrokerTopicMetrics,name=FailedFetchRequestsPerSec"
        "Fetch requests that failed with an unexpected error, counted once per failed partition.";
    Counter REPLICATION_BYTES_IN "kafka.server:type=BrokerTopicMetrics,name=ReplicationBytesInPerSec"
        "Bytes of records from other brokers.";
    Counter REPLICATION_BYTES_OUT "kafka.server:type=BrokerTopicMetrics,name=ReplicationBytesOutPerSec"
        "Bytes of records sent to other brokers.";

    Counter REMOTE_COPY_REQUESTS "kafka.server:type=BrokerTopicMetrics,name=RemoteCopyRequestsPerSec"
        "Attempts to copy a segment to remote storage.";
    Counter REMOTE_COPY_ERRORS "kafka.server:type=BrokerTopicMetrics,name=RemoteCopyErrorsPerSec"
        "Attempts to copy a segment to remote storage that failed.";
    Counter REMOTE_COPY_BYTES "kafka.server:type=BrokerTopicMetrics,name=RemoteCopyBytesPerSec"
        "Bytes of the segments copied to remote storage.";
    Counter REMOTE_FETCH_REQUESTS "kafka.server:type=BrokerTopicMetrics,name=RemoteFetchRequestsPerSec"
        "Reads from remote storage, counted once per partition.";
    Counter REMOTE_FETCH_ERRORS "kafka.server:type=BrokerTopicMetrics,name=RemoteFetchErrorsPerSec"
        "Reads from remote storage that failed.";
    Counter REMOTE_FETCH_BYTES "kafka.server:type=BrokerTopicMetrics,name=RemoteFetchBytesPerSec"
        "Bytes of records read from remote storage.";
    Counter REMOTE_DELETE_REQUESTS "kafka.server:type=BrokerTopicMetrics,name=RemoteDeleteRequestsPerSec"
        "Attempts to delete a segment from remote storage.";
    Counter REMOTE_DELETE_ERRORS "kafka.server:type=BrokerTopicMetrics,name=RemoteDeleteErrorsPerSec"
        "Attempts to delete a segment from remote storage that failed.";
    Counter BUILD_AUX_STATE_REQUESTS "kafka.server:type=BrokerTopicMetrics,name=BuildRemoteLogAuxStateRequestsPerSec"
        "Attempts of followers to rebuild their leader epochs and producer state from remote storage.";
    Counter BUILD_AUX_STATE_ERRORS "kafka.server:type=BrokerTopicMetrics,name=BuildRemoteLogAuxStateErrorsPerSec"
        "Attempts of followers to rebuild their state from remote storage that failed.";
    Gauge REMOTE_COPY_LAG_BYTES "kafka.server:type=BrokerTopicMetrics,name=RemoteCopyLagBytes"
        "Bytes of the sealed segments that are not in remote storage yet. Reported by the leader.";
    Gauge REMOTE_COPY_LAG_SEGMENTS "kafka.server:type=BrokerTopicMetrics,name=RemoteCopyLagSegments"
        "Sealed segments that are not in remote storage yet. Reported by the leader.";
    Gauge REMOTE_DELETE_LAG_BYTES "kafka.server:type=BrokerTopicMetrics,name=RemoteDeleteLagBytes"
        "Bytes of the remote segments that are due for deletion. Reported by the leader.";
    Gauge REMOTE_DELETE_LAG_SEGMENTS "kafka.server:type=BrokerTopicMetrics,name=RemoteDeleteLagSegments"
        "Remote segments that are due for deletion. Reported by the leader.";
    Gauge REMOTE_LOG_SIZE_BYTES "kafka.server:type=BrokerTopicMetrics,name=RemoteLogSizeBytes"
        "Bytes of the segments in remote storage, before any compression. Reported by the leader.";
    Gauge REMOTE_LOG_METADATA_COUNT "kafka.server:type=BrokerTopicMetrics,name=RemoteLogMetadataCount"
        "Segments in remote storage. Reported by the leader.";

    Counter SHARE_FETCH_REQUESTS "kafka.server:type=BrokerTopicMetrics,name=TotalShareFetchRequestsPerSec"
        "ShareFetch requests that ask for records.";
    Counter FAILED_SHARE_FETCH_REQUESTS "kafka.server:type=BrokerTopicMetrics,name=FailedShareFetchRequestsPerSec"
        "ShareFetch requests in which a partition failed.";
    Counter SHARE_ACKNOWLEDGE_REQUESTS
        "kafka.server:type=BrokerTopicMetrics,name=TotalShareAcknowledgementRequestsPerSec"
        "Requests of share consumers with acknowledgements.";
    Counter FAILED_SHARE_ACKNOWLEDGE_REQUESTS
        "kafka.server:type=BrokerTopicMetrics,name=FailedShareAcknowledgementRequestsPerSec"
        "Requests of share consumers in which the acknowledgements of a partition failed.";
    Counter SHARE_RECORD_ACKNOWLEDGEMENTS "kafka.server:type=ShareGroupMetrics,name=RecordAcknowledgementsPerSec"
        "Records that share consumers have accepted, released, rejected or renewed.";
    Gauge SHARE_SESSIONS "kafka.server:type=ShareSessionCache,name=ShareSessionsCount" "Share sessions.";
    Gauge SHARE_SESSION_PARTITIONS "kafka.server:type=ShareSessionCache,name=SharePartitionsCount"
        "Partitions in share sessions.";
    Counter SHARE_SESSION_EVICTIONS "kafka.server:type=ShareSessionCache,name=ShareSessionEvictionsPerSec"
        "Share sessions that ended because their connections did.";
    Gauge SHARE_IN_FLIGHT_RECORDS "kafka.server:type=SharePartitionMetrics,name=InFlightMessageCount"
        "Records from a share partition's start offset to the last one that was delivered.";
    Gauge SHARE_IN_FLIGHT_BATCHES "kafka.server:type=SharePartitionMetrics,name=InFlightBatchCount"
        "Ranges of records in the same state among those in flight.";
    Counter SHARE_LOCK_TIMEOUTS "kafka.server:type=SharePartitionMetrics,name=AcquisitionLockTimeoutPerSec"
        "Records whose acquisition locks have expired since this broker loaded the share partition.";
    Counter DEAD_LETTER_RECORDS "kafka.server:type=ShareGroupMetrics,name=DeadLetterQueueRecordCount"
        "Records written to a share group's dead letter queue.";
    Counter DEAD_LETTER_REQUESTS "kafka.server:type=ShareGroupMetrics,name=DeadLetterQueueTotalProduceRequestsPerSec"
        "Attempts to write to a share group's dead letter queue.";
    Counter FAILED_DEAD_LETTER_REQUESTS
        "kafka.server:type=ShareGroupMetrics,name=DeadLetterQueueFailedProduceRequestsPerSec"
        "Attempts to write to a share group's dead letter queue that failed.";

    Gauge PARTITION_COUNT "kafka.server:type=ReplicaManager,name=PartitionCount"
        "Partitions with a replica on this broker.";
    Gauge LEADER_COUNT "kafka.server:type=ReplicaManager,name=LeaderCount" "Partitions that this broker leads.";
    Gauge UNDER_REPLICATED_PARTITIONS "kafka.server:type=ReplicaManager,name=UnderReplicatedPartitions"
        "Partitions led by this broker that have out-of-sync replicas.";
    Gauge UNDER_MIN_ISR_PARTITION_COUNT "kafka.server:type=ReplicaManager,name=UnderMinIsrPartitionCount"
        "Partitions led by this broker with fewer in-sync replicas than min.insync.replicas: acks=all is rejected.";
    Gauge AT_MIN_ISR_PARTITION_COUNT "kafka.server:type=ReplicaManager,name=AtMinIsrPartitionCount"
        "Partitions led by this broker with exactly min.insync.replicas in-sync replicas.";
    Gauge OFFLINE_REPLICA_COUNT "kafka.server:type=ReplicaManager,name=OfflineReplicaCount"
        "Replicas of this broker whose log is offline.";
    Gauge REASSIGNING_PARTITIONS "kafka.server:type=ReplicaManager,name=ReassigningPartitions"
        "Partitions led by this broker whose replicas are being reassigned.";
    Gauge LATE_TRANSACTIONS "kafka.server:type=ReplicaManager,name=PartitionsWithLateTransactionsCount"
        "Partitions whose oldest open transaction has been idle for transaction.max.timeout.ms plus five minutes.";
    Gauge PRODUCER_IDS "kafka.server:type=ReplicaManager,name=ProducerIdCount"
        "Producer ids that the broker holds, counted once in each replica.";
    Counter ISR_SHRINKS "kafka.server:type=ReplicaManager,name=IsrShrinksPerSec" "Replicas that fell out of sync.";
    Counter ISR_EXPANDS "kafka.server:type=ReplicaManager,name=IsrExpandsPerSec" "Replicas that rejoined the ISR.";

    Gauge PARTITION_UNDER_REPLICATED "kafka.cluster:type=Partition,name=UnderReplicated"
        "1 if a replica of this partition is not in sync.";
    Gauge PARTITION_UNDER_MIN_ISR "kafka.cluster:type=Partition,name=UnderMinIsr"
        "1 if this partition has fewer in-sync replicas than min.insync.replicas.";
    Gauge PARTITION_AT_MIN_ISR "kafka.cluster:type=Partition,name=AtMinIsr"
        "1 if this partition has exactly min.insync.replicas in-sync replicas.";
    Gauge PARTITION_IN_SYNC_REPLICAS "kafka.cluster:type=Partition,name=InSyncReplicasCount"
        "In-sync replicas of this partition.";
    Gauge PARTITION_REPLICAS "kafka.cluster:type=Partition,name=ReplicasCount" "Replicas of this partition.";
    Gauge PARTITION_LAST_STABLE_OFFSET_LAG "kafka.cluster:type=Partition,name=LastStableOffsetLag"
        "Offsets between the last stable offset and the high watermark. They are hidden from read_committed consumers.";

    Gauge LOG_SIZE "kafka.log:type=Log,name=Size" "Size of the log in bytes.";
    Gauge LOG_SEGMENTS "kafka.log:type=Log,name=NumLogSegments" "Segments of the log.";
    Gauge LOG_START_OFFSET "kafka.log:type=Log,name=LogStartOffset" "First offset of the log.";
    Gauge LOG_END_OFFSET "kafka.log:type=Log,name=LogEndOffset" "Offset of the next record.";
    Gauge OFFLINE_LOG_DIRECTORY_COUNT "kafka.log:type=LogManager,name=OfflineLogDirectoryCount"
        "Log directories that failed.";
    Gauge LOG_DIRECTORY_OFFLINE "kafka.log:type=LogManager,name=LogDirectoryOffline" "1 if the log directory failed.";

    Gauge ACTIVE_CONTROLLER_COUNT "kafka.controller:type=KafkaController,name=ActiveControllerCount"
        "1 on the active controller. The sum over a cluster is 1.";
    Gauge ACTIVE_BROKER_COUNT "kafka.controller:type=KafkaController,name=ActiveBrokerCount" "Unfenced brokers.";
    Gauge FENCED_BROKER_COUNT "kafka.controller:type=KafkaController,name=FencedBrokerCount"
        "Registered brokers that are fenced.";
    Gauge GLOBAL_TOPIC_COUNT "kafka.controller:type=KafkaController,name=GlobalTopicCount" "Topics of the cluster.";
    Gauge GLOBAL_PARTITION_COUNT "kafka.controller:type=KafkaController,name=GlobalPartitionCount"
        "Partitions of the cluster.";
    Gauge OFFLINE_PARTITIONS_COUNT "kafka.controller:type=KafkaController,name=OfflinePartitionsCount"
        "Partitions without a leader. Reported by the active controller.";
    Gauge PREFERRED_REPLICA_IMBALANCE_COUNT "kafka.controller:type=KafkaController,name=PreferredReplicaImbalanceCount"
        "Partitions whose leader is not the preferred one. Reported by the active controller.";
    Counter UNCLEAN_LEADER_ELECTIONS "kafka.controller:type=ControllerStats,name=UncleanLeaderElectionsPerSec"
        "Unclean leader elections: the new leader may be missing committed records.";

    Gauge RAFT_CURRENT_STATE "kafka.server:type=raft-metrics[current-state]"
        "Always 1. The label gives the current role of this node in the quorum: leader, follower or observer.";
    Gauge RAFT_CURRENT_LEADER "kafka.server:type=raft-metrics[current-leader]" "Id of the active controller, or -1.";
    Gauge RAFT_CURRENT_VOTE "kafka.server:type=raft-metrics[current-vote]"
        "Id of the controller that this node voted for or follows in the current epoch; -1 if there is none.";
    Gauge RAFT_CURRENT_EPOCH "kafka.server:type=raft-metrics[current-epoch]" "Epoch of the quorum.";
    Gauge RAFT_HIGH_WATERMARK "kafka.server:type=raft-metrics[high-watermark]"
        "End offset of the committed metadata that this node has.";
    Gauge RAFT_LOG_END_OFFSET "kafka.server:type=raft-metrics[log-end-offset]"
        "End offset of the metadata log of this node.";
    Gauge RAFT_APPEND_RECORDS_RATE "kafka.server:type=raft-metrics[append-records-rate]"
        "Metadata records that this node wrote as the leader, per second.";
    Gauge RAFT_FETCH_RECORDS_RATE "kafka.server:type=raft-metrics[fetch-records-rate]"
        "Metadata records that this node got from the leader, per second.";
    Gauge RAFT_COMMIT_LATENCY_AVG "kafka.server:type=raft-metrics[commit-latency-avg]"
        "Average time to commit the metadata records that this node wrote, in milliseconds.";
    Counter RAFT_REQUESTS "kafka.server:type=raft-channel-metrics[request-total]"
        "Raft requests that this node sent to controllers, for votes and the metadata log.";
    Counter RAFT_RESPONSES "kafka.server:type=raft-channel-metrics[response-total]" "Raft responses received.";
    Counter RAFT_OUTGOING_BYTES "kafka.server:type=raft-channel-metrics[outgoing-byte-total]"
        "Bytes of Raft requests sent.";
    Counter RAFT_INCOMING_BYTES "kafka.server:type=raft-channel-metrics[incoming-byte-total]"
        "Bytes of Raft responses received.";
    Gauge METADATA_APPLIED_OFFSET "kafka.server:type=broker-metadata-metrics[last-applied-record-offset]"
        "Offset of the last metadata record that this broker has applied.";

    Counter REQUESTS "kafka.network:type=RequestMetrics,name=RequestsPerSec" "Requests, by API.";
    Summary REQUEST_QUEUE_TIME_MS "kafka.network:type=RequestMetrics,name=RequestQueueTimeMs"
        "Time that requests wait for memory or for earlier requests, in milliseconds.";
    Summary LOCAL_TIME_MS "kafka.network:type=RequestMetrics,name=LocalTimeMs"
        "Time that this broker spends handling requests, in milliseconds.";
    Summary REMOTE_TIME_MS "kafka.network:type=RequestMetrics,name=RemoteTimeMs"
        "Time that requests wait for other brokers or for records, in milliseconds.";
    Summary RESPONSE_QUEUE_TIME_MS "kafka.network:type=RequestMetrics,name=ResponseQueueTimeMs"
        "Time that responses wait for earlier responses to be sent, in milliseconds.";
    Summary RESPONSE_SEND_TIME_MS "kafka.network:type=RequestMetrics,name=ResponseSendTimeMs"
        "Time that responses take to be sent, in milliseconds.";
    Summary TOTAL_TIME_MS "kafka.network:type=RequestMetrics,name=TotalTimeMs"
        "Time from a request's arrival until its response was sent, in milliseconds.";
    Counter BYTES_REJECTED "kafka.server:type=BrokerTopicMetrics,name=BytesRejectedPerSec"
        "Bytes of batches that exceeded max.message.bytes.";
    Counter ERRORS "kafka.network:type=RequestMetrics,name=ErrorsPerSec"
        "Error codes other than NONE in responses, by request and error.";
    Counter REFUSALS "ottla_refusals_total"
        "Connections, logins, requests and batches that were refused, by listener and kind. The log has the clients.";
    Counter FAILED_AUTHENTICATIONS "kafka.server:type=socket-server-metrics[failed-authentication-total]"
        "Failed logins and TLS handshakes, by listener.";
    Counter AUTHENTICATIONS "kafka.server:type=socket-server-metrics[successful-authentication-total]"
        "Connections to a broker's listener that have logged in, or need no login.";
    Counter CONNECTIONS_CREATED "kafka.server:type=socket-server-metrics[connection-creation-total]"
        "New connections to a broker's listener.";
    Gauge CONNECTION_CREATION_RATE "kafka.server:type=socket-server-metrics[connection-creation-rate]"
        "New connections per second, between two scrapes.";
    Gauge CONNECTION_CLOSE_RATE "kafka.server:type=socket-server-metrics[connection-close-rate]"
        "Closed connections per second, between two scrapes.";
    Gauge CONNECTIONS_BY_SOFTWARE "kafka.server:type=socket-server-metrics[connections]"
        "Open connections by the client's library and version. Beyond 100 kinds on a listener, they count as `other`.";
    Counter PRINCIPAL_BYTES_IN "ottla_principal_bytes_in_total"
        "Bytes of the requests of each principal, without those of other nodes. Beyond 500 principals, they count as `(others)`.";
    Counter PRINCIPAL_BYTES_OUT "ottla_principal_bytes_out_total"
        "Bytes of the responses to each principal, without those to other nodes. Beyond 500 principals, they count as `(others)`.";
    Gauge MAX_LAG "kafka.server:type=ReplicaFetcherManager,name=MaxLag"
        "The most committed offsets that a follower on this broker lacks. NaN if only a leader that does not answer could tell.";
    Gauge FOLLOWER_LAG "kafka.server:type=FetcherLagMetrics,name=ConsumerLag"
        "The committed offsets that a follower lacks, by partition.";
    Gauge PRODUCE_BYTE_RATE "kafka.server:type=Produce[byte-rate]"
        "Bytes per second from the 100 most throttled or busiest clients with a producer_byte_rate.";
    Gauge PRODUCE_THROTTLE_TIME "kafka.server:type=Produce[throttle-time]"
        "Their mean throttle time in milliseconds.";
    Gauge FETCH_BYTE_RATE "kafka.server:type=Fetch[byte-rate]"
        "Bytes per second to the 100 most throttled or busiest clients with a consumer_byte_rate.";
    Gauge FETCH_THROTTLE_TIME "kafka.server:type=Fetch[throttle-time]"
        "Their mean throttle time in milliseconds.";
    Gauge REQUEST_TIME "kafka.server:type=Request[request-time]"
        "Percent of a thread for the 100 most throttled or busiest clients with a request_percentage.";
    Gauge REQUEST_THROTTLE_TIME "kafka.server:type=Request[throttle-time]"
        "Their mean throttle time in milliseconds.";
    Gauge FETCH_SESSIONS "kafka.server:type=FetchSessionCache,name=NumIncrementalFetchSessions"
        "Fetch sessions.";
    Gauge FETCH_SESSION_PARTITIONS "kafka.server:type=FetchSessionCache,name=NumIncrementalFetchPartitionsCached"
        "Partitions in fetch sessions.";
    Counter FETCH_SESSION_EVICTIONS "kafka.server:type=FetchSessionCache,name=IncrementalFetchSessionEvictionsPerSec"
        "Fetch sessions that were evicted.";
    Gauge UNCLEANABLE_PARTITIONS "kafka.log:type=LogCleanerManager,name=uncleanable-partitions-count"
        "Compacted logs that cannot be compacted because of damage, by log directory.";
    Gauge CLEANER_IDLE_MS "kafka.log:type=LogCleanerManager,name=time-since-last-run-ms"
        "Milliseconds since the cleaner last looked for a log to compact.";
    Gauge CLEANER_DIRTY_PERCENT "kafka.log:type=LogCleanerManager,name=max-dirty-percent"
        "The highest dirty ratio that it found then, in percent.";
    Gauge CLEANER_TIME "kafka.log:type=LogCleaner,name=max-clean-time-secs"
        "Seconds that the last compaction took.";
    Gauge CLEANER_BUFFER_PERCENT "kafka.log:type=LogCleaner,name=max-buffer-utilization-percent"
        "Percent of its offset map that the last compaction filled.";
    Summary FLUSH_TIME_MS "kafka.log:type=LogFlushStats,name=LogFlushRateAndTimeMs"
        "Milliseconds that the flushes of logs took. The quantiles are of the last 256 in each log directory.";
    Gauge GROUPS_EMPTY "kafka.coordinator.group:type=GroupMetadataManager,name=NumGroupsEmpty"
        "Classic groups in the state Empty.";
    Gauge GROUPS_PREPARING_REBALANCE "kafka.coordinator.group:type=GroupMetadataManager,name=NumGroupsPreparingRebalance"
        "Classic groups in the state PreparingRebalance.";
    Gauge GROUPS_COMPLETING_REBALANCE "kafka.coordinator.group:type=GroupMetadataManager,name=NumGroupsCompletingRebalance"
        "Classic groups in the state CompletingRebalance.";
    Gauge GROUPS_STABLE "kafka.coordinator.group:type=GroupMetadataManager,name=NumGroupsStable"
        "Classic groups in the state Stable.";
    Gauge CONSUMER_GROUPS "kafka.server:type=group-coordinator-metrics[consumer-group-count]"
        "Groups of the consumer protocol (KIP-848), by state.";
    Gauge CONNECTION_COUNT "kafka.server:type=socket-server-metrics[connection-count]"
        "Open connections, by listener.";
    Gauge REQUEST_HANDLER_IDLE "kafka.server:type=KafkaRequestHandlerPool,name=RequestHandlerAvgIdlePercent"
        "Fraction of time that the request handler threads were idle, from 0 to 1.";
    Gauge NETWORK_PROCESSOR_IDLE "kafka.network:type=SocketServer,name=NetworkProcessorAvgIdlePercent"
        "Fraction of time that the network threads were idle, from 0 to 1. The same threads also handle requests.";
    Gauge BROKER_STATE "kafka.server:type=KafkaServer,name=BrokerState"
        "State of the broker: 3 running, 6 shutting down.";
    Counter DISK_READ_BYTES "kafka.server:type=KafkaServer,name=linux-disk-read-bytes"
        "Bytes that the process has read from disks.";
    Counter DISK_WRITE_BYTES "kafka.server:type=KafkaServer,name=linux-disk-write-bytes"
        "Bytes that the process has written to disks.";

    Gauge SHARE_GROUPS "kafka.server:type=group-coordinator-metrics[share-group-count]"
        "Share groups that this broker coordinates, by state.";
    Counter SHARE_REBALANCES "kafka.server:type=group-coordinator-metrics[share-group-rebalance-count]"
        "Rebalances that heartbeats have started in share groups, other than by leaving.";
    Counter SHARE_STATE_WRITES "kafka.server:type=share-coordinator-metrics[write-total]"
        "Writes of a share partition's state that this broker's share coordinators have received.";
    Gauge GROUPS "kafka.coordinator.group:type=GroupMetadataManager,name=NumGroups"
        "Groups that this broker coordinates.";
    Gauge STREAMS_GROUPS "kafka.server:type=group-coordinator-metrics[streams-group-count]"
        "Streams groups that this broker coordinates, by state.";
    Counter STREAMS_REBALANCES "kafka.server:type=group-coordinator-metrics[streams-group-rebalance-count]"
        "Rebalances that heartbeats have started in streams groups, other than by leaving.";
    Gauge BROKERS "kafka_brokers" "Registered brokers that are not fenced.";
    Gauge BROKER_INFO "kafka_broker_info" "Always 1. The labels give the id and address of this broker.";
    Gauge TOPIC_PARTITIONS "kafka_topic_partitions" "Partitions of the topic. Reported by the leader of partition 0.";
    Gauge TOPIC_CURRENT_OFFSET "kafka_topic_partition_current_offset"
        "High watermark of the partition. Reported by the leader, like all kafka_topic_partition_* metrics.";
    Gauge TOPIC_OLDEST_OFFSET "kafka_topic_partition_oldest_offset" "First offset of the partition.";
    Gauge TOPIC_LEADER "kafka_topic_partition_leader" "Id of the partition's leader.";
    Gauge TOPIC_REPLICAS "kafka_topic_partition_replicas" "Replicas of the partition.";
    Gauge TOPIC_IN_SYNC_REPLICA "kafka_topic_partition_in_sync_replica" "In-sync replicas of the partition.";
    Gauge TOPIC_LEADER_IS_PREFERRED "kafka_topic_partition_leader_is_preferred"
        "1 if the partition is led by its preferred leader.";
    Gauge TOPIC_UNDER_REPLICATED "kafka_topic_partition_under_replicated_partition"
        "1 if a replica of the partition is not in sync.";
    Gauge GROUP_MEMBERS "kafka_consumergroup_members" "Members of the group. Reported by its coordinator.";
    Gauge GROUP_OFFSET "kafka_consumergroup_current_offset" "Committed offset of the group.";
    Gauge GROUP_OFFSET_SUM "kafka_consumergroup_current_offset_sum" "Sum of the group's committed offsets of a topic.";
    Gauge GROUP_LAG "kafka_consumergroup_lag" "Distance from the committed offset to the end of the partition.";
    Gauge GROUP_LAG_SUM "kafka_consumergroup_lag_sum" "Sum of the group's lag in a topic.";
    Gauge GROUP_LAG_SECONDS "ottla_consumergroup_lag_seconds"
        "How long the group's oldest unread record in a topic has waited, as its coordinator estimates it.";
    Gauge GROUP_LAG_IS_LOWER_BOUND "ottla_consumergroup_lag_seconds_is_lower_bound"
        "1 if the real lag in seconds may be higher, as after a change of coordinator, or if a partition's lag is unknown.";
    Gauge GROUPS_OMITTED "ottla_consumergroups_omitted"
        "Groups whose offsets and lag are not reported, because the metrics page would be too large.";
    Gauge GROUP_WARNING "ottla_consumergroup_warning"
        "1 for a group that needs attention. The kind is stalled, unowned, rebalancing, poll_timeout, retention or lost.";
    Counter CREATED "ottla_created_total" "New producer ids, groups, topics and connections of all clients, by kind.";
    Gauge CREATED_BY_CLIENT "ottla_created_by_client"
        "What the ten busiest clients of each kind have created in the last ten minutes, by principal and client id.";
    Gauge CLIENT_SERIES_DROPPED "ottla_client_series_dropped"
        "Series in the latest pushes of clients (KIP-714) that are not reported, because they exceed a limit.";
    Gauge PRODUCER_IDS_BUDGET "ottla_producer_ids_budget" "The producer ids that the broker should hold at most.";
    Counter PRODUCER_IDS_FORGOTTEN "ottla_producer_ids_forgotten_total" "Producer ids that the budget has expired early.";
    Counter PRODUCER_IDS_DELAYED "ottla_producer_ids_delayed_total" "First batches of producers that the budget has delayed or refused.";

    Counter PROCESS_CPU_SECONDS "process_cpu_seconds_total" "CPU time of the process, in seconds.";
    Gauge PROCESS_RESIDENT_MEMORY "process_resident_memory_bytes" "Resident memory of the process, in bytes.";
    Gauge PROCESS_VIRTUAL_MEMORY "process_virtual_memory_bytes" "Virtual memory of the process, in bytes.";
    Gauge MEMORY_LIMIT "ottla_memory_limit_bytes" "The memory limit of the node's cgroup, in bytes. Absent without a limit.";
    Gauge MEMORY_UNRECLAIMABLE "ottla_memory_unreclaimable_bytes"
        "Memory in that cgroup that cannot be reclaimed, in bytes: heap, kernel and sockets, without the page cache.";
    Gauge PROCESS_OPEN_FDS "process_open_fds" "Open file descriptors.";
    Gauge PROCESS_MAX_FDS "process_max_fds" "Limit for open file descriptors.";
    Gauge PROCESS_START_TIME "process_start_time_seconds" "Start of the process, in seconds since 1970.";
    Gauge BUILD_INFO "ottla_build_info" "Always 1. The label gives the version of this node.";
    Gauge CERTIFICATE_EXPIRY "ottla_certificate_expiry_timestamp_seconds"
        "When the certificate that a listener has in use expires, or an issuer of it if that is earlier.";
    Gauge INTERNAL_TOPIC_MISSING_REPLICAS "ottla_internal_topic_missing_replicas"
        "Replicas that an internal topic lacks to have three, or one on each broker of a smaller cluster.";
    Gauge LASTING_FAILURES "ottla_lasting_failures"
        "Failures of this node that have lasted for ten seconds, by kind. `ottla cluster health` gives their causes.";
    Gauge WARNINGS "ottla_warnings"
        "What will fail on this node unless someone acts, by kind. `ottla cluster health` gives the details.";
    Gauge BROKER_MISSING "ottla_broker_missing"
        "For each registered broker: 1 if it is fenced, else 0. Only the active controller reports it.";
    Gauge VOTER_MISSING "ottla_voter_missing"
        "For each voter: 0 if it has responded in the last 30 seconds, else 1. Only the active controller reports it.";
    Gauge NON_VOTING_CONTROLLERS "ottla_non_voting_controllers"
        "Controllers that follow the active one as observers. Only the active controller reports it.";
    Gauge MIRROR_LAG_RECORDS "ottla_mirror_lag_records" "Offsets of the source that the mirrored partitions which this broker leads still lack.";
    Gauge MIRROR_LAG_SECONDS "ottla_mirror_lag_seconds" "The longest time since one of them was known to have all that its source has. Paused ones do not count.";
    Gauge MIRROR_FAILED_PARTITIONS "ottla_mirror_failed_partitions" "Mirrored partitions that cannot go on, because they no longer fit their source.";
    Counter MIRROR_BYTES "ottla_mirror_bytes_total" "Bytes that this broker has fetched from the sources of mirrors.";
    Gauge REGISTRY_SUBJECTS "ottla_schema_registry_subjects" "Subjects in this broker's copy of the schema registry, with the soft-deleted ones.";
    Gauge REGISTRY_SCHEMAS "ottla_schema_registry_schemas" "Schema ids in this broker's copy of the schema registry.";
    Counter REGISTRY_REQUESTS "ottla_schema_registry_requests_total" "Requests of clients to the schema registry, by the class of their status.";
    Counter REGISTRY_REFUSED_BATCHES "ottla_schema_registry_refused_batches_total"
        "Batches that were refused because a record lacked the schema that its topic demands.";
    Gauge DAMAGED_REPLICAS "ottla_damaged_replicas" "Replicas with damage that is not repaired yet.";
    Gauge LOST_OFFSETS "ottla_lost_offsets" "Offsets of this broker's replicas of which no good copy is left.";
    Gauge RECORDS_DROPPED "ottla_records_dropped_timestamp_seconds"
        "When a replica dropped committed records, by topic, partition and offsets. The latest 100 of the last 24 hours.";
    Counter TRUNCATED_OFFSETS "ottla_truncated_offsets_total"
        "Offsets that replicas have dropped because the next leader lacked them. With acks=1, they may have been acknowledged.";
    Counter REPAIRS "ottla_repairs_total" "Damaged segments and missing stretches of records that were repaired.";
    Counter REPAIRED_BYTES "ottla_repaired_bytes_total" "Bytes that repairs have copied from other replicas or from the tier.";
    Counter SCRUBBED_BYTES "ottla_scrubbed_bytes_total" "Bytes that the scrubber and ottla partition verify have checked.";
    Gauge DIRECTORY_FULL "ottla_log_directory_full" "1 while a directory refuses some or all producers for lack of space.";
    Gauge DIRECTORY_FULL_IN "ottla_log_directory_full_in_seconds"
        "Time until a directory refuses producers, at the recent rate; +Inf if that is not in sight.";
    Gauge DIRECTORY_GROWTH "ottla_log_directory_topic_growth_ratio"
        "A topic's part of the recent growth in the file system of a directory, for up to five topics.";
    Gauge DIRECTORY_RESERVE "ottla_log_directory_reserve_bytes" "What is left of the reserve in the file system of a directory, in bytes.";
    Gauge DIRECTORY_CAPACITY "ottla_log_directory_capacity_bytes" "Size of the file system of a log directory, in bytes.";
    Gauge DIRECTORY_AVAILABLE "ottla_log_directory_available_bytes"
        "Free space in the file system of a log directory, in bytes.";
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn names_are_those_of_existing_dashboards() {
        let names = |metric: &Metric| [Naming::Strimzi, Naming::Confluent, Naming::Reporter].map(|it| metric.name(it));
        let expected = [
            (
                &BYTES_IN,
                [
                    "kafka_server_brokertopicmetrics_bytesin_total",
                    "kafka_server_brokertopicmetrics_bytesinpersec",
                    "kafka_server_brokertopicmetrics_bytesinpersec_total",
                ],
            ),
            (
                &NETWORK_PROCESSOR_IDLE,
                [
                    "kafka_network_socketserver_networkprocessoravgidle_percent",
                    "kafka_network_socketserver_networkprocessoravgidlepercent",
                    "kafka_network_socketserver_networkprocessoravgidlepercent",
                ],
            ),
            (
                &CONNECTION_COUNT,
                [
                    "kafka_server_socket_server_metrics_connection_count",
                    "kafka_server_socketservermetrics_connection_count",
                    "kafka_server_socket_server_metrics_connection_count",
                ],
            ),
            (
                &RAFT_CURRENT_LEADER,
                [
                    "kafka_server_raftmetrics_current_leader",
                    "kafka_server_raft_metrics_current_leader",
                    "kafka_server_raft_metrics_current_leader",
                ],
            ),
            (&GROUPS, ["kafka_coordinator_group_groupmetadatamanager_numgroups"; 3]),
            (&DISK_READ_BYTES, ["kafka_server_kafkaserver_linux_disk_read_bytes"; 3]),
            (&PARTITION_UNDER_MIN_ISR, ["kafka_cluster_partition_underminisr"; 3]),
            (&PROCESS_OPEN_FDS, ["process_open_fds"; 3]),
        ];
        for (metric, expected) in expected {
            assert_eq!(names(metric), expected);
        }
    }

    #[test]
    fn bitnami_names_end_with_the_jmx_attribute() {
        let expected = [
            (&LEADER_COUNT, "kafka_server_replicamanager_total_leadercount_value"),
            (&ISR_SHRINKS, "kafka_server_replicamanager_total_isrshrinkspersec_count"),
            (&ACTIVE_CONTROLLER_COUNT, "kafka_controller_kafkacontroller_activecontrollercount_value"),
            (&TOTAL_TIME_MS, "kafka_network_requestmetrics_totaltimems"),
            (&LOG_SIZE, "kafka_log_log_size"),
            (&GROUP_LAG, "kafka_consumergroup_lag"),
        ];
        for (metric, expected) in expected {
            assert_eq!(metric.name(Naming::Bitnami), expected);
        }
    }

    #[test]
    fn every_metric_is_declared_once() {
        let names: BTreeSet<String> = ALL.iter().map(|metric| metric.name(Naming::Strimzi)).collect();
        assert_eq!(names.len(), ALL.len());
    }
}
