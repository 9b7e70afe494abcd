//! Writes transaction markers to the leaders of their partitions (`TransactionMarkerChannelManager`).
//!
//! Markers for partitions that this broker leads are written at once. Markers for another broker are sent in
//! WriteTxnMarkers requests, one request at a time: markers that arrive meanwhile are batched into the next request.
//!
//! Before transaction version 2, a producer keeps its epoch from one transaction to the next. A delayed duplicate of a
//! marker could therefore end the producer's next transaction. So with those versions, a transaction is not reported as
//! complete while any request with its marker may still reach a leader.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use host::task::JoinSet;
use metadata::{Image, MetadataVersion};
use model::{ErrorCode, LeaderEpoch, NodeId, ProducerId, TopicPartition};
use parking_lot::Mutex;
use replicas::MetadataCache;
use tokio::sync::{oneshot, watch};
use transactions::{MarkerRequest, MarkerResults, is_final};
use wire::txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest, WriteTxnMarkersResponse};

use crate::peers::{HasMoved, PeerError, Peers, leads};

/// Soft limit on the partitions in one WriteTxnMarkers request. A request may exceed the limit, because a marker's
/// partitions are never split across requests.
const MAX_PARTITIONS: usize = 10_000;

/// The backoff before retrying failed partitions while others are still being written.
const BACKOFF: Duration = Duration::from_millis(100);

/// Results by partition. A partition without an entry needs a retry.
type Results = BTreeMap<TopicPartition, ErrorCode>;

/// The outcome of sending a marker to one leader.
#[derive(Default)]
struct Attempt {
    results: Results,
    /// Set if the leader was replaced before it responded. The channel closes when the response arrives or times out.
    unanswered: Option<watch::Receiver<()>>,
}

/// What a task of [`MarkerSender::write`] has finished.
enum Step {
    Attempt { partitions: Vec<TopicPartition>, attempt: Attempt, is_first: bool },
    Unanswered,
    Backoff,
}

/// Sends transaction markers to partition leaders, with one `Channel` for each remote broker.
pub struct MarkerSender {
    metadata: Arc<MetadataCache>,
    peers: Arc<Peers<WriteTxnMarkersRequest>>,
    channels: Mutex<BTreeMap<NodeId, Arc<Channel>>>,
}

/// The marker queue for one remote broker.
#[derive(Default)]
struct Channel {
    /// Markers that wait for the next request. Bounded by the number of transactions being completed.
    queue: Mutex<VecDeque<QueuedMarker>>,
    /// Locked while a request is in flight.
    in_flight: tokio::sync::Mutex<()>,
}

struct QueuedMarker {
    marker: WritableTxnMarker,
    results: oneshot::Sender<Attempt>,
}

impl MarkerSender {
    pub fn new(metadata: Arc<MetadataCache>, peers: Peers<WriteTxnMarkersRequest>) -> Self {
        Self { metadata, peers: Arc::new(peers), channels: Mutex::default() }
    }

