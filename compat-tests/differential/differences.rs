//! Differences between the responses of Ottla and Apache Kafka, each with its reason. Add an entry only for a bug
//! of Apache Kafka's, with its ticket if it has one.

/// A line that may appear in only one broker's response. Responses are compared as text, line by line.
pub struct Difference {
    /// Regular expression for the label of the step. Label prefixes include `three:` (a cluster of three nodes),
    /// `trouble:` (a degraded partition of `__consumer_offsets`) and `controller:` (the controller listener).
    pub step: &'static str,
    /// Regular expression for the line.
    pub line: &'static str,
    pub reason: &'static str,
}

/// The known differences. The check fails if an entry no longer matches any line.
pub const LISTED: &[Difference] = &[
    Difference {
        step: r"^trouble: Heartbeat v4 .*, in trouble$",
        line: r"^error_code",
        reason: "Ottla accepts heartbeats even while offset commits time out, since a heartbeat writes nothing; Apache \
                 Kafka returns COORDINATOR_NOT_AVAILABLE.",
    },
    Difference {
        step: r"EndTxn v5 commit after the abort$",
        line: r"^error_code",
        reason: "The abort may have been a timeout, so Ottla returns PRODUCER_FENCED, as Apache Kafka 4.3.2 does; 4.4.0 \
                 returns INVALID_TXN_STATE, which is fatal for Kafka Streams (KAFKA-20785).",
    },
    Difference {
        step: r"Produce v11 the sequence numbers of an aborted batch$",
        line: r"partition_responses\[0\]\.",
        reason: "A transactional batch is a retry only if its original lies in the open transaction, so Ottla returns \
                 OUT_OF_ORDER_SEQUENCE_NUMBER; Apache Kafka returns success and stores nothing.",
    },
    Difference {
        step: r"^three: (Produce v10|Fetch v16) without a leader$",
        line: r"current_leader\.leader_epoch",
        reason: "Ottla sends no hint for a partition without a leader; Apache Kafka hints at the leader -1, which \
                 makes librdkafka use uninitialized memory.",
    },
    Difference {
        step: r"^(groups|consumers|deadlines): DescribeGroups v[0-6] (rebalancing|a second member waits|both are members|in-preparing|all groups|a classic group again|without the silent member)$",
        line: r"\.member_assignment: ",
        reason: "Ottla returns no assignments for a classic group that is rebalancing, as Apache Kafka 4.4.1 does; \
                 4.4.0 returns those of the last generation (KAFKA-21648).",
    },
    Difference {
        step: r"^streams: StreamsGroupHeartbeat v1 (another|a newer) topology$",
        line: r"^errorcode: (42|131)$",
        reason: "Ottla returns STREAMS_INVALID_TOPOLOGY_EPOCH for a topology that does not match the group's; Apache \
                 Kafka 4.4.0 returns INVALID_REQUEST (KAFKA-21370).",
    },
    Difference {
        step: r"^headers: Metadata 1 with a list of length -2$",
        line: r"",
        reason: "Ottla closes the connection if an array length is below -1; Apache Kafka reads the array as null.",
    },
    Difference {
        step: r"CreateTopics v. timeout 0$",
        line: r"error_(code|message)",
        reason: "Ottla accepts a timeout of 0, since its response is ready immediately.",
    },
    Difference {
        step: r"Metadata v1[23] by id zero$",
        line: r"^(topics\[0\]\.)?error_code: ",
        reason: "Ottla returns INVALID_REQUEST for a topic with neither name nor id; Apache Kafka fails with \
                 UNKNOWN_SERVER_ERROR.",
    },
    Difference {
        step: r"Metadata v[0-9]+ (auto-created|by id with another name)$",
        line: r"^topics\[0\]\.(error_code|topic_id|partitions)",
        reason: "Ottla includes an auto-created topic in the first response; Apache Kafka initially returns \
                 UNKNOWN_TOPIC_OR_PARTITION.",
    },
    Difference {
        step: r"Produce v9 ",
        line: r"(batch_index_error_message|partition_responses\[0\]\.error_message): .",
        reason: "Error messages for rejected records are worded differently.",
    },
    Difference {
        step: r"Fetch v[0-9]+ (partition )?max ",
        line: r"bytes of an incomplete one$",
        reason: "Ottla never ends a response with an incomplete batch, since clients cannot use one.",
    },
    Difference {
        step: r"Fetch v[0-9]+ (partition )?max -1$",
        line: r"",
        reason: "Ottla treats a negative limit as 0; Apache Kafka fails with UNKNOWN_SERVER_ERROR.",
    },
    Difference {
        step: r"Fetch v[0-9]+ isolation (2|-1)$",
        line: r"",
        reason: "Ottla treats an unknown isolation level as read_uncommitted; Apache Kafka fails with \
                 UNKNOWN_SERVER_ERROR.",
    },
    Difference {
        step: r"ListOffsets v[0-9]+ .* isolation (2|-1) ",
        line: r"",
        reason: "Ottla treats an unknown isolation level as read_uncommitted; Apache Kafka fails with \
                 UNKNOWN_SERVER_ERROR.",
    },
    Difference {
        step: r"after deletions many segments, time",
        line: r"",
        reason: "After DeleteRecords, Ottla finds the remaining records by timestamp; Apache Kafka finds no offset \
                 until it has removed the segments below the log start offset.",
    },
    Difference {
        step: r"DescribeTopicPartitions v0 (limit [0-9-]+ empty name|one of each)$",
        line: r"",
        reason: "Ottla returns INVALID_TOPIC_EXCEPTION only for the topic with the empty name; Apache Kafka fails \
                 the whole request.",
    },
    Difference {
        step: r"DescribeConfigs v[0-9]+ ( |changed |after all changes )?8 7 ",
        line: r"^results\[0\]\.configs\[",
        reason: "Ottla's loggers are its crates; Apache Kafka's are Java classes.",
    },
    Difference {
        step: r"DescribeConfigs v[0-9]+ (.* (0|1|3|99|-1) x |one of each|two of each|invalid UTF-8|Resources.ConfigurationKeys null)",
        line: r"error_?message: .(This most likely|Unexpected resource type)",
        reason: "Ottla's error message names the unknown resource type; Apache Kafka's is generic.",
    },
    Difference {
        step: r"IncrementalAlterConfigs v. (validate only )?4 7 metric\.reporters 2 ",
        line: r"error_(code|message)",
        reason: "Ottla loads no Java classes, so it accepts an unknown reporter class; Apache Kafka rejects it.",
    },
    Difference {
        step: r"^groups: FindCoordinator v[1-6] (no such kind|below)$",
        line: r"error_message",
        reason: "Ottla's error message names the unknown coordinator type; Apache Kafka's is generic.",
    },
    Difference {
        step: r"^consumers: OffsetFetch v9 without a member$",
        line: r"error_code",
        reason: "Ottla returns UNKNOWN_MEMBER_ID for a member epoch without a member id; Apache Kafka fails with \
                 UNKNOWN_SERVER_ERROR.",
    },
    Difference {
        step: r"^groups: OffsetFetch v1 in-stable None$",
        line: r"",
        reason: "Ottla treats a null topic list as all topics, as in v2 and later; Apache Kafka closes the connection \
                 in v1.",
    },
    Difference {
        step: r"^controller: FetchSnapshot v[01] (one that|another|an epoch)",
        line: r"",
        reason: "Ottla returns a partition-level error for a missing snapshot; Apache Kafka fails with \
                 UNKNOWN_SERVER_ERROR.",
    },
    Difference {
        step: r"^controller: DescribeCluster v0 endpoints 1$",
        line: r"error_code",
        reason: "DescribeCluster v0 has no endpoint type and always asks for brokers. Ottla's controller returns \
                 MISMATCHED_ENDPOINT_TYPE, as in later versions; Apache Kafka returns INVALID_REQUEST.",
    },
    Difference {
        step: r"^controller: Fetch v1[3-7] (below zero|without an? |an epoch |a last epoch |far after )",
        line: r"",
        reason: "Apache Kafka answers an out-of-range fetch offset or epoch with INVALID_REQUEST. Ottla treats such \
                 a fetch like any other: it returns the diverging epoch, or a leader epoch error. Apache Kafka also \
                 reports a log start offset of 0 in error responses, and omits node endpoints before Fetch v17.",
    },
];
