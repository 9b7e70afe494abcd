//! The events that the controller processes: requests, and the passing of time.

mod client_quotas;
mod partitions;

use bytes::Bytes;
use metadata::records::{BrokerEndpoint, BrokerFeature, ControllerEndpoint, ControllerFeature};
use metadata::{ConfigResource, Record};
use model::acl::{Acl, AclFilter};
use model::{BrokerEpoch, ClusterId, NodeId, Offset, TopicId, Uuid};
use security::scram::SaltedPassword;

use crate::{BrokerUnreachable, ChangeDelegationToken, CreateDelegationToken, SilentBroker};
pub use client_quotas::*;
pub use partitions::*;

/// An event. It carries all random values needed to process it, such as topic ids and seeds for replica placement.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// Writes the bootstrap records if the cluster is new, and aborts any metadata transaction that was left open.
    Bootstrap(Bootstrap),
    /// CreateTopics.
    CreateTopics(CreateTopics),
    /// DeleteTopics.
    DeleteTopics(DeleteTopics),
    /// CreatePartitions.
    CreatePartitions(CreatePartitions),
    /// IncrementalAlterConfigs (KIP-339).
    IncrementalAlterConfigs(IncrementalAlterConfigs),
    /// AlterConfigs: replaces the whole configuration of each resource.
    AlterConfigs(AlterConfigs),
    /// ControllerRegistration (KIP-919).
    RegisterController(RegisterController),
    /// UnregisterController (KIP-1312).
    UnregisterController {
        /// The controller to unregister.
        id: NodeId,
        /// True if the controller is in the quorum's latest voter set.
        is_voter: bool,
    },
    /// BrokerRegistration (KIP-631).
    RegisterBroker(RegisterBroker),
    /// BrokerHeartbeat (KIP-631).
    BrokerHeartbeat(BrokerHeartbeat),
    /// The report that an Ottla broker adds to its heartbeat, for example on its disk space and on its logs of
    /// leaderless partitions.
    BrokerReport(BrokerReport),
    /// A broker's *doubts*: its report of replicas that may lack committed records. Submit this event before the
    /// heartbeat that carried the doubts.
    Doubts(Doubts),
    /// A leader's report of the partitions that it is ready to hand over. Submit this event before the heartbeat that
    /// carried the report. The reply is [`crate::Reply::Handovers`].
    Drained(crate::DrainedPartitions),
    /// Asks which replicas the controller adds to internal topics. This event changes nothing.
    DescribeReplicaHealing,
    /// Changes a mirror or its topics.
    ChangeMirror(crate::ChangeMirror),
    /// Evidence that a broker's process has ended, though its session has not expired.
    BrokerUnreachable(BrokerUnreachable),
    /// Lists all active brokers whose pings have stopped arriving at this controller. The reply is
    /// [`crate::Reply::Healed`].
    SilentBrokers(Vec<SilentBroker>),
    /// Fences a broker, whatever the state of its session.
    FenceBroker(NodeId),
    /// UnregisterBroker.
    UnregisterBroker(NodeId),
    /// AlterPartition: a leader requests an ISR change (KIP-497).
    AlterPartition(AlterPartition),
    /// AssignReplicasToDirs: a broker reports the directories of its replicas (KIP-858).
    AssignReplicas(AssignReplicas),
    /// ElectLeaders (KIP-460).
    ElectLeaders(ElectLeaders),
    /// AlterPartitionReassignments (KIP-455); [`crate::list_reassignments`] lists the ongoing reassignments.
    AlterReassignments(AlterReassignments),
    /// UpdateFeatures (KIP-584).
    UpdateFeatures(UpdateFeatures),
    /// AlterUserScramCredentials (KIP-554).
    AlterScramCredentials(AlterScramCredentials),
    /// CreateDelegationToken (KIP-48).
    CreateDelegationToken(CreateDelegationToken),
    /// RenewDelegationToken.
    RenewDelegationToken(ChangeDelegationToken),
    /// ExpireDelegationToken.
    ExpireDelegationToken(ChangeDelegationToken),
    /// CreateAcls, with a new id for each ACL.
    CreateAcls(Vec<(Uuid, Acl)>),
    /// DeleteAcls.
    DeleteAcls(Vec<AclFilter>),
    /// AlterClientQuotas (KIP-546).
    AlterClientQuotas(AlterClientQuotas),
    /// CreateTopics, DeleteTopics or CreatePartitions, subject to the client's controller mutation quota (KIP-599).
    Limited(LimitedClient, Box<Event>),
    /// A client's request that is audited: the reply also lists the changes that the request has made.
    Audited(Box<Event>),
    /// A request that may replace running leaders, and that is carried out only if their followers have all acknowledged
    /// records. After [`crate::Reply::AwaitsHandovers`], submit it again. Once [`model::HANDOVER_WAIT_MS`] have passed,
    /// submit the inner event instead.
    Planned(Box<Event>),
    /// AllocateProducerIds: a broker needs a block of producer ids (KIP-730).
    AllocateProducerIds(AllocateProducerIds),
    /// Runs the periodic tasks, such as expiring broker sessions and electing preferred leaders. The reply contains the
    /// delay until the next tick. Submit ticks only if brokers send heartbeats; otherwise every broker would be fenced.
    Tick,
}

