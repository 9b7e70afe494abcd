//! Encodes ShareFetch responses for zero-copy transfer. Versions 1 and 2 have the same layout.

use bytes::{BufMut, BytesMut};

use super::{Writer, text};
use crate::messages::share_fetch::{PartitionData, ShareFetchResponse};
use crate::{Chunk, Context, Slice};

/// A version of Fetch with compact lengths and tagged fields, which all versions of ShareFetch have.
const FLEXIBLE: i16 = 12;

/// Encodes `response` as the chunks of one frame. The argument `records` has one entry for each partition of the
/// response, in the same order. Each entry is sent in place of that partition's own `records` field.
pub fn encode<S: Slice>(
    context: &Context,
    response: &ShareFetchResponse,
    records: Vec<Option<Chunk<S>>>,
) -> Vec<Chunk<S>> {
    let mut out =
        Writer { chunks: Vec::with_capacity(3), bytes: BytesMut::with_capacity(160), total: 0, version: FLEXIBLE };
    let mut records = records.into_iter();
    out.bytes.put_i32(0); // Placeholder for the frame length, which `finish` fills in.
    out.bytes.put_i32(context.correlation_id());
    out.tags(0);
    out.bytes.put_i32(response.throttle_time_ms);
    out.bytes.put_i16(response.error_code);
    nullable_text(&mut out.bytes, response.error_message.as_deref());
    out.bytes.put_i32(response.acquisition_lock_timeout_ms);
    out.length(response.responses.len());
    for topic in &response.responses {
        out.bytes.put_slice(topic.topic_id.as_bytes());
        out.length(topic.partitions.len());
        topic.partitions.iter().for_each(|data| partition(&mut out, data, records.next().flatten()));
        out.tags(0);
    }
    out.length(response.node_endpoints.len());
    for endpoint in &response.node_endpoints {
        out.bytes.put_i32(endpoint.node_id.0);
        text(&mut out.bytes, &endpoint.host);
        out.bytes.put_i32(endpoint.port);
        nullable_text(&mut out.bytes, endpoint.rack.as_deref());
        out.tags(0);
    }
    out.tags(0);
    out.finish()
}

fn partition<S: Slice>(out: &mut Writer<S>, data: &PartitionData, records: Option<Chunk<S>>) {
    out.bytes.put_i32(data.partition_index.0);
    out.bytes.put_i16(data.error_code);
    nullable_text(&mut out.bytes, data.error_message.as_deref());
    out.bytes.put_i16(data.acknowledge_error_code);
    nullable_text(&mut out.bytes, data.acknowledge_error_message.as_deref());
    out.bytes.put_i32(data.current_leader.leader_id.0);
    out.bytes.put_i32(data.current_leader.leader_epoch.0);
    out.tags(0);
    out.length(records.as_ref().map_or(0, Chunk::size));
    if let Some(records) = records {
        out.records(records);
    }
    out.length(data.acquired_records.len());
    for acquired in &data.acquired_records {
        out.bytes.put_i64(acquired.first_offset.0);
        out.bytes.put_i64(acquired.last_offset.0);
        out.bytes.put_i16(acquired.delivery_count);
        out.tags(0);
    }
    out.tags(0);
}

fn nullable_text(out: &mut BytesMut, value: Option<&str>) {
    match value {
        Some(value) => text(out, value),
        None => out.put_u8(0),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use model::{LeaderEpoch, NodeId, Offset, PartitionIndex, SecurityProtocol, TopicId};

    use super::*;
    use crate::messages::share_fetch::{AcquiredRecords, LeaderIdAndEpoch, NodeEndpoint, ShareFetchableTopicResponse};
    use crate::response_encoder::ResponseEncoder;
    use crate::{Api, ApiKey, EncodedResponse, HandlerResponse, Session};

    fn joined(chunks: Vec<Chunk<Bytes>>) -> Vec<u8> {
        chunks.into_iter().flat_map(|(Chunk::Bytes(bytes) | Chunk::Slice(bytes))| bytes).collect()
    }

    #[test]
    fn the_bytes_equal_those_of_the_generated_codec() {
        let acquired = AcquiredRecords {
            first_offset: Offset(3),
            last_offset: Offset(9),
            delivery_count: 2,
            ..Default::default()
        };
        let with_records = PartitionData {
            partition_index: PartitionIndex(1),
            acknowledge_error_code: 121,
            acknowledge_error_message: Some("late".to_owned()),
            records: Bytes::from(vec![7; 300]),
            acquired_records: vec![acquired],
            ..Default::default()
        };
        let leader = LeaderIdAndEpoch { leader_id: NodeId(4), leader_epoch: LeaderEpoch(5), ..Default::default() };
        let moved = PartitionData { error_code: 6, current_leader: leader, ..Default::default() };
        let records = || vec![None, Some(Chunk::Slice(with_records.records.clone()))];
        let topic = ShareFetchableTopicResponse {
            topic_id: TopicId::from_bytes([8; 16]),
            partitions: vec![moved, with_records.clone()],
            ..Default::default()
        };
        let endpoint = NodeEndpoint { node_id: NodeId(4), host: "four".to_owned(), port: 9092, ..Default::default() };
        let response = ShareFetchResponse {
            acquisition_lock_timeout_ms: 30_000,
            responses: vec![topic],
            node_endpoints: vec![endpoint.clone(), NodeEndpoint { rack: Some("r".to_owned()), ..endpoint }],
            ..Default::default()
        };
        for version in 1..=2 {
            let api = Api { key: ApiKey::ShareFetch, min: 1, max: version, shape: &crate::request_shapes::ShareFetch };
            let session = Session::new([127, 0, 0, 1].into(), "A".into(), SecurityProtocol::Plaintext);
            let encoded =
                ResponseEncoder::new(0, version, None).encode(HandlerResponse::Now(response.clone()), |_, _| {});
            let EncodedResponse::Ready(expected) = encoded else { panic!("the response should be encodable") };
            assert_eq!(joined(encode(&Context::own(api, Arc::new(session)), &response, records())), joined(expected));
        }
    }
}
