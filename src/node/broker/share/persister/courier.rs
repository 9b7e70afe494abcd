//! Takes operations to their share coordinators (`PersisterStateManager`). At most one request of an API is in flight
//! for each broker and group. Operations that arrive meanwhile are batched into the next request.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::{Arc, Weak};
use std::time::Duration;

use coordinator_runtime::{CoordinatorShard, leader_for};
use kafka_protocol::messages::FindCoordinatorRequest;
use metadata::Image;
use model::{ApiError, ErrorCode, NodeId, PartitionIndex, TopicId};
use parking_lot::Mutex;
use replicas::MetadataCache;
use requests::text::text;
use share_state::SharePartitionKey;
use tokio::sync::oneshot;

use super::{Waiter, result_of};
use crate::peers::{Connector, OwnHandler, PeerError, Peers};
use crate::share::coordinators::{ShareShard, has_partition};
use crate::share::state_apis::StateApi;

/// The time after which an operation is no longer retried, in milliseconds. It is long enough for a failed broker to be
/// fenced with the default `broker.session.timeout.ms`, and for its coordinators to be loaded elsewhere.
const RETRY_FOR_MS: u64 = 20_000;
/// The first and the longest pause between two attempts.
const MIN_BACKOFF: Duration = Duration::from_millis(10);
const MAX_BACKOFF: Duration = Duration::from_millis(500);
/// The maximum number of partitions in a request.
const MAX_PARTITIONS: usize = 1_000;
/// `FindCoordinatorRequest.CoordinatorType`.
const SHARE: i8 = 2;
/// The end of the `client.id` of the connections.
const CLIENT: &str = "share-state";

/// Finds the coordinators of share partitions in this broker's metadata.
pub struct Finder {
    metadata: Arc<MetadataCache>,
    /// Sends FindCoordinator to this broker itself, whose handler creates `__share_group_state`. The lock is held
    /// during that creation.
    creator: tokio::sync::Mutex<Peers<FindCoordinatorRequest>>,
}

impl Finder {
    pub fn new(connector: &Connector, own: Weak<dyn OwnHandler<FindCoordinatorRequest>>) -> Self {
        Self { metadata: connector.metadata.clone(), creator: Peers::new(connector, CLIENT, own).into() }
    }

    async fn find(&self, key: &SharePartitionKey) -> Option<NodeId> {
        let name = key.to_string();
        let has_topic = || self.metadata.with_image(|image| image.topic(ShareShard::TOPIC).is_some());
        if !has_topic() {
            // If another operation is creating the topic, this one finds it at its next attempt.
            let creator = self.creator.try_lock().ok()?;
            let request = FindCoordinatorRequest::default().with_key_type(SHARE);
            let request = request.with_coordinator_keys(vec![text(name.as_str())]);
            let found = creator.send(self.metadata.id(), request, &|_| false).await;
            if found.is_err() || !has_topic() {
                // Pause before the next attempt, because each failure costs a request to the controller and logs a
                // warning.
                host::task::sleep(Duration::from_secs(1)).await;
            }
        }
        self.metadata.with_image(|image| leader_for(image, ShareShard::TOPIC, &name))
    }
}

/// An operation that waits to be sent in a request.
struct Parcel<T: StateApi> {
    at: (TopicId, PartitionIndex),
    operation: T,
    waiter: Waiter<T::Output>,
}

/// The broker that a request goes to, and its group.
type Destination = (NodeId, Arc<str>);

/// Delivers the operations of one API.
pub struct Courier<T: StateApi> {
    finder: Arc<Finder>,
    peers: Peers<T::Request>,
    /// The waiting operations of each destination that has a request in flight.
    outboxes: Mutex<BTreeMap<Destination, Vec<Parcel<T>>>>,
}

impl<T: StateApi> Courier<T> {
    pub fn new(connector: &Connector, finder: &Arc<Finder>, own: Weak<dyn OwnHandler<T::Request>>) -> Arc<Self> {
        Arc::new(Self { finder: finder.clone(), peers: Peers::new(connector, CLIENT, own), outboxes: Mutex::default() })
    }

