//! Writes transaction markers to the leaders of their partitions (`TransactionMarkerChannelManager`).
//!
//! Markers for partitions that this broker leads are written at once. Markers for another broker are sent in
//! WriteTxnMarkers requests, one request at a time: markers that arrive meanwhile are batched into the next request.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use client::{Address, Pool};
use host::task::JoinSet;
use metadata::{Image, MetadataVersion};
use model::{ErrorCode, LeaderEpoch, NodeId, PartitionIndex, ProducerId, TopicName, TopicPartition};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use transactions::{MarkerRequest, MarkerResults};
use wire::txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest, WriteTxnMarkersResponse};

use crate::node::Node;

/// Soft limit on the partitions in one WriteTxnMarkers request. A request may exceed the limit, because a marker's
/// partitions are never split across requests.
const MAX_PARTITIONS: usize = 10_000;

/// Results by partition. A partition without an entry needs a retry.
type Results = BTreeMap<TopicPartition, ErrorCode>;

/// Sends transaction markers to partition leaders, with one `Channel` for each remote broker.
#[derive(Default)]
pub struct MarkerSender {
    channels: Mutex<BTreeMap<NodeId, Arc<Channel>>>,
}

/// The marker queue and connections for one remote broker.
struct Channel {
    /// Markers that wait for the next request. Bounded by the number of transactions being completed.
    queue: Mutex<VecDeque<QueuedMarker>>,
    /// The connections to the broker. Locked while a request is in flight.
    pool: tokio::sync::Mutex<Pool>,
}

struct QueuedMarker {
    marker: WritableTxnMarker,
    results: oneshot::Sender<Results>,
}

impl MarkerSender {
    /// Makes one attempt to write a transaction's markers. The caller must retry partitions missing from the results.
    pub async fn write(
        &self,
        node: &Arc<Node>,
        request: MarkerRequest,
        coordinator_epoch: LeaderEpoch,
    ) -> MarkerResults {
        let MarkerRequest { id, producer, commit, partitions, version } = request;
        let published = node.published();
        let (by_leader, mut results) = destinations(&published.image, partitions);
        let has_marker_versions = published.image.metadata_version().is_some_and(MetadataVersion::has_marker_versions);
        let mut writes = JoinSet::new();
        for (leader, topics) in by_leader {
            let marker = WritableTxnMarker {
                producer_id: producer.id,
                producer_epoch: producer.epoch,
                transaction_result: commit,
                topics,
                coordinator_epoch: coordinator_epoch.0,
                transaction_version: if has_marker_versions { version as i8 } else { 0 },
                ..Default::default()
            };
            if leader == node.id() {
                writes.spawn(write_here(node.clone(), marker));
            } else {
                writes.spawn(self.channel(node, leader).send(node.clone(), leader, marker));
            }
        }
        while let Some(written) = writes.join_next().await {
            match written {
                Ok(written) => results.extend(written),
                Err(error) => tracing::error!(%error, "a task that writes transaction markers failed"),
            }
        }
        MarkerResults { id, producer, results }
    }

    fn channel(&self, node: &Node, to: NodeId) -> Arc<Channel> {
        let new = || {
            let pool = node.new_pool("txn-marker-sender");
            Arc::new(Channel { queue: Mutex::default(), pool: pool.into() })
        };
        self.channels.lock().entry(to).or_insert_with(new).clone()
    }
}

impl Channel {
    /// Sends a marker in the next request, and returns the results for the marker's partitions.
    async fn send(self: Arc<Self>, node: Arc<Node>, to: NodeId, marker: WritableTxnMarker) -> Results {
        let (sender, mut receiver) = oneshot::channel();
        self.queue.lock().push_back(QueuedMarker { marker, results: sender });
        loop {
            let pool = self.pool.lock().await;
            // Check for results first: another task may have sent this marker while this task waited for the lock.
            match receiver.try_recv() {
                Ok(results) => return results,
                Err(oneshot::error::TryRecvError::Closed) => return Results::new(),
                Err(oneshot::error::TryRecvError::Empty) => {}
            }
            let (markers, senders) = self.next_request();
            let response = call(&node, &pool, to, WriteTxnMarkersRequest { markers, ..Default::default() }).await;
            let mut by_producer = response.map(by_producer).unwrap_or_default();
            for (producer, sender) in senders {
                // Ignore a send error: the receiver is gone only if the node is stopping.
                let _ = sender.send(by_producer.remove(&producer).unwrap_or_default());
            }
        }
    }

