//! The task that fetches from one leader over its own connection (`ReplicaFetcherThread`).

use std::io;
use std::pin::pin;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::Duration;

use client::Connection;
use host::clock::Instant;
use host::task::StopSignal;
use host::troubles::Trouble;
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::{FetchRequest, FetchResponse, ListOffsetsRequest};
use model::{ErrorCode, LeaderEpoch, Offset, Timestamp};
use replication::follower::{Follower, FollowerStep, PartitionResponse, SessionStatus, TopicIdPartition, Truncation};

use super::tier::Restarts;
use super::{Cut, LeaderFetcher, LocalReplicas, link, mirrored_tails, request, space, truncation};
use crate::partition::{FetchedRecords, Membership, Partition};
use crate::room;
use crate::special_timestamps::{EARLIEST, LATEST};
use crate::throttles::Rate;

/// What is known about a fetch offset that is not on the leader's disk.
#[derive(Clone, Copy)]
enum OutOfRange {
    InTier,
    /// The fetch offset is at or below the leader's log start offset, which is the first field. The second field is the
    /// counter `Partition::fetching` at the time of the response. If that counter has changed since, the partition was
    /// assigned to a fetcher again, and this result is outdated.
    Below(Offset, u64),
    Unknown,
}

/// Fetches until the task is stopped or dropped.
pub async fn run(local: Weak<LocalReplicas>, leader: Arc<LeaderFetcher>, stop: StopSignal) {
    tokio::select! {
        biased;
        () = stop.wait() => {}
        () = fetch_from_each_registration(local.clone(), leader.clone()) => {}
        () = space::ask_for_sizes(local.clone(), leader.clone()) => {}
        () = link::probe(local.clone(), leader.clone()) => {}
        () = mirrored_tails::compare_held(local, leader) => {}
    }
}

/// Fetches from the leader, and starts over with new connections whenever the leader's broker epoch changes. The old
/// connections may lead to a process that no longer owns the leader's node id. That process could have different
/// records, or never respond.
async fn fetch_from_each_registration(local: Weak<LocalReplicas>, leader: Arc<LeaderFetcher>) {
    let Some(epochs) = local.upgrade().map(|local| local.metadata.broker_epochs().clone()) else { return };
    loop {
        let registration = epochs.registration_of(leader.node);
        tokio::select! {
            biased;
            _ = registration.ended() => leader.link.end_waiting(),
            () = fetch(local.clone(), leader.clone()) => return,
        }
    }
}

