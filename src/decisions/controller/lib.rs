//! The decisions of the active controller (`QuorumController`): topics, configurations, broker registration, leader
//! election, producer ids, features. One file per subject.
//!
//! [`Controller`] is a [`Machine`] over the metadata image. The caller supplies the time and any random numbers with
//! each event. The controller returns Kafka's metadata records and a reply. The caller may send the reply once the
//! records are committed. There is no I/O in this crate.
//!
//! To drive it:
//!
//! 1. When the node becomes the active controller, create a [`Controller`] and a `machine::Shard` over the committed
//!    image. Broker sessions are kept only in memory, and must not survive a change of the active controller.
//! 2. Submit [`Event::Bootstrap`] first. It writes the records of a new cluster, or aborts a metadata transaction that
//!    an earlier controller left open.
//! 3. Submit [`Event::Tick`] at once, and again after the `next_tick_ms` of [`Reply::Tick`]. Put ticks and heartbeats
//!    in the same queue, so that a tick cannot overtake a waiting heartbeat and expire that broker's session.
//! 4. Keep submitting [`Event::BrokerUnreachable`] as long as this node's own connections to a broker show that the
//!    broker's process has ended, and [`Event::SilentBrokers`] as long as most voters miss a broker's pings.
//! 5. Submit all other requests as they arrive. Each one gets exactly one [`Effect::Reply`] with its [`Token`].

mod acls;
mod audit;
mod bootstrap;
mod brokers;
mod client_quotas;
mod configs;
mod default_min_isr;
mod default_replicas;
mod delegation_tokens;
mod directories;
mod draft;
mod effective_config;
mod elections;
mod eligible_leader_replicas;
mod event;
mod features;
mod handovers;
mod invariants;
mod isr;
mod last_leader;
mod liveness;
mod message_budget;
mod mirrors;
mod missing_replicas;
mod partition_cap;
mod partition_change;
mod partition_quota;
mod periodic_tasks;
mod placement;
mod producer_ids;
mod reassignment;
mod recovery;
mod registration;
mod reply;
pub mod rules;
mod schemas_topic;
mod scram;
mod sessions;
#[cfg(test)]
mod tests;
mod topics;

use std::sync::Arc;

use config::NodeConfig;
use machine::{EventContext, Machine, Outcome, Scope};
use metadata::{Image, Record};
use model::{ClusterId, NodeId};

pub use audit::{AuditedChange, audited_name};
pub use bootstrap::default_features;
pub use configs::{altered_configs, check_logins_unchanged};
pub use default_min_isr::first_min_isr_records;
pub use default_replicas::await_brokers_record;
pub use delegation_tokens::{ChangeDelegationToken, CreateDelegationToken};
pub use event::*;
pub use features::invalid_feature_update;
pub use handovers::{Announced, DrainedPartitions, HANDOVER_CHECK_MS};
pub use liveness::{BrokerUnreachable, Evidence, SilentBroker};
pub use metadata::features::REPORTS_FEATURE;
pub use mirrors::{ChangeMirror, MIRRORS_FEATURE};
pub use model::ApiError;
pub use partition_quota::has_partition_quotas;
pub use reassignment::list_reassignments;
pub use reply::*;
pub use schemas_topic::{REGISTRY_FEATURE, broker_with_registry};
pub use scram::scram_record;
pub use topics::batch_too_large;

/// The static configuration of a controller.
#[derive(Clone, Debug)]
pub struct ControllerConfig {
    /// The cluster id. Registrations with a different id are rejected.
    pub cluster_id: ClusterId,
    /// The configuration of the controller's own node.
    pub node: Arc<NodeConfig>,
    /// The controller's node id.
    pub node_id: NodeId,
}

/// The state machine of the active controller (`QuorumController`). The crate's documentation shows how to drive it.
pub struct Controller {
    config: ControllerConfig,
    effective_config: effective_config::EffectiveConfig,
    sessions: sessions::BrokerSessions,
    handovers: handovers::Handovers,
    periodic: periodic_tasks::PeriodicTasks,
    partition_quota: partition_quota::PartitionQuota,
    reports: recovery::Reports,
    /// How long a partition [waits for its last leader](last_leader).
    last_leader_wait_ms: i64,
    missing_replicas: missing_replicas::MissingReplicas,
    nodes_by_defaults: rules::NodesByDefaults,
}

impl Controller {
    /// Returns a controller without any broker session.
    pub fn new(config: ControllerConfig) -> Self {
        let effective_config = effective_config::EffectiveConfig::new(config.node.clone(), config.node_id);
        let sessions = sessions::BrokerSessions::new(config.node.kraft.broker_session_timeout_ms);
        let partition_quota = partition_quota::PartitionQuota::new(&config.node);
        let (periodic, reports, missing_replicas, nodes_by_defaults) = Default::default();
        Self {
            config,
            effective_config,
            sessions,
            handovers: handovers::Handovers::default(),
            periodic,
            partition_quota,
            reports,
            last_leader_wait_ms: model::LAST_LEADER_WAIT_MS,
            missing_replicas,
            nodes_by_defaults,
        }
    }

