//! Coordinators: state machines that store their records in the partitions of an internal topic
//! (`GroupCoordinatorService`, `CoordinatorRuntime`). This broker runs one coordinator for each of those partitions
//! that it leads.
//!
//! To add a kind of coordinator, implement a [`CoordinatorShard`] for its state machine. [`Coordinators::on_metadata`]
//! starts and stops coordinators as this broker gains and loses the leadership of their partitions.
//! [`Coordinators::of`] returns the coordinator that is responsible for a group or transactional id, and
//! [`Coordinator::call`] sends it a request.

mod backlog;
mod call;
mod coordinator;
mod load;
mod shard;
#[cfg(test)]
mod tests;
mod writer;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use host::sync::{Mutex, RwLock};
use metadata::Image;
use model::batch::Compression;
use model::{BrokerEpoch, ErrorCode, LeaderEpoch, NodeId, PartitionIndex, TopicPartition, coordinator_partition};
use replicas::{ReplicaManager, UnfitLeaders};
use storage::disk::Disk;
use tokio::sync::Semaphore;

pub use call::{Pending, coordinator_response, coordinator_result};
pub use coordinator::Coordinator;
pub use shard::{CoordinatorShard, EncodedRecord, ShardEffect};

/// Delay before a partition that failed to load is loaded again.
const LOAD_RETRY: Duration = Duration::from_secs(30);

/// The coordinators of one internal topic.
pub struct Coordinators<M: CoordinatorShard> {
    runtime: Arc<Runtime<M>>,
    serving: RwLock<Serving<M>>,
}

/// Settings for the coordinators of one internal topic.
pub struct RuntimeConfig {
    /// Compression codec of the batches that the coordinators write (`offsets.topic.compression.codec` for groups).
    pub compression: Compression,
    /// Bytes read at a time while a partition is loaded (`offsets.load.buffer.size`,
    /// `transaction.state.log.load.buffer.size`).
    pub load_buffer: usize,
    /// Maximum time in milliseconds that a reply waits for its records to be replicated (`offsets.commit.timeout.ms`
    /// for groups).
    pub commit_timeout_ms: i64,
}

/// Returns the codec for the number in a key such as `offsets.topic.compression.codec`.
pub fn compression(codec: i32) -> Compression {
    match codec {
        1 => Compression::Gzip,
        2 => Compression::Snappy,
        3 => Compression::Lz4,
        4 => Compression::Zstd,
        _ => Compression::None,
    }
}

/// State shared by all coordinators of a topic.
pub struct Runtime<M: CoordinatorShard> {
    /// Creates the state machine for a partition.
    make: Box<dyn Fn() -> M::Machine + Send + Sync>,
    config: RuntimeConfig,
    /// Limits concurrent loads to one per CPU. Loading more partitions at once would need more buffers and would not be
    /// faster. Each disk has its own limit, so that a stalled disk does not hold up loads from the others.
    loads: Mutex<Vec<(Arc<Disk>, Arc<Semaphore>)>>,
    /// The services passed to [`CoordinatorShard::run_command`].
    services: Arc<M::Services>,
}

impl<M: CoordinatorShard> Runtime<M> {
    /// Creates the shared state; `make` builds a partition's state machine.
    pub fn new(
        config: RuntimeConfig,
        services: M::Services,
        make: impl Fn() -> M::Machine + Send + Sync + 'static,
    ) -> Self {
        Self { make: Box::new(make), config, loads: Mutex::default(), services: Arc::new(services) }
    }

    fn loads_from(&self, disk: &Arc<Disk>) -> Arc<Semaphore> {
        let mut loads = self.loads.lock();
        if let Some((_, permits)) = loads.iter().find(|(known, _)| Arc::ptr_eq(known, disk)) {
            return permits.clone();
        }
        let permits = Arc::new(Semaphore::new(host::task::processors()));
        loads.push((disk.clone(), permits.clone()));
        permits
    }
}

struct Serving<M: CoordinatorShard> {
    /// Number of partitions of the topic; 0 until it exists.
    partitions: usize,
    led: BTreeMap<PartitionIndex, Arc<Coordinator<M>>>,
}

impl<M: CoordinatorShard> Coordinators<M> {
    /// Creates the registry, without any coordinators.
    pub fn new(runtime: Runtime<M>) -> Self {
        Self { runtime: Arc::new(runtime), serving: RwLock::new(Serving { partitions: 0, led: BTreeMap::new() }) }
    }

