//! Fetch v4 to v18: takes the partitions from the fetch session, plans the reads, waits for `min_bytes`, and responds
//! with slices of the log files (KIP-227, KIP-516).

mod resting;
mod traffic;

use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use kafka_protocol::messages::{FetchRequest, FetchResponse};
use model::acl::AclOperation;
use model::{BrokerEpoch, ErrorCode, LeaderEpoch, NodeId, Offset, PartitionIndex, TopicId, TopicName};
use replicas::fetch::{FetchParams, FetchPartition, FetchResult, Found, PartitionRead, Reader};
use replicas::read::{Batches, ReadFailure, Records};
use replicas::replica_selector::ClientRack;
use replication::fetch_sessions::{self, INITIAL_EPOCH, PartitionKey, PartitionStatus, SessionResponse, TopicKey};
use requests::FileSlice;
use requests::admission::LONG_REQUEST_ENTRIES;
use wire::fetch::{self, Endpoint};
use wire::own_fields::{self, CONSOLE_CLIENT_ID, RepairFetch, Scan};
use wire::{Chunk, Context, Handle, HandlerResponse};

use crate::node::Node;

/// Response delay for a fetch that should wait for `min_bytes` but finds the fetch purgatory full. Without this delay,
/// the client would fetch again at once.
const NO_ROOM_DELAY: Duration = Duration::from_millis(100);
/// Size of a partition in a response, without its records.
const PARTITION_BYTES: usize = 60;

impl Handle<FetchRequest> for Node {
    async fn handle(&self, context: &Context, request: FetchRequest) -> HandlerResponse<FetchResponse, FileSlice> {
        // Move fetches with many partitions off the network thread. Take the partition count from the fetch session,
        // because an incremental request lists only some of the partitions. Keep an authorized follower's fetch on the
        // network thread: otherwise it could queue behind other expensive requests and delay acks=all writes.
        let is_follower = replica_of(&request) >= 0 && self.security.may_replicate(context);
        if is_follower {
            self.replicas.contacts().note_fetch(NodeId(replica_of(&request)));
            self.replicas.shutdown.note_fetch(&request.unknown_tagged_fields);
            self.replicas.partitions.room.note_fetch(NodeId(replica_of(&request)), &request.unknown_tagged_fields);
        }
        let is_long = !is_follower && self.fetches.sessions.expected_reads(request.session_id) > LONG_REQUEST_ENTRIES;
        if !is_long {
            return self.fetch(context, request);
        }
        match host::task::cpu_bound(async { self.fetch(context, request) }).await {
            HandlerResponse::Later(later) => HandlerResponse::Later(Box::pin(host::task::cpu_bound(later))),
            response => response,
        }
    }
}

/// Returns the id of the fetching follower; negative for a consumer.
fn replica_of(request: &FetchRequest) -> i32 {
    request.replica_id.0.max(request.replica_state.replica_id.0)
}

/// Returns true if the console or a tool only inspects the records, which does not count as a use of their topic.
fn is_scan(context: &Context, request: &FetchRequest) -> bool {
    context.client_id() == CONSOLE_CLIENT_ID || own_fields::is_requested::<Scan>(&request.unknown_tagged_fields)
}

fn session_request(context: &Context, request: FetchRequest, replica_id: i32) -> fetch_sessions::SessionRequest {
    // The partition keys of a topic share one copy of its name, which may be long.
    let keys_of = |name: &str, id: uuid::Uuid| {
        let topic = match context.topics_by_id() {
            true => TopicKey::Id(TopicId::from(id)),
            false => TopicKey::Name(TopicName::from(name)),
        };
        move |partition: i32| PartitionKey { topic: topic.clone(), partition: PartitionIndex(partition) }
    };
    let some_epoch = |epoch: i32| (epoch >= 0).then_some(LeaderEpoch(epoch));
    let mut partitions = Vec::new();
    for topic in &request.topics {
        let key = keys_of(&topic.topic, topic.topic_id);
        partitions.extend(topic.partitions.iter().map(|requested| {
            let partition = fetch_sessions::SessionPartition {
                fetch_offset: Offset(requested.fetch_offset),
                max_bytes: requested.partition_max_bytes,
                leader_epoch: some_epoch(requested.current_leader_epoch),
                last_fetched_epoch: some_epoch(requested.last_fetched_epoch),
                log_start_offset: Offset(requested.log_start_offset),
            };
            (key(requested.partition), partition)
        }));
    }
    let forgotten = request.forgotten_topics_data.iter();
    let forgotten =
        forgotten.flat_map(|topic| topic.partitions.iter().copied().map(keys_of(&topic.topic, topic.topic_id)));
    fetch_sessions::SessionRequest {
        session_id: request.session_id,
        epoch: request.session_epoch,
        uses_topic_ids: context.topics_by_id(),
        from_follower: replica_id >= 0,
        partitions,
        forgotten: forgotten.collect(),
    }
}

