//! Fetches the metadata log on a broker-only node, by sending Fetch and FetchSnapshot to the active controller
//! (KIP-595, KIP-630). To find the active controller, the fetcher asks the configured controllers in turn.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use client::Connection;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use kafka_protocol::messages::fetch_response::{LeaderIdAndEpoch, NodeEndpoint, PartitionData};
use kafka_protocol::messages::fetch_snapshot_request::{
    PartitionSnapshot, SnapshotId as RequestedSnapshotId, TopicSnapshot,
};
use kafka_protocol::messages::{
    BrokerId, DescribeQuorumRequest, FetchRequest, FetchResponse, FetchSnapshotRequest, describe_quorum_request,
    describe_quorum_response,
};
use model::{DirectoryId, ErrorCode, LeaderEpoch, NodeId, Offset, Timestamp, Uuid};
use parking_lot::Mutex;
use quorum::{
    Address, Description, Fetched, MetadataFetch, MetadataFetchResponse, MetadataSource, SnapshotChunk, SnapshotId,
    SourceFuture, Voter, VoterState,
};
use requests::text::text;

use super::Addresses;

/// `max_wait_ms` of fetches (`KafkaRaftClient.MAX_FETCH_WAIT_MS`).
const MAX_WAIT_MS: i32 = 500;
/// A controller that works has normally responded within this time.
const OVERDUE: Duration = Duration::from_millis(MAX_WAIT_MS as u64 + 250);
/// After this many redirects to another leader, the fetch fails and is retried later.
const MAX_REDIRECTS: usize = 3;

/// Source of the metadata log for an observer of the quorum.
pub struct MetadataFetcher {
    node_id: NodeId,
    directory: DirectoryId,
    cluster_id: String,
    addresses: Arc<Addresses>,
    /// `controller.quorum.request.timeout.ms`.
    request_timeout: Duration,
    state: Mutex<LeaderState>,
}

#[derive(Default)]
struct LeaderState {
    leader: Option<NodeId>,
    epoch: LeaderEpoch,
    /// Round-robin counter that selects a configured controller while no leader is known.
    next: usize,
    connection: Option<(Address, Connection)>,
}

impl LeaderState {
    /// Records the leader and epoch that a controller names, and returns true if either has changed. An epoch without a
    /// leader is not adopted. It may come from a candidate whose disk hangs, and be higher than the real leader's
    /// epoch, which would then look stale.
    fn learn(&mut self, leader: NodeId, epoch: LeaderEpoch) -> bool {
        let before = (self.leader, self.epoch);
        if epoch >= self.epoch {
            (self.leader, self.epoch) = if leader.0 >= 0 { (Some(leader), epoch) } else { (None, self.epoch) };
        }
        (self.leader, self.epoch) != before
    }
}

/// Where a request goes.
struct Target {
    address: Address,
    /// The controller that is expected there; `None` for a bootstrap server.
    controller: Option<NodeId>,
    /// True if no leader is known, so that the request looks for one.
    is_search: bool,
}

impl MetadataFetcher {
    /// Creates the source for the observer `node_id`. `directory` is the id of its metadata log directory.
    pub fn new(
        (node_id, directory): (NodeId, DirectoryId),
        cluster_id: String,
        addresses: Arc<Addresses>,
        request_timeout: Duration,
    ) -> Self {
        Self { node_id, directory, cluster_id, addresses, request_timeout, state: Mutex::default() }
    }

    /// The address to send the next request to: the leader's, or a configured controller's while no leader is known.
    fn target(&self) -> io::Result<Target> {
        let mut state = self.state.lock();
        if let Some(address) = state.leader.and_then(|leader| self.addresses.of(leader)) {
            return Ok(Target { address, controller: state.leader, is_search: false });
        }
        state.next = state.next.wrapping_add(1);
        let candidate = self.addresses.candidate(state.next);
        let (controller, address) = candidate.ok_or_else(|| io::Error::other("no controller is configured"))?;
        Ok(Target { address, controller, is_search: true })
    }

    async fn connect(&self, (host, port): &Address) -> io::Result<Connection> {
        let name = format!("raft-client-{}", self.node_id);
        let deadline = host::clock::monotonic().plus(self.request_timeout);
        Connection::connect(host, *port, &self.addresses.raft_channel(), -1, name, deadline).await
    }

