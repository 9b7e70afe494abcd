//! Group coordinators: one state machine for each partition of the offsets topic that this broker leads
//! (`GroupCoordinatorService`).

mod cluster_view;
mod shard;
mod streams_topics;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use config::NodeConfig;
use controller_server::Controllers;
use coordinator_runtime::{Coordinators, Pending, Runtime, RuntimeConfig, coordinator_result};
use groups::consumer::assignor::Assignor;
use groups::{ClusterView, ConsumerSettings, Event, Groups, LogStarts, MigrationPolicy, Request, Response, Settings};
use machine::Call;
use metadata::{Delta, Image};
use model::acl::AclOperation;
use model::{ErrorCode, PartitionIndex, TopicName, TopicPartition};
use parking_lot::Mutex;
use replicas::{MetadataCache, Partition, ReplicaManager};
use requests::Authorization;
use telemetry::Counter;
use wire::own_fields::{self, GroupHistory, TaggedFields};

pub use self::shard::GroupShard;
use self::shard::Services;
pub use self::streams_topics::Patience;
use self::streams_topics::StreamsTopics;
use crate::own_logs::BrokerLogs;
use crate::share::Persister;

/// The group coordinators of this broker, and their view of the cluster.
pub struct GroupCoordinators {
    /// The rebalances that heartbeats have started in share groups.
    pub share_rebalances: Arc<telemetry::Counter>,
    shards: Coordinators<GroupShard>,
    assignors: Vec<String>,
    cluster_view: Arc<Mutex<Arc<ClusterView>>>,
    /// Creates the internal topics of streams groups.
    pub streams_topics: Arc<StreamsTopics>,
    /// The rebalances that heartbeats have started in streams groups.
    pub streams_rebalances: Counter,
}

/// The pending reply to a request of type `C`, or the error if the request could not be sent.
pub type PendingGroupReply<C> = Pending<GroupShard, C>;

impl GroupCoordinators {
    /// Creates an empty set of coordinators. A coordinator starts whenever this broker becomes the leader of a
    /// partition of the offsets topic.
    pub fn new(
        config: &NodeConfig,
        replicas: Arc<ReplicaManager>,
        persister: Arc<Persister>,
        controllers: Arc<Controllers>,
    ) -> Self {
        let settings = settings(config);
        let assignors = settings.consumer.assignors.clone();
        let logs = Arc::new(BrokerLogs(replicas));
        let new_state_machine = move || Groups::new(settings.clone()).with_logs(logs.clone());
        let runtime_config = RuntimeConfig {
            compression: coordinator_runtime::compression(config.groups.offsets_topic_compression_codec),
            load_buffer: usize::try_from(config.groups.offsets_load_buffer_size).unwrap_or_default(),
            commit_timeout_ms: config.groups.offsets_commit_timeout_ms.into(),
        };
        let runtime = Runtime::new(runtime_config, Services::new(persister, controllers), new_state_machine);
        Self {
            share_rebalances: Arc::default(),
            shards: Coordinators::new(runtime),
            assignors,
            cluster_view: Arc::default(),
            streams_topics: Arc::default(),
            streams_rebalances: Counter::default(),
        }
    }

    /// Returns the names of the server-side assignors that consumer groups may use.
    pub fn assignors(&self) -> &[String] {
        &self.assignors
    }

    /// Applies new metadata; `delta` has the changes since `before`, or is `None` to apply everything.
    pub fn on_metadata(&self, replicas: &ReplicaManager, before: &Image, image: &Image, delta: Option<&Delta>) {
        let metadata = &replicas.metadata;
        let new_view = {
            let delta = delta.filter(|delta| !cluster_view::has_new_racks(before, image, delta));
            let mut cluster_view = self.cluster_view.lock();
            let next =
                cluster_view::update(&cluster_view, &metadata.config(), image, metadata.published().offset, delta);
            if let Some(next) = &next {
                *cluster_view = next.clone();
            }
            next
        };
        // The view may change while a new coordinator loads, so pass a closure that reads the view after loading.
        let latest = self.cluster_view.clone();
        let initial_events = move || vec![Event::ClusterView(latest.lock().clone()), Event::DeleteOrphanedOffsets];
        self.shards.on_metadata(replicas, image, initial_events);
        let deleted_topics = delta.map(|delta| deleted_topics(before, image, delta)).unwrap_or_default();
        for coordinator in self.shards.all() {
            if let Some(view) = &new_view {
                coordinator.notify(Event::ClusterView(view.clone()));
            }
            if !deleted_topics.is_empty() {
                coordinator.notify(Event::TopicsDeleted(deleted_topics.clone()));
            }
        }
    }

    /// Returns true if a coordinator serves this partition.
    #[cfg(test)]
    pub fn serves(&self, partition: &Arc<Partition>) -> bool {
        self.shards.all().iter().any(|coordinator| Arc::ptr_eq(coordinator.partition(), partition))
    }

    /// Returns the partition of the offsets topic that a group belongs to.
    ///
    /// # Errors
    /// COORDINATOR_NOT_AVAILABLE if the topic does not exist.
    pub fn partition_of(&self, group: &str) -> Result<TopicPartition, ErrorCode> {
        self.shards.partition_of(group)
    }

    /// Stops all coordinators, before the node stops.
    pub fn resign(&self) {
        self.shards.resign();
    }