    /// Dequeues the markers for one request. Also returns each marker's producer id and result sender.
    fn next_request(&self) -> (Vec<WritableTxnMarker>, Vec<(ProducerId, oneshot::Sender<Results>)>) {
        let (mut markers, mut senders, mut partitions) = (Vec::new(), Vec::new(), 0);
        let mut queue = self.queue.lock();
        while partitions < MAX_PARTITIONS
            && let Some(QueuedMarker { marker, results }) = queue.pop_front()
        {
            partitions += marker.topics.iter().map(|topic| topic.partition_indexes.len()).sum::<usize>();
            senders.push((marker.producer_id, results));
            markers.push(marker);
        }
        (markers, senders)
    }
}

/// Writes a marker to partitions that this broker leads.
async fn write_here(node: Arc<Node>, marker: WritableTxnMarker) -> Results {
    let producer = marker.producer_id;
    let request = WriteTxnMarkersRequest { markers: vec![marker], ..Default::default() };
    let response = node.handle_own(request).await;
    response.and_then(|response| by_producer(response).remove(&producer)).unwrap_or_default()
}

/// Sends a request to another broker. Returns `None` if there is no response. Stops waiting as soon as that broker is
/// fenced, because a fenced broker's partitions get new leaders.
async fn call(
    node: &Node,
    pool: &Pool,
    to: NodeId,
    request: WriteTxnMarkersRequest,
) -> Option<WriteTxnMarkersResponse> {
    let config = node.config();
    let (host, port) = node.address_of(to, &config.listeners.inter_broker)?;
    let address = Address { node: to, host, port };
    let timeout = Duration::from_millis(config.server.request_timeout_ms.max(1).unsigned_abs().into());
    let is_fenced = |image: &Image| image.brokers.get(&to).is_none_or(|broker| broker.fenced);
    tokio::select! {
        biased;
        response = pool.call(&address, &request, timeout) => response
            .inspect_err(|error| tracing::debug!(broker = %to, %error, "transaction markers could not be sent"))
            .ok(),
        _ = node.controllers.until_applied(is_fenced) => None,
    }
}

/// Groups partitions by leader and topic. Deleted partitions need no marker, so they are returned separately as
/// successes. Partitions without a leader are left out, which makes the coordinator retry them.
fn destinations(
    image: &Image,
    partitions: impl IntoIterator<Item = TopicPartition>,
) -> (BTreeMap<NodeId, Vec<WritableTxnMarkerTopic>>, Results) {
    let mut by_leader: BTreeMap<NodeId, BTreeMap<TopicName, Vec<PartitionIndex>>> = BTreeMap::new();
    let mut deleted = Results::new();
    for at in partitions {
        match image.topic(&at.topic).and_then(|topic| topic.partitions.get(&at.partition)) {
            None => drop(deleted.insert(at, ErrorCode::None)),
            Some(partition) if partition.leader == NodeId::NONE => {}
            Some(partition) => {
                by_leader.entry(partition.leader).or_default().entry(at.topic).or_default().push(at.partition);
            }
        }
    }
    let topic = |(name, partition_indexes)| WritableTxnMarkerTopic { name, partition_indexes, ..Default::default() };
    let by_leader = by_leader.into_iter().map(|(leader, topics)| (leader, topics.into_iter().map(topic).collect()));
    (by_leader.collect(), deleted)
}

fn by_producer(response: WriteTxnMarkersResponse) -> BTreeMap<ProducerId, Results> {
    let mut by_producer: BTreeMap<ProducerId, Results> = BTreeMap::new();
    for marker in response.markers {
        let results = by_producer.entry(marker.producer_id).or_default();
        for topic in marker.topics {
            results.extend(topic.partitions.into_iter().map(|result| {
                let at = TopicPartition { topic: topic.name.clone(), partition: result.partition_index };
                (at, ErrorCode::from_code(result.error_code).unwrap_or(ErrorCode::UnknownServerError))
            }));
        }
    }
    by_producer
}
