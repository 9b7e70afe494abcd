//! A classic group with one member that commits continuously. After each new connection to the coordinator, it
//! verifies that acknowledged offsets are still committed.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{JoinGroupRequest, OffsetCommitRequest, OffsetFetchRequest, SyncGroupRequest};
use kafka_protocol::protocol::StrBytes;

use super::TOPIC;
use super::metadata_client::MetadataClient;
use super::test_run::TestRun;
use super::timeline::Timeline;
use crate::pause;
use crate::raw::{Connection, admin};

const TIMEOUT: Duration = Duration::from_secs(3);
/// Session timeout, longer than any injected outage.
const SESSION_MS: i32 = 45_000;
/// Retriable error codes: the request timed out (7); the coordinator is loading, is unavailable or has moved (14 to
/// 16); too few replicas are in sync (19, 20); or a disk failed (56).
const RETRIABLE: [i16; 7] = [7, 14, 15, 16, 19, 20, 56];
/// Error codes after which the member rejoins: ILLEGAL_GENERATION, UNKNOWN_MEMBER_ID and REBALANCE_IN_PROGRESS.
const REJOIN: [i16; 3] = [22, 25, 27];

/// The only member of a group, and the offsets that it has committed.
#[derive(Debug)]
pub struct Member {
    pub group: String,
    id: StrBytes,
    generation: i32,
    /// The last offset that was sent, whether or not it was acknowledged.
    sent: i64,
    acknowledged: i64,
    /// Number of times that the member has joined.
    pub joins: u64,
    /// True if OffsetFetch may return a stale offset for a while. In Apache Kafka, a new coordinator loads only the
    /// records below its high watermark, which lags until the followers have fetched.
    pub allows_stale_reads: bool,
}

impl Member {
    pub fn new(group: String) -> Self {
        Self {
            group,
            id: StrBytes::default(),
            generation: -1,
            sent: 0,
            acknowledged: 0,
            joins: 0,
            allows_stale_reads: false,
        }
    }

    /// Returns the last acknowledged offset. Each commit attempt sends the next offset, even after a failure.
    pub fn acknowledged(&self) -> i64 {
        self.acknowledged
    }

    /// Commits until the test is over.
    pub fn run(&mut self, run: &TestRun, number: usize, timeline: &Timeline) {
        let mut metadata_client = MetadataClient::new(run, number + 2);
        while !run.is_over() {
            let before = self.acknowledged;
            match self.with_coordinator(run, timeline, &mut metadata_client) {
                Ok(None) => {}
                Err(_) => {
                    if self.acknowledged == before {
                        metadata_client.skip_node();
                    }
                    pause::short();
                }
                Ok(Some(fault)) => {
                    run.fault(format!("group {}: {fault}", self.group));
                    return;
                }
            }
        }
    }

    /// Connects to the coordinator, and commits until the test is over or an error requires a new connection. Returns a
    /// failure message if an acknowledged commit is lost or the coordinator returns an unexpected error code.
    fn with_coordinator(
        &mut self,
        run: &TestRun,
        timeline: &Timeline,
        metadata_client: &mut MetadataClient<'_>,
    ) -> Result<Option<String>> {
        let address = metadata_client.coordinator(&self.group)?;
        let mut connection = Connection::open_with_timeout(&address, TIMEOUT)?;
        if let Some(fault) = self.check_committed(&mut connection)? {
            // If stale reads are tolerated, return an error so that the caller retries. This cannot hide a lost commit,
            // because the member does not commit again until the check passes.
            ensure!(!self.allows_stale_reads, "{fault}");
            return Ok(Some(fault));
        }
        while !run.is_over() {
            if self.generation < 0 {
                self.join(&mut connection)?;
            }
            let sent_at = run.now();
            match self.commit_next(&mut connection)? {
                0 => timeline.record(sent_at, run.now()),
                code if REJOIN.contains(&code) => self.generation = -1,
                code if RETRIABLE.contains(&code) => bail!("OffsetCommit returned error {code}"),
                code => return Ok(Some(format!("OffsetCommit returned error {code}"))),
            }
            pause::short();
        }
        Ok(None)
    }

