//! Configuration of a quorum; the defaults are Kafka's (`MetadataLogConfig`, `QuorumConfig`).

use std::path::PathBuf;

use model::NodeId;

use crate::files::control::Endpoint;
use crate::voter::transport::Address;

/// Configuration of a voter.
#[derive(Clone, Debug)]
pub struct QuorumConfig {
    /// `node.id`.
    pub node_id: NodeId,
    /// `metadata.log.dir`, or else the first of `log.dirs`. It must be formatted.
    pub dir: PathBuf,
    /// The endpoints at which other nodes reach this controller, one for each name in `controller.listener.names`.
    pub endpoints: Vec<Endpoint>,
    /// The nodes of `controller.quorum.voters`. They are the voters unless the log has a VotersRecord.
    pub static_voters: Vec<NodeId>,
    /// The addresses at which this controller looks for a dynamic quorum (`controller.quorum.bootstrap.servers`).
    pub bootstrap_servers: Vec<Address>,
    /// True if some of `bootstrap_servers` are other nodes. Those nodes may already have started this cluster.
    pub has_company: bool,
    /// `controller.quorum.auto.join.enable`.
    pub auto_join: bool,
    /// `min.insync.replicas`, if this node's file sets it. If this node founds a cluster, the value becomes the
    /// cluster-wide default.
    pub min_insync_replicas: Option<i32>,
    /// True if this node's file sets `default.replication.factor`. If this node founds a cluster, the cluster then need
    /// not wait for its brokers to choose a factor.
    pub has_default_replication_factor: bool,
    /// Configuration of the metadata log.
    pub log: MetadataLogConfig,
    /// Timeouts of elections.
    pub election: ElectionConfig,
}

/// Kafka's election timeouts. Ottla treats them as upper bounds, and uses shorter ones where the network allows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ElectionConfig {
    /// `controller.quorum.fetch.timeout.ms`: time without a message from the leader after which a voter starts an
    /// election.
    pub fetch_timeout_ms: u64,
    /// `controller.quorum.election.timeout.ms`: time that a candidate waits for votes.
    pub election_timeout_ms: u64,
    /// `controller.quorum.election.backoff.max.ms`: maximum random backoff before an election.
    pub backoff_max_ms: u64,
    /// `controller.quorum.request.timeout.ms`: time that a voter waits for another's response.
    pub request_timeout_ms: u64,
}

impl Default for ElectionConfig {
    fn default() -> Self {
        Self { fetch_timeout_ms: 2_000, election_timeout_ms: 1_000, backoff_max_ms: 1_000, request_timeout_ms: 2_000 }
    }
}

impl ElectionConfig {
    /// Interval of a leader's heartbeats, before it is [rounded](host::task::next_round).
    pub(crate) fn heartbeat_ms(&self) -> u64 {
        (self.leader_timeout_ms(0) / 4).clamp(1, 100)
    }

    /// The effective fetch timeout, after which a voter starts an election. `pause_ms` is the longest recent
    /// pause between two of the leader's messages. By default the timeout is at least six heartbeat intervals, so
    /// that a busy machine, a slow disk or a lost packet does not trigger an election. A killed leader is detected
    /// sooner, because its connections break.
    pub(crate) fn leader_timeout_ms(&self, pause_ms: u64) -> u64 {
        let min_ms = self.fetch_timeout_ms.clamp(40, 800);
        pause_ms.saturating_mul(4).clamp(min_ms, self.fetch_timeout_ms.max(min_ms))
    }

    /// The time span over which the voters' election timers are staggered, to avoid split votes. It grows with
    /// `round_trip_ms`, the time that a majority takes to respond.
    pub(crate) fn spread_ms(&self, round_trip_ms: u64) -> u64 {
        let min_ms = self.backoff_max_ms.clamp(10, 300);
        min_ms.saturating_add(round_trip_ms.saturating_mul(4)).min(self.backoff_max_ms.max(min_ms))
    }

    /// Maximum timeout of a vote request.
    pub(crate) fn longest_vote_ms(&self) -> u64 {
        self.election_timeout_ms.max(20)
    }

    /// Maximum time for the voters to notice a silent leader, back off, and hold one round of votes.
    pub(crate) fn longest_election_ms(&self) -> u64 {
        self.leader_timeout_ms(u64::MAX) + self.spread_ms(u64::MAX) + self.longest_vote_ms()
    }

    /// The leader lease: how long a voter rejects vote requests after each message from the leader.
    pub(crate) fn lease_ms(&self) -> u64 {
        (self.leader_timeout_ms(0) / 2).min(200)
    }

    /// The check-quorum timeout: how long a leader stays the active controller without responses from a majority. The
    /// timeout grows with `round_trip_ms`, up to Kafka's value (`LeaderState.checkQuorumTimeoutMs`).
    pub(crate) fn majority_ms(&self, round_trip_ms: u64) -> u64 {
        let min_ms = (self.leader_timeout_ms(0) * 5 / 2).min(1_500);
        min_ms.saturating_add(round_trip_ms.saturating_mul(4)).min((self.fetch_timeout_ms * 3 / 2).max(min_ms))
    }
}

/// Configuration of the metadata log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetadataLogConfig {
    /// `metadata.log.segment.bytes`.
    pub segment_bytes: u32,
    /// `metadata.log.segment.ms`.
    pub segment_ms: i64,
    /// `metadata.log.max.record.bytes.between.snapshots`.
    pub snapshot_bytes: u64,
    /// `metadata.log.max.snapshot.interval.ms`; 0 disables time-based snapshots.
    pub snapshot_interval_ms: u64,
    /// `metadata.max.retention.bytes` of log and snapshots together; negative for no limit.
    pub retention_bytes: i64,
    /// `metadata.max.retention.ms` of snapshots; negative for no limit.
    pub retention_ms: i64,
    /// The time between two checks of the log and the snapshots for damage; 0 turns the periodic checks off.
    pub scrub_interval_ms: u64,
}

impl Default for MetadataLogConfig {
    fn default() -> Self {
        const WEEK_MS: i64 = 7 * 24 * 60 * 60 * 1000;
        Self {
            segment_bytes: 1024 * 1024 * 1024,
            segment_ms: WEEK_MS,
            snapshot_bytes: 20 * 1024 * 1024,
            snapshot_interval_ms: 60 * 60 * 1000,
            retention_bytes: 100 * 1024 * 1024,
            retention_ms: WEEK_MS,
            scrub_interval_ms: 60 * 60 * 1000,
        }
    }
}