    /// Resets the broker sessions and the periodic task timers. Called when this node becomes the active controller.
    pub fn become_active(&mut self) {
        self.sessions.clear();
        self.handovers = handovers::Handovers::default();
        (self.periodic, self.reports, self.missing_replicas) = Default::default();
    }
}

/// An event, with the token that its reply will carry.
#[derive(Clone, Debug)]
pub struct Request {
    /// The token of the reply.
    pub to: Token,
    /// The event.
    pub event: Event,
}

/// Identifies a request until its reply is sent. The caller chooses the token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Token(pub u64);

/// An action that the caller has to perform once the records of the decision are committed.
#[derive(Debug, PartialEq)]
pub enum Effect {
    /// Send a reply.
    Reply {
        /// The token of the request.
        to: Token,
        /// The reply.
        body: Reply,
    },
}

/// The records and the reply that an event produces. If `atomic` is true, the records must be written in one batch.
struct Decision {
    records: Vec<Record>,
    reply: Reply,
    atomic: bool,
}

impl Decision {
    fn atomic(records: Vec<Record>, reply: Reply) -> Self {
        Self { records, reply, atomic: true }
    }

    fn of(records: Vec<Record>, reply: Reply) -> Self {
        Self { records, reply, atomic: false }
    }

    fn reply(reply: Reply) -> Self {
        Self::of(vec![], reply)
    }
}

impl Controller {
    fn decide_event(&mut self, image: &Image, at: EventContext, event: Event) -> Decision {
        match event {
            Event::Bootstrap(request) => self.bootstrap(image, request),
            Event::CreateTopics(request) => self.create_topics(image, request),
            Event::DeleteTopics(request) => self.delete_topics(image, request),
            Event::CreatePartitions(request) => self.create_partitions(image, request),
            Event::IncrementalAlterConfigs(request) => self.incremental_alter_configs(image, request),
            Event::AlterConfigs(request) => self.alter_configs(image, request),
            Event::RegisterController(request) => self.register_controller(image, request),
            Event::UnregisterController { id, is_voter } => self.unregister_controller(image, id, is_voter),
            Event::RegisterBroker(request) => self.register_broker(image, at, request),
            Event::BrokerHeartbeat(request) => self.broker_heartbeat(image, at, request),
            Event::BrokerUnreachable(report) => self.broker_unreachable(image, at, report),
            Event::SilentBrokers(silent) => self.silent_brokers(image, at, &silent),
            Event::BrokerReport(report) => self.broker_report(image, at, report),
            Event::Doubts(doubts) => self.rule_on_doubts(image, doubts),
            Event::Drained(report) => self.note_drained(image, at, &report),
            Event::DescribeReplicaHealing => Decision::reply(self.describe_replica_healing(image)),
            Event::ChangeMirror(request) => self.change_mirror(image, request),
            Event::FenceBroker(broker) => self.fence_broker(image, broker),
            Event::UnregisterBroker(broker) => self.unregister_broker(image, broker),
            Event::AlterPartition(request) => self.alter_partition(image, request),
            Event::AssignReplicas(request) => self.assign_replicas(image, request),
            Event::ElectLeaders(request) => self.elect_leaders(image, request),
            Event::AlterReassignments(request) => self.alter_reassignments(image, request),
            Event::AllocateProducerIds(request) => self.allocate_producer_ids(image, request),
            Event::UpdateFeatures(request) => self.update_features(image, request),
            Event::AlterScramCredentials(request) => scram::alter_credentials(image, request),
            Event::CreateDelegationToken(request) => self.create_delegation_token(image, at.wall, request),
            Event::RenewDelegationToken(request) => self.renew_delegation_token(image, at.wall, &request),
            Event::ExpireDelegationToken(request) => {
                delegation_tokens::expire_delegation_token(image, at.wall, &request)
            }
            Event::CreateAcls(acls) => acls::create_acls(image, acls),
            Event::DeleteAcls(filters) => acls::delete_acls(image, &filters),
            Event::AlterClientQuotas(request) => client_quotas::alter_client_quotas(image, request),
            Event::Limited(client, event) => self.decide_limited(image, at, client, *event),
            Event::Audited(event) => self.decide_audited(image, at, *event),
            Event::Planned(event) => self.decide_planned(image, at, *event),
            Event::Tick => self.tick(image, at),
        }
    }
}

impl Machine for Controller {
    type State = Image;
    type Event = Request;
    type Record = Record;
    type Effect = Effect;

    fn decide(&mut self, image: &Image, at: EventContext, Request { to, event }: Request) -> Outcome<Self> {
        self.reports.memories.note_first_metadata(image);
        let Decision { mut records, reply: body, atomic } = self.decide_event(image, at, event);
        self.adjust_min_isrs(image, &mut records);
        self.pin_protected_topics(image, &mut records);
        self.reports.memories.note_decision(image, self.effective_config.election_defaults(image), &records);
        Outcome { records, effects: vec![Effect::Reply { to, body }], atomic, scope: Scope::All }
    }

    fn replay(image: &mut Image, record: &Record) {
        image.replay(record);
    }
}