impl Node {
    fn fetch(&self, context: &Context, request: FetchRequest) -> HandlerResponse<FetchResponse, FileSlice> {
        let params = self.params(context, &request);
        let replica_id = replica_of(&request);
        context.session().is_follower.store(replica_id >= 0, Relaxed);
        // A follower whose partitions have changed opens a new session, even if its previous fetch is still parked in
        // the purgatory. Detect this case, so that the parked fetch can be woken below.
        let replaces_session = replica_id >= 0 && request.session_id != 0 && request.session_epoch == INITIAL_EPOCH;
        let mut session =
            match self.fetches.sessions.begin(session_request(context, request, replica_id), host::clock::now()) {
                Ok(session) => session,
                Err(error) => {
                    let response = fetch::Response::empty(Some(error), 0);
                    return HandlerResponse::Chunks(fetch::encode(context, response));
                }
            };
        let alarm = self.alarm_of(context, &session);
        if let Some(alarm) = &alarm {
            self.update_rests(context, &mut session, &params, alarm);
        }
        let mut partitions = self.partitions_to_read(context, &session, &params);
        if replica_id < 0 && self.sends_consumer_away(context, &partitions) {
            return HandlerResponse::Close;
        }
        self.resolve_topic_names(session.session_id());
        if replaces_session {
            let hosted_partitions = partitions
                .iter()
                .filter_map(|partition| self.replicas.partitions.get(partition.topic, partition.index));
            hosted_partitions.for_each(|partition| partition.wake_followers());
        }
        let (mut fetched, parked) = self.replicas.read_or_park(&partitions, &params);
        self.replace_stale_topic_ids(&session, &mut fetched);
        if fetched.is_enough(&params) {
            return self.fetch_response(context, &session, &partitions, &params, fetched);
        }
        let Some(permit) = self.fetches.delayed_limit.acquire(context.session(), partitions.len(), replica_id >= 0)
        else {
            let response = self.fetch_response(context, &session, &partitions, &params, fetched);
            let wait = Duration::from_millis(params.max_wait_ms).min(NO_ROOM_DELAY);
            return HandlerResponse::Later(Box::pin(async move {
                host::task::sleep(wait).await;
                response
            }));
        };
        drop(fetched);
        let Some(node) = self.me() else { return HandlerResponse::Close };
        let context = context.clone();
        HandlerResponse::Later(Box::pin(async move {
            let waiting = node.wait_for_records(&context, (&mut session, &mut partitions), &params, parked, alarm);
            let mut fetched = waiting.await;
            drop(permit);
            // At this point, UNKNOWN_TOPIC_ID means that the topic was deleted while the fetch was parked. Report
            // UNKNOWN_TOPIC_OR_PARTITION instead.
            fetched.replace_unknown_topic_ids(|_| ErrorCode::UnknownTopicOrPartition);
            node.fetch_response(&context, &session, &partitions, &params, fetched)
        }))
    }