    /// Returns the leader and the epoch that a controller names.
    async fn leader_at(&self, target: &Address) -> Option<(NodeId, LeaderEpoch)> {
        let request = self.request(Offset(0), LeaderEpoch(0), 1).with_replica_state(ReplicaState::default());
        let mut connection = self.connect(target).await.ok()?;
        let response = connection.call_with_idle_timeout(&request, self.request_timeout).await.ok()?;
        let leader = &response.responses.first()?.partitions.first()?.current_leader;
        Some((NodeId(leader.leader_id.0), LeaderEpoch(leader.leader_epoch)))
    }

    async fn call<R: wire::client::ClientRequest>(&self, target: &Target, request: &R) -> io::Result<R::Response> {
        let address @ (host, port) = &target.address;
        let cached = self.state.lock().connection.take().filter(|(to, _)| to == address);
        let response = async {
            let mut connection = match cached {
                Some((_, connection)) => connection,
                None => self.connect(address).await?,
            };
            let limit = self.request_timeout + Duration::from_millis(MAX_WAIT_MS.unsigned_abs().into());
            // Use an idle timeout, so that a large response may take longer than `limit` if bytes keep arriving.
            let response = connection.call_with_idle_timeout(request, limit).await?;
            self.state.lock().connection = Some((address.clone(), connection));
            Ok(response)
        };
        let response: io::Result<R::Response> = tokio::select! {
            biased;
            response = response => response,
            () = self.until_replaced(address) => {
                return Err(io::Error::other(format!("{host}:{port}: another controller has taken over")));
            }
        };
        response.map_err(|error| {
            self.leave(target);
            self.forget_leader();
            io::Error::new(error.kind(), format!("{host}:{port}: {error}"))
        })
    }

    /// Waits until the fetch response is overdue, and this broker has learned from its pings to the voters that a newer
    /// leader is at another address. The fetcher can then abandon a hanging controller long before the request times
    /// out.
    async fn until_replaced(&self, target: &Address) {
        host::task::sleep(OVERDUE).await;
        loop {
            let epoch = self.state.lock().epoch;
            let (leader, epoch, address) = self.addresses.until_leader_after(epoch).await;
            if address != *target {
                self.update_leader(leader, epoch, Some(address));
                return;
            }
        }
    }

    /// Forgets the leader, so that the next request goes to the next configured controller.
    fn forget_leader(&self) {
        let mut state = self.state.lock();
        // Drop the connection, because the host name may have resolved to the wrong node. A new connection resolves the
        // name again.
        state.connection = None;
        state.leader = None;
    }

    /// Notes that the expected controller is not at the target's address.
    fn leave(&self, target: &Target) {
        if let Some(controller) = target.controller {
            self.addresses.on_failure(controller, &target.address);
        }
    }

    /// Records the leader from a response, unless its epoch is stale. Returns true if the leader or the epoch changed.
    fn update_leader(&self, leader: NodeId, epoch: LeaderEpoch, endpoint: Option<(String, u16)>) -> bool {
        if let (true, Some(address)) = (leader.0 >= 0, endpoint) {
            self.addresses.on_redirect(leader, address);
        }
        self.state.lock().learn(leader, epoch)
    }

    fn request(&self, from: Offset, last_epoch: LeaderEpoch, max_bytes: usize) -> FetchRequest {
        let partition = FetchPartition::default()
            .with_partition(0)
            .with_current_leader_epoch(self.state.lock().epoch.0)
            .with_fetch_offset(from.0)
            .with_last_fetched_epoch(last_epoch.0)
            .with_partition_max_bytes(i32::try_from(max_bytes).unwrap_or(i32::MAX))
            .with_replica_directory_id(self.directory.0);
        FetchRequest::default()
            .with_cluster_id(Some(text(self.cluster_id.clone())))
            .with_replica_state(
                ReplicaState::default().with_replica_id(BrokerId(self.node_id.0)).with_replica_epoch(-1),
            )
            .with_max_wait_ms(MAX_WAIT_MS)
            .with_max_bytes(i32::try_from(max_bytes).unwrap_or(i32::MAX))
            .with_topics(vec![
                FetchTopic::default().with_topic_id(Uuid::METADATA_TOPIC.0).with_partitions(vec![partition]),
            ])
    }

