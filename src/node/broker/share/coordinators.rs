//! Share coordinators: one state machine for each partition of `__share_group_state` that this broker leads
//! (`ShareCoordinatorService`).

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use coordinator_runtime::{
    Coordinator, CoordinatorShard, Coordinators, EncodedRecord, Pending, Runtime, RuntimeConfig, ShardEffect,
    coordinator_result,
};
use machine::Call;
use metadata::{Delta, Image};
use model::batch::{Batch, BatchSettings, Record as Stored};
use model::{LeaderEpoch, PartitionIndex, Sequence, Timestamp, TopicId};
use replicas::{MetadataCache, ReplicaManager};
use share_state::{
    Addressed, Effect, Event, Lowered, Record, Request, Response, Settings, SharePartitionKey, ShareStates, State,
};
use sorting::Collect as _;
use telemetry::Counter;

use crate::own_logs::BrokerLogs;

/// A write with more batches than this is handled on a blocking thread.
const MANY_BATCHES: usize = 500;

/// The share coordinators of this broker.
pub struct ShareCoordinators {
    metadata: Arc<MetadataCache>,
    shards: Coordinators<ShareShard>,
    /// The number of share partitions in all WriteShareGroupState requests so far.
    pub writes: Counter,
}

impl ShareCoordinators {
    pub(super) fn new(replicas: Arc<ReplicaManager>) -> Self {
        let metadata = replicas.metadata.clone();
        let config = &metadata.config().share_groups;
        let runtime = RuntimeConfig {
            compression: coordinator_runtime::compression(config.state_topic_compression_codec),
            load_buffer: usize::try_from(config.state_load_buffer_size).unwrap_or_default(),
            commit_timeout_ms: config.state_write_timeout_ms.into(),
        };
        let settings = Settings {
            updates_per_snapshot: config.updates_per_snapshot,
            cold_snapshot_interval_ms: config.cold_snapshot_interval_ms.into(),
        };
        let logs = Arc::new(BrokerLogs(replicas));
        let shards = Coordinators::new(Runtime::new(runtime, (), move || ShareStates { settings, logs: logs.clone() }));
        Self { metadata, shards, writes: Counter::default() }
    }

    pub(super) fn on_metadata(&self, replicas: &ReplicaManager, image: &Image, delta: Option<&Delta>) {
        self.shards.on_metadata(replicas, image, Vec::new);
        let changed = delta.into_iter().flat_map(|delta| delta.topics.keys().copied());
        let deleted = changed.filter(|id| image.topic_by_id(*id).is_none()).collect_set();
        if !deleted.is_empty() {
            self.shards.all().iter().for_each(|it| it.notify(Event::TopicsDeleted(deleted.clone())));
        }
    }

    /// Stops all coordinators, before the node stops.
    pub fn resign(&self) {
        self.shards.resign();
    }

    /// Sends a request to the coordinator of a share partition.
    pub fn send<T>(&self, key: SharePartitionKey, operation: T) -> Pending<ShareShard, Addressed<T>>
    where
        Addressed<T>: Call<Request, Response>,
    {
        let coordinator = self.shards.of(&key.to_string())?;
        coordinator.call(Addressed {
            exists: has_partition(&self.metadata, key.topic_id, key.partition),
            key,
            operation,
        })
    }

    /// Writes cold snapshots and prunes the logs, each at its interval. Never returns.
    pub async fn maintain(&self) {
        let config = self.metadata.config();
        let pause = |ms: i32| host::task::sleep(Duration::from_millis(ms.unsigned_abs().into()));
        let snapshots = async {
            loop {
                pause(config.share_groups.cold_snapshot_interval_ms).await;
                self.shards.all().iter().for_each(|coordinator| coordinator.notify(Event::SnapshotCold));
            }
        };
        let pruning = async {
            loop {
                pause(config.share_groups.prune_interval_ms).await;
                for coordinator in self.shards.all() {
                    self.prune(&coordinator).await;
                }
            }
        };
        tokio::select! {
            biased;
            () = snapshots => {}
            () = pruning => {}
        }
    }