    fn params(&self, context: &Context, request: &FetchRequest) -> FetchParams {
        let replica_id = replica_of(request);
        let is_repair = own_fields::is_requested::<RepairFetch>(&request.unknown_tagged_fields);
        let has_quota = replica_id < 0 && !is_repair && !self.is_exempt_from_quotas(context);
        let quota = if has_quota { self.quotas.max_fetch_bytes(context) } else { i32::MAX };
        let max_bytes = request.max_bytes.min(self.config().fetch.max_bytes).min(quota).max(0);
        FetchParams {
            committed_only: request.isolation_level == 1,
            reader: match replica_id {
                0.. => Reader::Follower(NodeId(replica_id), BrokerEpoch(request.replica_state.replica_epoch)),
                _ if is_repair => Reader::Repairer,
                _ => Reader::Consumer {
                    from_followers: context.reads_from_followers(),
                    wants_every_batch: request.unknown_tagged_fields.contains_key(&mirroring::TAG),
                    is_scan: is_scan(context, request),
                },
            },
            client_rack: match replica_id < 0 && context.reads_from_followers() {
                true => ClientRack::new(&self.config(), &request.rack_id, &context.session().listener),
                false => None,
            },
            by_id: context.topics_by_id(),
            max_bytes: max_bytes as usize,
            min_bytes: request.min_bytes.clamp(0, max_bytes) as usize,
            max_wait_ms: request.max_wait_ms.max(0) as u64,
        }
    }

    fn partitions_to_read(
        &self,
        context: &Context,
        session: &fetch_sessions::FetchContext,
        params: &FetchParams,
    ) -> Vec<FetchPartition> {
        let mut partitions: Vec<FetchPartition> =
            session.partitions().iter().map(|(key, requested)| self.fetch_partition(key, requested)).collect();
        self.authorize_fetch(context, session, &mut partitions, !matches!(params.reader, Reader::Consumer { .. }));
        partitions
    }

    fn fetch_partition(&self, key: &PartitionKey, requested: &fetch_sessions::SessionPartition) -> FetchPartition {
        let topic = match &key.topic {
            TopicKey::Id(id) => *id,
            TopicKey::Name(name) => self.published().image.topic(name).map_or(TopicId::ZERO, |topic| topic.id),
        };
        FetchPartition {
            topic,
            denial: None,
            index: key.partition,
            fetch_offset: requested.fetch_offset,
            max_bytes: requested.max_bytes,
            leader_epoch: requested.leader_epoch.map_or(-1, |epoch| epoch.0),
            last_fetched_epoch: requested.last_fetched_epoch.map_or(-1, |epoch| epoch.0),
            log_start: requested.log_start_offset,
        }
    }

    /// Marks the partitions that the client may not read. A follower needs CLUSTER_ACTION, which covers all partitions.
    fn authorize_fetch(
        &self,
        context: &Context,
        session: &fetch_sessions::FetchContext,
        partitions: &mut [FetchPartition],
        from_follower: bool,
    ) {
        // Read the published topics before the rights, so that the rights are at least as new as the topics.
        let published = self.published();
        let rights = self.authorization(context);
        if !rights.is_restricted() {
            return;
        }
        let unless = |is_authorized: bool| (!is_authorized).then_some(ErrorCode::TopicAuthorizationFailed);
        if from_follower {
            let denial = unless(rights.cluster(AclOperation::ClusterAction));
            partitions.iter_mut().for_each(|partition| partition.denial = denial);
            return;
        }
        let mut last: Option<(&TopicKey, Option<ErrorCode>)> = None;
        for (partition, (key, _)) in partitions.iter_mut().zip(session.partitions()) {
            partition.denial = match (last, &key.topic) {
                (Some((topic, denial)), _) if *topic == key.topic => denial,
                (_, TopicKey::Name(name)) => unless(rights.topic(AclOperation::Read, name)),
                // Refuse a topic id that is not in the published metadata, even if the partition could be read. A new
                // partition becomes readable shortly before its topic is published. Until then we lack the topic's
                // name, and cannot check the ACLs.
                (_, TopicKey::Id(id)) => match published.image.topic_by_id(*id) {
                    Some(topic) => unless(rights.topic(AclOperation::Read, &topic.name)),
                    None => Some(ErrorCode::UnknownTopicId),
                },
            };
            last = Some((&key.topic, partition.denial));
        }
    }