    async fn fetch_once(&self, request: &FetchRequest) -> io::Result<Result<MetadataFetchResponse, Redirect>> {
        let target = self.target()?;
        let response: FetchResponse = self.call(&target, request).await?;
        if response.error_code != 0 {
            self.leave(&target);
            self.forget_leader();
            return Err(self.to_error(response.error_code));
        }
        let FetchResponse { responses, node_endpoints, .. } = response;
        let partition = responses.into_iter().flat_map(|topic| topic.partitions).next();
        let Some(partition) = partition else { return Err(io::ErrorKind::InvalidData.into()) };
        let LeaderIdAndEpoch { leader_id, leader_epoch, .. } = partition.current_leader;
        let leader = NodeId(leader_id.0);
        let endpoint = node_endpoints.iter().find(|endpoint| endpoint.node_id == leader_id).and_then(address);
        let code = ErrorCode::from_code(partition.error_code).unwrap_or(ErrorCode::UnknownServerError);
        self.judge_address(&target, code, leader);
        let is_new = self.update_leader(leader, LeaderEpoch(leader_epoch), endpoint);
        match code {
            ErrorCode::None => Ok(Ok(self.to_response(partition))),
            ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch | ErrorCode::UnknownLeaderEpoch if is_new => {
                Ok(Err(Redirect))
            }
            _ => {
                self.forget_leader();
                Err(self.to_error(partition.error_code))
            }
        }
    }

    /// Tells the [`Addresses`] what a response says about the target. `leader` is the leader that the response names.
    fn judge_address(&self, target: &Target, code: ErrorCode, leader: NodeId) {
        let names_other = leader.0 >= 0 && Some(leader) != target.controller;
        match code {
            ErrorCode::None if target.is_search => self.addresses.on_found(leader, &target.address),
            ErrorCode::None if names_other => self.leave(target),
            ErrorCode::None => self.addresses.on_response(leader, &target.address),
            // The node at this address says that it is not the leader, and names no other leader. So the address may be
            // outdated: it may lead to another node, or to an old controller that the leader has replaced.
            ErrorCode::NotLeaderOrFollower if !target.is_search && !names_other => self.leave(target),
            _ => {}
        }
    }

    fn to_response(&self, partition: PartitionData) -> MetadataFetchResponse {
        let (log_start, high_watermark) = (Offset(partition.log_start_offset), Offset(partition.high_watermark));
        let fetched = if partition.diverging_epoch.epoch >= 0 {
            let diverging = partition.diverging_epoch;
            Fetched::Diverging { epoch: LeaderEpoch(diverging.epoch), end: Offset(diverging.end_offset) }
        } else if partition.snapshot_id.epoch >= 0 {
            let id = partition.snapshot_id;
            Fetched::Snapshot(SnapshotId { epoch: LeaderEpoch(id.epoch), end: Offset(id.end_offset) })
        } else {
            Fetched::Batches(partition.records.unwrap_or_default())
        };
        let state = self.state.lock();
        MetadataFetchResponse {
            leader: state.leader,
            epoch: state.epoch,
            fetch: MetadataFetch { fetched, log_start, high_watermark },
        }
    }

    fn to_error(&self, code: i16) -> io::Error {
        let name = ErrorCode::from_code(code).map_or("an unknown error", ErrorCode::name);
        io::Error::other(format!("the controller rejected the fetch of the metadata log: {name}"))
    }
}

/// The fetch must be retried with the new leader or epoch.
struct Redirect;

fn address(endpoint: &NodeEndpoint) -> Option<(String, u16)> {
    let port = u16::try_from(endpoint.port).ok()?;
    Some((endpoint.host.to_string(), port))
}

fn voter_state(replica: &describe_quorum_response::ReplicaState) -> VoterState {
    VoterState {
        id: NodeId(replica.replica_id.0),
        directory_id: Uuid(replica.replica_directory_id),
        log_end: Offset(replica.log_end_offset),
        last_fetch: Timestamp(replica.last_fetch_timestamp),
        last_caught_up: Timestamp(replica.last_caught_up_timestamp),
    }
}

impl MetadataSource for MetadataFetcher {
    fn set_voters(&self, voters: &[Voter]) {
        self.addresses.set_voters(voters);
    }

