//! Tests the bytes of the generated requests.

use bytes::BytesMut;
use kafka_protocol::messages as codec_messages;
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, StrBytes};
use model::{PartitionIndex, ProducerEpoch, ProducerId, Uuid};

use crate::broker_heartbeat::BrokerHeartbeatRequest;
use crate::txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest, WriteTxnMarkersResponse};

#[test]
fn cordoned_directories_are_a_tagged_field_of_version_2() {
    let dir = Uuid::METADATA_TOPIC;
    let request = BrokerHeartbeatRequest { cordoned_log_dirs: Some(vec![dir]), ..Default::default() };
    let mut bytes = BytesMut::new();
    request.encode(&mut bytes, 2).unwrap();
    // The expected bytes before the directory id: broker id, broker epoch, metadata offset, want_fence and
    // want_shut_down, then the start of one tagged field (tag 1, 17 bytes, an array of one element).
    let head = [&[0; 4][..], &[0xff; 8], &[0; 8], &[0, 0, 1, 1, 17, 2]].concat();
    assert_eq!(bytes[..], [&head, dir.as_bytes().as_slice()].concat());
    assert_eq!(BrokerHeartbeatRequest::decode(&mut bytes.freeze(), 2).unwrap(), request);
    assert!(request.encode(&mut BytesMut::new(), 1).is_err(), "v1 should reject cordoned directories");
}

#[test]
fn write_txn_markers_v1_matches_the_codec_and_v2_adds_the_transaction_version() {
    use codec_messages::write_txn_markers_request as codec;
    let topic = codec::WritableTxnMarkerTopic::default()
        .with_name(codec_messages::TopicName(StrBytes::from_static_str("t")))
        .with_partition_indexes(vec![0, 3]);
    let marker = codec::WritableTxnMarker::default()
        .with_producer_id(codec_messages::ProducerId(7))
        .with_producer_epoch(2)
        .with_transaction_result(true)
        .with_topics(vec![topic])
        .with_coordinator_epoch(5);
    let mut expected = BytesMut::new();
    let request = codec_messages::WriteTxnMarkersRequest::default().with_markers(vec![marker]);
    request.encode(&mut expected, 1).unwrap();
    let topic = WritableTxnMarkerTopic {
        name: "t".into(),
        partition_indexes: vec![PartitionIndex(0), PartitionIndex(3)],
        ..Default::default()
    };
    let marker = WritableTxnMarker {
        producer_id: ProducerId(7),
        producer_epoch: ProducerEpoch(2),
        transaction_result: true,
        topics: vec![topic],
        coordinator_epoch: 5,
        transaction_version: 2,
        ..Default::default()
    };
    let request = WriteTxnMarkersRequest { markers: vec![marker], ..Default::default() };
    let (mut v1, mut v2) = (BytesMut::new(), BytesMut::new());
    request.encode(&mut v1, 1).unwrap();
    request.encode(&mut v2, 2).unwrap();
    assert_eq!(v1, expected);
    assert_eq!(v2.len(), v1.len() + 1);
    assert_eq!(WriteTxnMarkersRequest::decode(&mut v2.freeze(), 2).unwrap(), request);
}

#[test]
fn headers_are_flexible_in_the_versions_in_which_the_body_is() {
    let headers = |it| (WriteTxnMarkersRequest::header_version(it), WriteTxnMarkersResponse::header_version(it));
    assert_eq!([0, 1, 2].map(headers), [(1, 0), (2, 1), (2, 1)]);
}
