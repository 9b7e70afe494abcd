//! The replies of the controller.

use metadata::records::DelegationTokenRecord;
use metadata::{ConfigResource, Partition, QuotaEntity};
use model::acl::Acl;
use model::{BrokerEpoch, ErrorCode, NodeId, PartitionIndex, ProducerId, Timestamp, TopicId};

use crate::ApiError;

/// The reply to an event. Most variants are named after their event. Where results are nested, the outer `Err` means
/// that the whole request was rejected.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// The result of bootstrapping the metadata log.
    Bootstrap(Result<(), ApiError>),
    /// The result for each topic.
    CreateTopics(Result<Vec<CreateTopicResult>, ApiError>),
    /// The result for each topic.
    DeleteTopics(Result<Vec<DeleteTopicResult>, ApiError>),
    /// The result for each topic.
    CreatePartitions(Vec<(String, Result<(), ApiError>)>),
    /// The result for each resource, for AlterConfigs and IncrementalAlterConfigs.
    AlterConfigs(Vec<(ConfigResource, Result<(), ApiError>)>),
    /// The result of registering the controller.
    RegisterController(Result<(), ApiError>),
    /// UnregisterController.
    UnregisterController(Result<(), ApiError>),
    /// The new broker epoch.
    RegisterBroker(Result<BrokerEpoch, ApiError>),
    /// The state of the broker after the heartbeat.
    BrokerHeartbeat(Result<BrokerStatus, ApiError>),
    /// The outcome of reporting a broker as unreachable.
    BrokerUnreachable {
        /// True if the broker was fenced.
        fenced: bool,
    },
    /// Confirms that the broker is fenced. The reply is the same if the broker is not registered.
    FenceBroker,
    /// The result of unregistering the broker.
    UnregisterBroker(Result<(), ApiError>),
    /// The result for each partition.
    AlterPartition(Result<Vec<AlterPartitionResult>, ApiError>),
    /// The result for each replica, in the order of the request.
    AssignReplicas(Result<Vec<Result<(), ApiError>>, ApiError>),
    /// The results for each topic.
    ElectLeaders(Vec<ElectionResult>),
    /// The results for each topic.
    AlterReassignments(Vec<ReassignmentResult>),
    /// A single result for all feature updates.
    UpdateFeatures(Result<(), ApiError>),
    /// The result for each user.
    AlterScramCredentials(Vec<(String, Result<(), ApiError>)>),
    /// The new delegation token.
    DelegationToken(Result<DelegationTokenRecord, ErrorCode>),
    /// The time when the delegation token expires.
    DelegationTokenExpiration(Result<Timestamp, ErrorCode>),
    /// The result for each ACL.
    CreateAcls(Vec<Result<(), ApiError>>),
    /// The ACLs that each filter deleted.
    DeleteAcls(Result<Vec<Result<Vec<Acl>, ApiError>>, ApiError>),
    /// The result for each entity.
    AlterClientQuotas(Vec<(QuotaEntity, Result<(), ApiError>)>),
    /// The reply to an event that was subject to the controller mutation quota.
    Limited {
        /// The event's own reply.
        reply: Box<Reply>,
        /// The time in milliseconds for which the client is to be throttled.
        throttle_ms: i64,
    },
    /// The reply to a client's request, with the lines for the audit log.
    Audited {
        /// The event's own reply.
        reply: Box<Reply>,
        /// What has changed, and what was refused.
        changes: Vec<crate::AuditedChange>,
    },
    /// The allocated block.
    AllocateProducerIds(Result<ProducerIdBlock, ApiError>),
    /// Confirms that the controller has run the periodic tasks that were due.
    Tick {
        /// The delay until the next tick, in milliseconds.
        next_tick_ms: i64,
    },
    /// The reply to a broker's report: what the controller has done about it, as lines for its log.
    Healed(Vec<String>),
    /// The replicas that the controller adds to internal topics.
    ReplicaHealing {
        /// The topics to which the controller adds replicas, each with the target number of replicas.
        topics: Vec<(model::InternalTopic, usize)>,
        /// The brokers that can take a replica.
        brokers: Vec<model::NodeId>,
    },
    /// The controller's decisions on the replicas that a broker has reported as possibly lacking committed records.
    Rulings(crate::Rulings),
    /// A planned request was not carried out, because the followers of a leader may still lack acknowledged records.
    AwaitsHandovers,
    /// The changes of leaders that a broker must prepare for.
    Handovers {
        /// The changes.
        announced: crate::Announced,
        /// The last metadata offset. The metadata up to there shows the outcome of all earlier announcements.
        metadata_offset: model::Offset,
    },
    /// The topics that could not be changed.
    ChangeMirror(Result<mirroring::Changed, mirroring::Refusal>),
}