    /// Starts coordinators for partitions that this broker leads according to `image`, and stops those of other
    /// partitions. `initial_events` returns the events that a coordinator processes before any request. That closure is
    /// called only after the coordinator has loaded, so that the events are up to date.
    pub fn on_metadata(
        &self,
        replicas: &ReplicaManager,
        image: &Image,
        initial_events: impl Fn() -> Vec<M::Event> + Clone + Send + 'static,
    ) {
        let mut led = BTreeMap::new();
        let topic = image.topic(M::TOPIC);
        // Run no coordinators until this broker has registered.
        if replicas.metadata.epoch() != BrokerEpoch(-1)
            && let Some(topic) = topic
        {
            let own = topic.partitions.iter().filter(|(_, partition)| partition.leader == replicas.metadata.id());
            led.extend(own.filter_map(|(index, _)| Some((*index, replicas.partitions.get(topic.id, *index)?))));
        }
        led.retain(|_, partition| !partition.is_suspended());
        let mut serving = self.serving.write();
        serving.partitions = topic.map_or(0, |topic| topic.partitions.size());
        serving.led.retain(|index, coordinator| {
            let continues = led.get(index).is_some_and(|partition| coordinator.serves(partition));
            if !continues {
                coordinator.resign();
            }
            continues
        });
        for (index, partition) in led {
            serving.led.entry(index).or_insert_with(|| {
                let epoch = partition.leader_epoch();
                let coordinator = Coordinator::new(self.runtime.clone(), partition, epoch);
                let (runtime, running, initial_events) =
                    (self.runtime.clone(), coordinator.clone(), initial_events.clone());
                let unfit = replicas.partitions.unfit.clone();
                let run = move || run(runtime.clone(), running.clone(), unfit.clone(), initial_events.clone());
                drop(host::task::spawn(host::task::restart_on_panic("coordinator", run)));
                coordinator
            });
        }
    }

    /// Returns the coordinator of a group or a transactional id.
    ///
    /// # Errors
    /// NOT_COORDINATOR if this broker does not run it.
    pub fn of(&self, name: &str) -> Result<Arc<Coordinator<M>>, ErrorCode> {
        let serving = self.serving.read();
        let coordinator = serving.led.get(&coordinator_partition(name, serving.partitions));
        coordinator.cloned().ok_or(ErrorCode::NotCoordinator)
    }

    /// Returns the partition that a group or a transactional id belongs to, even if another broker leads it.
    ///
    /// # Errors
    /// COORDINATOR_NOT_AVAILABLE if the topic does not exist.
    pub fn partition_of(&self, name: &str) -> Result<TopicPartition, ErrorCode> {
        match self.serving.read().partitions {
            0 => Err(ErrorCode::CoordinatorNotAvailable),
            count => Ok(TopicPartition { topic: M::TOPIC.into(), partition: coordinator_partition(name, count) }),
        }
    }

    /// Returns the coordinator of a partition of the topic.
    ///
    /// # Errors
    /// NOT_COORDINATOR if this broker does not run it.
    pub fn of_partition(&self, index: PartitionIndex) -> Result<Arc<Coordinator<M>>, ErrorCode> {
        self.serving.read().led.get(&index).cloned().ok_or(ErrorCode::NotCoordinator)
    }

    /// Stops all coordinators.
    pub fn resign(&self) {
        for coordinator in std::mem::take(&mut self.serving.write().led).into_values() {
            coordinator.resign();
        }
    }

    /// Returns all coordinators on this broker.
    pub fn all(&self) -> Vec<Arc<Coordinator<M>>> {
        self.serving.read().led.values().cloned().collect()
    }
}

impl<M: CoordinatorShard> Drop for Coordinators<M> {
    fn drop(&mut self) {
        self.resign();
    }
}

/// Loads and runs a coordinator until its leadership ends.
async fn run<M: CoordinatorShard>(
    runtime: Arc<Runtime<M>>,
    coordinator: Arc<Coordinator<M>>,
    unfit: Arc<UnfitLeaders>,
    initial_events: impl Fn() -> Vec<M::Event> + Clone + Send + 'static,
) {
    while !coordinator.has_resigned() {
        let permit = runtime.loads_from(coordinator.partition().log().disk()).acquire_owned().await;
        let (loading, initial_events) = (coordinator.clone(), initial_events.clone());
        let loaded = host::task::blocking(move || loading.load(initial_events)).await.unwrap_or(false);
        drop(permit);
        if loaded {
            coordinator.serve().await;
        } else if !coordinator.has_resigned() {
            unfit.ask_for_successor(coordinator.partition(), coordinator.epoch);
            let _ = host::task::timeout(LOAD_RETRY, coordinator.until_resigned()).await;
        }
    }
    // Close on a blocking thread: freeing a large state, such as a million committed offsets, is slow.
    let closed = host::task::blocking(move || {
        coordinator.close();
        drop(coordinator);
    });
    if let Err(error) = closed.await {
        tracing::error!(%error, "failed to close a coordinator");
    }
}

/// Maps a group id or transactional id to a partition of an internal topic, and returns that partition's leader; `None`
/// if there is no leader.
pub fn leader_for(image: &Image, topic: &str, name: &str) -> Option<NodeId> {
    let topic = image.topic(topic)?;
    let leader = topic.partitions.get(&coordinator_partition(name, topic.partitions.size()))?.leader;
    (leader != NodeId::NONE).then_some(leader)
}

/// As [`leader_for`], but returns the partition's leader epoch; `None` if the topic does not exist.
pub fn leader_epoch_for(image: &Image, topic: &str, name: &str) -> Option<LeaderEpoch> {
    let topic = image.topic(topic)?;
    Some(topic.partitions.get(&coordinator_partition(name, topic.partitions.size()))?.leader_epoch)
}
