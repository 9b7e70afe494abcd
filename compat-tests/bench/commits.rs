//! Offset commits as frames, which can be sent again and again.

use anyhow::{Result, ensure};
use bytes::Bytes;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::{OffsetCommitRequest, OffsetCommitResponse, ResponseHeader};
use kafka_protocol::protocol::Decodable;

use crate::raw::admin;

/// The newest OffsetCommit version that has topic names and no member epoch.
pub const COMMIT: i16 = 8;

/// Returns a frame that commits `offset` for these partitions of a topic.
///
/// # Errors
/// The request cannot be encoded.
pub fn commit(group: &str, topic: &str, partitions: std::ops::Range<i32>, offset: i64) -> Result<Vec<u8>> {
    let partition = |index| {
        let part = OffsetCommitRequestPartition::default().with_partition_index(index).with_committed_offset(offset);
        part.with_committed_metadata(Some("".into()))
    };
    let topic = OffsetCommitRequestTopic::default().with_name(admin::name(topic));
    let topic = topic.with_partitions(partitions.map(partition).collect());
    let request =
        OffsetCommitRequest::default().with_group_id(admin::group(group)).with_generation_id_or_member_epoch(-1);
    crate::raw::connection::frame(0, COMMIT, &request.with_topics(vec![topic]))
}

/// Verifies the response to a frame built by [`commit`].
///
/// # Errors
/// The response has an error code.
pub fn check_committed(mut response: Bytes) -> Result<()> {
    ResponseHeader::decode(&mut response, 1)?;
    let body = OffsetCommitResponse::decode(&mut response, COMMIT)?;
    let parts = body.topics.iter().flat_map(|topic| &topic.partitions);
    let code = parts.map(|part| part.error_code).find(|code| *code != 0);
    ensure!(code.is_none(), "OffsetCommit returned error {code:?}");
    Ok(())
}
