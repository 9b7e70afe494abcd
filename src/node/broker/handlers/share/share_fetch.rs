//! ShareFetch v1 and v2: applies acknowledgements, then acquires records and responds with slices of the log files
//! (KIP-932, KIP-1206, KIP-1222).

use std::collections::BTreeMap;
use std::time::Duration;

use host::clock::Instant;
use model::{ApiError, ErrorCode};
use replicas::read::Batches;
use requests::FileSlice;
use share::{Acknowledgement, Demand, FINAL_EPOCH, INITIAL_EPOCH, SessionPartition};
use sorting::Collect as _;
use telemetry::{Amount, ClientIdentity};
use wire::messages::share_fetch::{
    AcquiredRecords, LeaderIdAndEpoch, NodeEndpoint, PartitionData, ShareFetchRequest, ShareFetchResponse,
    ShareFetchableTopicResponse,
};
use wire::{Chunk, Context, Handle, HandlerResponse};

use super::share_request::{Acknowledging, LeaderHints, ShareRequest, by_topic};
use crate::node::Node;
use crate::share::delivery::{Delivered, FetchLimits, ShareFetch};

/// The values of `ShareAcquireMode`.
const BATCH_OPTIMIZED: i8 = 0;
const RECORD_LIMIT: i8 = 1;
/// The maximum number of partitions in a session that do not exist or may not be read. Each such partition costs work
/// and an error in every response, however small the request is.
const MAX_REFUSED: usize = 1000;
/// The delay of a fetch that finds the purgatory full.
const NO_ROOM_DELAY: Duration = Duration::from_millis(100);

type Response = HandlerResponse<ShareFetchResponse, FileSlice>;

/// A request after `begin`, the part of its handling that runs in the order of the connection's requests.
struct Begun {
    acknowledging: Acknowledging,
    /// `None` if the request only acknowledges.
    fetch: Option<ShareFetch>,
    lock_ms: i32,
}

impl Handle<ShareFetchRequest> for Node {
    async fn handle(&self, context: &Context, request: ShareFetchRequest) -> Response {
        let max_wait = Duration::from_millis(request.max_wait_ms.max(0).unsigned_abs().into());
        let deadline = host::clock::monotonic().plus(max_wait);
        let Begun { acknowledging, fetch, lock_ms } = match begin(self, context, &request) {
            Ok(begun) => begun,
            Err(error) => {
                let response = ShareFetchResponse { error_code: error.code(), ..Default::default() };
                if error != ErrorCode::ShareSessionLimitReached {
                    return response.into();
                }
                // Delay the error, as Kafka does, because clients retry at once.
                return HandlerResponse::Later(Box::pin(async move {
                    host::task::sleep_until(deadline).await;
                    response.into()
                }));
            }
        };
        if fetch.as_ref().is_some_and(|fetch| self.sends_share_consumer_away(context, fetch)) {
            return HandlerResponse::Close;
        }
        let Some(node) = self.me() else { return HandlerResponse::Close };
        let context = context.clone();
        let response = async move {
            // Acquire records only after the acknowledgements are stored. This costs no time, because the response must
            // wait for that write anyway. It also has two advantages: the acknowledged records no longer count against
            // the limit of records in flight, and the locks on the new records expire later.
            let acknowledged = acknowledging.stored().await;
            let fetched = match fetch {
                Some(fetch) => run(&node, &context, fetch, deadline).await.finish(),
                None => Vec::new(),
            };
            response(&node, &context, (acknowledged, fetched), lock_ms)
        };
        HandlerResponse::from_future(response).await
    }
}

fn begin(node: &Node, context: &Context, request: &ShareFetchRequest) -> Result<Begun, ErrorCode> {
    let mut begun = ShareRequest::new(node, context, request.group_id.as_deref(), request.member_id.as_deref())?;
    let (delivery, epoch) = (&node.share.delivery, request.share_session_epoch);
    let named = || request.topics.iter().flat_map(|topic| topic.partitions.iter().map(|it| (topic.topic_id, it)));
    let acknowledges = named().any(|(_, partition)| !partition.acknowledgement_batches.is_empty());
    let asks_for_records = [request.max_bytes, request.min_bytes, request.max_records, request.max_wait_ms] != [0; 4];
    if request.is_renew_ack && asks_for_records
        || acknowledges && epoch == INITIAL_EPOCH
        || !matches!(request.share_acquire_mode, BATCH_OPTIMIZED | RECORD_LIMIT)
    {
        return Err(ErrorCode::InvalidRequest);
    }
    let added: Vec<_> = named().map(|(topic, partition)| (topic, partition.partition_index)).collect();
    let forgotten = request.forgotten_topics_data.iter();
    let forgotten: Vec<_> = forgotten.flat_map(|it| it.partitions.iter().map(|index| (it.topic_id, *index))).collect();
    let (member, partitions) = delivery.begin_fetch(context.session(), (&begun.key, epoch), &added, &forgotten)?;
    let partitions: Vec<_> = partitions.into_iter().map(|partition| (partition, begun.refusal(partition))).collect();
    if epoch != FINAL_EPOCH && partitions.iter().filter(|(_, refusal)| refusal.is_some()).count() > MAX_REFUSED {
        delivery.close_session(&begun.key);
        return Err(ErrorCode::ShareSessionLimitReached);
    }
    let parsed = named().filter(|_| acknowledges).map(|(topic, partition)| {
        let batches = partition.acknowledgement_batches.iter();
        let batches = batches.map(|it| (it.first_offset.0, it.last_offset.0, &it.acknowledge_types[..]));
        ((topic, partition.partition_index), Acknowledgement::parse(batches, request.is_renew_ack))
    });
    let acknowledging = begun.acknowledge(parsed.collect_map());
    if acknowledges {
        node.note_served(context);
    }
    let settings = begun.settings;
    if epoch == FINAL_EPOCH {
        delivery.close_session(&begun.key);
    }
    let fetch = (epoch != FINAL_EPOCH && !request.is_renew_ack).then(|| {
        let max_bytes = request.max_bytes.min(node.config().fetch.max_bytes).min(node.quotas.max_fetch_bytes(context));
        let demand = Demand {
            member: member.key.member.clone(),
            max_records: request.max_records.into(),
            is_strict: request.share_acquire_mode == RECORD_LIMIT,
            batch_size: request.batch_size.into(),
        };
        let [min_bytes, max_bytes] = [request.min_bytes.min(max_bytes), max_bytes].map(|bytes| bytes.max(0) as usize);
        note_reads(node, &partitions);
        let partitions = partitions.into_iter();
        delivery.counters.fetches.increment();
        ShareFetch::new(delivery.clone(), (member, settings), FetchLimits { demand, min_bytes, max_bytes }, partitions)
    });
    Ok(Begun { acknowledging, fetch, lock_ms: settings.rules.lock_ms })
}