    fn fetch_response(
        &self,
        context: &Context,
        session: &fetch_sessions::FetchContext,
        requested: &[FetchPartition],
        params: &FetchParams,
        fetched: FetchResult,
    ) -> HandlerResponse<FetchResponse, FileSlice> {
        let to_follower = !matches!(params.reader, Reader::Consumer { .. });
        let (bytes, throttled) = (fetched.bytes(), fetched.throttled());
        if bytes > 0 {
            self.note_served(context);
        }
        let partitions = requested.iter().zip(fetched.partitions);
        let partitions: Vec<_> =
            partitions.map(|(requested, read)| self.partition_response(requested, params, read)).collect();
        let size = bytes + PARTITION_BYTES * partitions.iter().filter(|it| it.records.is_some()).count();
        if !to_follower
            && !self.is_exempt_from_quotas(context)
            && let Some(time) = self.quotas.record_fetch(context, size)
        {
            let SessionResponse { error, session_id, .. } = self.fetches.sessions.finish_throttled(session);
            let error = (error != ErrorCode::None).then_some(error);
            let response = fetch::Response::empty(error, session_id);
            return HandlerResponse::throttled(HandlerResponse::Chunks(fetch::encode(context, response)), time);
        }
        if let Reader::Follower(follower, _) = params.reader {
            self.replicas.throttles.leader.record_response((follower, context.session().port.into()), throttled);
        }
        let keys = session.partitions().iter().map(|(key, _)| key);
        let statuses: Vec<_> = keys.clone().cloned().zip(partitions.iter().map(status_of)).collect();
        let random_id = || i32::from_be_bytes(host::random::bytes()) & i32::MAX;
        let response = self.fetches.sessions.finish(session, &statuses, host::clock::now(), random_id);
        if !session.is_incremental() {
            self.resolve_topic_names(response.session_id);
        }
        let published = self.published();
        let mut topics: Vec<fetch::Topic<FileSlice>> = Vec::new();
        let mut last_topic: Option<&TopicKey> = None;
        let mut leaders = BTreeSet::new();
        let included = keys.zip(partitions).zip(&response.include).filter(|(_, include)| **include);
        for ((key, mut partition), _) in included {
            partition.error = partition.error.map(|error| match error {
                ErrorCode::KafkaStorageError if !context.knows_storage_error() => ErrorCode::NotLeaderOrFollower,
                error => error,
            });
            // Send an empty list of aborted transactions for unknown and unauthorized topics. For other errors, the
            // list stays null.
            let unknown_or_unauthorized =
                [ErrorCode::UnknownTopicOrPartition, ErrorCode::UnknownTopicId, ErrorCode::TopicAuthorizationFailed];
            if partition.error.is_some_and(|error| unknown_or_unauthorized.contains(&error)) {
                partition.aborted = Some(Vec::new());
            }
            partition.current_leader = partition.current_leader.filter(|_| context.has_current_leader());
            leaders.extend(partition.current_leader.map(|(leader, _)| leader));
            if last_topic != Some(&key.topic) {
                let (name, id) = match &key.topic {
                    TopicKey::Name(name) => {
                        (name.clone(), published.image.topic(name).map_or(TopicId::ZERO, |topic| topic.id))
                    }
                    TopicKey::Id(id) => (TopicName::from(""), *id),
                };
                topics.push(fetch::Topic { name, id, partitions: Vec::with_capacity(1) });
                last_topic = Some(&key.topic);
            }
            if let Some(topic) = topics.last_mut() {
                topic.partitions.push(partition);
            }
        }
        for topic in &topics {
            self.count_sent(context, topic, params);
        }
        // Send the leaders' endpoints only to consumers: followers find them in the metadata.
        let endpoints = if to_follower { Vec::new() } else { self.endpoints_of(&leaders, context) };
        let error = (response.error != ErrorCode::None).then_some(response.error);
        let is_stopping = to_follower && self.replicas.shutdown.has_begun();
        let response = fetch::Response { error, session_id: response.session_id, topics, endpoints, is_stopping };
        HandlerResponse::Chunks(fetch::encode(context, response))
    }

