//! Which of Kafka's schemas are generated, and what Ottla adds to them. Run `cargo x schemas` after a change.

/// The APIs whose messages are generated, so that their fields have the types of the `model` crate. The messages of
/// all other APIs come from `kafka-protocol`. Each name becomes a module of `wire::messages`, with the request, the
/// response and the traits to serve and send them. The API also gets both of its shapes.
pub const MESSAGES: &[&str] = &[
    "ApiVersions",
    "BrokerHeartbeat",
    "TxnOffsetCommit",
    "WriteTxnMarkers",
    // Share groups (KIP-932).
    "AlterShareGroupOffsets",
    "DeleteShareGroupOffsets",
    "DeleteShareGroupState",
    "DescribeShareGroupOffsets",
    "InitializeShareGroupState",
    "ReadShareGroupState",
    "ReadShareGroupStateSummary",
    "ShareAcknowledge",
    "ShareFetch",
    "ShareGroupDescribe",
    "ShareGroupHeartbeat",
    "WriteShareGroupState",
    // Streams groups (KIP-1071).
    "StreamsGroupDescribe",
    "StreamsGroupHeartbeat",
    "StreamsGroupTopologyDescriptionUpdate",
    // Changes to the set of controllers (KIP-853).
    "AddRaftVoter",
    "RemoveRaftVoter",
    "UnregisterController",
    "UpdateRaftVoter",
];

/// A file of records. It declares the files of records in the folder of its name as its modules.
pub struct Records {
    pub path: &'static str,
    pub doc: &'static str,
    pub names: &'static str,
}

pub const RECORDS: &[Records] = &[
    Records {
        path: "src/decisions/metadata/records.rs",
        doc: "The records of the metadata log.",
        names: "
            RegisterBrokerRecord UnregisterBrokerRecord FenceBrokerRecord UnfenceBrokerRecord
            BrokerRegistrationChangeRecord RegisterControllerRecord FeatureLevelRecord ProducerIdsRecord
            ZkMigrationStateRecord TopicRecord RemoveTopicRecord PartitionRecord PartitionChangeRecord ClearElrRecord
            ConfigRecord ClientQuotaRecord AccessControlEntryRecord RemoveAccessControlEntryRecord
            UserScramCredentialRecord RemoveUserScramCredentialRecord DelegationTokenRecord RemoveDelegationTokenRecord
            BeginTransactionRecord EndTransactionRecord AbortTransactionRecord NoOpRecord UnregisterControllerRecord",
    },
    Records {
        path: "src/decisions/groups/records.rs",
        doc: "The keys and values of `__consumer_offsets`. The number after `key` is the record type.",
        names: "
            LegacyOffsetCommitKey LegacyOffsetCommitValue OffsetCommitKey OffsetCommitValue GroupMetadataKey
            GroupMetadataValue ConsumerGroupMetadataKey ConsumerGroupMetadataValue ConsumerGroupPartitionMetadataKey
            ConsumerGroupPartitionMetadataValue ConsumerGroupMemberMetadataKey ConsumerGroupMemberMetadataValue
            ConsumerGroupTargetAssignmentMetadataKey ConsumerGroupTargetAssignmentMetadataValue
            ConsumerGroupTargetAssignmentMemberKey ConsumerGroupTargetAssignmentMemberValue
            ConsumerGroupCurrentMemberAssignmentKey ConsumerGroupCurrentMemberAssignmentValue
            ConsumerGroupRegularExpressionKey ConsumerGroupRegularExpressionValue",
    },
    Records {
        path: "src/decisions/groups/records/share.rs",
        doc: "The keys and values of share groups in `__consumer_offsets`.",
        names: "
            ShareGroupMemberMetadataKey ShareGroupMemberMetadataValue ShareGroupMetadataKey ShareGroupMetadataValue
            ShareGroupTargetAssignmentMetadataKey ShareGroupTargetAssignmentMetadataValue
            ShareGroupTargetAssignmentMemberKey ShareGroupTargetAssignmentMemberValue
            ShareGroupCurrentMemberAssignmentKey ShareGroupCurrentMemberAssignmentValue
            ShareGroupStatePartitionMetadataKey ShareGroupStatePartitionMetadataValue",
    },
    Records {
        path: "src/decisions/share_state/records.rs",
        doc: "The keys and values of `__share_group_state`.",
        names: "ShareSnapshotKey ShareSnapshotValue ShareUpdateKey ShareUpdateValue",
    },
    Records {
        path: "src/decisions/groups/records/streams.rs",
        doc: "The keys and values of streams groups in `__consumer_offsets`.",
        names: "
            StreamsGroupMetadataKey StreamsGroupMetadataValue StreamsGroupMemberMetadataKey
            StreamsGroupMemberMetadataValue StreamsGroupTargetAssignmentMetadataKey
            StreamsGroupTargetAssignmentMetadataValue StreamsGroupTargetAssignmentMemberKey
            StreamsGroupTargetAssignmentMemberValue StreamsGroupCurrentMemberAssignmentKey
            StreamsGroupCurrentMemberAssignmentValue StreamsGroupTopologyKey StreamsGroupTopologyValue",
    },
    Records {
        path: "src/decisions/groups/protocol/messages.rs",
        doc: "The subscriptions and assignments of consumers in a classic group.",
        names: "ConsumerProtocolSubscription ConsumerProtocolAssignment",
    },
    Records {
        path: "src/decisions/transactions/record/messages.rs",
        doc: "The key and the value of `__transaction_state`.",
        names: "TransactionLogKey TransactionLogValue",
    },
    Records {
        path: "src/decisions/tiering/records.rs",
        doc: "The values of `__remote_log_metadata`.",
        names: "RemoteLogSegmentMetadataRecord RemoteLogSegmentMetadataUpdateRecord \
                RemotePartitionDeleteMetadataRecord",
    },
];