async fn fetch(local: Weak<LocalReplicas>, leader: Arc<LeaderFetcher>) {
    let mut connection = None;
    let (mut failing, mut errors) = (None, 0u32);
    let mut is_interrupted = false;
    let mut restarts = Restarts::new();
    let mut starts_version = 0;
    let mut memory = leader.memory.join();
    // Start a new fetch session: an earlier run may have panicked or been dropped in the middle of a session.
    leader.fetcher.lock().restart_session();
    while let Some(local) = local.upgrade() {
        // Clear any pending notification: the next request includes all partitions added so far.
        let _ = pin!(leader.changed.notified()).enable();
        let awaits_syncs = leader.resume_synced(&local).await;
        let now = host::clock::uptime();
        let (request, wake) = {
            let mut fetcher = leader.fetcher.lock();
            if std::mem::replace(&mut starts_version, local.logs.starts_version()) != starts_version {
                leader.find_raised_starts(&local, &fetcher);
            }
            leader.report_starts(&local, &mut fetcher);
            for rate in [&local.throttles.follower, &local.throttles.added_replicas] {
                let Some(throttle_end) = rate.free_at() else { continue };
                // Delay throttled partitions by no more than the maximum backoff, so that a raised quota is noticed
                // soon.
                let until = throttle_end.min(local.metadata.backoff().at_most());
                let is_throttled = |(topic, index): TopicIdPartition| {
                    let Some(partition) = local.partitions.get(topic, index) else { return false };
                    let has_this_rate = throttle_of(&local, &partition).is_some_and(|it| std::ptr::eq(it, rate));
                    // A replica in the ISR is never throttled, because writes with acks=all wait for it.
                    has_this_rate && partition.membership() != Membership::InSync
                };
                let lag_max_ms = local.metadata.config().replication.lag_time_max_ms;
                fetcher.delay_throttled(now, until, lag_max_ms, is_throttled);
            }
            (fetcher.request(now), fetcher.next_ready())
        };
        let Some(request) = request else {
            leader.link.end_waiting();
            if awaits_syncs {
                continue;
            }
            if wake.is_none() {
                failing = None;
            }
            drop(local);
            idle(&leader, wake).await;
            continue;
        };
        // The first fetch after a connect or an interruption does not wait for records, so that it opens a fetch
        // session quickly. The session matters when a partition is added, which interrupts the waiting fetch. With a
        // session that is cheap, but without one the fetcher has to reconnect.
        let is_short_poll = connection.is_none() || is_interrupted || awaits_syncs;
        // The response to this fetch comes after that to the interrupted one, which may be stuck (see `can_go_on`).
        let is_queued = is_interrupted && connection.is_some();
        let idle_timeout = if is_queued { leader.fetcher.lock().patience() } else { socket_timeout(&local) };
        leader.link.begin_waiting(now);
        let round_trip = async {
            if connection.is_none() {
                connection = Some(connect(&local, &leader).await?);
            }
            let Some(connection) = &mut connection else { return Err(io::ErrorKind::NotConnected.into()) };
            let ready_ms = if is_short_poll { Some(0) } else { wake.map(|wake| wake.ms_since(now)) };
            let fetch = request::fetch(&local.metadata, &request, ready_ms);
            let mut fetch = fetch.with_unknown_tagged_fields(room::fetch_fields(&local.logs));
            fetch.max_bytes = memory.limit(fetch.max_bytes);
            local.shutdown.announce(&mut fetch.unknown_tagged_fields);
            connection.call_with_idle_timeout::<FetchRequest>(&fetch, idle_timeout).await
        };
        let outcome = tokio::select! {
            biased;
            outcome = round_trip => Some(outcome),
            // Interrupt the long poll, so that a newly added partition is fetched soon.
            () = interruption(&leader), if !is_short_poll => None,
        };
        is_interrupted = outcome.is_none();
        match outcome {
            Some(Ok(response)) => {
                leader.link.end_waiting();
                (failing, errors) = (None, 0);
                memory.record_response(client::protocol::record_bytes(&response));
                let may_be_wrong_node = connection.as_ref().is_some_and(|it| it.may_be_wrong_node_after(&response));
                let out_of_range = leader.handle_response(&local, response).await;
                if let Some(connection) = &mut connection {
                    for (key, epoch, next) in out_of_range {
                        match next {
                            OutOfRange::InTier => restarts.begin(&local, &leader, key, epoch),
                            next => leader.realign(&local, connection, key, epoch, next).await,
                        }
                    }
                }
                if may_be_wrong_node {
                    connection = None;
                    leader.fetcher.lock().restart_session();
                }
            }
            Some(Err(error)) if is_queued && error.kind() == io::ErrorKind::TimedOut => {
                tracing::debug!(leader = %leader.node, "no response follows an interrupted fetch; reconnecting");
                connection = None;
                leader.fetcher.lock().restart_session();
            }
            Some(Err(error)) => {
                if failing.is_none() {
                    tracing::warn!(leader = %leader.node, %error, "the fetch from the leader failed; retrying");
                }
                Trouble::Fetch.keep(&mut failing, leader.node, &error);
                connection = None;
                leader.fetcher.lock().restart_session();
                errors = errors.saturating_add(1);
                let retry_at = local.metadata.backoff().until(errors);
                drop(local);
                idle(&leader, Some(retry_at)).await;
            }
            None => {
                // We have stopped waiting for the fetch, but the leader still holds it. Start a new fetch session,
                // which makes the leader respond to the old session's fetch at once.
                connection = connection.filter(|it| can_go_on(&local, &leader, it, request.session_id));
                leader.fetcher.lock().restart_session();
            }
        }
    }
}

/// Returns true if the connection of an interrupted fetch can take the next fetch.
///
/// After a network cut, TCP can take many seconds to send a lost response again. A new fetch on that connection would
/// still arrive, and show this follower as caught up. The leader would then wait for a follower that gets no response.
fn can_go_on(local: &LocalReplicas, leader: &LeaderFetcher, connection: &Connection, session_id: i32) -> bool {
    if session_id == 0 {
        // The only way to end a fetch without a session early is to close its connection.
        return false;
    }
    let is_overdue = leader.link.is_overdue(local.metadata.config().replication.fetch_wait_max_ms);
    // On a slow link, a response can be overdue although its bytes are arriving.
    !is_overdue || connection.has_partial_response()
}