/// The election results of one topic.
#[derive(Clone, Debug, PartialEq)]
pub struct ElectionResult {
    /// The topic.
    pub topic: String,
    /// The partitions. If the request was for all partitions, those that needed no election are left out.
    pub partitions: Vec<(PartitionIndex, Result<(), ApiError>)>,
}

/// The reassignment results of one topic.
#[derive(Clone, Debug, PartialEq)]
pub struct ReassignmentResult {
    /// The topic.
    pub topic: String,
    /// The partitions.
    pub partitions: Vec<(PartitionIndex, Result<(), ApiError>)>,
}

/// An ongoing reassignment of one partition (`OngoingPartitionReassignment`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OngoingReassignment {
    /// The partition.
    pub partition: PartitionIndex,
    /// All current replicas, including those being added or removed.
    pub replicas: Vec<NodeId>,
    /// The replicas that are being added.
    pub adding: Vec<NodeId>,
    /// The replicas that are being removed.
    pub removing: Vec<NodeId>,
}

/// The result of an ISR change.
#[derive(Clone, Debug, PartialEq)]
pub struct AlterPartitionResult {
    /// The topic.
    pub topic_id: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
    /// The state of the partition after the change.
    pub result: Result<Partition, ApiError>,
}

/// The result of creating a topic.
#[derive(Clone, Debug, PartialEq)]
pub struct CreateTopicResult {
    /// The name.
    pub name: String,
    /// The new topic.
    pub result: Result<CreatedTopic, ApiError>,
}

/// A new topic. With `validate_only`, the topic that would have been created.
#[derive(Clone, Debug, PartialEq)]
pub struct CreatedTopic {
    /// The id.
    pub id: TopicId,
    /// The number of partitions.
    pub partitions: i32,
    /// The replication factor.
    pub replication_factor: i16,
    /// The effective configuration, sorted by key; `None` if the client is not authorized to see it.
    pub configs: Option<Vec<CreatedConfig>>,
}

/// One effective configuration value of a new topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreatedConfig {
    /// The key.
    pub name: String,
    /// The value; `None` if it is sensitive.
    pub value: Option<String>,
    /// The source of the value, as on the wire (`DescribeConfigsResponse.ConfigSource`): 1 topic, 2 dynamic broker,
    /// 3 dynamic default broker, 4 static broker, 5 default.
    pub source: i8,
    /// True if the config cannot be changed dynamically.
    pub read_only: bool,
    /// True if the value is sensitive.
    pub sensitive: bool,
}

/// The result of deleting a topic, with the name and id that the response carries.
#[derive(Clone, Debug, PartialEq)]
pub struct DeleteTopicResult {
    /// The name, if the request contained it or the client is authorized to see it.
    pub name: Option<String>,
    /// The id; zero if unknown.
    pub id: TopicId,
    /// The error, if any.
    pub result: Result<(), ApiError>,
}

/// The state of a broker in the heartbeat response (`BrokerHeartbeatReply`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BrokerStatus {
    /// True if the broker has replayed the metadata log up to its own registration record.
    pub caught_up: bool,
    /// True if the broker is fenced.
    pub fenced: bool,
    /// True if the broker is in controlled shutdown.
    pub in_controlled_shutdown: bool,
    /// True if the broker may shut down now.
    pub should_shut_down: bool,
    /// True if another active broker has not reached this broker since it registered.
    pub awaits_peers: bool,
}

/// A block of `count` consecutive producer ids, starting at `first`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerIdBlock {
    /// The first id.
    pub first: ProducerId,
    /// The number of ids.
    pub count: i32,
}