/// A file of shapes, against which `wire::guard` checks lengths before a message is decoded.
pub struct Shapes {
    pub path: &'static str,
    pub doc: &'static str,
    /// What follows each of `names` in the name of its schema.
    pub suffix: &'static str,
    /// True if the file also has the APIs of [`MESSAGES`].
    pub with_messages: bool,
    pub names: &'static str,
}

pub const SHAPES: &[Shapes] = &[
    Shapes {
        path: "src/types/wire/request_shapes.rs",
        doc: "The layouts of the requests that a node serves, for [`crate::guard`].",
        suffix: "Request",
        with_messages: true,
        names: "
            AddOffsetsToTxn AddPartitionsToTxn AllocateProducerIds AlterClientQuotas AlterConfigs AlterPartition
            AlterPartitionReassignments AlterReplicaLogDirs AlterUserScramCredentials AssignReplicasToDirs
            BrokerRegistration ConsumerGroupDescribe ConsumerGroupHeartbeat ControllerRegistration CreateAcls
            CreateDelegationToken CreatePartitions CreateTopics DeleteAcls DeleteGroups DeleteRecords DeleteTopics
            DescribeAcls DescribeClientQuotas DescribeCluster DescribeConfigs DescribeDelegationToken DescribeGroups
            DescribeLogDirs DescribeProducers DescribeQuorum DescribeTopicPartitions DescribeTransactions
            DescribeUserScramCredentials ElectLeaders EndTxn Envelope ExpireDelegationToken Fetch FetchSnapshot
            FindCoordinator GetTelemetrySubscriptions Heartbeat IncrementalAlterConfigs InitProducerId JoinGroup
            LeaveGroup ListConfigResources ListGroups ListOffsets ListPartitionReassignments ListTransactions Metadata
            OffsetCommit OffsetDelete OffsetFetch OffsetForLeaderEpoch Produce PushTelemetry RenewDelegationToken
            SaslAuthenticate SaslHandshake SyncGroup UnregisterBroker UpdateFeatures",
    },
    Shapes {
        path: "src/types/wire/response_shapes.rs",
        doc: "The layouts of the responses that a node receives as a client, for [`crate::guard`].",
        suffix: "Response",
        with_messages: true,
        names: "
            AddPartitionsToTxn AllocateProducerIds AlterConfigs AlterPartition AssignReplicasToDirs
            BrokerRegistration ControllerRegistration CreateTopics DeleteGroups DeleteTopics DescribeQuorum Envelope
            Fetch FetchSnapshot IncrementalAlterConfigs ListOffsets Metadata OffsetForLeaderEpoch SaslAuthenticate
            SaslHandshake",
    },
    Shapes {
        path: "src/types/wire/tool_response_shapes.rs",
        doc: "The layouts of the responses that only command-line tools read, for [`crate::guard`].",
        suffix: "Response",
        with_messages: false,
        names: "
            AlterClientQuotas AlterPartitionReassignments AlterReplicaLogDirs AlterUserScramCredentials
            ConsumerGroupDescribe ConsumerGroupHeartbeat CreateAcls CreateDelegationToken CreatePartitions DeleteAcls
            DeleteRecords DescribeAcls DescribeClientQuotas DescribeCluster DescribeConfigs
            DescribeDelegationToken DescribeGroups DescribeLogDirs DescribeProducers DescribeTopicPartitions
            DescribeTransactions DescribeUserScramCredentials ElectLeaders ExpireDelegationToken FindCoordinator
            InitProducerId LeaveGroup ListConfigResources ListGroups ListPartitionReassignments ListTransactions
            OffsetCommit OffsetDelete OffsetFetch Produce RenewDelegationToken UnregisterBroker UpdateFeatures",
    },
    Shapes {
        path: "src/types/wire/control_shapes.rs",
        doc: "The layouts of the control records of the metadata log, for [`crate::guard`].",
        suffix: "",
        with_messages: false,
        names: "KRaftVersionRecord LeaderChangeMessage SnapshotFooterRecord SnapshotHeaderRecord VotersRecord",
    },
];