/// The bootstrap records of a cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct Bootstrap {
    /// The records of the bootstrap checkpoint, or [`crate::default_features`] if there is no checkpoint.
    pub records: Vec<Record>,
}

/// A CreateTopics request.
#[derive(Clone, Debug, PartialEq)]
pub struct CreateTopics {
    /// The topics.
    pub topics: Vec<NewTopic>,
    /// Only validate: write no records.
    pub validate_only: bool,
    /// The seed for random replica placement.
    pub seed: u64,
}

/// A topic to create.
#[derive(Clone, Debug, PartialEq)]
pub struct NewTopic {
    /// The name.
    pub name: String,
    /// The topic id, generated randomly by the caller.
    pub id: TopicId,
    /// The number of partitions; -1 to take it from `assignments`, or else from the broker default.
    pub partitions: i32,
    /// The replication factor; -1 to take it from `assignments`, or else from the broker default.
    pub replication_factor: i16,
    /// The replicas of each partition; empty if the controller places them.
    pub assignments: Vec<(i32, Vec<NodeId>)>,
    /// The configuration.
    pub configs: Vec<(String, Option<String>)>,
    /// True if the client is authorized to see the configuration of the new topic.
    pub describable: bool,
}

/// A DeleteTopics request.
#[derive(Clone, Debug, PartialEq)]
pub struct DeleteTopics {
    /// The topics, each by name or by id.
    pub topics: Vec<TopicRef>,
}

/// A topic by name or by id. Exactly one of them must be set.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TopicRef {
    /// The name.
    pub name: Option<String>,
    /// The id; zero if not set.
    pub id: TopicId,
}

/// A CreatePartitions request.
#[derive(Clone, Debug, PartialEq)]
pub struct CreatePartitions {
    /// The topics.
    pub topics: Vec<NewPartitions>,
    /// Only validate: write no records.
    pub validate_only: bool,
    /// The seed for random replica placement.
    pub seed: u64,
}

/// New partitions for one topic (`NewPartitions`).
#[derive(Clone, Debug, PartialEq)]
pub struct NewPartitions {
    /// The topic.
    pub topic: String,
    /// The new total number of partitions.
    pub count: i32,
    /// The replicas of each new partition; `None` if the controller places them.
    pub assignments: Option<Vec<Vec<NodeId>>>,
}

/// An IncrementalAlterConfigs request.
#[derive(Clone, Debug, PartialEq)]
pub struct IncrementalAlterConfigs {
    /// The resources and their changes.
    pub resources: Vec<(ConfigResource, Vec<ConfigChange>)>,
    /// True if the client may change the broker configs that decide who logs in.
    pub may_alter_logins: bool,
    /// Only validate: write no records.
    pub validate_only: bool,
}

/// A change to one configuration key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigChange {
    /// The key.
    pub name: String,
    /// The operation, as on the wire: 0 SET, 1 DELETE, 2 APPEND, 3 SUBTRACT.
    pub operation: i8,
    /// The value; unused by DELETE.
    pub value: Option<String>,
}

/// All configuration entries of a resource.
pub type ConfigEntries = Vec<(String, Option<String>)>;

/// An AlterConfigs request.
#[derive(Clone, Debug, PartialEq)]
pub struct AlterConfigs {
    /// The resources with their complete new configuration.
    pub resources: Vec<(ConfigResource, ConfigEntries)>,
    /// True if the client may change the broker configs that decide who logs in.
    pub may_alter_logins: bool,
    /// Only validate: write no records.
    pub validate_only: bool,
}

/// A ControllerRegistration request.
#[derive(Clone, Debug, PartialEq)]
pub struct RegisterController {
    /// The controller.
    pub controller: NodeId,
    /// The incarnation id, which changes each time the process starts.
    pub incarnation: Uuid,
    /// The endpoints.
    pub endpoints: Vec<ControllerEndpoint>,
    /// The feature levels that the node supports.
    pub features: Vec<ControllerFeature>,
}