    fn confirm_leader(&self) -> SourceFuture<'_, bool> {
        let (state, mut others) = (self.state.lock(), self.addresses.all());
        let (claimed, is_alone) = ((state.leader.unwrap_or(NodeId::NONE), state.epoch), others.len() <= 1);
        if let Some((responder, _)) = &state.connection {
            others.remove(responder);
        }
        Box::pin(async move {
            let mut is_followed = false;
            for other in others {
                match self.leader_at(&other).await {
                    Some(named) if named == claimed => is_followed = true,
                    // One controller that names a different leader outweighs all that agree. The agreeing answers may
                    // all come from the supposed leader itself, if it belongs to a second cluster and is reachable at
                    // several of these addresses.
                    Some((leader, _)) if leader != NodeId::NONE => return Ok(false),
                    _ => {}
                }
            }
            Ok(is_followed || is_alone)
        })
    }

    fn describe(&self) -> SourceFuture<'_, Description> {
        Box::pin(async move {
            let topic = describe_quorum_request::TopicData::default()
                .with_topic_name(text(model::CLUSTER_METADATA.to_owned()).into())
                .with_partitions(vec![describe_quorum_request::PartitionData::default()]);
            let response =
                self.call(&self.target()?, &DescribeQuorumRequest::default().with_topics(vec![topic])).await?;
            let partition = response.topics.first().and_then(|topic| topic.partitions.first());
            let partition = partition.ok_or_else(|| self.to_error(response.error_code))?;
            if partition.error_code != 0 {
                return Err(self.to_error(partition.error_code));
            }
            Ok(Description {
                leader: NodeId(partition.leader_id.0),
                epoch: LeaderEpoch(partition.leader_epoch),
                high_watermark: Offset(partition.high_watermark),
                voters: partition.current_voters.iter().map(voter_state).collect(),
                observers: partition.observers.iter().map(voter_state).collect(),
            })
        })
    }

    fn seek_other_leader(&self) {
        let mut state = self.state.lock();
        (state.leader, state.epoch) = (None, LeaderEpoch(0));
    }

    fn fetch(
        &self,
        from: Offset,
        last_epoch: LeaderEpoch,
        max_bytes: usize,
    ) -> SourceFuture<'_, MetadataFetchResponse> {
        Box::pin(async move {
            for _ in 0..MAX_REDIRECTS {
                let request = self.request(from, last_epoch, max_bytes);
                if let Ok(response) = self.fetch_once(&request).await? {
                    return Ok(response);
                }
            }
            Err(io::Error::other("too many redirects: the controllers do not agree on the active one"))
        })
    }

    fn snapshot(&self, id: SnapshotId, position: u64, max_bytes: usize) -> SourceFuture<'_, SnapshotChunk> {
        Box::pin(async move {
            let snapshot_id = RequestedSnapshotId::default().with_epoch(id.epoch.0).with_end_offset(id.end.0);
            let partition = PartitionSnapshot::default()
                .with_partition(0)
                .with_current_leader_epoch(self.state.lock().epoch.0)
                .with_snapshot_id(snapshot_id)
                .with_position(i64::try_from(position).map_err(io::Error::other)?)
                .with_replica_directory_id(self.directory.0);
            let topic = TopicSnapshot::default()
                .with_name(text(crate::server::METADATA_TOPIC).into())
                .with_partitions(vec![partition]);
            let request = FetchSnapshotRequest::default()
                .with_cluster_id(Some(text(self.cluster_id.clone())))
                .with_replica_id(BrokerId(self.node_id.0))
                .with_max_bytes(i32::try_from(max_bytes).unwrap_or(i32::MAX))
                .with_topics(vec![topic]);
            let response = self.call(&self.target()?, &request).await?;
            let chunk = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
            match chunk {
                Some(chunk) if response.error_code == 0 && chunk.error_code == 0 => Ok(SnapshotChunk {
                    size: u64::try_from(chunk.size).map_err(io::Error::other)?,
                    bytes: chunk.unaligned_records,
                }),
                other => {
                    // Forget the leader, so that the next fetch rediscovers it.
                    self.state.lock().leader = None;
                    Err(self
                        .to_error(other.map_or(response.error_code, |chunk| chunk.error_code.max(response.error_code))))
                }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_epoch_of_a_candidate_does_not_hide_the_leader() {
        let mut state = LeaderState::default();
        for (leader, epoch) in [(1, 2), (-1, 5), (1, 2), (3, 1)] {
            state.learn(NodeId(leader), LeaderEpoch(epoch));
        }
        assert_eq!((state.leader, state.epoch), (Some(NodeId(1)), LeaderEpoch(2)));
    }
}
