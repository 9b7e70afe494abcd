//! The client of the share coordinators, on whichever broker they run (`DefaultStatePersister`).
//!
//! A leader's reads and writes of one share partition wait in a queue, called a *lane*, so that they reach the
//! coordinator in order even if some are retried. Adjacent writes in a lane are merged. So a share partition has only
//! one write in flight, however many consumers acknowledge at once. The module `courier` sends each operation from its
//! lane to the coordinator.

mod courier;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};

use host::task::JoinSet;
use kafka_protocol::messages::FindCoordinatorRequest;
use model::{ApiError, ErrorCode, LeaderEpoch, Offset, PartitionIndex, TopicId};
use parking_lot::Mutex;
use share_state::{Delete, Initialize, PartitionState, Read, SharePartitionKey, StateUpdate, Summarize, Summary};
use sorting::Collect as _;
use tokio::sync::oneshot;

use self::courier::{Courier, Finder};
use super::state_apis::StateApi;
use crate::peers::{Connector, OwnHandler};

/// Once a merged write has this many batches, no further writes are merged into it. That keeps it far below
/// `max.message.bytes`.
const MAX_MERGED_BATCHES: usize = 10_000;

/// This broker's handlers of the requests that the persister sends.
pub trait OwnStateHandler:
    OwnHandler<FindCoordinatorRequest>
    + OwnHandler<<Initialize as StateApi>::Request>
    + OwnHandler<<Read as StateApi>::Request>
    + OwnHandler<<StateUpdate as StateApi>::Request>
    + OwnHandler<<Delete as StateApi>::Request>
    + OwnHandler<<Summarize as StateApi>::Request>
    + 'static
{
}

/// The result for each partition.
pub type Results<T> = BTreeMap<(TopicId, PartitionIndex), Result<T, ApiError>>;

type Waiter<T> = oneshot::Sender<Result<T, ApiError>>;

/// An operation in a lane.
enum Queued {
    Read(LeaderEpoch, Waiter<PartitionState>),
    Write(StateUpdate, Vec<Waiter<()>>),
}

/// Reads and changes the state of share partitions. Each operation is retried for a limited time while its coordinator
/// is moving or loading, and then fails with the last error.
pub struct Persister {
    /// The waiting operations of each share partition that has an operation in flight.
    lanes: Mutex<BTreeMap<SharePartitionKey, VecDeque<Queued>>>,
    reads: Arc<Courier<Read>>,
    writes: Arc<Courier<StateUpdate>>,
    initializations: Arc<Courier<Initialize>>,
    deletions: Arc<Courier<Delete>>,
    summaries: Arc<Courier<Summarize>>,
}

impl Persister {
    pub(super) fn new<H: OwnStateHandler>(connector: &Connector, own: &Weak<H>) -> Self {
        let own = || Weak::<H>::clone(own);
        let finder = Arc::new(Finder::new(connector, own()));
        Self {
            lanes: Mutex::default(),
            reads: Courier::new(connector, &finder, own()),
            writes: Courier::new(connector, &finder, own()),
            initializations: Courier::new(connector, &finder, own()),
            deletions: Courier::new(connector, &finder, own()),
            summaries: Courier::new(connector, &finder, own()),
        }
    }

    /// Reads the state of a share partition. The read carries `leader_epoch`, which makes the coordinator fence the
    /// partition's earlier leaders. It is queued at once, behind the earlier reads and writes of `key`.
    pub fn read(
        self: &Arc<Self>,
        key: SharePartitionKey,
        leader_epoch: LeaderEpoch,
    ) -> impl Future<Output = Result<PartitionState, ApiError>> + Send + use<> {
        result_of(self.enqueue(key, |lane, waiter| lane.push_back(Queued::Read(leader_epoch, waiter))))
    }

    /// Writes changes to the state. The write is queued at once, behind the earlier reads and writes of `key`. After an
    /// error it may still have taken effect.
    pub fn write(
        self: &Arc<Self>,
        key: SharePartitionKey,
        update: StateUpdate,
    ) -> impl Future<Output = Result<(), ApiError>> + Send + use<> {
        result_of(self.enqueue(key, |lane, waiter| {
            if let Some(Queued::Write(earlier, waiters)) = lane.back_mut()
                && earlier.batches.len() < MAX_MERGED_BATCHES
                && earlier.absorb(&update)
            {
                return waiters.push(waiter);
            }
            lane.push_back(Queued::Write(update, vec![waiter]));
        }))
    }