    /// Writes a transaction's markers, and returns when each attempt has been answered or given up. While it waits for
    /// a slow leader, it retries the partitions that have failed on other leaders. The caller must retry any partitions
    /// that still have no final result on return.
    pub async fn write(&self, request: MarkerRequest, coordinator_epoch: LeaderEpoch) -> MarkerResults {
        let MarkerRequest { id, producer, commit, partitions: mut due, version } = request;
        let has_marker_versions =
            self.metadata.published().image.metadata_version().is_some_and(MetadataVersion::has_marker_versions);
        let marker = WritableTxnMarker {
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            transaction_result: commit,
            coordinator_epoch: coordinator_epoch.0,
            transaction_version: if has_marker_versions { version as i8 } else { 0 },
            ..Default::default()
        };
        let (mut results, mut tasks) = (Results::new(), JoinSet::new());
        results.extend(self.start(&marker, &mut due, true, &mut tasks));
        // While we wait for a slow leader, we retry the partitions that have failed elsewhere. `slow` counts the
        // requests that justify such retries: the first attempts, and, before transaction version 2, abandoned requests
        // that may still reach a leader. Starting a retry does not raise the count, so a partition that keeps failing
        // does not keep the loop going.
        let (mut slow, mut is_backing_off) = (tasks.len(), false);
        loop {
            if slow > 0 && !due.is_empty() && !std::mem::replace(&mut is_backing_off, true) {
                tasks.spawn(async {
                    host::task::sleep(BACKOFF).await;
                    Step::Backoff
                });
            }
            match tasks.join_next().await {
                None => return MarkerResults { id, producer, results },
                Some(Ok(Step::Attempt { partitions, attempt, is_first })) => {
                    slow = slow.saturating_sub(is_first.into());
                    let is_written = |at: &TopicPartition| attempt.results.get(at).is_some_and(|it| is_final(*it));
                    due.extend(partitions.into_iter().filter(|at| !is_written(at)));
                    results.extend(attempt.results);
                    if let Some(mut unanswered) = attempt.unanswered.filter(|_| marker.transaction_version < 2) {
                        slow += 1;
                        tasks.spawn(async move {
                            while unanswered.changed().await.is_ok() {}
                            Step::Unanswered
                        });
                    }
                }
                Some(Ok(Step::Unanswered)) => slow = slow.saturating_sub(1),
                Some(Ok(Step::Backoff)) => {
                    is_backing_off = false;
                    results.extend(self.start(&marker, &mut due, false, &mut tasks));
                }
                Some(Err(error)) => {
                    tracing::error!(%error, "a task that writes transaction markers failed");
                    slow = 0;
                }
            }
        }
    }

    /// Starts one task for each broker that leads a partition in `due`, and removes those partitions from `due`.
    /// Partitions without a leader stay in `due`. Deleted partitions need no marker, so their results are returned at
    /// once.
    fn start(
        &self,
        marker: &WritableTxnMarker,
        due: &mut BTreeSet<TopicPartition>,
        is_first: bool,
        tasks: &mut JoinSet<Step>,
    ) -> Results {
        let (mut by_leader, deleted) = destinations(&self.metadata.published().image, std::mem::take(due));
        due.extend(by_leader.remove(&NodeId::NONE).into_iter().flatten());
        for (leader, partitions) in by_leader {
            let (peers, marker) =
                (self.peers.clone(), WritableTxnMarker { topics: by_topic(&partitions), ..marker.clone() });
            let channel =
                (leader != self.metadata.id()).then(|| self.channels.lock().entry(leader).or_default().clone());
            tasks.spawn(async move {
                let attempt = match channel {
                    Some(channel) => channel.send(&peers, leader, marker).await,
                    None => write_here(&peers, leader, marker).await,
                };
                Step::Attempt { partitions, attempt, is_first }
            });
        }
        deleted
    }
}

impl Channel {
    /// Sends a marker in the next request, and returns the results for the marker's partitions.
    async fn send(&self, peers: &Peers<WriteTxnMarkersRequest>, to: NodeId, marker: WritableTxnMarker) -> Attempt {
        let (sender, mut receiver) = oneshot::channel();
        self.queue.lock().push_back(QueuedMarker { marker, results: sender });
        loop {
            let _in_flight = self.in_flight.lock().await;
            // Check for results first: another task may have sent this marker while this task waited for the lock.
            match receiver.try_recv() {
                Ok(results) => return results,
                Err(oneshot::error::TryRecvError::Closed) => return Attempt::default(),
                Err(oneshot::error::TryRecvError::Empty) => {}
            }
            let (markers, senders) = self.next_request();
            let topics = Vec::from_iter(markers.iter().flat_map(|marker| &marker.topics).cloned());
            // Stop waiting for the broker `to` if it no longer leads a partition of this request, or of a marker in the
            // queue. Otherwise a queued marker that should go to a new leader would have to wait until `to` responds.
            let has_moved = |image: &Image| {
                !leads_all(image, to, &topics)
                    || self.queue.lock().iter().any(|queued| !leads_all(image, to, &queued.marker.topics))
            };
            let (mut by_producer, unanswered) = exchange(peers, to, markers, &has_moved).await;
            for (producer, sender) in senders {
                let results = by_producer.remove(&producer).unwrap_or_default();
                // Ignore a send error: the receiver is gone only if the node is stopping.
                let _ = sender.send(Attempt { results, unanswered: unanswered.clone() });
            }
        }
    }