/// A BrokerRegistration request.
#[derive(Clone, Debug, PartialEq)]
pub struct RegisterBroker {
    /// The broker.
    pub broker: NodeId,
    /// The cluster id that the broker is configured with.
    pub cluster_id: ClusterId,
    /// The incarnation id, which changes each time the process starts.
    pub incarnation: Uuid,
    /// The endpoints.
    pub endpoints: Vec<BrokerEndpoint>,
    /// The feature levels that the node supports.
    pub features: Vec<BrokerFeature>,
    /// The rack.
    pub rack: Option<String>,
    /// The log directories.
    pub log_dirs: Vec<Uuid>,
    /// The broker's previous epoch if it shut down cleanly, otherwise -1 (KIP-966).
    pub previous_epoch: BrokerEpoch,
}

/// A BrokerHeartbeat request.
#[derive(Clone, Debug, PartialEq)]
pub struct BrokerHeartbeat {
    /// The broker.
    pub broker: NodeId,
    /// The broker epoch.
    pub epoch: BrokerEpoch,
    /// The offset of the last metadata record that the broker has applied.
    pub metadata_offset: Offset,
    /// True if the broker wants to be fenced.
    pub want_fence: bool,
    /// True if the broker wants to shut down.
    pub want_shut_down: bool,
    /// Failed log directories.
    pub offline_log_dirs: Vec<Uuid>,
    /// Cordoned log directories; `None` from brokers that do not report them.
    pub cordoned_log_dirs: Option<Vec<Uuid>>,
    /// The broker epochs of the restarted brokers that the sender has not been able to connect to yet, for example
    /// because DNS still returns their old address. `None` if the sender does not make this check.
    pub unreached: Option<Vec<BrokerEpoch>>,
    /// True if a listener has no keys to verify OAuth tokens with, so that its clients cannot log in.
    pub lacks_oauth_keys: bool,
}

/// An UpdateFeatures request. All updates are applied, or none.
#[derive(Clone, Debug, PartialEq)]
pub struct UpdateFeatures {
    /// The updates. If a feature is listed more than once, its last update wins.
    pub updates: Vec<FeatureUpdate>,
    /// Only validate: write no records.
    pub validate_only: bool,
    /// The current level of `kraft.version`. It is passed in because the metadata image does not contain it.
    pub kraft_version: i16,
    /// The quorum's voters. The update is rejected if another voter has not registered as a controller, because that
    /// voter might not support the new levels.
    pub voters: Vec<NodeId>,
}

/// A new level for one feature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeatureUpdate {
    /// The feature.
    pub name: String,
    /// The new level; 0 disables the feature.
    pub level: i16,
    /// The permitted direction.
    pub kind: UpgradeType,
}

/// The permitted direction of a feature update (`FeatureUpdate.UpgradeType`). Each variant's wire value is given in
/// parentheses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpgradeType {
    /// A number other than 1, 2 or 3. The update is rejected.
    Unknown,
    /// To a higher level (1).
    Upgrade,
    /// To a lower level, unless metadata would be lost (2).
    SafeDowngrade,
    /// To a lower level, even if metadata is lost (3).
    UnsafeDowngrade,
}

/// An AlterUserScramCredentials request.
#[derive(Clone, Debug, PartialEq)]
pub struct AlterScramCredentials {
    /// The credentials to delete.
    pub deletions: Vec<ScramDeletion>,
    /// The credentials to create or replace.
    pub upsertions: Vec<ScramUpsertion>,
}

/// The deletion of a user's credential.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScramDeletion {
    /// The user.
    pub user: String,
    /// The SCRAM mechanism: 1 for SCRAM-SHA-256, 2 for SCRAM-SHA-512.
    pub mechanism: i8,
}

/// A new credential of a user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScramUpsertion {
    /// The user.
    pub user: String,
    /// The SCRAM mechanism: 1 for SCRAM-SHA-256, 2 for SCRAM-SHA-512.
    pub mechanism: i8,
    /// The number of iterations that the password was hashed with.
    pub iterations: i32,
    /// The salt that the password was hashed with.
    pub salt: Bytes,
    /// The hashed password.
    pub password: SaltedPassword,
}

/// An AllocateProducerIds request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AllocateProducerIds {
    /// The broker.
    pub broker: NodeId,
    /// The broker epoch.
    pub epoch: BrokerEpoch,
}