    /// Expires committed offsets and deletes empty groups.
    pub fn expire(&self, log_starts: &LogStarts) {
        for coordinator in self.shards.all() {
            coordinator.notify(Event::Expire(log_starts.clone()));
        }
    }

    /// Sends a request to the coordinator of a group. Requests are processed in the order in which they are sent. A
    /// reply may be delayed, for example until the request's records are committed.
    pub fn send<C: Call<Request, Response>>(&self, group: &str, request: C) -> PendingGroupReply<C> {
        self.shards.of(group)?.call(request)
    }

    /// Sends a request to the coordinator of a partition of the offsets topic.
    pub fn send_to_partition<C: Call<Request, Response>>(
        &self,
        index: PartitionIndex,
        request: C,
    ) -> PendingGroupReply<C> {
        self.shards.of_partition(index)?.call(request)
    }

    /// Returns the partition of the offsets topic that stores a group, if this broker is the group's coordinator.
    ///
    /// # Errors
    /// NOT_COORDINATOR.
    pub fn led_partition_of(&self, group: &str) -> Result<Arc<Partition>, ErrorCode> {
        Ok(self.shards.of(group)?.partition().clone())
    }

    /// If this broker coordinates the group, adds the group's rebalance history to the tagged `fields` of a response.
    /// The history names only the topics that the client may describe, according to `rights`.
    pub async fn add_history(&self, group: &str, rights: &Authorization, fields: &mut TaggedFields) {
        let response = coordinator_result(self.send(group, groups::GroupHistory(group.to_owned()))).await;
        if let Ok(mut events) = response {
            for event in &mut events {
                let count = event.topics.len();
                event.topics.retain(|topic| rights.topic(AclOperation::Describe, topic));
                event.more_topics = event.more_topics.saturating_add((count - event.topics.len()) as i32);
            }
            own_fields::insert(fields, &GroupHistory { events, ..GroupHistory::default() });
        }
    }

    /// Sends a request to every group coordinator on this broker.
    pub fn send_to_all<C: Call<Request, Response> + Clone>(&self, request: &C) -> Vec<PendingGroupReply<C>> {
        self.shards.all().iter().map(|coordinator| coordinator.call(request.clone())).collect()
    }
}

/// Returns true if the new consumer group protocol is enabled in the cluster and on this broker (KIP-848).
pub fn has_consumer_groups(metadata: &MetadataCache) -> bool {
    has_protocol(metadata, "consumer", "group.version")
}

/// Returns true if streams groups are enabled in the cluster and on this broker (KIP-1071).
pub fn has_streams_groups(metadata: &MetadataCache) -> bool {
    has_protocol(metadata, "streams", "streams.version")
}

fn has_protocol(metadata: &MetadataCache, protocol: &str, feature: &str) -> bool {
    metadata.config().groups.rebalance_protocols.iter().any(|it| it == protocol)
        && metadata.published().image.feature(feature) >= 1
}

/// Returns the names and ids of the topics deleted between `before` and `image`.
fn deleted_topics(before: &Image, image: &Image, delta: &Delta) -> Vec<(TopicName, model::TopicId)> {
    let ids = delta.topics.keys().filter(|id| image.topic_by_id(**id).is_none());
    ids.filter_map(|id| before.topic_by_id(*id)).map(|topic| (topic.name.clone(), topic.id)).collect()
}

/// Returns the assignor name for an entry of `group.consumer.assignors`. The entry may be a Java class name. Returns
/// `None` for an unknown assignor. That should not happen, because config validation rejects unknown assignors.
fn assignor(configured: &str) -> Option<String> {
    Assignor::configured(configured).map(|assignor| assignor.name().to_owned())
}

fn settings(config: &NodeConfig) -> Settings {
    let groups = &config.groups;
    Settings {
        min_session_timeout_ms: groups.classic_min_session_timeout_ms,
        max_session_timeout_ms: groups.classic_max_session_timeout_ms,
        initial_rebalance_delay_ms: groups.classic_initial_rebalance_delay_ms,
        max_size: groups.classic_max_size,
        offset_metadata_max_bytes: groups.offset_metadata_max_bytes,
        offsets_retention_ms: i64::from(groups.offsets_retention_minutes) * 60_000,
        keeps_overdue_offsets: !config.settings().contains_key("offsets.retention.minutes"),
        kept_offsets_bytes: host::memory::Pool::KeptOffsets.bytes(),
        max_batch_bytes: usize::try_from(config.server.message_max_bytes).unwrap_or(usize::MAX),
        share: groups::share::ShareSettings {
            session_timeout_ms: config.share_groups.share_session_timeout_ms,
            heartbeat_interval_ms: config.share_groups.share_heartbeat_interval_ms,
            assignment_interval_ms: config.share_groups.share_assignment_interval_ms,
            max_size: config.share_groups.share_max_size,
        },
        consumer: ConsumerSettings {
            session_timeout_ms: groups.consumer_session_timeout_ms,
            heartbeat_interval_ms: groups.consumer_heartbeat_interval_ms,
            assignment_interval_ms: groups.consumer_assignment_interval_ms,
            max_size: groups.consumer_max_size,
            assignors: groups.consumer_assignors.iter().filter_map(|it| assignor(it)).collect(),
            migration: MigrationPolicy::parse(&groups.consumer_migration_policy),
            regex_refresh_interval_ms: groups.consumer_regex_refresh_interval_ms,
        },
    }
}