/// Records the fetch as a use of each partition that is not refused, for `ottla topic list`.
fn note_reads(node: &Node, partitions: &[(SessionPartition, Option<ErrorCode>)]) {
    let now = host::clock::uptime();
    for ((topic_id, index), refusal) in partitions {
        if refusal.is_none()
            && let Some(hosted) = node.replicas.partitions.get(*topic_id, *index)
        {
            hosted.last_use.note_read(now);
        }
    }
}

async fn run(node: &Node, context: &Context, mut fetch: ShareFetch, deadline: Instant) -> ShareFetch {
    if fetch.attempt(host::clock::monotonic() >= deadline).await {
        return fetch;
    }
    match node.fetches.delayed_limit.acquire(context.session(), fetch.partition_count(), false) {
        Some(_permit) => fetch.wait(deadline).await,
        None => {
            host::task::sleep_until(deadline.min(host::clock::monotonic().plus(NO_ROOM_DELAY))).await;
            fetch.attempt(true).await;
        }
    }
    fetch
}

/// The result of each partition's acknowledgements, and of its fetch.
type Results =
    (BTreeMap<SessionPartition, Result<(), ApiError>>, Vec<(SessionPartition, Result<Option<Delivered>, ErrorCode>)>);

fn response(node: &Node, context: &Context, (acknowledged, fetched): Results, lock_ms: i32) -> Response {
    let mut partitions: BTreeMap<SessionPartition, (PartitionData, Option<Batches>)> = BTreeMap::new();
    let mut hints = LeaderHints::default();
    node.share.delivery.counters.failed_fetches.add(fetched.iter().any(|(_, outcome)| outcome.is_err()).into());
    for (partition, outcome) in fetched {
        let (data, batches) = partitions.entry(partition).or_default();
        match outcome {
            Ok(None) => {}
            Ok(Some(delivered)) => {
                node.note_served(context);
                record_consumer(node, context, partition, &delivered.batches);
                data.acquired_records = delivered.records.iter().map(acquired_records).collect();
                *batches = Some(delivered.batches);
            }
            Err(error) => {
                let (leader_id, leader_epoch) = hints.hint(node, partition, error);
                data.error_code = error.code();
                data.current_leader = LeaderIdAndEpoch { leader_id, leader_epoch, ..Default::default() };
            }
        }
    }
    for (partition, result) in acknowledged {
        let (data, _) = partitions.entry(partition).or_default();
        if let Err(ApiError { code, message }) = result {
            (data.acknowledge_error_code, data.acknowledge_error_message) = (code.code(), message);
        }
    }
    let mut records = Vec::with_capacity(partitions.len());
    let partitions = partitions.into_iter().map(|((topic, partition_index), (data, batches))| {
        records.push(batches.map(|batches| match batches {
            Batches::File(slice) => Chunk::Slice(FileSlice(slice)),
            Batches::Memory(bytes) => Chunk::Bytes(bytes),
        }));
        (topic, PartitionData { partition_index, ..data })
    });
    let responses = by_topic(partitions)
        .map(|(topic_id, partitions)| ShareFetchableTopicResponse { topic_id, partitions, ..Default::default() })
        .collect();
    let node_endpoints = hints
        .endpoints(node, context)
        .map(|it| NodeEndpoint { node_id: it.node, host: it.host, port: it.port, rack: it.rack, ..Default::default() })
        .collect();
    let response =
        ShareFetchResponse { acquisition_lock_timeout_ms: lock_ms, responses, node_endpoints, ..Default::default() };
    let chunks = wire::fetch::share::encode(context, &response, records);
    let throttle_time = node.quotas.record_share_fetch(context, chunks.iter().map(Chunk::size).sum());
    HandlerResponse::throttled(HandlerResponse::Chunks(chunks), throttle_time)
}

/// Records the client as a consumer of the partition's topic, for `ottla cluster traffic`.
fn record_consumer(node: &Node, context: &Context, (topic_id, index): SessionPartition, batches: &Batches) {
    let Some(hosted) = node.replicas.partitions.get(topic_id, index) else { return };
    let session = context.session();
    let client =
        ClientIdentity { client_id: context.client_id(), address: session.peer, principal: &session.principal };
    let consumed = Amount { records: 0, bytes: batches.size() as u64 };
    hosted.metrics.consumers.record(client, consumed, host::clock::uptime());
}

fn acquired_records(records: &share::AcquiredRecords) -> AcquiredRecords {
    let (first_offset, last_offset) = (records.offsets.start, records.offsets.end.plus(-1));
    AcquiredRecords { first_offset, last_offset, delivery_count: records.deliveries, ..Default::default() }
}