    /// Verifies that the committed offset lies between the last acknowledged and the last sent one. Returns a
    /// failure message if it does not.
    ///
    /// # Errors
    /// The coordinator does not respond, or is still loading.
    pub fn check_committed(&self, connection: &mut Connection) -> Result<Option<String>> {
        let topic = OffsetFetchRequestTopic::default().with_name(admin::name(TOPIC)).with_partition_indexes(vec![0]);
        let request =
            OffsetFetchRequest::default().with_group_id(admin::group(&self.group)).with_topics(Some(vec![topic]));
        let response = connection.call(5, &request)?;
        ensure!(response.error_code == 0, "OffsetFetch returned error {}", response.error_code);
        let part = response.topics.iter().flat_map(|topic| &topic.partitions).next().context("no partition")?;
        let committed = part.committed_offset.max(0);
        let is_expected = part.error_code == 0 && (self.acknowledged..=self.sent).contains(&committed);
        Ok((!is_expected).then(|| {
            let (acknowledged, sent, code) = (self.acknowledged, self.sent, part.error_code);
            format!("OffsetFetch returned {committed} (error {code}); expected an offset from {acknowledged} to {sent}")
        }))
    }

    /// Joins the group and gets the assignment.
    ///
    /// # Errors
    /// The coordinator rejects the member, or does not respond.
    pub fn join(&mut self, connection: &mut Connection) -> Result<()> {
        let protocol = JoinGroupRequestProtocol::default().with_name("range".into()).with_metadata(Bytes::from_static(
            // A ConsumerProtocolSubscription v0 with one topic and no user data.
            b"\0\0\0\0\0\x01\0\x03raw\0\0\0\0",
        ));
        let request = JoinGroupRequest::default()
            .with_group_id(admin::group(&self.group))
            .with_session_timeout_ms(SESSION_MS)
            .with_rebalance_timeout_ms(5_000)
            .with_member_id(self.id.clone())
            .with_protocol_type("consumer".into())
            .with_protocols(vec![protocol]);
        let joined = connection.call(3, &request)?;
        if joined.error_code == 25 {
            self.id = StrBytes::default();
        }
        ensure!(joined.error_code == 0, "JoinGroup returned error {}", joined.error_code);
        self.id = joined.member_id;
        let assignment = SyncGroupRequestAssignment::default().with_member_id(self.id.clone());
        let request = SyncGroupRequest::default()
            .with_group_id(admin::group(&self.group))
            .with_generation_id(joined.generation_id)
            .with_member_id(self.id.clone())
            .with_assignments(vec![assignment]);
        let synced = connection.call(2, &request)?;
        ensure!(synced.error_code == 0, "SyncGroup returned error {}", synced.error_code);
        self.generation = joined.generation_id;
        self.joins += 1;
        Ok(())
    }

    /// Commits the next offset. Returns the error code of the response.
    ///
    /// # Errors
    /// The coordinator does not respond.
    pub fn commit_next(&mut self, connection: &mut Connection) -> Result<i16> {
        self.sent += 1;
        let code = self.commit(connection)?;
        if code == 0 {
            self.acknowledged = self.sent;
        }
        Ok(code)
    }

    fn commit(&self, connection: &mut Connection) -> Result<i16> {
        let partition = OffsetCommitRequestPartition::default()
            .with_committed_offset(self.sent)
            .with_committed_metadata(Some(StrBytes::default()));
        let topic = OffsetCommitRequestTopic::default().with_name(admin::name(TOPIC)).with_partitions(vec![partition]);
        let request = OffsetCommitRequest::default()
            .with_group_id(admin::group(&self.group))
            .with_member_id(self.id.clone())
            .with_generation_id_or_member_epoch(self.generation)
            .with_topics(vec![topic]);
        let response = connection.call(7, &request)?;
        let part = response.topics.iter().flat_map(|topic| &topic.partitions).next();
        Ok(part.context("the OffsetCommit response has no partition")?.error_code)
    }
}

/// Returns the partition of `__consumer_offsets` that stores a group: Java's hash of its name, modulo the number of
/// partitions.
pub fn partition_of(group: &str, partitions: i32) -> i32 {
    let hash = group.encode_utf16().fold(0i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)));
    hash.checked_abs().unwrap_or(0) % partitions
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_is_stored_in_the_partition_of_its_java_hash() {
        // "group".hashCode() is 98629247. "polygenelubricants" hashes to `Integer.MIN_VALUE`, which has no positive
        // counterpart in 32 bits, so Kafka maps it to 0.
        assert_eq!(partition_of("group", 50), 47);
        assert_eq!(partition_of("polygenelubricants", 50), 0);
    }
}