/// Waits until added partitions should interrupt a fetch.
async fn interruption(leader: &LeaderFetcher) {
    leader.changed.notified().await;
    let many_added = async {
        while !leader.fetcher.lock().is_worth_a_new_session() {
            leader.changed.notified().await;
        }
    };
    let patience = leader.fetcher.lock().patience();
    let _ = host::task::timeout(patience, many_added).await;
}

/// Waits until partitions are added, or until the node's uptime reaches `wake`.
async fn idle(leader: &LeaderFetcher, wake: Option<Timestamp>) {
    match wake.map(|wake| wake.ms_since(host::clock::uptime()).max(1).unsigned_abs()) {
        Some(ms) => {
            let _ = host::task::timeout(Duration::from_millis(ms), leader.changed.notified()).await;
        }
        None => leader.changed.notified().await,
    }
}

pub(super) async fn connect(local: &LocalReplicas, leader: &LeaderFetcher) -> io::Result<Connection> {
    let config = local.metadata.config();
    let address = local.metadata.address_of(leader.node, &config.listeners.inter_broker);
    let (host, port) = address.ok_or_else(|| io::Error::other("the metadata has no address for the leader"))?;
    let client_id = format!("broker-{}-fetcher-{}", local.metadata.id(), leader.number);
    // Set the receive buffer size only if it is configured explicitly: a fixed size turns off the kernel's autotuning,
    // and Kafka's default is small.
    let is_configured = config.settings().contains_key("replica.socket.receive.buffer.bytes");
    let receive_buffer_bytes = if is_configured { config.replication.socket_receive_buffer_bytes } else { -1 };
    let deadline = deadline(local);
    let mut connection =
        Connection::connect(&host, port, &local.channel, receive_buffer_bytes, client_id, deadline).await?;
    connection.expect_node(leader.node, deadline).await?;
    connection.reuse_buffers(leader.buffers.clone());
    Ok(connection)
}

/// Returns `replica.socket.timeout.ms`.
fn socket_timeout(local: &LocalReplicas) -> Duration {
    Duration::from_millis(local.metadata.config().replication.socket_timeout_ms.unsigned_abs().into())
}

/// Returns the deadline of a request that is sent now.
fn deadline(local: &LocalReplicas) -> Instant {
    host::clock::monotonic().plus(socket_timeout(local))
}

impl LeaderFetcher {
    /// Handles a fetch response. Returns the partitions whose fetch offset is outside the leader's local log, with
    /// their leader epochs. For each of them, the caller must find out from which offset to continue fetching.
    async fn handle_response(
        &self,
        local: &LocalReplicas,
        response: FetchResponse,
    ) -> Vec<(TopicIdPartition, LeaderEpoch, OutOfRange)> {
        let status = SessionStatus { error: request::error(response.error_code), session_id: response.session_id };
        if let Err(error) = self.fetcher.lock().on_response(status) {
            tracing::debug!(leader = %self.node, error = error.name(), "the leader rejected the fetch; a new fetch session starts");
            Trouble::Fetch.recurs(self.node, error.name(), Duration::ZERO);
            return Vec::new();
        }
        if local.shutdown.has_begun() && self.has_in_sync_replica(local) {
            local.shutdown.note_fetch(&response.unknown_tagged_fields);
        }
        let mut out_of_range = Vec::new();
        let mut throttled = [(&local.throttles.follower, 0), (&local.throttles.added_replicas, 0)];
        for (key, data) in request::partitions(response) {
            let Some(partition) = local.partitions.get(key.0, key.1) else { continue };
            let throttle = throttle_of(local, &partition);
            for (rate, bytes) in &mut throttled {
                if throttle.is_some_and(|throttle| std::ptr::eq(throttle, *rate)) {
                    *bytes += data.records.as_ref().map_or(0, |records| records.len());
                }
            }
            let _turn = partition.log().disk().writes.take().await;
            let outside = self.handle_partition_guarded(local, key, &data);
            out_of_range.extend(outside.map(|(epoch, next)| (key, epoch, next)));
        }
        for (rate, bytes) in throttled {
            rate.record_response((self.node, self.number), bytes);
        }
        out_of_range
    }