    /// Sends an operation until it succeeds, fails for good, or [`RETRY_FOR_MS`] has passed.
    pub async fn deliver(self: &Arc<Self>, key: &SharePartitionKey, operation: T) -> Result<T::Output, ApiError> {
        let (begun, mut backoff) = (host::clock::monotonic(), MIN_BACKOFF);
        loop {
            let result = match self.finder.find(key).await {
                Some(node) => result_of(self.post(node, key, operation.clone())).await,
                None => Err(unavailable()),
            };
            let Err(error) = result else { return result };
            let is_retriable = match error.code {
                ErrorCode::CoordinatorNotAvailable
                | ErrorCode::CoordinatorLoadInProgress
                | ErrorCode::NotCoordinator => true,
                // The coordinator's metadata may be older than this broker's.
                ErrorCode::UnknownTopicOrPartition => has_partition(&self.finder.metadata, key.topic_id, key.partition),
                _ => false,
            };
            if !is_retriable || begun.elapsed_ms() >= RETRY_FOR_MS {
                return Err(error);
            }
            host::task::sleep(backoff).await;
            backoff = MAX_BACKOFF.min(2 * backoff);
        }
    }

    fn post(
        self: &Arc<Self>,
        node: NodeId,
        key: &SharePartitionKey,
        operation: T,
    ) -> oneshot::Receiver<Result<T::Output, ApiError>> {
        let (waiter, result) = oneshot::channel();
        let parcel = Parcel { at: (key.topic_id, key.partition), operation, waiter };
        match self.outboxes.lock().entry((node, key.group.clone())) {
            Entry::Occupied(outbox) => outbox.into_mut().push(parcel),
            Entry::Vacant(outbox) => {
                let (this, to) = (self.clone(), outbox.key().clone());
                outbox.insert(vec![parcel]);
                let run = move || this.clone().send_all(to.clone());
                drop(host::task::spawn(host::task::restart_on_panic("share state requests", run)));
            }
        }
        result
    }

    /// Sends requests one at a time, and removes the outbox when it is empty.
    async fn send_all(self: Arc<Self>, to: Destination) {
        while let Some(parcels) = self.next_request(&to) {
            let (mut topics, mut waiters) = (BTreeMap::<_, Vec<_>>::new(), BTreeMap::new());
            for Parcel { at, operation, waiter } in parcels {
                topics.entry(at.0).or_default().push((at.1, operation));
                waiters.insert(at, waiter);
            }
            let sent = Vec::from_iter(waiters.keys().copied());
            let has_moved = |image: &Image| self.has_moved(image, &to, &sent);
            // Ignore errors from `waiter.send`: the receiver is gone if its caller has given up.
            match self.peers.send(to.0, T::request(&to.1, topics.into_iter().collect()), &has_moved).await {
                Ok(response) => {
                    for (topic, results) in T::results(response) {
                        for (index, result) in results {
                            waiters.remove(&(topic, index)).map(|waiter| waiter.send(result));
                        }
                    }
                    let message = "The response of the share coordinator lacks the partition.";
                    let missing = || Err(ApiError::new(ErrorCode::UnknownServerError, message));
                    waiters.into_values().for_each(|waiter| drop(waiter.send(missing())));
                }
                Err(error) => {
                    if let PeerError::Unreachable(error) = error {
                        tracing::debug!(broker = %to.0, %error, "failed to reach a share coordinator");
                    }
                    waiters.into_values().for_each(|waiter| drop(waiter.send(Err(unavailable()))));
                }
            }
        }
    }

    /// Returns true if the coordinator has moved to another broker for any partition that was `sent` or that waits in
    /// the outbox.
    fn has_moved(&self, image: &Image, to: &Destination, sent: &[(TopicId, PartitionIndex)]) -> bool {
        let is_elsewhere = |(topic_id, partition)| {
            let key = SharePartitionKey { group: to.1.clone(), topic_id, partition };
            leader_for(image, ShareShard::TOPIC, &key.to_string()) != Some(to.0)
        };
        let outboxes = self.outboxes.lock();
        let waiting = outboxes.get(to).into_iter().flatten().map(|parcel| parcel.at);
        sent.iter().copied().chain(waiting).any(is_elsewhere)
    }

    /// Takes the operations for the next request. It takes at most one operation for each partition, because the
    /// response has only one result for each.
    fn next_request(&self, to: &Destination) -> Option<Vec<Parcel<T>>> {
        let mut outboxes = self.outboxes.lock();
        let mut taken = std::collections::BTreeSet::new();
        let fits = |parcel: &mut Parcel<T>| taken.len() < MAX_PARTITIONS && taken.insert(parcel.at);
        let outbox = outboxes.get_mut(to)?;
        outbox.retain(|parcel| !parcel.waiter.is_closed()); // What its caller has given up must not be sent.
        let parcels: Vec<_> = outbox.extract_if(.., fits).collect();
        if parcels.is_empty() {
            outboxes.remove(to);
            return None;
        }
        Some(parcels)
    }
}

fn unavailable() -> ApiError {
    ApiError::new(ErrorCode::CoordinatorNotAvailable, "The share coordinator is not available.")
}
