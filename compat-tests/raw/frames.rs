//! Produce v9 and Fetch v12 frames. These versions identify topics by name, so no topic id has to be looked up first.

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{FetchRequest, FetchResponse, ProduceResponse, ResponseHeader, TopicName};
use kafka_protocol::protocol::{Decodable, StrBytes};

use super::batch::put_unsigned;
use super::connection::frame;

/// Position of the correlation id in a request frame.
pub const CORRELATION_AT: usize = 8;
/// The API version of Produce frames.
pub const PRODUCE: i16 = 9;
/// The API version of Fetch frames.
pub const FETCH: i16 = 12;

/// Encodes a Produce frame with one batch for each partition.
///
/// # Errors
/// The frame would be too long.
pub fn produce(topic: &str, acks: i16, batches: &[(i32, &[u8])]) -> Result<Vec<u8>> {
    let mut out = vec![0; 4];
    // The request header: API key 0, version 9, correlation id 0, and a client id of 5 bytes.
    out.extend([0, 0, 0, 9, 0, 0, 0, 0, 0, 5]);
    out.extend(b"judge");
    out.extend([0, 0]);
    out.extend(acks.to_be_bytes());
    out.extend(30_000i32.to_be_bytes());
    out.push(2);
    put_unsigned(&mut out, topic.len() as u64 + 1);
    out.extend(topic.as_bytes());
    put_unsigned(&mut out, batches.len() as u64 + 1);
    for (partition, batch) in batches {
        out.extend(partition.to_be_bytes());
        put_unsigned(&mut out, batch.len() as u64 + 1);
        out.extend_from_slice(batch);
        out.push(0);
    }
    out.extend([0, 0]);
    let length = i32::try_from(out.len() - 4)?;
    out.splice(..4, length.to_be_bytes());
    Ok(out)
}

/// A partition in a Produce response: index, error code, base offset.
pub type ProducedPartition = (i32, i16, i64);

/// Decodes a Produce response into its correlation id and partitions.
///
/// # Errors
/// The response is malformed.
pub fn decode_produce(response: Bytes) -> Result<(i32, Vec<ProducedPartition>)> {
    let mut response = response;
    let header = ResponseHeader::decode(&mut response, 1)?;
    let body = ProduceResponse::decode(&mut response, PRODUCE)?;
    let parts = body.responses.iter().flat_map(|topic| &topic.partition_responses);
    Ok((header.correlation_id, parts.map(|part| (part.index, part.error_code, part.base_offset)).collect()))
}

/// Encodes a Fetch frame without a fetch session. `from` holds pairs of partition index and fetch offset.
///
/// # Errors
/// The request cannot be encoded, which does not happen with a valid topic name.
pub fn fetch(topic: &str, from: &[(i32, i64)], partition_max_bytes: i32, wait_ms: i32) -> Result<Vec<u8>> {
    fetch_in_epoch(topic, from, -1, partition_max_bytes, wait_ms)
}

/// The same as [`fetch`], with a current leader epoch. A replica in another epoch rejects the request.
///
/// # Errors
/// The same as for [`fetch`].
pub fn fetch_in_epoch(
    topic: &str,
    from: &[(i32, i64)],
    leader_epoch: i32,
    partition_max_bytes: i32,
    wait_ms: i32,
) -> Result<Vec<u8>> {
    let partition = |&(partition, offset): &(i32, i64)| {
        FetchPartition::default()
            .with_partition(partition)
            .with_fetch_offset(offset)
            .with_current_leader_epoch(leader_epoch)
            .with_partition_max_bytes(partition_max_bytes)
    };
    let topic = FetchTopic::default()
        .with_topic(TopicName(StrBytes::from_string(topic.to_owned())))
        .with_partitions(from.iter().map(partition).collect());
    let request = FetchRequest::default()
        .with_max_wait_ms(wait_ms)
        .with_min_bytes(1)
        .with_max_bytes(50 << 20)
        .with_topics(vec![topic]);
    frame(0, FETCH, &request)
}

/// Encodes a sessionless Fetch frame that waits for more bytes than these partitions will ever have.
///
/// # Errors
/// The same as for [`fetch`].
pub fn fetch_endless(topic: &str, partitions: &[i32]) -> Result<Vec<u8>> {
    let partition = |it: &i32| FetchPartition::default().with_partition(*it).with_partition_max_bytes(50 << 20);
    let topic = FetchTopic::default().with_topic(TopicName(StrBytes::from_string(topic.to_owned())));
    let request = FetchRequest::default()
        .with_max_wait_ms(i32::MAX)
        .with_min_bytes(40 << 20)
        .with_max_bytes(50 << 20)
        .with_topics(vec![topic.with_partitions(partitions.iter().map(partition).collect())]);
    frame(0, FETCH, &request)
}

/// A partition in a Fetch response: index, high watermark, records.
pub type FetchedPartition = (i32, i64, Bytes);

/// Decodes a Fetch response.
///
/// # Errors
/// The response is malformed or has an error code.
pub fn decode_fetch(mut response: Bytes) -> Result<Vec<FetchedPartition>> {
    ResponseHeader::decode(&mut response, 1)?;
    let body = FetchResponse::decode(&mut response, FETCH).context("cannot decode the Fetch response")?;
    ensure!(body.error_code == 0, "Fetch returned error {}", body.error_code);
    let mut parts = Vec::new();
    for part in body.responses.into_iter().flat_map(|topic| topic.partitions) {
        ensure!(
            part.error_code == 0,
            "Fetch returned error {} for partition {}",
            part.error_code,
            part.partition_index
        );
        parts.push((part.partition_index, part.high_watermark, part.records.unwrap_or_default()));
    }
    Ok(parts)
}