    /// Dequeues the markers for one request. Also returns each marker's producer id and result sender.
    fn next_request(&self) -> (Vec<WritableTxnMarker>, Vec<(ProducerId, oneshot::Sender<Attempt>)>) {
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
async fn write_here(peers: &Peers<WriteTxnMarkersRequest>, here: NodeId, marker: WritableTxnMarker) -> Attempt {
    let (producer, topics) = (marker.producer_id, marker.topics.clone());
    let has_moved = |image: &Image| !leads_all(image, here, &topics);
    let (mut by_producer, unanswered) = exchange(peers, here, vec![marker], &has_moved).await;
    Attempt { results: by_producer.remove(&producer).unwrap_or_default(), unanswered }
}

/// Sends one request. Returns its results, and [`Attempt::unanswered`].
async fn exchange(
    peers: &Peers<WriteTxnMarkersRequest>,
    to: NodeId,
    markers: Vec<WritableTxnMarker>,
    has_moved: HasMoved<'_>,
) -> (BTreeMap<ProducerId, Results>, Option<watch::Receiver<()>>) {
    match peers.send(to, WriteTxnMarkersRequest { markers, ..Default::default() }, has_moved).await {
        Ok(response) => (by_producer(response), None),
        Err(PeerError::Replaced(calling)) => {
            tracing::debug!(broker = %to, "a leader was replaced with transaction markers in flight");
            let (in_flight, unanswered) = watch::channel(());
            host::task::spawn(async move {
                calling.await;
                drop(in_flight);
            });
            (BTreeMap::new(), Some(unanswered))
        }
        Err(PeerError::Absent) => (BTreeMap::new(), None),
        Err(PeerError::Unreachable(error)) => {
            tracing::debug!(broker = %to, %error, "transaction markers could not be sent");
            (BTreeMap::new(), None)
        }
    }
}

fn leads_all(image: &Image, broker: NodeId, topics: &[WritableTxnMarkerTopic]) -> bool {
    topics.iter().all(|topic| topic.partition_indexes.iter().all(|index| leads(image, broker, &topic.name, *index)))
}

/// Groups partitions by leader, which may be [`NodeId::NONE`]. Deleted partitions need no marker, so they are returned
/// separately as successes.
fn destinations(
    image: &Image,
    partitions: BTreeSet<TopicPartition>,
) -> (BTreeMap<NodeId, Vec<TopicPartition>>, Results) {
    let mut by_leader: BTreeMap<NodeId, Vec<TopicPartition>> = BTreeMap::new();
    let mut deleted = Results::new();
    for at in partitions {
        match image.topic(&at.topic).and_then(|topic| topic.partitions.get(&at.partition)) {
            None => drop(deleted.insert(at, ErrorCode::None)),
            Some(partition) => by_leader.entry(partition.leader).or_default().push(at),
        }
    }
    (by_leader, deleted)
}

/// Groups sorted partitions by topic.
fn by_topic(partitions: &[TopicPartition]) -> Vec<WritableTxnMarkerTopic> {
    let topic = |partitions: &[TopicPartition]| {
        let partition_indexes = partitions.iter().map(|at| at.partition).collect();
        Some(WritableTxnMarkerTopic {
            name: partitions.first()?.topic.clone(),
            partition_indexes,
            ..Default::default()
        })
    };
    partitions.chunk_by(|a, b| a.topic == b.topic).filter_map(topic).collect()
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