    fn partition_response(
        &self,
        requested: &FetchPartition,
        params: &FetchParams,
        read: Result<PartitionRead, ReadFailure>,
    ) -> fetch::Partition<FileSlice> {
        let PartitionRead { high_watermark, last_stable_offset, log_start, is_tail_compacted, found } =
            match read.map_err(ReadFailure::code) {
                Ok(read) => read,
                Err(error) => {
                    let mut failed = fetch::Partition::failed(requested.index, error);
                    if matches!(error, ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch) {
                        failed.current_leader = self.metadata.leader_hint(requested.topic, requested.index);
                    }
                    return failed;
                }
            };
        let empty = fetch::Partition {
            index: requested.index,
            error: None,
            high_watermark,
            last_stable_offset,
            log_start_offset: log_start,
            diverging: None,
            is_tail_compacted,
            current_leader: None,
            aborted: params.committed_only.then(Vec::new),
            preferred_read_replica: NodeId::NONE,
            records: None,
        };
        match found {
            Found::Nothing | Found::Pending(_) => empty,
            Found::CloserReplica(closer) => fetch::Partition { preferred_read_replica: closer, aborted: None, ..empty },
            Found::Diverging(epoch, end) => fetch::Partition { diverging: Some((epoch, end)), ..empty },
            Found::Batches(Records { batches, aborted, .. }) => {
                let records = match batches {
                    Batches::File(slice) => Chunk::Slice(FileSlice(slice)),
                    Batches::Memory(bytes) => Chunk::Bytes(bytes),
                };
                fetch::Partition { records: Some(records), aborted: params.committed_only.then_some(aborted), ..empty }
            }
        }
    }

    fn resolve_topic_names(&self, session_id: i32) {
        let published = self.published();
        let name_of = |id| published.image.topic_by_id(id).map(|topic| topic.name.clone());
        self.fetches.sessions.resolve_names(session_id, name_of);
    }

    /// Replaces UNKNOWN_TOPIC_ID with a more specific error if the fetch session has cached a name for the topic id.
    /// The error is UNKNOWN_TOPIC_OR_PARTITION if the topic was deleted, or INCONSISTENT_TOPIC_ID if another topic has
    /// that name now (`KafkaApis.handleFetchRequest`, `ReplicaManager.readFromLog`).
    fn replace_stale_topic_ids(&self, session: &fetch_sessions::FetchContext, fetched: &mut FetchResult) {
        let published = self.published();
        fetched.replace_unknown_topic_ids(|at| {
            let requested = session.partitions().get(at);
            let name = requested.and_then(|(key, _)| self.fetches.sessions.name_of(session.session_id(), key));
            match name.map(|name| published.image.topic(&name)) {
                None => ErrorCode::UnknownTopicId,
                Some(None) => ErrorCode::UnknownTopicOrPartition,
                Some(Some(_)) => ErrorCode::InconsistentTopicId,
            }
        });
    }

    fn endpoints_of(&self, leaders: &BTreeSet<NodeId>, context: &Context) -> Vec<Endpoint> {
        let brokers = self.metadata.brokers_among(leaders, &context.session().listener).into_iter();
        brokers
            .map(|broker| Endpoint { node: broker.node, host: broker.host, port: broker.port, rack: broker.rack })
            .collect()
    }
}

fn status_of(partition: &fetch::Partition<FileSlice>) -> PartitionStatus {
    PartitionStatus {
        has_records: partition.records.is_some(),
        high_watermark: partition.high_watermark,
        log_start_offset: partition.log_start_offset,
        error: partition.error.unwrap_or(ErrorCode::None),
        preferred_replica: partition.preferred_read_replica != NodeId::NONE,
        diverging: partition.diverging.is_some(),
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::fetch_request;
    use wire::ApiKey;
    use wire::client::ClientRequest;

    use super::*;

    #[test]
    fn partition_keys_share_one_copy_of_the_topic_name() {
        let config = config::NodeConfig::from_settings(config::preset::single_node()).unwrap();
        let api = wire::Api { key: ApiKey::Fetch, min: 12, max: 12, shape: FetchRequest::RESPONSE_SHAPE };
        let context = Context::own(api, requests::own_requests::own_session(&config.listeners, "PLAINTEXT"));
        let topic = fetch_request::FetchTopic::default().with_partitions(vec![Default::default(); 2]);
        let forgotten = fetch_request::ForgottenTopic::default().with_partitions(vec![0, 1]);
        let request = FetchRequest::default().with_topics(vec![topic]).with_forgotten_topics_data(vec![forgotten]);
        let request = session_request(&context, request, -1);
        let address = |key: &PartitionKey| match &key.topic {
            TopicKey::Name(name) => name.as_str().as_ptr(),
            TopicKey::Id(_) => panic!("got a topic id, but Fetch v12 uses topic names"),
        };
        assert_eq!(address(&request.partitions[0].0), address(&request.partitions[1].0));
        assert_eq!(address(&request.forgotten[0]), address(&request.forgotten[1]));
    }
}