    /// Creates or replaces the state of partitions, each with its start offset.
    pub async fn initialize(
        &self,
        group: &Arc<str>,
        state_epoch: i32,
        partitions: &[(TopicId, PartitionIndex, Offset)],
    ) -> Results<()> {
        let operations = partitions.iter();
        let operations =
            operations.map(|&(topic, index, start_offset)| ((topic, index), Initialize { state_epoch, start_offset }));
        deliver_all(&self.initializations, group, operations.collect_map()).await
    }

    /// Deletes the state of partitions.
    pub async fn delete(&self, group: &Arc<str>, partitions: &[(TopicId, PartitionIndex)]) -> Results<()> {
        deliver_all(&self.deletions, group, partitions.iter().map(|at| (*at, Delete)).collect_map()).await
    }

    /// Returns the group's progress in each of these partitions.
    pub async fn summarize(&self, group: &Arc<str>, partitions: &[(TopicId, PartitionIndex)]) -> Results<Summary> {
        deliver_all(&self.summaries, group, partitions.iter().map(|at| (*at, Summarize)).collect_map()).await
    }

    fn enqueue<T>(
        self: &Arc<Self>,
        key: SharePartitionKey,
        add: impl FnOnce(&mut VecDeque<Queued>, Waiter<T>),
    ) -> oneshot::Receiver<Result<T, ApiError>> {
        let (waiter, result) = oneshot::channel();
        match self.lanes.lock().entry(key) {
            Entry::Occupied(lane) => add(lane.into_mut(), waiter),
            Entry::Vacant(lane) => {
                let (this, key) = (self.clone(), lane.key().clone());
                add(lane.insert(VecDeque::new()), waiter);
                let run = move || this.clone().run_lane(key.clone());
                drop(host::task::spawn(host::task::restart_on_panic("share state lane", run)));
            }
        }
        result
    }

    /// Delivers the operations of a lane one at a time, and removes the lane when it is empty.
    async fn run_lane(self: Arc<Self>, key: SharePartitionKey) {
        // Ignore errors from `waiter.send`: the receiver is gone if the share partition has been closed.
        while let Some(queued) = self.dequeue(&key) {
            match queued {
                Queued::Read(epoch, waiter) => drop(waiter.send(self.reads.deliver(&key, Read(epoch)).await)),
                Queued::Write(update, waiters) => {
                    let result = self.writes.deliver(&key, update).await;
                    waiters.into_iter().for_each(|waiter| drop(waiter.send(result.clone())));
                }
            }
        }
    }

    fn dequeue(&self, key: &SharePartitionKey) -> Option<Queued> {
        let mut lanes = self.lanes.lock();
        let next = lanes.get_mut(key)?.pop_front();
        if next.is_none() {
            lanes.remove(key);
        }
        next
    }
}

/// Waits for the result of a queued operation.
async fn result_of<T>(receiver: oneshot::Receiver<Result<T, ApiError>>) -> Result<T, ApiError> {
    receiver.await.unwrap_or_else(|_| Err(ApiError::code(ErrorCode::UnknownServerError)))
}

/// Delivers operations on different partitions concurrently.
async fn deliver_all<T: StateApi>(
    courier: &Arc<Courier<T>>,
    group: &Arc<str>,
    operations: BTreeMap<(TopicId, PartitionIndex), T>,
) -> Results<T::Output> {
    let (mut tasks, mut results) = (JoinSet::new(), Results::new());
    for (at @ (topic_id, partition), operation) in operations {
        results.insert(at, Err(ApiError::code(ErrorCode::UnknownServerError))); // In case its task panics.
        let (courier, key) = (courier.clone(), SharePartitionKey { group: group.clone(), topic_id, partition });
        tasks.spawn(async move { (at, courier.deliver(&key, operation).await) });
    }
    while let Some(joined) = tasks.join_next().await {
        results.extend(joined.ok());
    }
    results
}