    /// Deletes the oldest records of the coordinator's partition once they are no longer needed. Also deletes the state
    /// of deleted topics, which is left over if the coordinator was loading or could not write when they were deleted.
    async fn prune(&self, coordinator: &Arc<Coordinator<ShareShard>>) {
        let Ok(inventory) = coordinator_result(coordinator.call(share_state::TakeInventory)).await else { return };
        // Read the metadata after the inventory, so that no topic in the inventory is newer than the metadata.
        let mut deleted = inventory.topics;
        self.metadata.with_image(|image| deleted.retain(|id| image.topic_by_id(*id).is_none()));
        if !deleted.is_empty() {
            coordinator.notify(Event::TopicsDeleted(deleted));
        }
        let partition = coordinator.partition().clone();
        if inventory.first_needed > partition.log().start_offset() {
            let pruned = host::task::blocking(move || match partition.delete_records(inventory.first_needed) {
                Ok(Err(error)) => tracing::warn!(partition = %partition.id, %error, "cannot prune the share state"),
                Ok(Ok(_)) => partition.consumer_fetches.wake(),
                Err(_) => {} // The next leader prunes the log.
            });
            if let Err(error) = pruned.await {
                tracing::error!(%error, "failed to prune the share state");
            }
        }
    }
}

/// Returns true if a partition is in this broker's metadata.
pub fn has_partition(metadata: &MetadataCache, topic: TopicId, index: PartitionIndex) -> bool {
    metadata.with_image(|image| image.topic_by_id(topic).is_some_and(|topic| topic.partitions.contains_key(&index)))
}

/// The kind of coordinator that stores the state of share partitions.
pub struct ShareShard;

impl CoordinatorShard for ShareShard {
    type Machine = ShareStates;
    type State = State;
    type Event = Event;
    type Record = Record;
    type Effect = Effect;
    type Request = Request;
    type Reply = Response;
    /// The only command logs that states were lowered.
    type Command = Vec<Lowered>;
    type Services = ();

    const TOPIC: &'static str = "__share_group_state";

    fn request_event(to: u64, request: Request) -> Event {
        Event::Request(to, request)
    }

    fn loaded_event() -> Event {
        Event::Loaded
    }

    fn tick_event() -> Event {
        Event::Nothing
    }

    fn shard_effect(effect: Effect) -> ShardEffect<Self> {
        match effect {
            Effect::Reply(to, response) => ShardEffect::Reply(to, response),
            Effect::ReportLowered(lowered) => ShardEffect::Command(lowered),
        }
    }

    fn is_reply(effect: &Effect) -> bool {
        matches!(effect, Effect::Reply(..))
    }

    async fn run_command(lowered: Vec<Lowered>, _: LeaderEpoch, _: Arc<()>) -> Option<Event> {
        let first = lowered.iter().take(10).map(|Lowered { key, from, to }| {
            format!("{}:{}:{} from {from} to {to}", model::cut(&key.group, 200), key.topic_id, key.partition)
        });
        tracing::warn!(
            partitions = lowered.len(),
            first = ?Vec::from_iter(first),
            "lowered the state of share groups, because the log has lost the records that they had consumed"
        );
        None
    }

    fn is_heavy(_: &ShareStates, state: &State, event: &Event) -> bool {
        match event {
            Event::Request(_, Request::Write(write)) => {
                let stored = state.partitions.get(&write.key).map_or(0, |it| it.batches.len());
                stored + write.operation.batches.len() > MANY_BATCHES
            }
            Event::Request(_, Request::TakeInventory(_))
            | Event::TopicsDeleted(_)
            | Event::SnapshotCold
            | Event::Loaded => !state.partitions.is_empty(),
            Event::Request(..) | Event::Nothing => false,
        }
    }

    fn next_deadline(_: &ShareStates) -> Option<Timestamp> {
        None
    }

    fn encode<'a>(record: &Record, out: &'a mut BytesMut) -> Result<EncodedRecord<'a>, String> {
        let (key, value) = record.encode(out).map_err(|error| error.to_string())?;
        // Use sequence number 0, as Kafka's `CoordinatorRuntime` does.
        let batch = BatchSettings { base_sequence: Sequence(0), ..BatchSettings::default() };
        Ok(EncodedRecord { key, value, batch })
    }

    fn decode(batch: &Batch<'_>, record: &Stored<'_>) -> Result<Option<Record>, String> {
        if batch.is_control() {
            return Ok(None);
        }
        let offset = batch.base_offset().plus(record.offset_delta.into());
        Record::decode(record.key.unwrap_or_default(), record.value, offset).map_err(|error| error.to_string())
    }
}
