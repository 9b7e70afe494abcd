//! Two groups that are expensive to query. The classic group has many committed offsets and a member with large
//! metadata. The consumer group has a member that subscribes to many topics.

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    ConsumerGroupHeartbeatRequest, FindCoordinatorRequest, JoinGroupRequest, OffsetCommitRequest, SyncGroupRequest,
};
use kafka_protocol::protocol::StrBytes;

use super::fill::{GROUP, TOPIC};
use super::kinds::CONSUMERS;
use super::nodes::{Nodes, WIDTH};
use crate::raw::{Connection, admin};
use crate::wait::{self, ready_if};

/// Session timeout that is longer than any test run.
pub const SESSION_MS: i32 = 1_800_000;
/// Length of the metadata of a committed offset.
const COMMIT_METADATA: usize = 1000;
/// Length of a member's metadata, and also of its assignment.
const MEMBER_METADATA: usize = 200_000;
const SUBSCRIPTIONS: usize = 5000;

/// Creates the classic group and the consumer group that the parent module's expensive requests refer to.
///
/// # Errors
/// A coordinator rejects a valid request.
pub fn prepare(nodes: &Nodes) -> Result<()> {
    let address = nodes.cluster.running().next().context("no node is running")?.address();
    let mut connection = coordinator(&address, GROUP)?;
    for from in (0..WIDTH).step_by(200) {
        let metadata = StrBytes::from_string("x".repeat(COMMIT_METADATA));
        let partition = |index| {
            let partition = OffsetCommitRequestPartition::default().with_partition_index(index);
            partition.with_committed_offset(1).with_committed_metadata(Some(metadata.clone()))
        };
        let topic = OffsetCommitRequestTopic::default().with_name(admin::name(TOPIC));
        let topic = topic.with_partitions((from..from + 200).map(partition).collect());
        let request = OffsetCommitRequest::default().with_group_id(admin::group(GROUP)).with_topics(vec![topic]);
        let response = connection.call(8, &request.with_generation_id_or_member_epoch(-1))?;
        let rejected = response.topics.iter().flat_map(|it| &it.partitions).find(|it| it.error_code != 0);
        ensure!(rejected.is_none(), "OffsetCommit returned {rejected:?}");
    }

    let metadata = Bytes::from(vec![0; MEMBER_METADATA]);
    let range = StrBytes::from_static_str("range");
    let protocol = JoinGroupRequestProtocol::default().with_name(range).with_metadata(metadata.clone());
    let request = JoinGroupRequest::default()
        .with_group_id(admin::group(GROUP))
        .with_session_timeout_ms(SESSION_MS)
        .with_rebalance_timeout_ms(SESSION_MS)
        .with_protocol_type(StrBytes::from_static_str("consumer"))
        .with_protocols(vec![protocol]);
    // Use JoinGroup v3, the newest version in which a member joins with a single request (before KIP-394).
    let joined = connection.call(3, &request)?;
    ensure!(joined.error_code == 0, "JoinGroup returned error {}", joined.error_code);
    let assignment = SyncGroupRequestAssignment::default().with_member_id(joined.member_id.clone());
    let request = SyncGroupRequest::default()
        .with_group_id(admin::group(GROUP))
        .with_generation_id(joined.generation_id)
        .with_member_id(joined.member_id)
        .with_assignments(vec![assignment.with_assignment(metadata)]);
    let synced = connection.call(3, &request)?;
    ensure!(synced.error_code == 0, "SyncGroup returned error {}", synced.error_code);

    let names = (0..SUBSCRIPTIONS).map(|n| admin::name(&format!("no-such-topic-{n}")));
    let request = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(admin::group(CONSUMERS))
        .with_member_id(StrBytes::from_static_str("a-member-of-many-topics"))
        .with_rebalance_timeout_ms(SESSION_MS)
        .with_subscribed_topic_names(Some(names.chain([admin::name(TOPIC)]).collect()))
        .with_topic_partitions(Some(Vec::new()));
    let response = coordinator(&address, CONSUMERS)?.call(1, &request)?;
    ensure!(response.error_code == 0, "ConsumerGroupHeartbeat returned error {}", response.error_code);
    Ok(())
}

/// Connects to the coordinator of a group, and waits until it responds.
///
/// # Errors
/// There is no coordinator after a minute.
pub fn coordinator(address: &str, id: &str) -> Result<Connection> {
    wait::until(std::time::Duration::from_secs(60), || {
        let found =
            Connection::open(address)?.call(3, &FindCoordinatorRequest::default().with_key(admin::group(id).0))?;
        ready_if!(found.error_code == 0, "FindCoordinator returned error {}", found.error_code)?;
        let mut connection = Connection::open(&format!("{}:{}", found.host, found.port))?;
        admin::wait_for_coordinator(&mut connection, id)?;
        Ok(connection)
    })
}