    /// Returns true if this broker is in the ISR of a partition that this fetcher follows.
    fn has_in_sync_replica(&self, local: &LocalReplicas) -> bool {
        let followed = Vec::from_iter(self.fetcher.lock().log_starts().map(|(key, _)| key));
        let mut partitions = followed.into_iter().filter_map(|(topic, index)| local.partitions.get(topic, index));
        partitions.any(|partition| partition.membership() == Membership::InSync)
    }

    /// Handles the data of one partition. If that panics, this partition backs off and the other partitions continue.
    fn handle_partition_guarded(
        &self,
        local: &LocalReplicas,
        key: TopicIdPartition,
        data: &PartitionData,
    ) -> Option<(LeaderEpoch, OutOfRange)> {
        host::task::catch_panic(|| self.handle_partition(local, key, data)).unwrap_or_else(|panic| {
            tracing::error!(topic = %key.0, partition = %key.1, leader = %self.node, panic, "the processing of fetched records panicked");
            let start = local.partitions.get(key.0, key.1)?.log().stored_start_offset();
            let (backoff, mut fetcher) = (local.metadata.backoff(), self.fetcher.lock());
            let epoch = fetcher.follower(key)?.leader_epoch();
            fetcher.update(key, epoch, start, |follower| follower.failed(backoff));
            None
        })
    }

    fn handle_partition(
        &self,
        local: &LocalReplicas,
        key: TopicIdPartition,
        data: &PartitionData,
    ) -> Option<(LeaderEpoch, OutOfRange)> {
        let partition = local.partitions.get(key.0, key.1)?;
        let fetching = partition.fetching.lock();
        let response = request::partition_response(data);
        let backoff = local.metadata.backoff();
        let log = partition.log();
        let epoch = self.fetcher.lock().current_follower(key)?.leader_epoch();
        let step = self.update(&partition, epoch, |follower| follower.on_response(response, &*log, backoff))?;
        if let PartitionResponse::Failed(error) = response {
            tracing::debug!(partition = %partition.id, leader = %self.node, error = error.name(), "the fetch failed");
            if error == ErrorCode::OffsetMovedToTieredStorage {
                return Some((epoch, OutOfRange::InTier));
            }
            local.report_stuck(&partition, format_args!("broker {} responds with {}", self.node, error.name()));
        }
        match step {
            FollowerStep::Append if request::is_tail_compacted(data) && truncation::may_drop_tail(&partition) => {
                self.truncate(local, &partition, epoch, Cut::At(truncation::committed_end(&log)));
                None
            }
            FollowerStep::Append => {
                let records = data.records.as_deref().unwrap_or_default();
                let room = space::check(&partition, records.len(), &self.sizes);
                // If the disk has no room, drop the records but apply the offsets, so that the follower still learns
                // what it may delete.
                let fetched = FetchedRecords {
                    bytes: if room.is_ok() { records } else { &[] },
                    high_watermark: Offset(data.high_watermark),
                    log_start: Offset(data.log_start_offset),
                };
                let lost_end = log.lost_end();
                match (partition.append_as_follower(epoch, &fetched, host::clock::now()), room) {
                    (Ok(()), Err(refusal)) => self.wait_for_room(local, &partition, epoch, &refusal),
                    (Ok(()), Ok(())) => {
                        if let Some(lost_end) = lost_end {
                            local.doubts.check_refill(&partition, lost_end);
                        }
                        local.metrics.topics.replication_bytes_in.add(fetched.bytes.len() as u64);
                        let log = partition.log();
                        let (end, last_epoch) = (log.end_offset(), log.latest_epoch());
                        self.update(&partition, epoch, |follower| {
                            follower.appended(end, last_epoch);
                            follower.note_high_watermark(fetched.high_watermark, fetched.log_start, backoff.now);
                        });
                        self.pause_until_synced(&mut self.fetcher.lock(), &partition, epoch);
                    }
                    (Err(error), _) => self.failed(local, &partition, epoch, &error),
                }
                None
            }
            FollowerStep::ListOffsets => Some((epoch, OutOfRange::Unknown)),
            FollowerStep::StartAt(offset) => Some((epoch, OutOfRange::Below(offset, *fetching))),
            FollowerStep::Truncate(to) => {
                let leader_end = match response {
                    PartitionResponse::Diverging { end, .. } => end,
                    _ => to,
                };
                let leader_high_watermark = Offset(data.high_watermark);
                let order = Truncation { to, leader_epoch: epoch, leader_end, leader_high_watermark };
                self.truncate_or_object(local, &partition, order);
                None
            }
            FollowerStep::Wait | FollowerStep::Stop => None,
        }
    }