/// The types of the `model` crate, each with the type of Kafka's that it stands for and the fields that get it. A field
/// is selected by `name`, `Structure.name`, `*end_of_name` or `@entityType`. The first entry that selects it counts.
pub const TYPES: &[(&str, &str, &str)] = &[
    ("i32", "int32", "TopicInfo.partitions"), // A number of partitions.
    ("BrokerEpoch", "int64", "broker_epoch FenceBrokerRecord.epoch UnfenceBrokerRecord.epoch"),
    ("LeaderEpoch", "int32", "*leader_epoch"),
    ("NodeId", "int32", "@brokerId controller_id isr leader_id node_id voter_id"),
    ("Offset", "int64", "*offset"),
    ("PartitionEpoch", "int32", "partition_epoch"),
    ("PartitionIndex", "int32", "partition partitions partition_id partition_ids partition_index partition_indexes"),
    ("ProducerEpoch", "int16", "*producer_epoch"),
    ("ProducerId", "int64", "*producer_id"),
    ("Timestamp", "int64", "*timestamp *timestamp_ms"),
    ("TopicId", "uuid", "topic_id"),
    ("TopicName", "string", "@topicName topic topics topic_name subscribed_topic_names"),
    ("TopicName", "string", "source_topics repartition_sink_topics TopicInfo.name"),
];

/// Tagged fields that are null when they are absent, although Kafka reads an empty list. Both mean "not recorded".
pub const NULL_BY_DEFAULT: &[&str] = &["TopicPartitions.assignment_epochs"];

/// The documentation of messages, structures and fields whose names do not say enough.
pub const NOTES: &[(&str, &str)] = &[
    ("BrokerHeartbeatRequest.cordoned_log_dirs", "Null until the broker has caught up with the metadata log."),
    ("BrokerRegistrationChangeRecord.fenced", "-1 unfences the broker, 1 fences it, 0 changes nothing."),
    ("BrokerRegistrationChangeRecord.in_controlled_shutdown", "1 starts a controlled shutdown."),
    ("ClearElrRecord.topic_name", "Empty for all topics."),
    ("ConfigRecord.value", "Null deletes the key."),
    ("ConsumerGroupPartitionMetadataKey", "Kafka 4.1 and later write only tombstones for this key."),
    ("EntityData.entity_name", "Null stands for the default entity of the type."),
    ("PartitionChangeRecord", "A null or default value in a field means \"no change\"."),
    ("WritableTxnMarker.transaction_result", "True to commit, false to abort."),
    ("WritableTxnMarker.transaction_version", "0 if it is not sent. From 2 on, the epoch is already bumped (KIP-890)."),
];