    /// Adjusts a follower's log whose end lies outside the leader's log. If the follower is ahead, it truncates to the
    /// leader's log end offset. If it is behind, it starts over at the leader's log start offset, with the leader's
    /// producer state at that offset.
    async fn realign(
        &self,
        local: &LocalReplicas,
        connection: &mut Connection,
        key: TopicIdPartition,
        epoch: LeaderEpoch,
        known: OutOfRange,
    ) {
        let Some(partition) = local.partitions.get(key.0, key.1) else { return };
        let handovers =
            if let OutOfRange::Below(_, handovers) = known { handovers } else { *partition.fetching.lock() };
        let answer = async {
            let (start, end) = match known {
                OutOfRange::Below(start, _) => (start, None),
                _ => {
                    let (_, start) = leader_offset(local, connection, &partition, epoch, EARLIEST).await?;
                    (start, Some(leader_offset(local, connection, &partition, epoch, LATEST).await?.1))
                }
            };
            io::Result::Ok((local.others.producers_below(self.node, key, start).await?, end))
        };
        let mut answer = answer.await;
        let _turn = partition.log().disk().writes.take().await;
        let fetching = partition.fetching.lock();
        if *fetching != handovers {
            // Another fetcher may have had the partition meanwhile, and appended past the end in the answer.
            answer = Err(io::Error::other("the partition has passed to another fetcher"));
        }
        let (producers, end) = match answer {
            Ok(answer) => answer,
            Err(error) => {
                local.report_stuck(&partition, &error);
                let backoff = local.metadata.backoff();
                if self.update(&partition, epoch, |follower| follower.is_newly_stuck(backoff)) == Some(true) {
                    tracing::warn!(partition = %partition.id, leader = %self.node, %error, "cannot fetch the leader's log start and end offsets");
                }
                return;
            }
        };
        let (log, start) = (partition.log(), producers.end_offset());
        if let Some(end) = end {
            tracing::warn!(
                partition = %partition.id, leader = %self.node, leader_start = %start, leader_end = %end,
                own_end = %log.end_offset(), "the follower's log end offset is outside of the leader's log"
            );
        }
        let decide =
            |it: &mut Follower| end.map_or(FollowerStep::StartAt(start), |end| it.on_leader_offsets(start, end, &*log));
        match self.update(&partition, epoch, decide) {
            Some(FollowerStep::Truncate(to)) => {
                let leader_end = end.unwrap_or(to);
                let order = Truncation { to, leader_epoch: epoch, leader_end, leader_high_watermark: Offset::NONE };
                self.truncate_or_object(local, &partition, order);
            }
            Some(FollowerStep::StartAt(_)) => self.truncate(local, &partition, epoch, Cut::Fully(producers)),
            _ => {}
        }
    }
}

/// Returns the throttle that applies to the fetches for a replica. A throttle that an operator has set takes precedence
/// over the throttle for automatically added replicas.
fn throttle_of<'a>(local: &'a LocalReplicas, partition: &Partition) -> Option<&'a Rate> {
    let own = || partition.is_being_added.load(Relaxed).then_some(&local.throttles.added_replicas);
    partition.is_follower_throttled().then_some(&local.throttles.follower).or_else(own)
}

/// Asks the leader of `epoch` for the offset of a special timestamp. Also returns the leader epoch at that offset.
pub(super) async fn leader_offset(
    local: &LocalReplicas,
    connection: &mut Connection,
    partition: &Partition,
    epoch: LeaderEpoch,
    timestamp: i64,
) -> io::Result<(LeaderEpoch, Offset)> {
    let request = request::offsets(local.metadata.id(), &partition.id.topic, partition.id.partition, epoch, timestamp);
    let response = connection.call::<ListOffsetsRequest>(&request, deadline(local)).await?;
    request::only_offset(&response)
}
